//! Requests the tracker's steps on the leader, and proposes their commands.

use std::sync::Arc;
use std::time::Duration;

use tidings_incidents::Report;
use tidings_pacing::warn_rarely;
use tidings_raft::Replica;
use tidings_text::error_chain::error_chain;
use tidings_timeline::{Capability, CommandGroup, Outcome};
use tokio::sync::{mpsc, oneshot};
use tokio::time::{sleep, timeout};
use tracing::{info, warn};

use super::problem::{Problem, TrackingRecord};
use super::stepper::Request;
use super::tracking::Tracking;

/// Pause between two steps, and between two checks whether this server has become the leader.
const STEP_INTERVAL: Duration = Duration::from_secs(1);
/// The same while there is no leader, so that tracking begins soon after a start or an election.
const ELECTION_INTERVAL: Duration = Duration::from_millis(50);
/// Incidents no longer count as current when a step takes this long.
const STEP_TIME_MAX: Duration = Duration::from_secs(60);
/// The same when this many steps fail in a row. Single ones do, for example if a remark changes an incident meanwhile.
const FAILED_STEPS_MAX: u32 = 5;

pub(super) struct Driver {
    replica: Replica,
    tracking: Arc<Tracking>,
    /// `None` if tracking is switched off.
    steps: Option<mpsc::Sender<Request>>,
}

impl Driver {
    pub(super) fn new(
        replica: Replica,
        tracking: Arc<Tracking>,
        steps: Option<mpsc::Sender<Request>>,
    ) -> Driver {
        Driver {
            replica,
            tracking,
            steps,
        }
    }

    /// Never returns.
    pub(super) async fn run(self) {
        loop {
            if let Some(term) = self.leading_term() {
                // A new leader may not have applied the incidents of the previous one yet.
                if self.replica.read_barrier().await.is_ok() {
                    self.lead(term).await;
                    self.tracking.end_leadership();
                    if let Some(steps) = &self.steps {
                        // An error means that the thread has ended.
                        let _ = steps.send(Request::EndLeadership).await;
                    }
                }
            } else if self.replica.has_leader() {
                // Until there is a record, a follower explains that by what it knows itself.
                let has_record = TrackingRecord::of(&self.replica.state()).is_some();
                let obstacle = match has_record {
                    true => None,
                    false => self.check_allowed().await.err(),
                };
                self.tracking.set_problem(obstacle);
                sleep(STEP_INTERVAL).await;
                continue;
            }
            sleep(ELECTION_INTERVAL).await;
        }
    }

    fn leading_term(&self) -> Option<u64> {
        self.replica.is_leader().then(|| self.replica.status().term)
    }

    /// Tracks incidents until this leadership ends.
    async fn lead(&self, term: u64) {
        let (mut failed_steps, mut failure) = (0, None);
        while self.leading_term() == Some(term) {
            match self.check_allowed().await {
                Err(problem) => self.announce(Some(problem)).await,
                Ok(steps) => match self.step(steps, term).await {
                    Ok(report) => {
                        (failed_steps, failure) = (0, None);
                        self.announce((report.frames_behind > 0).then(Problem::behind))
                            .await;
                    }
                    Err(error) => {
                        failed_steps += 1;
                        // The first error stays, because each new text would be a further entry of the log.
                        if failed_steps >= FAILED_STEPS_MAX {
                            let problem = failure.get_or_insert_with(|| Problem::failing(error));
                            self.announce(Some(problem.clone())).await;
                        }
                    }
                },
            }
            sleep(STEP_INTERVAL).await;
        }
    }

    /// Checks that the setting and the versions of all servers allow incidents.
    async fn check_allowed(&self) -> Result<&mpsc::Sender<Request>, Problem> {
        let steps = self.steps.as_ref().ok_or_else(Problem::switched_off)?;
        let checked = self.replica.check_capability(Capability::Incidents).await;
        checked.map(|()| steps).map_err(Problem::unsupported)
    }

    /// Runs one step, and proposes its commands. If they get lost, the next step finds the same difference.
    async fn step(&self, steps: &mpsc::Sender<Request>, term: u64) -> Result<Report, String> {
        if TrackingRecord::of(&self.replica.state()).is_none() {
            // From now on, servers of earlier versions cannot join.
            self.propose(TrackingRecord::default().command()?).await?;
        }
        self.tracking.begin_steps();
        let (reply, mut replied) = oneshot::channel();
        // If the thread has ended, the reply fails too.
        let _ = steps.send(Request::Step(reply)).await;
        let replied = match timeout(STEP_TIME_MAX, &mut replied).await {
            Ok(replied) => replied,
            Err(_) => {
                self.announce(Some(Problem::stalled())).await;
                replied.await
            }
        };
        let step = replied.map_err(|_| "the tracker's thread has ended: restart the server")??;
        // If another server leads by now, this one would forward outdated commands to it.
        if let Some(commands) = step.commands.filter(|_| self.leading_term() == Some(term)) {
            self.propose(commands).await?;
        }
        self.tracking.note_step(step.report, step.newest);
        Ok(step.report)
    }

    async fn propose(&self, commands: CommandGroup) -> Result<(), String> {
        let outcomes = self.replica.propose(commands).await;
        let outcomes = outcomes.map_err(|error| error_chain(&error))?;
        outcomes.iter().try_for_each(|outcome| match outcome {
            Outcome::Rejected(rejection) => Err(rejection.to_string()),
            _ => Ok(()),
        })
    }

    /// Tells this server and, through the record, all others whether incidents are current.
    async fn announce(&self, problem: Option<Problem>) {
        let previous = self.tracking.set_problem(problem.clone());
        match &problem {
            _ if problem == previous => {}
            Some(problem) if problem.detail.is_some() || *problem == Problem::stalled() => {
                warn!(reason = problem.full_text(), "incidents are not tracked");
            }
            Some(problem) => info!(reason = problem.message, "incidents are not tracked"),
            None => info!("this server tracks incidents"),
        }
        let record = TrackingRecord { problem };
        let is_outdated = TrackingRecord::of(&self.replica.state()).is_some_and(|it| it != record);
        if is_outdated
            && self.replica.is_leader()
            && let Err(error) = async { self.propose(record.command()?).await }.await
        {
            warn_rarely!(
                (),
                error,
                "cannot tell the other servers whether incidents are tracked"
            );
        }
    }
}
