//! Steps that run beside the other steps of a recipe, so that no processor is idle while those wait.

use std::fs;
use std::process::Command;
use std::thread::{Scope, ScopedJoinHandle};
use std::time::Duration;

use crate::commands::succeeds;
use crate::steps::Steps;

/// How long one of their commands may take. With the lowest priority, it can wait for all other steps, which take up to an
/// hour on two slow cores.
pub const COMMAND_LIMIT: Duration = Duration::from_secs(80 * 60);

/// Which share of the processors the steps get.
#[derive(Clone, Copy, PartialEq)]
pub enum Priority {
    /// For steps that have time limits of their own, or that the next step waits for.
    Normal,
    /// Only what the other steps leave, for builds and for tests that never read a real clock.
    Lowest,
}

/// Steps that run one after the other in a thread of their own. Each prints its output when it has ended.
pub struct SideSteps<'scope, T = ()>(ScopedJoinHandle<'scope, (Steps, T)>);

// === impl SideSteps ===

impl<'scope, T: Send + 'scope> SideSteps<'scope, T> {
    /// Starts the steps.
    pub fn start(
        scope: &'scope Scope<'scope, '_>,
        priority: Priority,
        run: impl FnOnce(&mut Steps) -> T + Send + 'scope,
    ) -> Self {
        Self(scope.spawn(move || {
            if priority == Priority::Lowest {
                lower_priority_of_thread();
            }
            let mut steps = Steps::bounded(COMMAND_LIMIT).holding_output();
            let made = run(&mut steps);
            (steps, made)
        }))
    }

    /// Waits until they have ended, and adds their results to `steps`.
    pub fn finish(self, steps: &mut Steps) -> T {
        let ended = self.0.join();
        let (done, made) = ended.unwrap_or_else(|panic| std::panic::resume_unwind(panic));
        steps.append(done);
        made
    }
}

/// On Linux, each thread has its own priority, which the programs that it starts inherit. Elsewhere this does nothing.
fn lower_priority_of_thread() {
    // The link's target is `PID/task/TID`.
    if let Ok(link) = fs::read_link("/proc/thread-self") {
        let mut renice = Command::new("renice");
        succeeds(renice.args(["-n", "19", "-p"]).args(link.file_name()));
    }
}

#[cfg(test)]
mod tests {
    use std::process::ExitCode;
    use std::sync::mpsc;
    use std::thread;

    use super::*;
    use crate::commands::output;

    fn niceness() -> Option<String> {
        output(&mut Command::new("nice"))
    }

    #[test]
    #[cfg(target_os = "linux")]
    fn only_the_programs_of_the_side_steps_get_the_lowest_priority() {
        let (before, mut steps) = (niceness(), Steps::default());
        let [lowest, normal] = thread::scope(|scope| {
            [Priority::Lowest, Priority::Normal].map(|priority| {
                SideSteps::start(scope, priority, |_| niceness()).finish(&mut steps)
            })
        });
        assert_eq!(lowest.as_deref(), Some("19"));
        assert_eq!((normal, niceness()), (before.clone(), before));
    }

    #[test]
    fn failed_side_step_fails_the_recipe() {
        let mut steps = Steps::default();
        let (sender, started) = mpsc::channel();
        thread::scope(|scope| {
            let side = SideSteps::start(scope, Priority::Normal, move |steps| {
                // The other step must run meanwhile.
                started.recv().unwrap();
                steps.run("fails", &mut Command::new("false"))
            });
            steps.attempt("passes", || Ok(sender.send(())?));
            assert!(!side.finish(&mut steps));
        });
        assert_eq!(steps.finish(), ExitCode::FAILURE);
    }
}
