//! The objects, links and last lines of one event.

use std::ops::ControlFlow;

use tidings_api_types::history::{EventContext, Link};
use tidings_encoding::{EventView, Severity, Timestamp};
use tidings_filter::TopicSet;
use tidings_rules::Relation;

use super::explainer::Explainer;
use super::names::{is_by_name, is_same, own_object, related_objects};
use super::stored_event::StoredEvent;
use crate::clusters::ClusterScope;
use crate::moment::MomentError;

/// How far the last lines of a task can be from an event about its failure, in microseconds.
const LAST_LINES_DISTANCE_MAX: i64 = 15 * 60 * 1_000_000;
/// Maximum number of events with last lines.
const LAST_LINES_MAX: usize = 5;

impl Explainer<'_> {
    /// The objects of an event, the links of its rules, and the last lines of its tasks.
    ///
    /// # Errors
    /// The limit is reached, or the history cannot be read.
    pub fn context(&self, stored: &StoredEvent) -> Result<EventContext, MomentError> {
        let event = &stored.view();
        let mut objects = related_objects(event, self.rules);
        objects.sort_by_key(|it| !it.is_about);
        if !event.key().is_empty() && !objects.iter().any(|it| it.is_about) {
            objects.insert(0, own_object(event, self.rules));
        }
        let cluster = ClusterScope::of_event(event, self.view, self.rules);
        let last_lines = self.last_lines(event, &objects, &cluster)?;
        let links = self.rules.links(event).into_iter();
        Ok(EventContext {
            event: stored.with_summary(self.rules),
            objects: self.resolve(&objects, &cluster)?,
            links: links.map(|(name, url)| Link { name, url }).collect(),
            last_lines: last_lines
                .iter()
                .map(|it| it.with_summary(self.rules))
                .collect(),
        })
    }

    /// The events with output that are nearest to an event. The first of `objects` is the one that the event is about.
    fn last_lines(
        &self,
        event: &EventView<'_>,
        objects: &[Relation<'_>],
        cluster: &ClusterScope<'_>,
    ) -> Result<Vec<StoredEvent>, MomentError> {
        let is_failure = self.rules.severity(event) > Severity::Info;
        let node = self.rules.node(event);
        // A failed deployment or an alert wants the lines of its job's tasks. A failed task wants only its own.
        let is_source = |(at, object): &(usize, &Relation<'_>)| {
            *at == 0
                || (is_failure && object.name != node && (node.is_empty() || is_by_name(object)))
        };
        let sources = objects.iter().enumerate().filter(is_source);
        let sources: Vec<_> = sources.map(|(_, object)| object).collect();
        let keys: Vec<&str> = sources.iter().map(|it| &*it.key).collect();
        let time = event.time().as_unix_micros();
        let topics = self.rules.topics_with_output();
        let mut question = self.question(topics.map_or_else(TopicSet::everything, TopicSet::parse));
        question.times = Timestamp::from_unix_micros(time - LAST_LINES_DISTANCE_MAX)
            ..Timestamp::from_unix_micros(time + LAST_LINES_DISTANCE_MAX);
        let mut nearest = Vec::new();
        self.scan_keys(&question, &keys, |other| {
            let is_wanted = |it: &Relation<'_>| {
                (is_failure || it.is_about) && sources.iter().any(|source| is_same(source, it))
            };
            if self.rules.has_output(other)
                && cluster.includes(other, self.view, self.rules)
                && (other.index(), other.id()) != (event.index(), event.id())
                && (self.rules.relations(other).iter().any(is_wanted)
                    || sources
                        .first()
                        .is_some_and(|it| is_same(it, &own_object(other, self.rules))))
            {
                nearest.push((
                    other.time().as_unix_micros().abs_diff(time),
                    StoredEvent::of(other),
                ));
                nearest.sort_by_key(|(distance, _)| *distance);
                nearest.truncate(LAST_LINES_MAX);
            }
            ControlFlow::Continue(())
        })?;
        Ok(nearest.into_iter().map(|(_, event)| event).collect())
    }
}
