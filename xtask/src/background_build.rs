//! Builds while other steps run.

use std::process::{Command, Stdio};
use std::thread::{self, JoinHandle};

/// Which share of the processors a build gets.
#[derive(Clone, Copy)]
pub enum Priority {
    /// For a build that the next step waits for.
    Normal,
    /// Only what other builds and the tests leave.
    Lowest,
}

/// Builds during a step that mostly waits, such as downloads or the tests.
///
/// It prints nothing: the step that needs a build runs cargo again, which reports errors.
pub struct BackgroundBuild {
    thread: JoinHandle<()>,
}

// === impl BackgroundBuild ===

impl BackgroundBuild {
    /// Starts the build.
    pub fn start(priority: Priority, command: Command) -> Self {
        let thread = thread::spawn(move || {
            // A failure appears in the step that needs the build.
            let _ = with_priority(priority, &command).status();
        });
        Self { thread }
    }

    /// Waits until it has ended.
    pub fn finish(self) {
        let _ = self.thread.join();
    }
}

fn with_priority(priority: Priority, command: &Command) -> Command {
    let niceness = match priority {
        Priority::Normal => "0",
        Priority::Lowest => "19",
    };
    let mut nice = Command::new("nice");
    nice.args(["-n", niceness]).arg(command.get_program());
    nice.args(command.get_args());
    nice.stdin(Stdio::null())
        .stdout(Stdio::null())
        .stderr(Stdio::null());
    for (name, value) in command.get_envs() {
        match value {
            Some(value) => nice.env(name, value),
            None => nice.env_remove(name),
        };
    }
    if let Some(folder) = command.get_current_dir() {
        nice.current_dir(folder);
    }
    nice
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn commands_keep_their_arguments_environment_and_folder() {
        let folder = std::env::temp_dir();
        let mut command = Command::new("sh");
        command
            .args(["-c", "test \"$A\" = b && test -z \"$HOME\" && pwd -P"])
            .env("A", "b")
            .env_remove("HOME")
            .current_dir(&folder);
        let output = with_priority(Priority::Lowest, &command)
            .stdout(Stdio::piped())
            .output()
            .unwrap();
        let printed = String::from_utf8_lossy(&output.stdout);
        assert_eq!(
            printed.trim_end(),
            folder.canonicalize().unwrap().to_string_lossy()
        );
    }
}
