//! A shell with its own processes and mounts.

use std::io::Write;
use std::path::Path;
use std::process::{Child, ChildStdin, Command, Stdio};
use std::sync::Arc;

use anyhow::{Context, Result, bail};
use tidings_interop::Namespace;
use tidings_interop::process::{self, Lines};

/// The shell prints this after the output of each command, followed by the exit status.
const ENDED: &str = "-- ended with ";

/// The script of the shell. State, logs and bricks are in the folder `$0`. Sockets are visible only to this shell.
const SET_UP: &str = r#"set -e
mount --bind "$0/state" /var/lib/glusterd
mount --bind "$0/logs" /var/log/glusterfs
mountpoint -q "$0/bricks" || mount -t tmpfs tmpfs "$0/bricks"
mount -t tmpfs tmpfs /run
mkdir /run/gluster
set +e
while IFS= read -r line; do
    sh -c "$line" </dev/null 2>&1
    status=$?
    echo; echo "-- ended with $status"
done"#;

/// A shell that sees the state of one Gluster server in place of this machine's.
///
/// It is the first process of a PID namespace, and reads commands from a pipe. When the pipe closes, even because this
/// process was killed, the shell exits. The kernel then kills all daemons and removes all mounts.
pub struct ServerShell {
    shell: Child,
    input: Option<ChildStdin>,
    output: Lines,
}

impl ServerShell {
    /// Starts a shell on this host. `folder` contains `state`, `logs` and `bricks`.
    ///
    /// # Errors
    /// When this process may not create namespaces.
    pub fn start(host: &Arc<Namespace>, folder: &Path) -> Result<Self> {
        let mut command = Command::new("unshare");
        command
            .args(["--mount", "--pid", "--fork", "--mount-proc"])
            .args(["sh", "-c", SET_UP])
            .arg(folder)
            .stdin(Stdio::piped())
            .stdout(Stdio::piped());
        let mut shell = host
            .run(|| command.spawn())?
            .context("cannot run unshare, which is part of util-linux")?;
        let output = shell.stdout.take().context("standard output is piped")?;
        Ok(Self {
            input: shell.stdin.take(),
            shell,
            output: Lines::new(output),
        })
    }

    /// Runs a command and returns its output.
    ///
    /// # Errors
    /// When the command fails.
    pub fn run(&mut self, line: &str) -> Result<String> {
        let input = self.input.as_mut().context("the shell has ended")?;
        writeln!(input, "{line}").context("the shell has ended")?;
        let mut output = String::new();
        while let Some(next) = self.output.next_line()? {
            match next.strip_prefix(ENDED) {
                Some("0") => return Ok(output),
                Some(status) => bail!("{line} exited with {status}: {output}"),
                None => output = output + &next + "\n",
            }
        }
        bail!(
            "the shell exited during {line:?}: it needs root, outside of a sandbox that forbids mount"
        )
    }
}

impl Drop for ServerShell {
    fn drop(&mut self) {
        self.input = None;
        // This kills the shell if it does not exit in time.
        let _ = process::wait(&mut self.shell);
    }
}
