//! The thread on which the tracker reads the history.

use std::io;
use std::panic::{AssertUnwindSafe, catch_unwind};
use std::sync::{Arc, mpsc as blocking};
use std::thread::{self, JoinHandle};
use std::time::Duration;

use tidings_api_types::incidents::SOURCE;
use tidings_causes::Sources;
use tidings_encoding::Index;
use tidings_history::{Indexes, Limit, Pace, Past};
use tidings_incidents::{Inflow, Input, Report, Tracker};
use tidings_raft::Replica;
use tidings_rules::CurrentRules;
use tidings_text::error_chain::error_chain;
use tidings_timeline::{CommandGroup, Stamper};
use tokio::sync::{mpsc, oneshot};
use ulid::Ulid;

/// The longest pause after a step while publishers saturate the server. An incident needs a few steps, and must open
/// within a minute.
const PAUSE_MAX: Duration = Duration::from_secs(10);

/// What the thread needs.
pub(super) struct Stepper {
    pub(super) replica: Replica,
    pub(super) sources: Sources,
    pub(super) inflow: Arc<Inflow>,
    pub(super) indexes: Arc<Indexes>,
    pub(super) rules: Arc<dyn CurrentRules>,
}

/// What the thread is asked to do.
pub(super) enum Request {
    Step(oneshot::Sender<Result<Step, String>>),
    /// Drop the tracker. The next leadership needs a new one, because another leader may change the incidents meanwhile.
    EndLeadership,
}

/// The result of a step.
pub(super) struct Step {
    pub(super) commands: Option<CommandGroup>,
    pub(super) report: Report,
    /// The newest frame when the step began.
    pub(super) newest: Index,
}

/// The handle of the thread.
pub(super) struct StepperThread {
    thread: JoinHandle<()>,
    limit: Limit,
    /// Dropping it ends a pause.
    pause: blocking::Sender<()>,
}

impl Stepper {
    /// Starts the thread. It ends when the sender is dropped.
    pub(super) fn spawn(self) -> io::Result<(StepperThread, mpsc::Sender<Request>)> {
        let (sender, requests) = mpsc::channel(1);
        let (pause, stop) = blocking::channel();
        // Its searches share the cores as long questions do.
        let limit = Limit::none().on_own_thread();
        let steps_limit = limit.clone();
        let thread = thread::Builder::new().name("incidents".to_owned());
        let thread = thread.spawn(move || self.run(requests, stop, &steps_limit))?;
        Ok((
            StepperThread {
                thread,
                limit,
                pause,
            },
            sender,
        ))
    }

    fn run(
        self,
        mut requests: mpsc::Receiver<Request>,
        stop: blocking::Receiver<()>,
        limit: &Limit,
    ) {
        let mut pace = Pace::new(stop, Arc::clone(&self.indexes));
        // An incident is not about the server that happens to lead, so its events have no node.
        let mut stamper = Stamper::new("", SOURCE, Ulid::generate().random());
        let mut current = None;
        while let Some(request) = requests.blocking_recv() {
            let Request::Step(reply) = request else {
                current = None;
                continue;
            };
            let new = || Tracker::new(self.sources, Arc::clone(&self.inflow));
            let tracker = current.get_or_insert_with(new);
            let step = catch_unwind(AssertUnwindSafe(|| self.step(tracker, &mut stamper, limit)));
            limit.release_turn();
            // Without a receiver, the agent is stopping.
            let _ = reply.send(step.unwrap_or_else(|_| {
                current = None;
                Err(String::from(
                    "the tracker has panicked: please report this bug with the log",
                ))
            }));
            if pace.pause_at_most(PAUSE_MAX).is_err() {
                return;
            }
        }
    }

    fn step(
        &self,
        tracker: &mut Tracker,
        stamper: &mut Stamper,
        limit: &Limit,
    ) -> Result<Step, String> {
        // Before the history, which must have all its frames.
        let view = self.replica.state();
        let past = Past::new(self.replica.broker().history());
        let input = Input {
            past: &past.with_indexes(Some(Arc::clone(&self.indexes))),
            view: &view,
            rules: &self.rules.current(),
            limit,
        };
        stamper.set_time(self.replica.now());
        let commands = tracker
            .step(input, stamper)
            .map_err(|error| error_chain(&error))?;
        Ok(Step {
            commands,
            report: tracker.report(),
            newest: view.index,
        })
    }
}

impl StepperThread {
    /// Cancels the running step, and waits for the end of the thread.
    pub(super) async fn stop(self) {
        self.limit.cancel();
        drop(self.pause);
        // An error means that the runtime stops.
        let _ = tokio::task::spawn_blocking(move || self.thread.join()).await;
    }
}
