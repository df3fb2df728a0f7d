//! Runs the commands of `docs/tutorials/publish-events.md` and `docs/tutorials/investigate.md` as typed, except that servers use free ports.

use std::fs::File;
use std::os::unix::process::CommandExt as _;
use std::path::{Path, PathBuf};
use std::process::{Child, Command, Stdio};
use std::time::{Duration, Instant};

use anyhow::{Context, Result, bail, ensure};
use rustix::process::{Pid, Signal, kill_process_group};
use tidings_interop::process::{self, PROGRAM_TIMEOUT};
use tidings_interop::{installed_program, tidings};

/// The page's address of the server, without `http://` or `https://`.
const SERVER: &str = "127.0.0.1:7480";
/// The page's address of the receiver of webhooks.
const RECEIVER: &str = "127.0.0.1:9000";

/// Delay between checks of a condition.
const POLL: Duration = Duration::from_millis(10);

/// Last lines of blocks that run until the reader stops them, and what they print first.
const RUNNING: [(&str, &str); 5] = [
    ("tidings agent --dev", "Press Ctrl-C"),
    ("tidings agent --dev --config guarded.toml", "Press Ctrl-C"),
    ("tidings stream", "MemberJoined"),
    ("tidings listen", "listening on"),
    ("python3 follow.py", "MemberJoined"),
];

/// The commands in blocks of the language `sh`.
fn blocks(page: &str) -> impl Iterator<Item = &str> {
    let blocks = page.split("```sh\n").skip(1);
    blocks.filter_map(|rest| rest.split("```").next())
}

/// A reader of the page, with the terminals that run something.
struct Reader {
    folder: tempfile::TempDir,
    running: Vec<Running>,
    server: String,
    socket: String,
    receiver: String,
}

struct Running {
    command: String,
    child: Child,
    output: PathBuf,
}

impl Reader {
    fn new() -> Result<Reader> {
        let folder = tempfile::tempdir()?;
        std::os::unix::fs::symlink(tidings()?, folder.path().join("tidings"))?;
        Ok(Reader {
            folder,
            running: Vec::new(),
            server: String::new(),
            socket: String::new(),
            receiver: String::new(),
        })
    }

    fn shell(&self, block: &str) -> Command {
        let block = block
            .replace(&format!("http://{SERVER}"), &self.server)
            .replace(&format!("https://{SERVER}"), &self.server)
            .replace(RECEIVER, &self.receiver)
            .replace("tidings listen", "tidings listen 127.0.0.1:0");
        let folder = self.folder.path();
        let path = std::env::var("PATH").unwrap_or_default();
        let mut command = Command::new("bash");
        command
            .args(["-e", "-o", "pipefail", "-c", &block])
            .current_dir(folder)
            .env("PATH", format!("{}:{path}", folder.display()))
            .env("TIDINGS_ADDR", &self.server)
            .env("TIDINGS_SOCKET", &self.socket)
            .env("TIDINGS_HTTP_ADDRESS", "127.0.0.1:0")
            .env("TIDINGS_SERF_BIND", "127.0.0.1:0")
            .env("TIDINGS_SERF_RPC_ADDR", "127.0.0.1:0")
            .env("TMPDIR", folder)
            .env("TIDINGS_NODE_NAME", "laptop")
            .env("TZ", "UTC")
            .stdin(Stdio::null());
        command
    }

    /// Runs commands that end, and returns their standard output.
    fn output(&self, block: &str) -> Result<String> {
        let output = process::output(&mut self.shell(block))?;
        let stderr = String::from_utf8_lossy(&output.stderr);
        ensure!(output.status.success(), "{block}\nfailed: {stderr}");
        Ok(String::from_utf8(output.stdout)?)
    }

    fn run(&mut self, block: &str) -> Result<()> {
        let last = block.trim_end().lines().last().unwrap_or_default();
        let Some((_, first_output)) = RUNNING.iter().find(|(command, _)| *command == last) else {
            return self.output(block).map(drop);
        };
        let is_agent = last.starts_with("tidings agent");
        if is_agent {
            self.stop_all();
        }
        let output = self
            .folder
            .path()
            .join(format!("terminal-{}", self.running.len()));
        let file = File::create(&output)?;
        let mut command = self.shell(block);
        let command = command.stdout(file.try_clone()?).stderr(file);
        self.running.push(Running {
            command: last.to_owned(),
            child: command.process_group(0).spawn()?,
            output,
        });
        let printed = self.await_output(last, first_output)?;
        let after = |start: &str| {
            let rest = printed.split_once(start).map(|(_, rest)| rest);
            let word = rest.and_then(|rest| rest.split_whitespace().next());
            word.map(str::to_owned)
        };
        if is_agent {
            self.server = after("HTTP  ").context("the banner has no address")?;
            self.socket = after("sock  ").context("the banner has no socket")?;
        }
        if last == "tidings listen" {
            let url = after("listening on http://").context("no address")?;
            self.receiver = url.trim_end_matches(['/', ';']).to_owned();
        }
        Ok(())
    }

    /// Waits until a running command has printed a line with this text, and returns its complete lines.
    fn await_output(&mut self, command: &str, expected: &str) -> Result<String> {
        let mut all = self.running.iter_mut();
        let running = all.rfind(|running| running.command == command);
        let running = running.with_context(|| format!("{command} does not run"))?;
        let started = Instant::now();
        loop {
            let printed = std::fs::read(&running.output)?;
            let printed = String::from_utf8_lossy(&printed);
            // A program can write one line in several pieces.
            let (lines, _) = printed.rsplit_once('\n').unwrap_or_default();
            if lines.contains(expected) {
                return Ok(lines.to_owned());
            }
            if started.elapsed() > PROGRAM_TIMEOUT || running.child.try_wait()?.is_some() {
                bail!("{command} did not print {expected:?}, but: {printed}");
            }
            std::thread::sleep(POLL);
        }
    }

    fn stop_all(&mut self) {
        for mut running in self.running.drain(..) {
            // Fails if the program has already exited.
            if let Some(group) = i32::try_from(running.child.id())
                .ok()
                .and_then(Pid::from_raw)
            {
                let _ = kill_process_group(group, Signal::INT);
            }
            let _ = process::wait(&mut running.child);
        }
    }
}

impl Drop for Reader {
    fn drop(&mut self) {
        self.stop_all();
    }
}

#[test]
fn commands_that_publish_events_work_as_typed() -> Result<()> {
    installed_program("/usr/bin/curl")?;
    installed_program("/usr/bin/python3")?;
    let page = Path::new(env!("CARGO_MANIFEST_DIR")).join("../docs/tutorials/publish-events.md");
    let page = std::fs::read_to_string(page)?;
    let mut reader = Reader::new()?;
    for block in blocks(&page) {
        reader.run(block)?;
        if block.contains("webhook add") {
            reader.await_output("tidings listen", "\"Key\":\"api\"")?;
            reader.await_output("tidings stream", " api")?;
        }
    }
    ensure!(reader.running.len() == 1, "the page guards the server last");
    Ok(())
}

/// The words of each line, without dates, times of day and numbers of seconds.
fn words_without_times(output: &str) -> Vec<Vec<&str>> {
    let is_time = |word: &str| {
        let word = word.trim_start_matches('(');
        word.starts_with(|first: char| first.is_ascii_digit()) && word.contains([':', '-'])
    };
    let lines = output.lines();
    lines
        .map(|line| {
            let mut words = Vec::new();
            for word in line.split_whitespace().filter(|word| !is_time(word)) {
                match word {
                    "second" | "seconds" => _ = words.pop(),
                    _ => words.push(word),
                }
            }
            words
        })
        .collect()
}

#[test]
fn commands_of_the_investigation_print_what_the_page_shows() -> Result<()> {
    let page = include_str!("../../../docs/tutorials/investigate.md");
    let mut reader = Reader::new()?;
    reader.run("tidings agent --dev")?;
    let mut compared = 0;
    for section in page.split("```sh\n").skip(1) {
        let (commands, rest) = section.split_once("```\n").context("a block has no end")?;
        let printed = reader.output(commands)?;
        if let Some(rest) = rest.strip_prefix("\n```text\n") {
            let (shown, _) = rest.split_once("```").context("a block has no end")?;
            ensure!(
                words_without_times(&printed) == words_without_times(shown),
                "{commands}printed\n{printed}instead of\n{shown}"
            );
            compared += 1;
        }
    }
    ensure!(
        compared == blocks(page).count() - 1,
        "only the first commands show no output"
    );
    Ok(())
}
