//! Starts the servers, measures their CPU time and memory, and makes sure that they end.
//!
//! A server ends when its `Server` value is dropped (also by a panic), on a signal (see [`stop_servers_on_signals`]),
//! and when this program is killed: servers start through [`exec_supervised`], which asks the kernel to kill them
//! together with their parent.

use std::collections::BTreeSet;
use std::ffi::OsString;
use std::fs::{self, File};
use std::io::{Read, Seek, SeekFrom};
use std::net::{Ipv4Addr, SocketAddr, TcpListener, TcpStream, UdpSocket};
use std::ops::Range;
use std::os::unix::process::CommandExt;
use std::path::{Path, PathBuf};
use std::process::{Child, Command, Stdio};
use std::sync::atomic::{AtomicU64, Ordering};
use std::sync::{Mutex, MutexGuard, PoisonError};
use std::time::{Duration, Instant};

use anyhow::{Context, Result, bail};
use rustix::process::{Pid, Signal, getppid, kill_process, set_parent_process_death_signal};
use signal_hook::consts::{SIGHUP, SIGINT, SIGTERM};
use signal_hook::iterator::Signals;

use crate::data_folder;

/// How long a server may take until it answers.
pub const START_LIMIT: Duration = Duration::from_secs(30);
/// The pause between two checks whether a server is ready.
const START_POLL: Duration = Duration::from_millis(5);
/// How much of a server's log an error message shows.
const LOG_TAIL_BYTES: u64 = 1_000;
/// The status by which shells report a program that SIGINT has ended.
const INTERRUPTED_STATUS: i32 = 130;
/// The hidden subcommand that starts a server.
pub const SUPERVISED: &str = "supervised";

/// Process IDs of the running servers. Servers are killed while this is locked, so that a signal never kills another
/// process that has got the same ID.
static RUNNING: Mutex<BTreeSet<u32>> = Mutex::new(BTreeSet::new());

fn running() -> MutexGuard<'static, BTreeSet<u32>> {
    RUNNING.lock().unwrap_or_else(PoisonError::into_inner)
}

/// On SIGINT, SIGTERM and SIGHUP, kills all servers, removes their data and exits.
pub fn stop_servers_on_signals() -> Result<()> {
    let mut signals = Signals::new([SIGINT, SIGTERM, SIGHUP]).context("listen for signals")?;
    std::thread::Builder::new()
        .name("signals".into())
        .spawn(move || {
            if signals.forever().next().is_none() {
                return;
            }
            let pids = running();
            for pid in pids.iter() {
                kill(*pid);
            }
            for pid in pids.iter() {
                await_exit(*pid);
            }
            data_folder::remove();
            eprintln!("interrupted: stopped all servers and removed their data");
            std::process::exit(INTERRUPTED_STATUS);
        })?;
    Ok(())
}

/// Kills a process, if it still runs.
pub fn kill(pid: u32) {
    if let Some(pid) = i32::try_from(pid).ok().and_then(Pid::from_raw) {
        let _ = kill_process(pid, Signal::KILL);
    }
}

/// Waits until a killed child has closed its files: it is a zombie then.
fn await_exit(pid: u32) {
    const END_LIMIT: Duration = Duration::from_secs(5);
    let started = Instant::now();
    while started.elapsed() < END_LIMIT {
        match fs::read_to_string(format!("/proc/{pid}/stat")) {
            Ok(stat) if stat_fields(&stat).is_none_or(|fields| fields[0] != "Z") => {
                std::thread::sleep(START_POLL);
            }
            _ => return,
        }
    }
}

/// The hidden subcommand: asks the kernel to kill this process when its parent ends, and replaces it by the server.
///
/// # Errors
///
/// The program cannot be run. On success this function does not return.
pub fn exec_supervised(parent: u32, program: &Path, arguments: &[OsString]) -> Result<()> {
    set_parent_process_death_signal(Some(Signal::KILL))?;
    let now = getppid().map_or(0, |pid| pid.as_raw_nonzero().get() as u32);
    if now != parent {
        bail!("the parent process has ended");
    }
    Err(Command::new(program).args(arguments).exec())
        .with_context(|| format!("run {}", program.display()))
}

/// A running server and its folder.
pub struct Server {
    child: Child,
    name: String,
    folder: PathBuf,
}

impl Server {
    /// Creates `folder`, and starts `program` in it. The server's output goes to a file.
    pub fn start(
        name: &str,
        program: &Path,
        arguments: &[OsString],
        folder: &Path,
    ) -> Result<Self> {
        fs::create_dir_all(folder).with_context(|| format!("create {}", folder.display()))?;
        let log = File::create(folder.join("output.log"))?;
        let mut command = Command::new(std::env::current_exe().context("find this program")?);
        command
            .arg(SUPERVISED)
            .arg(std::process::id().to_string())
            .arg(program)
            .args(arguments)
            .current_dir(folder)
            .stdin(Stdio::null())
            .stdout(log.try_clone()?)
            .stderr(log);
        let mut pids = running();
        let child = command.spawn().with_context(|| format!("start {name}"))?;
        pids.insert(child.id());
        Ok(Self {
            child,
            name: name.to_owned(),
            folder: folder.to_owned(),
        })
    }

    /// Waits until `ready` returns a value.
    ///
    /// # Errors
    ///
    /// The server ended, or [`START_LIMIT`] has passed. The message contains the end of the log.
    pub fn await_ready<T>(&mut self, mut ready: impl FnMut() -> Option<T>) -> Result<T> {
        let started = Instant::now();
        loop {
            if let Some(found) = ready() {
                return Ok(found);
            }
            if let Some(status) = self.child.try_wait()? {
                bail!(
                    "{} ended ({status}) instead of starting{}",
                    self.name,
                    self.log_tail()
                );
            }
            if started.elapsed() > START_LIMIT {
                bail!(
                    "{} did not answer within {} s{}",
                    self.name,
                    START_LIMIT.as_secs(),
                    self.log_tail()
                );
            }
            std::thread::sleep(START_POLL);
        }
    }

    /// Waits until the server accepts connections at `address`.
    pub fn await_listening(&mut self, address: SocketAddr) -> Result<()> {
        self.await_ready(|| TcpStream::connect(address).ok().map(drop))
    }

    /// Kills the server, and waits for its end. Its data stays until the value is dropped.
    ///
    /// # Errors
    ///
    /// The server had already ended.
    pub fn kill(&mut self) -> Result<()> {
        let mut pids = running();
        if let Some(status) = self.child.try_wait()? {
            bail!("{} had ended ({status}){}", self.name, self.log_tail());
        }
        self.child.kill()?;
        self.child.wait()?;
        pids.remove(&self.child.id());
        Ok(())
    }

    /// CPU time of all threads so far, in the kernel's clock ticks.
    pub fn cpu_time(&self) -> Result<Duration> {
        cpu_time_of(self.child.id())
    }

    /// CPU time of all threads so far, to the nanosecond, from the scheduler's statistics. For servers that are almost
    /// idle.
    pub fn precise_cpu_time(&self) -> Result<Duration> {
        let mut nanos = 0;
        for thread in fs::read_dir(format!("/proc/{}/task", self.child.id()))? {
            let text = fs::read_to_string(thread?.path().join("schedstat"))?;
            let ran = text
                .split_whitespace()
                .next()
                .and_then(|ran| ran.parse::<u64>().ok());
            nanos += ran.context("find the running time in schedstat")?;
        }
        Ok(Duration::from_nanos(nanos))
    }

    /// Memory in bytes, with each shared page divided by the number of processes that share it.
    pub fn proportional_bytes(&self) -> Result<u64> {
        let text = fs::read_to_string(format!("/proc/{}/smaps_rollup", self.child.id()))?;
        kib_in(&text, "Pss:").context("find Pss in smaps_rollup")
    }

    /// Resident memory, in bytes.
    pub fn resident_bytes(&self) -> Result<u64> {
        resident_bytes_of(self.child.id()).with_context(|| format!("of {}", self.name))
    }

    /// The most resident memory so far, in bytes.
    pub fn peak_bytes(&self) -> Result<u64> {
        let status = fs::read_to_string(format!("/proc/{}/status", self.child.id()))?;
        kib_in(&status, "VmHWM:").context("find VmHWM")
    }

    /// Lets [`peak_bytes`](Server::peak_bytes) begin with the memory that is resident now.
    pub fn reset_peak(&self) -> Result<()> {
        Ok(fs::write(
            format!("/proc/{}/clear_refs", self.child.id()),
            "5",
        )?)
    }

    /// Asks the server to end, and waits until it has. Its data stays until the value is dropped.
    ///
    /// # Errors
    ///
    /// The server reports a failure.
    pub fn stop(&mut self) -> Result<()> {
        let pid = i32::try_from(self.child.id()).ok().and_then(Pid::from_raw);
        kill_process(pid.context("the server has no process ID")?, Signal::TERM)?;
        let status = self.child.wait()?;
        running().remove(&self.child.id());
        if !status.success() {
            bail!("{} ended with {status}{}", self.name, self.log_tail());
        }
        Ok(())
    }

    /// Process IDs of the running child processes.
    pub fn children(&self) -> Result<Vec<u32>> {
        let mut children = Vec::new();
        for entry in fs::read_dir("/proc")? {
            let Ok(pid) = entry?.file_name().to_string_lossy().parse() else {
                continue;
            };
            // The process may have ended since it was listed.
            let stat = fs::read_to_string(format!("/proc/{pid}/stat")).unwrap_or_default();
            let parent = stat_fields(&stat).and_then(|fields| fields.get(1)?.parse().ok());
            if parent == Some(self.child.id()) {
                children.push(pid);
            }
        }
        Ok(children)
    }

    /// The exit status and the end of the log, for an error message. Empty while the server runs.
    pub fn exit_report(&mut self) -> String {
        match self.child.try_wait() {
            Ok(Some(status)) => format!("; {} had ended ({status}){}", self.name, self.log_tail()),
            _ => String::new(),
        }
    }

    /// The end of the log, for an error message.
    fn log_tail(&self) -> String {
        let tail = || -> std::io::Result<String> {
            let mut file = File::open(self.folder.join("output.log"))?;
            let bytes = file.metadata()?.len();
            file.seek(SeekFrom::Start(bytes.saturating_sub(LOG_TAIL_BYTES)))?;
            let mut text = Vec::new();
            file.read_to_end(&mut text)?;
            Ok(String::from_utf8_lossy(&text).trim().to_owned())
        };
        match tail() {
            Ok(text) if !text.is_empty() => format!("; end of its log:\n{text}"),
            _ => String::new(),
        }
    }
}

impl Drop for Server {
    fn drop(&mut self) {
        {
            let mut pids = running();
            // A clean shutdown would only take time, as the data is removed. But a program that counts how often its
            // parts run writes these counts when it ends.
            let pid = i32::try_from(self.child.id()).ok().and_then(Pid::from_raw);
            let _ = match pid.filter(|_| std::env::var_os("LLVM_PROFILE_FILE").is_some()) {
                Some(pid) => kill_process(pid, Signal::TERM).map_err(Into::into),
                None => self.child.kill(),
            };
            let _ = self.child.wait();
            pids.remove(&self.child.id());
        }
        let _ = fs::remove_dir_all(&self.folder);
    }
}

/// Resident memory of a process, in bytes.
pub fn resident_bytes_of(pid: u32) -> Result<u64> {
    let status = fs::read_to_string(format!("/proc/{pid}/status"))
        .with_context(|| format!("read the memory of process {pid}"))?;
    kib_in(&status, "VmRSS:").context("find VmRSS")
}

/// CPU time of this process so far.
pub fn own_cpu_time() -> Result<Duration> {
    cpu_time_of(std::process::id())
}

fn cpu_time_of(pid: u32) -> Result<Duration> {
    let stat = fs::read_to_string(format!("/proc/{pid}/stat"))
        .with_context(|| format!("read the CPU time of process {pid}"))?;
    let ticks = ticks_of(&stat).context("find utime and stime")?;
    let per_second = rustix::param::clock_ticks_per_second();
    Ok(Duration::from_secs_f64(ticks as f64 / per_second as f64))
}

/// The fields after the command's name, which may contain spaces and parentheses.
fn stat_fields(stat: &str) -> Option<Vec<&str>> {
    Some(stat.rsplit_once(')')?.1.split_whitespace().collect())
}

/// utime + stime of a `/proc/<pid>/stat`.
fn ticks_of(stat: &str) -> Option<u64> {
    // See proc(5): utime is field 14 and stime field 15. These fields start with field 3.
    let fields = stat_fields(stat)?;
    let user: u64 = fields.get(11)?.parse().ok()?;
    let system: u64 = fields.get(12)?.parse().ok()?;
    Some(user + system)
}

/// The value of a line in KiB, converted to bytes.
fn kib_in(text: &str, name: &str) -> Option<u64> {
    let line = text.lines().find_map(|line| line.strip_prefix(name))?;
    let kib: u64 = line.split_whitespace().next()?.parse().ok()?;
    Some(kib * 1024)
}

/// The ports of servers, below Linux's ephemeral ports.
const PORTS: Range<u16> = 11_000..19_000;

/// The distance between the first ports of two runs with consecutive process IDs. The golden section of [`PORTS`]
/// keeps concurrent runs far apart.
const RUN_STRIDE: u64 = 4_943;

/// An address with a port that is free for TCP and UDP. A port repeats only after all others were tried.
pub fn free_address_at(ip: Ipv4Addr) -> Result<SocketAddr> {
    static TRIED: AtomicU64 = AtomicU64::new(0);
    let count = u64::from(PORTS.end - PORTS.start);
    let first = u64::from(std::process::id()) * RUN_STRIDE;
    for _ in PORTS {
        let number = first + TRIED.fetch_add(1, Ordering::Relaxed);
        let address = SocketAddr::from((ip, PORTS.start + u16::try_from(number % count)?));
        if TcpListener::bind(address).is_ok() && UdpSocket::bind(address).is_ok() {
            return Ok(address);
        }
    }
    bail!("{ip} has no free port")
}

/// A loopback address with a port that is free now.
pub fn free_address() -> Result<SocketAddr> {
    free_address_at(Ipv4Addr::LOCALHOST)
}

/// `count` loopback addresses with different ports that are free now.
pub fn free_addresses(count: usize) -> Result<Vec<SocketAddr>> {
    (0..count).map(|_| free_address()).collect()
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn cpu_time_is_read_after_a_name_with_parentheses() {
        let stat = "42 (a ) b) S 1 2 3 4 5 6 7 8 9 10 150 50 13 14";
        assert_eq!(ticks_of(stat), Some(200));
    }

    #[test]
    fn memory_is_converted_to_bytes() {
        assert_eq!(
            kib_in("Name:\tx\nVmRSS:\t  12 kB\n", "VmRSS:"),
            Some(12_288)
        );
        assert_eq!(kib_in("Name:\tx\n", "VmRSS:"), None);
    }
}
