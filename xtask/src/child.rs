//! Runs a command with a time limit, and reads its output line by line.

use std::io::{BufRead, BufReader, Read};
use std::process::{Child, Command, Stdio};
use std::sync::mpsc::{self, RecvTimeoutError};
use std::thread::{self, JoinHandle};
use std::time::Duration;

use anyhow::{Context, Result, bail};

/// Runs a command to its end, and passes on each line that it prints. Errors go to our own standard error.
///
/// After `limit`, the command and its descendants are killed.
pub fn run_lines(
    command: &mut Command,
    limit: Option<Duration>,
    on_line: impl FnMut(&str),
) -> Result<()> {
    let mut child = spawn(command.stdout(Stdio::piped()))?;
    let output = child.stdout.take().context("the output is piped")?;
    await_end(child, output, limit, on_line)
}

/// Runs a command to its end, and passes on each line of its output and errors, in the order in which it prints them.
pub fn run_all_lines(
    command: &mut Command,
    limit: Option<Duration>,
    on_line: impl FnMut(&str),
) -> Result<()> {
    let (output, writer) = std::io::pipe().context("cannot make a pipe")?;
    command.stdout(writer.try_clone()?).stderr(writer);
    let child = spawn(command);
    // The command has copies of the writer, and the output would never end.
    command.stdout(Stdio::inherit()).stderr(Stdio::inherit());
    await_end(child?, output, limit, on_line)
}

fn spawn(command: &mut Command) -> Result<Child> {
    command
        .stdin(Stdio::null())
        .spawn()
        .with_context(|| format!("cannot run {}", command.get_program().to_string_lossy()))
}

fn await_end(
    mut child: Child,
    output: impl Read,
    limit: Option<Duration>,
    mut on_line: impl FnMut(&str),
) -> Result<()> {
    let watch = limit.map(|limit| (limit, Watch::start(child.id(), limit)));
    let mut lines = BufReader::new(output);
    let mut line = Vec::new();
    loop {
        line.clear();
        let bytes = lines.read_until(b'\n', &mut line);
        if bytes.context("cannot read its output")? == 0 {
            break;
        }
        on_line(&String::from_utf8_lossy(&line));
    }
    let status = child.wait().context("cannot wait for it")?;
    if let Some((limit, watch)) = watch
        && watch.stop()
    {
        bail!("it was still running after {limit:?} and was ended");
    }
    if !status.success() {
        bail!("{status}");
    }
    Ok(())
}

/// Kills a command and its descendants after a time limit.
struct Watch {
    over: mpsc::Sender<()>,
    thread: JoinHandle<bool>,
}

// === impl Watch ===

impl Watch {
    fn start(process: u32, limit: Duration) -> Self {
        let (over, ended) = mpsc::channel();
        let thread = thread::spawn(move || {
            let is_late = ended.recv_timeout(limit) == Err(RecvTimeoutError::Timeout);
            if is_late {
                end_tree(process);
            }
            is_late
        });
        Self { over, thread }
    }

    /// Whether it killed the command.
    fn stop(self) -> bool {
        drop(self.over);
        self.thread.join().unwrap_or(false)
    }
}

/// Kill a process and its descendants, including those that keep our pipe open.
///
/// A separate process group would be simpler, but would not receive Ctrl-C.
fn end_tree(root: u32) {
    let parents = parents();
    let mut tree = vec![root];
    let mut at = 0;
    while let Some(&parent) = tree.get(at) {
        tree.extend(parents.iter().filter(|(_, of)| *of == parent).map(|p| p.0));
        at += 1;
    }
    let tree = tree.iter().map(u32::to_string);
    // This fails if a process has already ended. Not every system has `kill` as a program of its own.
    let mut shell = Command::new("sh");
    let _ = shell
        .args(["-c", r#"kill -KILL "$@""#, "sh"])
        .args(tree)
        .status();
}

/// Every process with its parent, from `/proc`.
fn parents() -> Vec<(u32, u32)> {
    let folders = std::fs::read_dir("/proc").into_iter().flatten().flatten();
    folders
        .filter_map(|folder| {
            let process = folder.file_name().to_str()?.parse().ok()?;
            let stat = std::fs::read_to_string(folder.path().join("stat")).ok()?;
            // `pid (name) state parent …`: a name may contain any characters, including parentheses.
            let behind = stat.rsplit_once(')')?.1;
            let parent = behind.split_whitespace().nth(1)?.parse().ok()?;
            Some((process, parent))
        })
        .collect()
}
