//! Runs the commands of `docs/tutorials/publish-events.md` and `docs/tutorials/investigate.md` as typed.
//!
//! The reader is not root, and has no runtime directory. Namespaces keep the default ports and sockets free.

use std::fs::File;
use std::io::{BufRead as _, BufReader};
use std::os::unix::process::CommandExt as _;
use std::path::{Path, PathBuf};
use std::process::{Child, Command, Stdio};
use std::time::{Duration, Instant};

use anyhow::{Context, Result, bail, ensure};
use rustix::process::{Pid, Signal, geteuid, kill_process_group};
use tidings_interop::process::{self, PROGRAM_TIMEOUT};
use tidings_interop::{installed_program, missing_requirement, tidings};

/// The user and the group of the reader if the test runs as root: `nobody`.
const NOBODY: u32 = 65534;
/// Prepares new namespaces, and keeps them until its standard input closes.
const KEEP_NAMESPACES: &str =
    "mount -t tmpfs -o ro tmpfs /run; /usr/sbin/ip link set lo up; echo ready; read -r line";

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

/// A loopback network and an empty `/run`, which no other agent uses.
struct Namespaces {
    keeper: Child,
}

impl Namespaces {
    fn new() -> Result<Namespaces> {
        installed_program("/usr/sbin/ip")?;
        let mut command = Command::new(installed_program("/usr/bin/unshare")?);
        if !geteuid().is_root() {
            command.args(["--user", "--map-current-user", "--keep-caps"]);
        }
        command.args(["--net", "--mount", "sh", "-ec", KEEP_NAMESPACES]);
        let keeper = command.stdin(Stdio::piped()).stdout(Stdio::piped());
        let mut namespaces = Namespaces {
            keeper: keeper.spawn()?,
        };
        let output = namespaces.keeper.stdout.take();
        let mut line = String::new();
        BufReader::new(output.context("standard output is piped")?).read_line(&mut line)?;
        if line.is_empty() {
            return Err(missing_requirement("root"));
        }
        Ok(namespaces)
    }

    /// A command that runs its arguments in the namespaces, as a user who is not root.
    fn enter(&self) -> Command {
        let mut command = Command::new("/usr/bin/nsenter");
        command.args([
            "--net",
            "--mount",
            &format!("--target={}", self.keeper.id()),
        ]);
        if geteuid().is_root() {
            command.args([format!("--setuid={NOBODY}"), format!("--setgid={NOBODY}")]);
        } else {
            command.args(["--user", "--preserve-credentials"]);
        }
        command
    }
}

impl Drop for Namespaces {
    fn drop(&mut self) {
        // Closes its standard input first. Fails if it has already exited.
        let _ = self.keeper.wait();
    }
}

/// A reader of the page, with the terminals that run something.
struct Reader {
    namespaces: Namespaces,
    folder: tempfile::TempDir,
    running: Vec<Running>,
}

struct Running {
    command: String,
    child: Child,
    output: PathBuf,
}

impl Reader {
    fn new() -> Result<Reader> {
        // The reader may have no access to the test's `TMPDIR`, or to the folder of the program.
        let folder = tempfile::tempdir_in("/tmp")?;
        let (built, program) = (tidings()?, folder.path().join("tidings"));
        if std::fs::hard_link(&built, &program).is_err() {
            // Not `fs::copy`: a process that another test forks would inherit the open file, which then cannot run.
            let copied = process::output(Command::new("cp").arg(&built).arg(&program))?;
            ensure!(
                copied.status.success(),
                "cannot copy the program: {copied:?}"
            );
        }
        if geteuid().is_root() {
            std::os::unix::fs::chown(folder.path(), Some(NOBODY), Some(NOBODY))?;
        }
        Ok(Reader {
            namespaces: Namespaces::new()?,
            folder,
            running: Vec::new(),
        })
    }

    fn shell(&self, block: &str) -> Command {
        let folder = self.folder.path();
        let mut command = self.namespaces.enter();
        command
            .args(["env", "--chdir"])
            .arg(folder)
            .args(["bash", "-e", "-o", "pipefail", "-c", block])
            .env_clear()
            .env("PATH", format!("{}:/usr/bin:/bin", folder.display()))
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
        if last.starts_with("tidings agent") {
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
        self.await_output(last, first_output)
    }

    /// Waits until a running command has printed a line with this text.
    fn await_output(&mut self, command: &str, expected: &str) -> Result<()> {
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
                return Ok(());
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
    ensure!(reader.output("id -u")? != "0\n", "the reader is root");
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
