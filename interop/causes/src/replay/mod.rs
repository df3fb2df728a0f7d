//! Stores the messages of an incident as an agent would, and asks for the causes.

mod gluster;
mod inbox;
mod kubernetes;
mod nomad;

use std::sync::Arc;

use anyhow::{Context, Result};
use tidings_access::Grants;
use tidings_causes::{Diagnosis, Sources, Start, diagnose};
use tidings_encoding::{EventView, FrameView, Index, NewEvent, Timestamp};
use tidings_faults::{Incident, Input, Message};
use tidings_history::{Explainer, Limit, Past};
use tidings_kubernetes_follower::Effect;
use tidings_rules::{Rule, Rules};
use tidings_timeline::Batch;

pub use self::kubernetes::FOLLOWED_KINDS;
use crate::memory_history::MemoryHistory;
use crate::timeline::Timeline;

pub const SOURCES: Sources = &[
    &tidings_kubernetes_causes::KubernetesRules,
    &tidings_nomad_causes::NomadRules,
    &tidings_gluster::GlusterRules,
];

/// The timeline after the last message of an incident.
pub struct Replay {
    timeline: Timeline,
    receivers: Receivers,
    /// The number of messages so far.
    received: usize,
    /// The commands that the sources have made of the messages, each with the position of its message.
    pub stored: Vec<(usize, Batch)>,
    pub rules: Rules,
    /// The frames that are right answers.
    pub causes: Vec<Index>,
    /// The frames of the message that the engineer asks about.
    questions: Vec<Index>,
}

/// What the sources remember between messages.
#[derive(Default)]
struct Receivers {
    cluster: kubernetes::Follower,
    inboxes: inbox::Inboxes,
    /// The registered types, with their topics.
    types: Vec<(String, String, Arc<Rule>)>,
}

// === impl Receivers ===

impl Receivers {
    fn receive(&mut self, input: &Input, timeline: &mut Timeline) -> Result<()> {
        match input {
            Input::Kubernetes {
                object,
                is_deleted,
                is_listed,
            } => self
                .cluster
                .receive(object, *is_deleted, *is_listed, timeline),
            Input::Delivery {
                preset,
                headers,
                body,
            } => self.inboxes.receive(preset, headers, body, timeline),
            Input::Nomad { event, is_listed } => nomad::receive(event, *is_listed, timeline),
            Input::Gluster {
                server,
                server_id,
                datagram,
            } => gluster::receive(server, server_id, datagram, timeline),
            Input::Published { event, is_entry } => {
                let effect = if *is_entry {
                    Effect::Put
                } else {
                    Effect::Publish
                };
                timeline.store(&NewEvent::parse(&serde_json::to_vec(event)?)?, effect)
            }
            Input::Registration {
                topic,
                r#type,
                rules,
            } => {
                let rule = Arc::new(Rule::parse(rules)?);
                self.types
                    .push(((*topic).to_owned(), (*r#type).to_owned(), rule));
                Ok(())
            }
        }
    }
}

// === impl Replay ===

impl Replay {
    pub fn of(incident: &Incident) -> Result<Replay> {
        let mut replay = Replay {
            timeline: Timeline::new(),
            receivers: Receivers::default(),
            received: 0,
            rules: tidings_built_in_rules::rules().with_registered(Vec::new()),
            causes: Vec::new(),
            questions: Vec::new(),
            stored: Vec::new(),
        };
        replay.receive(&incident.messages)?;
        replay
            .receivers
            .cluster
            .write_cursor(&mut replay.timeline)?;
        let types = std::mem::take(&mut replay.receivers.types);
        replay.rules = tidings_built_in_rules::rules().with_registered(types);
        Ok(replay)
    }

    /// Stores further messages.
    pub fn receive(&mut self, messages: &[Message]) -> Result<()> {
        let timeline = &mut self.timeline;
        for (number, message) in (self.received..).zip(messages) {
            timeline
                .stamper
                .set_time(Timestamp::from_unix_micros(message.time));
            let before = timeline.lines.len() as u64;
            let stored = self.receivers.receive(&message.input, timeline);
            stored.with_context(|| format!("message {number}"))?;
            self.stored
                .extend(timeline.stored.drain(..).map(|it| (number, it)));
            let frames = (before + 1..=timeline.lines.len() as u64).map(Index);
            if message.is_cause {
                self.causes.extend(frames.clone());
            }
            if message.is_question {
                self.questions.extend(frames);
            }
        }
        self.received += messages.len();
        Ok(())
    }

    /// Writes the position of Kubernetes' follower into another timeline.
    pub fn write_cursor(&self, timeline: &mut Timeline) -> Result<()> {
        self.receivers.cluster.write_cursor(timeline)
    }

    /// The index of each frame.
    pub fn frames(&self) -> impl Iterator<Item = Index> + use<> {
        (1..=self.timeline.lines.len() as u64).map(Index)
    }

    /// The only event of a frame.
    pub fn event(&self, index: Index) -> Result<EventView<'_>> {
        let line = self
            .timeline
            .lines
            .get(index.get().wrapping_sub(1) as usize);
        let line = line.with_context(|| format!("there is no frame {index}"))?;
        Ok(FrameView::parse_stored(line)?.events()[0])
    }

    /// The last of the most severe events of the question's message.
    pub fn question(&self) -> Result<Index> {
        let severity = |it: &Index| self.event(*it).ok().map(|it| self.rules.severity(&it));
        let question = self.questions.iter().copied().max_by_key(severity);
        question.context("tidings has stored no event for the question")
    }

    pub fn diagnose(&self) -> Result<Diagnosis> {
        self.diagnose_at(None)
    }

    /// With a time, asks about the object of the question's event at that time.
    pub fn diagnose_at(&self, at: Option<Timestamp>) -> Result<Diagnosis> {
        let explainer = Explainer {
            past: &Past::new(Arc::new(MemoryHistory::new(&self.timeline.lines))),
            view: &self.timeline.machine.view(),
            rules: &self.rules,
            grants: &Arc::new(Grants::unlimited()),
            limit: &Limit::none(),
        };
        let event = explainer.find_event(self.question()?, None)?;
        let event = event.context("the history lacks the question's event")?;
        let start = at.map_or(Start::Event(&event), |at| Start::Object {
            event: &event,
            at,
        });
        Ok(diagnose(&explainer, SOURCES, start)?)
    }
}
