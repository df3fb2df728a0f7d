//! Writes the events of `tidings agent --dev --demo` to the agent's timeline: a day at once, and later ones at their
//! times.

mod inboxes;
mod isolation;

use std::collections::HashSet;
use std::iter::Peekable;
use std::time::{Duration, SystemTime};

use futures_util::Stream;
use serde_json::value::RawValue;
use tidings_api::{Backend, CommandResult, ProposeFailure};
use tidings_encoding::{EventError, Index, Limits, NewEvent, Payload, Timestamp};
use tidings_generator::{Action, Day, Step, demo_steps};
use tidings_timeline::{CommandGroup, EncodedCommands, EntryChange, Outcome, Stamper};
use tokio::sync::mpsc;
use ulid::Ulid;

use crate::config::LoadedConfig;
pub use isolation::SharedTimeline;

const SEED: u64 = 1;
/// The size at which a group of commands is submitted.
const GROUP_BYTES: usize = 1 << 20;
/// Groups that are generated while the timeline stores an earlier one.
const GROUPS_AHEAD: usize = 2;
/// The longest wait for the time of a live event, so that the generator notices when the agent stops.
const WAIT_MAX: Duration = Duration::from_secs(1);
/// How often the demo checks whether the new timeline has its leader.
const LEADER_INTERVAL: Duration = Duration::from_millis(20);

/// A demo whose agent will have a new timeline of its own.
#[derive(Clone, Debug)]
pub struct Demo {
    day: Day,
    is_live: bool,
    limits: Limits,
}

/// Why the demo ended.
#[derive(Debug, thiserror::Error)]
pub enum DemoError {
    /// An event exceeds a configured limit.
    #[error("an event of the demo is invalid; use the defaults of [limits]")]
    Event(#[from] EventError),
    /// The generator has a bug.
    #[error("a payload of the demo is not JSON")]
    Payload(#[from] serde_json::Error),
    /// An inbox of the demo is invalid.
    #[error("cannot add the inboxes of the demo")]
    Inbox(#[from] tidings_inboxes::InboxError),
    /// The timeline accepts no more events.
    #[error("cannot store the events of the demo; use fewer with --demo-events")]
    Store(#[from] ProposeFailure),
}

/// What the generator's thread sends.
enum Generated {
    Commands(EncodedCommands),
    EndOfDay,
}

impl Demo {
    /// A day of about `events` events. It ends at `until`; without that, it ends now and continues live.
    ///
    /// # Errors
    ///
    /// With this configuration, the events could reach a timeline that is in real use.
    pub fn new(
        loaded: &LoadedConfig,
        events: u64,
        until: Option<Timestamp>,
    ) -> Result<Demo, SharedTimeline> {
        isolation::check(loaded)?;
        Ok(Demo {
            day: Day::new(until.map_or_else(now, Timestamp::as_unix_micros), events),
            is_live: until.is_none(),
            limits: loaded.config.limits.event.clone(),
        })
    }

    /// Writes events while the stream is polled. Yields their number once, when the day is stored.
    pub(crate) fn run(self, backend: Backend) -> impl Stream<Item = Result<u64, DemoError>> + Send {
        let (sender, generated) = mpsc::channel(GROUPS_AHEAD);
        tokio::task::spawn_blocking(move || {
            if let Err(error) = self.generate(&sender) {
                let _ = sender.blocking_send(Err(error));
            }
        });
        let state = (backend, generated);
        futures_util::stream::try_unfold(state, |(backend, mut generated)| async move {
            let mut stored = 0;
            while let Some(next) = generated.recv().await {
                match next? {
                    Generated::Commands(commands) => stored += store(&backend, commands).await?,
                    Generated::EndOfDay => return Ok(Some((stored, (backend, generated)))),
                }
            }
            Ok(None)
        })
    }

    /// Blocks until the demo or the receiver ends.
    fn generate(
        &self,
        sender: &mpsc::Sender<Result<Generated, DemoError>>,
    ) -> Result<(), DemoError> {
        let mut encoder = Encoder {
            steps: demo_steps(self.day, SEED).peekable(),
            entries: HashSet::new(),
            stamper: Stamper::new("", "", Ulid::generate().random()),
            limits: &self.limits,
        };
        let send = |generated| sender.blocking_send(Ok(generated)).is_ok();
        let start = Timestamp::from_unix_micros(self.day.start);
        send(Generated::Commands(inboxes::commands(start)?));
        while let Some(commands) = encoder.until(self.day.end)? {
            if !send(Generated::Commands(commands)) {
                return Ok(());
            }
        }
        send(Generated::EndOfDay);
        while self.is_live && !sender.is_closed() {
            match encoder.until(now())? {
                Some(commands) => _ = send(Generated::Commands(commands)),
                None => {
                    let ahead = encoder.steps.peek().map_or(0, |step| step.time - now());
                    std::thread::sleep(Duration::from_micros(ahead.max(0) as u64).min(WAIT_MAX));
                }
            }
        }
        Ok(())
    }
}

/// Turns steps into the commands that their source would submit.
struct Encoder<'a, Steps: Iterator> {
    steps: Peekable<Steps>,
    /// Topic, namespace and key of the entries that exist.
    entries: HashSet<(&'static str, String, String)>,
    stamper: Stamper,
    limits: &'a Limits,
}

impl<Steps: Iterator<Item = Step>> Encoder<'_, Steps> {
    /// The next group of steps up to this time. `None` if there are none.
    fn until(&mut self, time: i64) -> Result<Option<EncodedCommands>, DemoError> {
        let mut group = CommandGroup::new();
        while group.bytes_len() < GROUP_BYTES
            && let Some(step) = self.steps.next_if(|step| step.time <= time)
        {
            self.push(step, &mut group)?;
        }
        Ok((!group.is_empty()).then(|| group.complete()))
    }

    fn push(&mut self, step: Step, group: &mut CommandGroup) -> Result<(), DemoError> {
        let name = (step.topic, step.namespace.clone(), step.key.clone());
        let filter_keys = step.filter_keys.iter().map(|key| key.as_str().into());
        let event = NewEvent {
            topic: step.topic.into(),
            r#type: step.kind.into(),
            key: step.key.into(),
            namespace: step.namespace.into(),
            filter_keys: (!step.filter_keys.is_empty()).then(|| filter_keys.collect()),
            id: None,
            time: None,
            node: Some(step.node.into()),
            source: Some(step.source.into()),
            report_key: None,
            payload: Payload::from(RawValue::from_string(step.payload)?),
        };
        // The generated Id has this time too, and `at` counts a change from the time in its Id.
        let (stamper, limits) = (&mut self.stamper, self.limits);
        stamper.set_time(Timestamp::from_unix_micros(step.time));
        let mut change = EntryChange {
            cas: None,
            event: &event,
        };
        match step.action {
            Action::Put => {
                // This condition marks the event as the creation of its entry.
                change.cas = self.entries.insert(name).then_some(Index::ZERO);
                group.put_entry(change, stamper, limits)?;
            }
            Action::Delete if self.entries.remove(&name) => {
                group.delete_entry(change, stamper, limits)?;
            }
            _ => group.publish(std::slice::from_ref(&event), stamper, limits)?,
        }
        Ok(())
    }
}

/// Returns the number of events. A command has none if it changes a record, or if the user has changed its entry meanwhile.
async fn store(backend: &Backend, commands: EncodedCommands) -> Result<u64, ProposeFailure> {
    loop {
        let results = async { backend.submit(commands.clone()).await?.await };
        match results.await {
            Err(ProposeFailure::NoLeader) => tokio::time::sleep(LEADER_INTERVAL).await,
            Err(ProposeFailure::Overloaded { retry_after }) => {
                tokio::time::sleep(retry_after).await
            }
            results => {
                let is_stored = |it: &CommandResult| {
                    !matches!(
                        it,
                        CommandResult::Applied(Outcome::Rejected(_) | Outcome::Done)
                    )
                };
                return Ok(results?.into_iter().filter(is_stored).count() as u64);
            }
        }
    }
}

fn now() -> i64 {
    Timestamp::from(SystemTime::now()).as_unix_micros()
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn live_demo_continues_after_its_day_until_the_agent_stops() {
        for is_live in [true, false] {
            // The events of the last hour are due at once.
            let demo = Demo {
                day: Day::new(now() - 3_600_000_000, 2_000),
                is_live,
                limits: Limits::default(),
            };
            let (sender, mut generated) = mpsc::channel(GROUPS_AHEAD);
            let generator = std::thread::spawn(move || demo.generate(&sender));
            while let Generated::Commands(_) = generated.blocking_recv().unwrap().unwrap() {}
            assert_eq!(generated.blocking_recv().is_some(), is_live);
            drop(generated);
            generator.join().unwrap().unwrap();
        }
    }
}
