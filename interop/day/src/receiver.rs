//! The HTTP server to which all webhooks post.

use std::collections::BTreeMap;
use std::io::{BufRead, BufReader, Read, Write};
use std::net::{SocketAddr, TcpListener, TcpStream};
use std::sync::Arc;
use std::thread;

use anyhow::Result;
use parking_lot::Mutex;

/// The bodies that were not taken yet, by the name of their webhook.
type Bodies = Mutex<BTreeMap<String, Vec<Vec<u8>>>>;

pub struct Receiver {
    address: SocketAddr,
    bodies: Arc<Bodies>,
}

impl Receiver {
    /// Serves until the process ends.
    pub fn start() -> Result<Receiver> {
        let listener = TcpListener::bind("127.0.0.1:0")?;
        let receiver = Receiver {
            address: listener.local_addr()?,
            bodies: Arc::default(),
        };
        let bodies = Arc::clone(&receiver.bodies);
        thread::spawn(move || {
            for connection in listener.incoming().map_while(Result::ok) {
                let bodies = Arc::clone(&bodies);
                // After an error, the server sends the events again.
                thread::spawn(move || serve(connection, &bodies));
            }
        });
        Ok(receiver)
    }

    /// Begins to keep the requests of a webhook. Returns its URL.
    pub fn open(&self, name: &str) -> String {
        self.bodies.lock().insert(name.to_owned(), Vec::new());
        format!("http://{}/{name}", self.address)
    }

    /// The bodies that have arrived since the last call.
    pub fn take(&self, name: &str) -> Vec<Vec<u8>> {
        self.bodies
            .lock()
            .get_mut(name)
            .map(std::mem::take)
            .unwrap_or_default()
    }

    pub fn close(&self, name: &str) {
        self.bodies.lock().remove(name);
    }
}

fn serve(connection: TcpStream, bodies: &Bodies) -> Result<()> {
    connection.set_nodelay(true)?;
    let mut reader = BufReader::new(connection);
    loop {
        let lines = reader.by_ref().lines().map_while(Result::ok);
        let head: Vec<String> = lines.take_while(|line| !line.is_empty()).collect();
        let path = head.first().and_then(|line| line.split(' ').nth(1));
        let length = head
            .iter()
            .find_map(|line| line.strip_prefix("content-length: "));
        let (Some(path), Some(length)) = (path, length) else {
            return Ok(());
        };
        let mut body = vec![0; length.parse()?];
        reader.read_exact(&mut body)?;
        if let Some(bodies) = bodies.lock().get_mut(path.trim_start_matches('/')) {
            bodies.push(body);
        }
        reader
            .get_mut()
            .write_all(b"HTTP/1.1 204 No Content\r\n\r\n")?;
    }
}
