//! An HTTP server that records the requests that it accepts, and has outages. It is the chat, and the target of the logs.

use std::io::{BufRead, BufReader, Read, Write};
use std::net::{SocketAddr, TcpListener, TcpStream};
use std::sync::Arc;
use std::thread::{self, JoinHandle};

use anyhow::{Result, ensure};
use parking_lot::{Condvar, Mutex};
use serde_json::Value;
use tidings_interop::unused_ip;

#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub enum Mode {
    #[default]
    Accepting,
    /// Refuses connections.
    Down,
    /// Reads requests, and neither records nor answers them. Closes their connections when the mode changes.
    Hanging,
}

pub struct Request {
    /// The header `Webhook-Id`, or empty.
    pub webhook_id: String,
    pub body: Value,
}

pub struct Endpoint {
    address: SocketAddr,
    shared: Arc<Shared>,
    /// `None` while it is down.
    listener: Option<JoinHandle<()>>,
}

#[derive(Default)]
struct Shared {
    mode: Mutex<Mode>,
    mode_changed: Condvar,
    accepted: Mutex<Vec<Request>>,
}

impl Endpoint {
    pub fn start() -> Result<Endpoint> {
        // No other test uses this IP address, so the port stays free while the endpoint is down.
        let listener = TcpListener::bind((unused_ip(), 0))?;
        let shared = Arc::<Shared>::default();
        Ok(Endpoint {
            address: listener.local_addr()?,
            listener: Some(listen(listener, Arc::clone(&shared))),
            shared,
        })
    }

    pub fn url(&self) -> String {
        format!("http://{}", self.address)
    }

    pub fn set_mode(&mut self, mode: Mode) -> Result<()> {
        *self.shared.mode.lock() = mode;
        self.shared.mode_changed.notify_all();
        if mode != Mode::Down && self.listener.is_none() {
            let listener = TcpListener::bind(self.address)?;
            self.listener = Some(listen(listener, Arc::clone(&self.shared)));
        } else if let Some(listener) = self.listener.take_if(|_| mode == Mode::Down) {
            // Wakes the thread. This fails if another connection has done so.
            let _ = TcpStream::connect(self.address);
            ensure!(listener.join().is_ok(), "the listener panicked");
        }
        Ok(())
    }

    /// The requests that it has accepted since the last call, in order.
    pub fn take_requests(&self) -> Vec<Request> {
        std::mem::take(&mut self.shared.accepted.lock())
    }
}

impl Drop for Endpoint {
    fn drop(&mut self) {
        let _ = self.set_mode(Mode::Down);
    }
}

fn listen(listener: TcpListener, shared: Arc<Shared>) -> JoinHandle<()> {
    thread::spawn(move || {
        for connection in listener.incoming().flatten() {
            if *shared.mode.lock() == Mode::Down {
                return;
            }
            let shared = Arc::clone(&shared);
            // A client that is killed breaks its connection, so ignore errors.
            thread::spawn(move || serve(connection, &shared));
        }
    })
}

fn serve(connection: TcpStream, shared: &Shared) -> Result<()> {
    let mut reader = BufReader::new(connection);
    loop {
        let request = read_request(&mut reader)?;
        let mut mode = shared.mode.lock();
        if *mode != Mode::Accepting {
            let changed = &shared.mode_changed;
            changed.wait_while(&mut mode, |mode| *mode == Mode::Hanging);
            return Ok(());
        }
        shared.accepted.lock().push(request);
        drop(mode);
        let response = b"HTTP/1.1 204 No Content\r\n\r\n";
        reader.get_mut().write_all(response)?;
    }
}

fn read_request(reader: &mut impl BufRead) -> Result<Request> {
    let (mut length, mut webhook_id) = (0, String::new());
    loop {
        let mut line = String::new();
        ensure!(reader.read_line(&mut line)? > 0, "the connection ended");
        match line.trim().split_once(": ") {
            Some(("content-length", text)) => length = text.parse()?,
            Some(("webhook-id", text)) => webhook_id = text.to_owned(),
            _ if line.trim().is_empty() => break,
            _ => {}
        }
    }
    let mut body = Vec::new();
    reader.take(length).read_to_end(&mut body)?;
    let body = serde_json::from_slice(&body)?;
    Ok(Request { webhook_id, body })
}
