//! Publishes at a steady rate over one connection, without waiting for acknowledgements.

use std::io::{BufRead, BufReader, Write};
use std::net::{Shutdown, SocketAddr, TcpStream};
use std::sync::atomic::{AtomicBool, Ordering};
use std::time::{Duration, Instant};

use anyhow::{Context, Result, anyhow, ensure};

use crate::growth::publishing::Delay;
use crate::history::events::Events;
use crate::history::settling::STALL_LIMIT;

/// The pause between two chunks of the request.
const TICK: Duration = Duration::from_millis(1);
/// The load repeats after this many lines, which are more than a segment.
const LINES_MAX: usize = 100_000;

/// The chunks of a request, one for each [`TICK`].
pub struct SteadyLoad {
    chunks: Vec<String>,
    lines_per_chunk: usize,
}

impl SteadyLoad {
    /// `rate` is in lines a second, and a multiple of 1,000.
    pub fn new(events: &Events, rate: usize) -> Result<SteadyLoad> {
        let lines_per_chunk = rate / 1_000;
        let lines: Vec<String> = events.lines()?.take(LINES_MAX).collect::<Result<_, _>>()?;
        let chunks = lines
            .chunks_exact(lines_per_chunk)
            .map(|lines| lines.concat());
        let chunks = chunks.map(|chunk| format!("{:x}\r\n{chunk}\r\n", chunk.len()));
        Ok(SteadyLoad {
            chunks: chunks.collect(),
            lines_per_chunk,
        })
    }

    /// Publishes while `meanwhile` runs. The delay of a line counts from the time when it was due.
    pub fn run<T>(
        &self,
        address: SocketAddr,
        meanwhile: impl FnOnce() -> Result<T>,
    ) -> Result<(Vec<Delay>, T)> {
        let socket = &TcpStream::connect(address)?;
        socket.set_nodelay(true)?;
        socket.set_read_timeout(Some(STALL_LIMIT))?;
        socket.set_write_timeout(Some(STALL_LIMIT))?;
        let (started, is_done) = (Instant::now(), &AtomicBool::new(false));
        std::thread::scope(|scope| {
            let sender = scope.spawn(move || self.send(socket, started, is_done));
            let receiver = scope.spawn(move || {
                // After a failure, the sender must not wait for a server that waits for this thread.
                self.receive(socket, started)
                    .inspect_err(|_| drop(socket.shutdown(Shutdown::Both)))
            });
            let result = meanwhile();
            is_done.store(true, Ordering::Relaxed);
            let delays = receiver
                .join()
                .map_err(|_| anyhow!("the receiving thread panicked"))??;
            let sent = sender
                .join()
                .map_err(|_| anyhow!("the sending thread panicked"))??;
            ensure!(
                delays.len() == sent,
                "{} of {sent} lines were acknowledged",
                delays.len()
            );
            Ok((delays, result?))
        })
    }

    /// Returns the number of sent lines.
    fn send(
        &self,
        mut socket: &TcpStream,
        mut due: Instant,
        is_done: &AtomicBool,
    ) -> Result<usize> {
        socket.write_all(
            b"POST /v1/events HTTP/1.1\r\nHost: localhost\r\nContent-Type: application/x-ndjson\r\n\
              Transfer-Encoding: chunked\r\nConnection: close\r\n\r\n",
        )?;
        let mut sent = 0;
        for chunk in self
            .chunks
            .iter()
            .cycle()
            .take_while(|_| !is_done.load(Ordering::Relaxed))
        {
            std::thread::sleep(due.saturating_duration_since(Instant::now()));
            socket.write_all(chunk.as_bytes()).context("send events")?;
            sent += self.lines_per_chunk;
            due += TICK;
        }
        socket.write_all(b"0\r\n\r\n")?;
        Ok(sent)
    }

    fn receive(&self, socket: &TcpStream, started: Instant) -> Result<Vec<Delay>> {
        let mut delays = Vec::new();
        for line in BufReader::new(socket).lines() {
            let line = line.context("read the acknowledgements")?;
            // The other lines are headers and the sizes of chunks.
            if line.starts_with('{') {
                ensure!(
                    line.starts_with("{\"Index\":"),
                    "an event was rejected: {line}"
                );
                let due = started + TICK * u32::try_from(delays.len() / self.lines_per_chunk)?;
                delays.push((due, due.elapsed()));
            }
        }
        Ok(delays)
    }
}
