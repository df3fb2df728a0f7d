//! Publishes events at a steady rate over one connection, and notes what it has published.

use std::collections::BTreeMap;
use std::io::{BufRead, BufReader, Write};
use std::net::{Shutdown, SocketAddr, TcpStream};
use std::ops::Range;
use std::time::{Duration, Instant};

use anyhow::{Context, Result, anyhow, ensure};
use tidings_encoding::{fields_of, items_of, string_of, text_from_field};

use crate::history::events::Events;
use crate::history::settling::STALL_LIMIT;

/// The events of this time are sent together.
const TICK: Duration = Duration::from_millis(5);
/// The server gives each event the current time and a new ID instead.
const OMITTED_FIELDS: [&str; 3] = ["Time", "Id", "ReportKey"];
/// The events of this topic have the rare word, and no others do.
pub const RARE_TOPIC: &str = "Sighting";
pub const RARE_WORD: &str = "pangolin";
/// One such event is published in this many seconds, so all of them fit into one page.
const RARE_SECONDS: usize = 5;

/// A storm.
pub struct Load<'a> {
    pub events: &'a Events,
    /// Events a second.
    pub rate: u32,
    pub time: Range<Instant>,
}

/// What was published. Each event is a frame of its own.
#[derive(Default)]
pub struct Sent {
    /// For each topic, the numbers of its events.
    pub topics: BTreeMap<String, Vec<u32>>,
    /// The index of each event.
    pub indexes: Vec<u64>,
    /// For each event, the time from when it was due until its acknowledgement.
    pub delays: Vec<Duration>,
    pub bytes: usize,
}

impl Load<'_> {
    /// Publishes all events, however long that takes.
    pub fn publish(&self, address: SocketAddr) -> Result<Sent> {
        let socket = &TcpStream::connect(address)?;
        socket.set_nodelay(true)?;
        socket.set_read_timeout(Some(STALL_LIMIT))?;
        socket.set_write_timeout(Some(STALL_LIMIT))?;
        // After a failure, neither thread may wait for the other.
        let close = |_: &anyhow::Error| drop(socket.shutdown(Shutdown::Both));
        std::thread::scope(|scope| {
            let receiver = scope.spawn(|| self.receive(socket).inspect_err(close));
            let sent = self.send(socket).inspect_err(close);
            let received = receiver.join().map_err(|_| anyhow!("a thread panicked"))?;
            let ((indexes, delays), sent) = (received?, sent?);
            let (count, all) = (indexes.len(), self.count());
            ensure!(count == all, "{count} of {all} events were acknowledged");
            Ok(Sent {
                indexes,
                delays,
                ..sent
            })
        })
    }

    fn count(&self) -> usize {
        self.rate as usize * (self.time.end - self.time.start).as_secs() as usize
    }

    /// When the event with this number is sent.
    pub fn due(&self, number: usize) -> Instant {
        let ticks = number as u128 * 1_000_000 / (u128::from(self.rate) * TICK.as_micros());
        self.time.start + TICK * ticks as u32
    }

    fn send(&self, mut socket: &TcpStream) -> Result<Sent> {
        socket.write_all(
            b"POST /v1/events HTTP/1.1\r\nHost: localhost\r\nContent-Type: application/x-ndjson\r\n\
              Transfer-Encoding: chunked\r\nConnection: close\r\n\r\n",
        )?;
        let rare = format!(
            r#"{{"Topic":"{RARE_TOPIC}","Type":"Noted","Key":"garden","Payload":{{"Text":"a {RARE_WORD}"}}}}"#
        );
        let (mut sent, mut chunk, mut number) = (Sent::default(), String::new(), 0);
        let mut lines = self.events.lines()?;
        while number < self.count() {
            let is_rare = number % (RARE_SECONDS * self.rate as usize) == 0;
            let line = match is_rare.then(|| Ok(rare.clone())).or_else(|| lines.next()) {
                Some(line) => line?,
                None => {
                    lines = self.events.lines()?;
                    lines.next().context("the file has no events")??
                }
            };
            for event in events_of(&line).take(self.count() - number) {
                sent.note(number, &push_event(event, &mut chunk)?);
                let due = self.due(number);
                number += 1;
                if self.due(number) > due {
                    std::thread::sleep(due.saturating_duration_since(Instant::now()));
                    let framed = format!("{:x}\r\n{chunk}\r\n", chunk.len());
                    socket.write_all(framed.as_bytes()).context("send events")?;
                    sent.bytes += chunk.len();
                    chunk.clear();
                }
            }
        }
        socket.write_all(b"0\r\n\r\n")?;
        Ok(sent)
    }

    /// The index and the delay of each event.
    fn receive(&self, socket: &TcpStream) -> Result<(Vec<u64>, Vec<Duration>)> {
        let (mut indexes, mut delays) = (Vec::new(), Vec::new());
        for line in BufReader::new(socket).lines() {
            let line = line.context("read the acknowledgements")?;
            // The other lines are headers and the sizes of chunks.
            if line.starts_with('{') {
                let index = line.strip_prefix("{\"Index\":");
                let index = index.and_then(|it| it.strip_suffix('}')?.parse().ok());
                delays.push(self.due(indexes.len()).elapsed());
                indexes.push(index.with_context(|| format!("an event was not stored: {line}"))?);
            }
        }
        Ok((indexes, delays))
    }
}

impl Sent {
    fn note(&mut self, number: usize, topic: &str) {
        match self.topics.get_mut(topic) {
            Some(numbers) => numbers.push(number as u32),
            None => drop(self.topics.insert(topic.to_owned(), vec![number as u32])),
        }
    }
}

/// The events of a transaction, or the line itself if it is an event.
fn events_of(line: &str) -> impl Iterator<Item = &str> {
    let list = line
        .starts_with("{\"Events\"")
        .then(|| text_from_field(line, "Events"));
    let single = list.is_none().then_some(line);
    list.flatten().into_iter().flat_map(items_of).chain(single)
}

/// Appends an event as a line without the [`OMITTED_FIELDS`], and returns its topic.
fn push_event(event: &str, lines: &mut String) -> Result<String> {
    let (mut topic, mut separator) = (None, "{\"");
    for (name, value) in fields_of(event).filter(|(name, _)| !OMITTED_FIELDS.contains(&&**name)) {
        lines.extend([separator, &name, "\":", value]);
        separator = ",\"";
        if name == "Topic" {
            topic = string_of(value);
        }
    }
    lines.push_str("}\n");
    let topic =
        topic.with_context(|| format!("this line is no event with a topic: {event:.200}"))?;
    Ok(topic.into_owned())
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn events_become_single_lines_without_their_time_and_id() {
        let event = r#"{"Id":"1","Topic":"A","Time":"2026-12-01T00:00:00Z","Payload":{"Time":1}}"#;
        for (line, count) in [
            (format!("{event}\n"), 1),
            (format!("{{\"Events\":[{event},{event}]}}\n"), 2),
        ] {
            let mut lines = String::new();
            for event in events_of(&line) {
                assert_eq!(push_event(event, &mut lines).unwrap(), "A");
            }
            assert_eq!(
                lines,
                "{\"Topic\":\"A\",\"Payload\":{\"Time\":1}}\n".repeat(count)
            );
        }
    }
}
