//! The first commands of a new user.

use std::io::{BufRead, BufReader};
use std::net::{SocketAddr, TcpStream};
use std::path::PathBuf;
use std::process::{Child, Command, Stdio};
use std::sync::mpsc;
use std::thread;
use std::time::Duration;

use anyhow::{Context, Result, ensure};
use rustix::process::{Pid, Signal, kill_process};
use serde_json::Value;
use tidings_interop::{
    Stream, installed_program, missing_requirement, process, request, require_root, tidings,
};

const TIMEOUT: Duration = Duration::from_secs(60);

/// A running `tidings agent --dev`, as in the README but on a free port.
struct Dev {
    child: Child,
    lines: mpsc::Receiver<String>,
}

impl Dev {
    fn start() -> Result<Self> {
        let mut child = Command::new(tidings()?)
            .args(["agent", "--dev", "--http", "127.0.0.1:0"])
            .stdin(Stdio::null())
            .stdout(Stdio::piped())
            .stderr(Stdio::null())
            .spawn()?;
        let output = child.stdout.take().context("standard output is piped")?;
        let (sender, lines) = mpsc::channel();
        thread::spawn(move || {
            for line in BufReader::new(output).lines().map_while(Result::ok) {
                if sender.send(line).is_err() {
                    return;
                }
            }
        });
        Ok(Self { child, lines })
    }

    /// The word that follows `start` in the first line that contains it.
    fn printed(&self, start: &str) -> Result<String> {
        loop {
            let line = self
                .lines
                .recv_timeout(TIMEOUT)
                .with_context(|| format!("it printed no {start:?}"))?;
            if let Some((_, rest)) = line.split_once(start) {
                return Ok(rest
                    .split_whitespace()
                    .next()
                    .unwrap_or_default()
                    .to_owned());
            }
        }
    }
}

impl Drop for Dev {
    fn drop(&mut self) {
        // These fail if the agent has already exited.
        let _ = self.child.kill();
        let _ = self.child.wait();
    }
}

#[test]
fn dev_agent_prints_its_addresses_and_deletes_its_data() -> Result<()> {
    let mut dev = Dev::start()?;
    let address: SocketAddr = dev
        .printed("http://")?
        .trim_end_matches(['/', ','])
        .parse()?;
    let pool: SocketAddr = dev.printed("serf  ")?.parse()?;
    TcpStream::connect(pool).context("the printed Serf RPC address does not accept connections")?;
    let event =
        br#"{"Events":[{"Topic":"Hello","Type":"Said","Key":"world","Payload":{"Text":"hello"}}]}"#;
    let json_type = [("Content-Type", "application/json")];
    let index = request(address, "POST", "/v1/events", &json_type, event)?.json()?["Index"].clone();
    let frame = Stream::open(address, "/v1/event/stream?topic=Hello", &[])?.next_frame()?;
    assert_eq!(frame["Index"], index);
    assert_eq!(frame["Events"][0]["Payload"]["Text"], "hello");

    let status: Value = request(address, "GET", "/v1/status", &[], b"")?.json()?;
    ensure!(status.is_object(), "{status}");

    let pid = i32::try_from(dev.child.id())
        .ok()
        .and_then(Pid::from_raw)
        .context("invalid process ID")?;
    let data_dir = open_data_dir(dev.child.id())?;
    ensure!(data_dir.is_dir(), "{} does not exist", data_dir.display());
    kill_process(pid, Signal::INT)?;
    let status = process::wait(&mut dev.child)?;
    ensure!(status.success(), "it exited with {status} after SIGINT");
    ensure!(!data_dir.exists(), "{} still exists", data_dir.display());
    Ok(())
}

/// Runs in a network and a `/run` of its own, so that no other agent uses the default port and socket. The second time,
/// the user may not create the default socket.
const EMIT_WITHOUT_PATH: &str = r#"
mount -t tmpfs tmpfs /run
ip link set lo up
start() {
    rm -f "$XDG_RUNTIME_DIR/banner"
    "$PROGRAM" agent --dev > "$XDG_RUNTIME_DIR/banner" &
    until grep -qs Ctrl-C "$XDG_RUNTIME_DIR/banner"; do sleep 0.02; done
}
start
"$PROGRAM" emit Backup.Done=orders
kill $!
wait $!
rmdir /run/tidings
touch /run/tidings
start
"$PROGRAM" emit Backup.Done=orders
grep "sock  $XDG_RUNTIME_DIR/tidings/events.sock" "$XDG_RUNTIME_DIR/banner"
"#;

#[test]
fn emit_finds_the_socket_of_a_development_server() -> Result<()> {
    require_root()?;
    let ip = process::output(Command::new("ip").arg("-V"));
    ip.map_err(|_| missing_requirement("ip"))?;
    let folder = tempfile::tempdir()?;
    let mut command = Command::new(installed_program("/usr/bin/unshare")?);
    command
        .args(["--mount", "--net", "--pid", "--fork", "--kill-child"])
        .args(["sh", "-ec", EMIT_WITHOUT_PATH])
        .env("PROGRAM", tidings()?)
        .env("XDG_RUNTIME_DIR", folder.path())
        .env("TMPDIR", folder.path())
        .env_remove("TIDINGS_SOCKET");
    let output = process::output(&mut command)?;
    let stderr = String::from_utf8_lossy(&output.stderr);
    ensure!(output.status.success(), "{stderr}");
    Ok(())
}

/// The data directory of a running agent: the folder of its open lock file.
fn open_data_dir(pid: u32) -> Result<PathBuf> {
    for entry in std::fs::read_dir(format!("/proc/{pid}/fd"))? {
        let Ok(target) = std::fs::read_link(entry?.path()) else {
            continue;
        };
        if target.file_name().is_some_and(|name| name == "lock") {
            return target
                .parent()
                .map(PathBuf::from)
                .context("the lock file has no folder");
        }
    }
    anyhow::bail!("the agent has no open lock file")
}
