//! The connections to a tidings agent over its HTTP API: one endless ndjson request whose acknowledgements are streamed
//! back, and the event stream. The bare broadcaster uses the same protocol.

use std::io::{Read, Write};
use std::net::{SocketAddr, TcpStream};

use anyhow::{Context, Result, ensure};

use super::connection::{Publisher, Start, Subscriber, key_name};
use crate::payload::{Deliveries, PAYLOAD_BYTES, PAYLOAD_START};
use crate::process::START_LIMIT;
use crate::protocol::{ChunkedResponse, LineSplitter, Piece, ProtocolError, decimal};

const INDEX_LABEL: &[u8] = br#"{"Index":"#;
const ERROR_LABEL: &[u8] = br#"{"Error""#;
/// The end of a frame with one event, after its payload.
const LINE_END: &[u8] = b"}]}\n";

/// Appends a chunk of a request body.
fn put_chunk(out: &mut Vec<u8>, body: &[u8]) {
    write!(out, "{:x}\r\n", body.len()).expect("writing to a Vec cannot fail");
    out.extend_from_slice(body);
    out.extend_from_slice(b"\r\n");
}

/// Publishes on one `POST /v1/events` request that never ends.
pub struct TidingsPublisher {
    address: SocketAddr,
    group: Vec<u8>,
    answer: ChunkedResponse,
    lines: LineSplitter,
    acknowledged: u64,
    index: u64,
}

impl TidingsPublisher {
    /// The publisher of a connection to `address`.
    pub fn new(address: SocketAddr) -> Self {
        Self {
            address,
            group: Vec::new(),
            answer: ChunkedResponse::new(),
            lines: LineSplitter::default(),
            acknowledged: 0,
            index: 0,
        }
    }
}

impl Publisher for TidingsPublisher {
    fn open(&mut self, out: &mut Vec<u8>) {
        write!(
            out,
            "POST /v1/events HTTP/1.1\r\nHost: {}\r\nContent-Type: application/x-ndjson\r\n\
             Transfer-Encoding: chunked\r\n\r\n",
            self.address
        )
        .expect("writing to a Vec cannot fail");
    }

    /// The agent may send its response head only after the first event, so do not wait for it.
    fn is_ready(&self) -> bool {
        true
    }

    fn publish(&mut self, key: u64, payload: &[u8], _out: &mut Vec<u8>) {
        write!(
            self.group,
            r#"{{"Topic":"Bench","Type":"Published","Key":"k{key:04}","Payload":"#
        )
        .expect("writing to a Vec cannot fail");
        self.group.extend_from_slice(payload);
        self.group.extend_from_slice(b"}\n");
    }

    fn publish_event(&mut self, _key: u64, event: &[u8], _out: &mut Vec<u8>) {
        self.group.extend_from_slice(event);
        self.group.push(b'\n');
    }

    fn flush(&mut self, out: &mut Vec<u8>) {
        if !self.group.is_empty() {
            put_chunk(out, &self.group);
            self.group.clear();
        }
    }

    fn receive(&mut self, data: &[u8], _out: &mut Vec<u8>) -> Result<usize, ProtocolError> {
        let mut at = 0;
        loop {
            match self.answer.next(data, &mut at)? {
                Piece::Incomplete => return Ok(at),
                Piece::Skipped => {}
                Piece::Body(piece) => {
                    let (acknowledged, index) = (&mut self.acknowledged, &mut self.index);
                    self.lines.split(piece, |line| {
                        *index = acknowledged_index(line)?;
                        *acknowledged += 1;
                        Ok(())
                    })?;
                }
            }
        }
    }

    fn acknowledged(&self) -> u64 {
        self.acknowledged
    }

    fn position(&self) -> String {
        self.index.to_string()
    }
}

/// The index in an acknowledgement such as `{"Index":7}`.
fn acknowledged_index(line: &[u8]) -> Result<u64, ProtocolError> {
    if line.starts_with(ERROR_LABEL) {
        return Err(ProtocolError::rejected(line));
    }
    line.strip_prefix(INDEX_LABEL)
        .and_then(|rest| rest.strip_suffix(b"}\n"))
        .and_then(decimal)
        .ok_or_else(|| ProtocolError::unexpected("an acknowledgement with an index", line))
}

/// Subscribes with `GET /v1/event/stream`.
pub struct TidingsSubscriber {
    address: SocketAddr,
    query: String,
    answer: ChunkedResponse,
    lines: LineSplitter,
    order: IndexOrder,
}

/// The expected indexes of the frames.
enum IndexOrder {
    /// Without a filter, each index is one higher than the one before.
    Contiguous { last: Option<u64> },
    /// A filter leaves gaps in the indexes, so only the sequence numbers in the payloads are checked.
    Filtered,
}

impl TidingsSubscriber {
    /// The subscriber of a connection to `address`.
    pub fn new(address: SocketAddr, start: &Start, key: Option<u64>) -> Self {
        let mut query = match start {
            Start::Beginning => "from=beginning".to_owned(),
            // The parameter `index` is inclusive.
            Start::After(index) => {
                let next = index.parse::<u64>().map_or(1, |index| index + 1);
                format!("index={next}")
            }
        };
        if let Some(key) = key {
            query.push_str("&topic=Bench:");
            query.push_str(&key_name(key));
        }
        Self {
            address,
            query,
            answer: ChunkedResponse::new(),
            lines: LineSplitter::default(),
            order: match key {
                Some(_) => IndexOrder::Filtered,
                None => IndexOrder::Contiguous { last: None },
            },
        }
    }
}

impl Subscriber for TidingsSubscriber {
    fn open(&mut self, out: &mut Vec<u8>) {
        write!(
            out,
            "GET /v1/event/stream?{} HTTP/1.1\r\nHost: {}\r\n\r\n",
            self.query, self.address
        )
        .expect("writing to a Vec cannot fail");
    }

    fn is_ready(&self) -> bool {
        self.answer.has_head()
    }

    fn receive(
        &mut self,
        data: &[u8],
        _out: &mut Vec<u8>,
        deliveries: &mut Deliveries,
    ) -> Result<usize, ProtocolError> {
        let mut at = 0;
        loop {
            match self.answer.next(data, &mut at)? {
                Piece::Incomplete => return Ok(at),
                Piece::Skipped => {}
                Piece::Body(piece) => {
                    let order = &mut self.order;
                    self.lines
                        .split(piece, |line| read_line(line, order, deliveries))?;
                }
            }
        }
    }
}

/// Checks the index of a frame, and records its payload.
#[inline]
fn read_line(
    line: &[u8],
    order: &mut IndexOrder,
    deliveries: &mut Deliveries,
) -> Result<(), ProtocolError> {
    let Some(rest) = line.strip_prefix(INDEX_LABEL) else {
        if line == b"{}\n" {
            return Ok(());
        }
        return Err(ProtocolError::unexpected("a frame", line));
    };
    if let IndexOrder::Contiguous { last } = order {
        let digits = rest.iter().take_while(|byte| byte.is_ascii_digit()).count();
        let index = decimal(&rest[..digits])
            .ok_or_else(|| ProtocolError::unexpected("a frame with an index", line))?;
        if let Some(last) = last
            && index != *last + 1
        {
            return Err(ProtocolError::OutOfOrder {
                expected: *last + 1,
                found: index,
            });
        }
        *last = Some(index);
    }
    match payload_of(line) {
        Some(payload) => deliveries.record(payload),
        // An event that the agent itself published.
        None => Ok(()),
    }
}

/// The payload of a frame with one event of this program.
#[inline]
fn payload_of(line: &[u8]) -> Option<&[u8]> {
    let rest = line.strip_suffix(LINE_END)?;
    let payload = rest.get(rest.len().checked_sub(PAYLOAD_BYTES)?..)?;
    payload.starts_with(PAYLOAD_START).then_some(payload)
}

/// Measures the line in which an agent streams one event of this program.
pub fn event_line_bytes(address: SocketAddr) -> Result<usize> {
    let mut socket = TcpStream::connect(address)?;
    socket.set_read_timeout(Some(START_LIMIT))?;
    write!(
        socket,
        "GET /v1/event/stream?from=beginning&topic=Bench HTTP/1.1\r\nHost: {address}\r\n\r\n"
    )?;
    let (mut response, mut lines) = (ChunkedResponse::new(), LineSplitter::default());
    let (mut data, mut line_bytes) = (Vec::new(), None);
    loop {
        let mut buffer = [0; 4_096];
        let read = socket.read(&mut buffer).context("read one event")?;
        ensure!(read > 0, "the agent ended the event stream");
        data.extend_from_slice(&buffer[..read]);
        let mut at = 0;
        loop {
            match response.next(&data, &mut at)? {
                Piece::Incomplete => break,
                Piece::Skipped => {}
                Piece::Body(piece) => lines.split(piece, |line| {
                    if payload_of(line).is_some() {
                        line_bytes.get_or_insert(line.len());
                    }
                    Ok(())
                })?,
            }
        }
        data.drain(..at);
        if let Some(bytes) = line_bytes {
            return Ok(bytes);
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::payload::{ExpectedEvents, Payload};

    fn frame(index: u64, payload: &[u8]) -> Vec<u8> {
        let mut line =
            format!(r#"{{"Index":{index},"Events":[{{"Index":{index},"Topic":"Bench","Payload":"#)
                .into_bytes();
        line.extend_from_slice(payload);
        line.extend_from_slice(LINE_END);
        line
    }

    fn response(chunks: &[Vec<u8>]) -> Vec<u8> {
        let mut response = b"HTTP/1.1 200 OK\r\ntransfer-encoding: chunked\r\n\r\n".to_vec();
        for chunk in chunks {
            put_chunk(&mut response, chunk);
        }
        response
    }

    fn subscriber() -> TidingsSubscriber {
        TidingsSubscriber::new(
            "127.0.0.1:1".parse().unwrap(),
            &Start::After("6".into()),
            None,
        )
    }

    #[test]
    fn frames_are_counted_across_chunks() {
        let mut payload = Payload::new();
        let mut first = frame(7, payload.stamp(0, 0));
        first.extend_from_slice(b"{}\n");
        first.extend(frame(8, b"null"));
        let last = frame(9, payload.stamp(1, 0));
        let (head, tail) = last.split_at(40);
        let response = response(&[[&first, head].concat(), tail.to_vec()]);
        let mut subscriber = subscriber();
        let mut deliveries = Deliveries::new(ExpectedEvents::Sequence { first: 0, step: 1 });
        let used = subscriber
            .receive(&response, &mut Vec::new(), &mut deliveries)
            .unwrap();
        assert_eq!(used, response.len());
        assert!(subscriber.is_ready());
        assert_eq!(deliveries.count(), 2);
    }

    #[test]
    fn gap_in_the_indexes_is_an_error() {
        let mut payload = Payload::new();
        let lines = [frame(7, payload.stamp(0, 0)), frame(9, payload.stamp(1, 0))].concat();
        let error = subscriber()
            .receive(
                &response(&[lines]),
                &mut Vec::new(),
                &mut Deliveries::new(ExpectedEvents::Any),
            )
            .unwrap_err();
        assert_eq!(error.to_string(), "expected event 8, received event 9");
    }

    #[test]
    fn acknowledgements_are_counted_and_errors_reported() {
        let mut publisher = TidingsPublisher::new("127.0.0.1:1".parse().unwrap());
        let good = response(&[b"{\"Index\":9}\n{\"Index\":10}\n".to_vec()]);
        publisher.receive(&good, &mut Vec::new()).unwrap();
        assert_eq!(
            (publisher.acknowledged(), publisher.position()),
            (2, "10".into())
        );
        assert!(acknowledged_index(b"{\"Error\":{\"Code\":\"x\"}}\n").is_err());
        assert!(acknowledged_index(b"{\"Index\":1}\n{\"Index\":2}\n").is_err());
    }

    #[test]
    fn flush_sends_buffered_events_in_one_chunk() {
        let mut publisher = TidingsPublisher::new("127.0.0.1:1".parse().unwrap());
        let mut payload = Payload::new();
        let mut out = Vec::new();
        publisher.publish(3, payload.stamp(0, 0), &mut out);
        publisher.publish(4, payload.stamp(1, 0), &mut out);
        assert!(out.is_empty());
        publisher.flush(&mut out);
        let text = String::from_utf8(out).unwrap();
        let (size, body) = text.split_once("\r\n").unwrap();
        let body = body.strip_suffix("\r\n").unwrap();
        assert_eq!(usize::from_str_radix(size, 16).unwrap(), body.len());
        assert_eq!(body.lines().count(), 2);
        for line in body.lines() {
            serde_json::from_str::<serde_json::Value>(line).unwrap();
        }
    }
}
