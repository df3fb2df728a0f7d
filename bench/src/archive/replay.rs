//! One subscriber reads the history from its beginning.

use std::io::{Read, Write};
use std::net::{SocketAddr, TcpStream};
use std::time::{Duration, Instant};

use anyhow::{Context, Result, ensure};

use crate::history::settling::STALL_LIMIT;

const BUFFER_BYTES: usize = 1 << 20;
/// Ends the line of a frame, and neither a heartbeat nor a header.
const FRAME_END: &[u8] = b"]}\n";

/// How long a new stream takes until it has sent the first `frames` frames.
pub fn replay(address: SocketAddr, frames: u64) -> Result<Duration> {
    const STATUS: &[u8] = b"HTTP/1.0 200";
    let started = Instant::now();
    let mut socket = TcpStream::connect(address)?;
    socket.set_read_timeout(Some(STALL_LIMIT))?;
    write!(
        socket,
        "GET /v1/event/stream?index=1&namespace=* HTTP/1.0\r\nHost: {address}\r\n\r\n"
    )?;
    let mut status = [0; STATUS.len()];
    socket.read_exact(&mut status)?;
    ensure!(
        status.ends_with(b" 200"),
        "no stream: {}",
        String::from_utf8_lossy(&status)
    );
    count_frames(socket, frames)?;
    Ok(started.elapsed())
}

/// Reads until `frames` frames have ended. It only looks for line ends, so that the bench does not limit the rate.
fn count_frames(mut stream: impl Read, frames: u64) -> Result<()> {
    // The buffer begins with the last bytes of the previous read.
    const KEPT: usize = FRAME_END.len() - 1;
    let (mut buffer, mut received) = (vec![0; BUFFER_BYTES], 0);
    let mut last_frame = Instant::now();
    while received < frames {
        let read = stream
            .read(&mut buffer[KEPT..])
            .context("read the stream")?;
        ensure!(
            read > 0,
            "the stream ended after {received} of {frames} frames"
        );
        let line_ends = memchr::memchr_iter(b'\n', &buffer[KEPT..KEPT + read]);
        let ended = line_ends
            .filter(|at| buffer[*at..].starts_with(FRAME_END))
            .count();
        if ended > 0 {
            last_frame = Instant::now();
        }
        ensure!(
            last_frame.elapsed() < STALL_LIMIT,
            "the stream has stalled after {received} of {frames} frames"
        );
        received += ended as u64;
        buffer.copy_within(read..read + KEPT, 0);
    }
    Ok(())
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn frames_are_counted_across_reads_and_heartbeats_are_not() {
        let text = b"A: b\r\n\r\n{}\n{\"Events\":[{}]}\n{}\n{\"Events\":[{}]}\n";
        for cut in 0..text.len() {
            let stream = || text[..cut].chain(&text[cut..]);
            assert!(count_frames(stream(), 2).is_ok(), "{cut}");
            assert!(count_frames(stream(), 3).is_err(), "{cut}");
        }
    }
}
