//! A proxy between a client and an agent, which loses connections in the ways that networks and servers do.

use std::collections::VecDeque;
use std::fs::File;
use std::io::{self, Read, Write};
use std::net::{TcpListener, TcpStream};
use std::os::fd::OwnedFd;
use std::os::unix::net::{UnixListener, UnixStream};
use std::path::Path;
use std::sync::Arc;
use std::sync::atomic::{AtomicBool, Ordering};
use std::thread;
use std::time::{Duration, Instant};

use anyhow::{Result, ensure};
use parking_lot::Mutex;
use rustix::net::{Shutdown, shutdown};
use tidings_interop::process::PROGRAM_TIMEOUT;

/// What happens to a new connection.
#[derive(Clone, Copy)]
pub enum Mode {
    Forward,
    /// It stays open without a response, as with a process that hangs.
    Silent,
    /// It is closed at once.
    Closed,
    /// Its request gets 503 with this `Retry-After`, in seconds.
    Unavailable(u32),
}

/// Dropping it closes all its connections.
pub struct Proxy {
    address: String,
    state: Arc<Mutex<State>>,
}

#[derive(Default)]
struct State {
    /// `host:port`, or the path of a socket.
    target: String,
    /// The modes of the next connections. The last one remains.
    modes: VecDeque<Mode>,
    /// Texts of responses before which a connection is cut, each once.
    cuts: VecDeque<&'static str>,
    connections: Vec<Arc<Connection>>,
    /// Everything that the agent has sent to clients.
    responses: Vec<u8>,
    is_stopped: bool,
}

struct Connection {
    accepted: Instant,
    client: File,
    agent: Option<File>,
    is_frozen: AtomicBool,
}

// === impl Proxy ===

impl Proxy {
    /// Listens on a free port.
    pub fn tcp(target: impl ToString, modes: &[Mode]) -> Result<Proxy> {
        let listener = TcpListener::bind("127.0.0.1:0")?;
        let address = listener.local_addr()?.to_string();
        let accept = move || Ok(listener.accept()?.0.into());
        Ok(Proxy::start(address, target.to_string(), modes, accept))
    }

    /// Listens on a Unix socket.
    pub fn unix(path: &Path, target: &Path) -> Result<Proxy> {
        let listener = UnixListener::bind(path)?;
        let accept = move || Ok(listener.accept()?.0.into());
        let (address, target) = (path.display().to_string(), target.display().to_string());
        Ok(Proxy::start(address, target, &[Mode::Forward], accept))
    }

    fn start(
        address: String,
        target: String,
        modes: &[Mode],
        accept: impl Fn() -> io::Result<OwnedFd> + Send + 'static,
    ) -> Proxy {
        let state = Arc::new(Mutex::new(State {
            target,
            modes: modes.iter().copied().collect(),
            ..State::default()
        }));
        let shared = state.clone();
        thread::spawn(move || {
            while let Ok(client) = accept() {
                if shared.lock().is_stopped {
                    return;
                }
                serve(client.into(), &shared);
            }
        });
        Proxy { address, state }
    }

    pub fn address(&self) -> &str {
        &self.address
    }

    /// Changes the agent for new connections.
    pub fn set_target(&self, target: impl ToString) {
        self.state.lock().target = target.to_string();
    }

    pub fn set_modes(&self, modes: &[Mode]) {
        self.state.lock().modes = modes.iter().copied().collect();
    }

    /// The open connections drop all data from now on, and neither side learns it, as after a firewall has forgotten them.
    pub fn freeze(&self) {
        for connection in &self.state.lock().connections {
            connection.is_frozen.store(true, Ordering::SeqCst);
        }
    }

    /// Closes the open connections.
    pub fn cut(&self) {
        self.state
            .lock()
            .connections
            .iter()
            .for_each(|it| it.close());
    }

    /// Closes a connection when its response reaches this text. Several texts apply one after the other.
    pub fn cut_before(&self, text: &'static str) {
        self.state.lock().cuts.push_back(text);
    }

    /// Checks that every planned cut has happened.
    pub fn check_cuts(&self) -> Result<()> {
        let left = self.state.lock().cuts.clone();
        ensure!(left.is_empty(), "no response contained {left:?}");
        Ok(())
    }

    /// When each connection was accepted.
    pub fn accepted(&self) -> Vec<Instant> {
        let state = self.state.lock();
        state.connections.iter().map(|it| it.accepted).collect()
    }

    /// Waits until a client has been sent this text.
    pub fn await_response(&self, text: &str) -> Result<()> {
        let deadline = Instant::now() + PROGRAM_TIMEOUT;
        while position(&self.state.lock().responses, text).is_none() {
            ensure!(Instant::now() < deadline, "no response contained {text:?}");
            thread::sleep(Duration::from_millis(10));
        }
        Ok(())
    }
}

impl Drop for Proxy {
    fn drop(&mut self) {
        self.state.lock().is_stopped = true;
        self.cut();
        // Wakes the thread that accepts connections.
        let _ = connect(&self.address);
    }
}

// === impl Connection ===

impl Connection {
    fn close(&self) {
        for socket in self.agent.iter().chain([&self.client]) {
            // The other side may have closed it already.
            let _ = shutdown(socket, Shutdown::Both);
        }
    }

    /// Copies one direction until it ends.
    fn forward(&self, is_response: bool, state: &Mutex<State>) {
        let Some(agent) = &self.agent else {
            return self.close();
        };
        let (mut from, mut to) = match is_response {
            true => (agent, &self.client),
            false => (&self.client, agent),
        };
        let mut buffer = [0; 16 << 10];
        loop {
            let length = from.read(&mut buffer).unwrap_or(0);
            if self.is_frozen.load(Ordering::SeqCst) {
                return;
            }
            let mut bytes = &buffer[..length];
            if is_response {
                let mut state = state.lock();
                if let Some(at) = state.cuts.front().and_then(|text| position(bytes, text)) {
                    state.cuts.pop_front();
                    bytes = &bytes[..at];
                }
            }
            if to.write_all(bytes).is_err() || bytes.len() < length || length == 0 {
                return self.close();
            }
            if is_response {
                state.lock().responses.extend(bytes);
            }
        }
    }

    fn refuse(&self, retry_after: u32) -> io::Result<()> {
        let body = r#"{"Error":{"Code":"not_ready","Message":"the server is starting"}}"#;
        let response = format!(
            "HTTP/1.1 503 Service Unavailable\r\nRetry-After: {retry_after}\r\nConnection: close\r\n\
             Content-Type: application/json\r\nContent-Length: {}\r\n\r\n{body}",
            body.len()
        );
        let mut client = &self.client;
        client.read_exact(&mut [0])?;
        client.write_all(response.as_bytes())?;
        io::copy(&mut client, &mut io::sink()).map(drop)
    }
}

fn serve(client: File, shared: &Arc<Mutex<State>>) {
    let mut state = shared.lock();
    let mode = state.modes[0];
    if state.modes.len() > 1 {
        state.modes.pop_front();
    }
    let agent = matches!(mode, Mode::Forward).then(|| connect(&state.target));
    let connection = Arc::new(Connection {
        accepted: Instant::now(),
        client,
        agent: agent.and_then(Result::ok),
        is_frozen: AtomicBool::new(false),
    });
    state.connections.push(connection.clone());
    match mode {
        Mode::Silent => {}
        Mode::Closed => connection.close(),
        Mode::Unavailable(seconds) => drop(thread::spawn(move || connection.refuse(seconds))),
        Mode::Forward => {
            for is_response in [false, true] {
                let (connection, shared) = (connection.clone(), shared.clone());
                thread::spawn(move || connection.forward(is_response, &shared));
            }
        }
    }
}

fn connect(address: &str) -> io::Result<File> {
    let socket: OwnedFd = match address.starts_with('/') {
        true => UnixStream::connect(address)?.into(),
        false => TcpStream::connect(address)?.into(),
    };
    Ok(socket.into())
}

fn position(bytes: &[u8], text: &str) -> Option<usize> {
    bytes
        .windows(text.len())
        .position(|it| it == text.as_bytes())
}
