//! Redis Streams: pipelined `XADD` commands, and a blocking `XREAD` for each subscriber.

use std::ffi::OsString;
use std::net::SocketAddr;
use std::path::Path;

use anyhow::Result;

use super::connection::{Layout, Publisher, Start, Subscriber, key_name};
use crate::payload::Deliveries;
use crate::process::{Server, free_address};
use crate::protocol::{ProtocolError, Resp, command, read_element};

const STREAM: &str = "bench";
const FIELD: &[u8] = b"p";
/// The most entries in one reply to `XREAD`.
const READ_COUNT: &[u8] = b"10000";

/// Starts a server. `appendfsync` is `always` or `everysec`.
///
/// Snapshots and log rewrites are disabled, because their forks would disturb the measurement. This favours Redis.
pub fn start(program: &Path, folder: &Path, appendfsync: &str) -> Result<(Server, SocketAddr)> {
    let address = free_address()?;
    let port = address.port().to_string();
    let arguments: Vec<OsString> = [
        "--bind",
        "127.0.0.1",
        "--port",
        &port,
        "--save",
        "",
        "--appendonly",
        "yes",
        "--appendfsync",
        appendfsync,
        "--auto-aof-rewrite-percentage",
        "0",
        "--maxclients",
        "18000",
        "--dir",
        ".",
    ]
    .map(OsString::from)
    .to_vec();
    let mut server = Server::start("redis-server", program, &arguments, folder)?;
    server.await_listening(address)?;
    Ok((server, address))
}

/// Publishes events as stream entries.
pub struct RedisPublisher {
    layout: Layout,
    acknowledged: u64,
    id: Vec<u8>,
}

impl RedisPublisher {
    /// The publisher of a new connection.
    pub fn new(layout: Layout) -> Self {
        Self {
            layout,
            acknowledged: 0,
            id: b"0-0".to_vec(),
        }
    }
}

impl Publisher for RedisPublisher {
    fn open(&mut self, _out: &mut Vec<u8>) {}

    fn is_ready(&self) -> bool {
        true
    }

    fn publish(&mut self, key: u64, payload: &[u8], out: &mut Vec<u8>) {
        match self.layout {
            Layout::ByKey => {
                let stream = stream_of(key);
                command(out, &[b"XADD", stream.as_bytes(), b"*", FIELD, payload]);
            }
            Layout::OneStream | Layout::Replay => {
                command(out, &[b"XADD", STREAM.as_bytes(), b"*", FIELD, payload]);
            }
        }
    }

    fn flush(&mut self, _out: &mut Vec<u8>) {}

    fn receive(&mut self, data: &[u8], _out: &mut Vec<u8>) -> Result<usize, ProtocolError> {
        let mut at = 0;
        while let Some((element, used)) = read_element(&data[at..])? {
            let Resp::Bulk(id) = element else {
                return Err(ProtocolError::unexpected("an entry's ID", &data[at..]));
            };
            self.id.clear();
            self.id.extend_from_slice(id);
            self.acknowledged += 1;
            at += used;
        }
        Ok(at)
    }

    fn acknowledged(&self) -> u64 {
        self.acknowledged
    }

    fn position(&self) -> String {
        String::from_utf8_lossy(&self.id).into_owned()
    }
}

fn stream_of(key: u64) -> String {
    format!("{STREAM}:{}", key_name(key))
}

/// The next element in the reply to `XREAD`. A reply is `*1 *2 $stream *N`, followed by N times `*2 $id *2 $field
/// $value`.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
enum ReplyPosition {
    Reply,
    StreamPair,
    StreamName,
    Entries,
    EntryPair,
    EntryId,
    EntryFields,
    FieldName,
    FieldValue,
}

/// Reads entries with `XREAD BLOCK 0`.
pub struct RedisSubscriber {
    stream: String,
    last_id: Vec<u8>,
    position: ReplyPosition,
    entries_left: usize,
}

impl RedisSubscriber {
    /// The subscriber of a new connection. A subscriber to one key starts at the beginning of that key's stream,
    /// because the IDs of other streams do not apply to it.
    pub fn new(start: &Start, key: Option<u64>) -> Self {
        let last_id = match (start, key) {
            (Start::After(id), None) => id.clone(),
            _ => "0-0".to_owned(),
        };
        Self {
            stream: key.map_or_else(|| STREAM.to_owned(), stream_of),
            last_id: last_id.into_bytes(),
            position: ReplyPosition::Reply,
            entries_left: 0,
        }
    }

    fn request_entries(&self, out: &mut Vec<u8>) {
        command(
            out,
            &[
                b"XREAD",
                b"COUNT",
                READ_COUNT,
                b"BLOCK",
                b"0",
                b"STREAMS",
                self.stream.as_bytes(),
                &self.last_id,
            ],
        );
    }

    fn read(
        &mut self,
        element: Resp<'_>,
        out: &mut Vec<u8>,
        deliveries: &mut Deliveries,
    ) -> Result<(), ProtocolError> {
        self.position = match (self.position, element) {
            (ReplyPosition::Reply, Resp::Array(1)) => ReplyPosition::StreamPair,
            (ReplyPosition::StreamPair, Resp::Array(2)) => ReplyPosition::StreamName,
            (ReplyPosition::StreamName, Resp::Bulk(_)) => ReplyPosition::Entries,
            (ReplyPosition::Entries, Resp::Array(entries)) if entries > 0 => {
                self.entries_left = entries;
                ReplyPosition::EntryPair
            }
            (ReplyPosition::EntryPair, Resp::Array(2)) => ReplyPosition::EntryId,
            (ReplyPosition::EntryId, Resp::Bulk(id)) => {
                if self.entries_left == 1 {
                    self.last_id.clear();
                    self.last_id.extend_from_slice(id);
                }
                ReplyPosition::EntryFields
            }
            (ReplyPosition::EntryFields, Resp::Array(2)) => ReplyPosition::FieldName,
            (ReplyPosition::FieldName, Resp::Bulk(_)) => ReplyPosition::FieldValue,
            (ReplyPosition::FieldValue, Resp::Bulk(payload)) => {
                deliveries.record(payload)?;
                self.entries_left -= 1;
                if self.entries_left == 0 {
                    self.request_entries(out);
                    ReplyPosition::Reply
                } else {
                    ReplyPosition::EntryPair
                }
            }
            (position, element) => {
                let found = format!("{element:?} as {position:?}");
                return Err(ProtocolError::unexpected(
                    "a reply of XREAD",
                    found.as_bytes(),
                ));
            }
        };
        Ok(())
    }
}

impl Subscriber for RedisSubscriber {
    fn open(&mut self, out: &mut Vec<u8>) {
        self.request_entries(out);
    }

    /// Redis does not confirm a blocking read. This is no problem: the read starts after a known entry, and returns
    /// later entries even if it arrives after them.
    fn is_ready(&self) -> bool {
        true
    }

    fn receive(
        &mut self,
        data: &[u8],
        out: &mut Vec<u8>,
        deliveries: &mut Deliveries,
    ) -> Result<usize, ProtocolError> {
        let mut at = 0;
        while let Some((element, used)) = read_element(&data[at..])? {
            self.read(element, out, deliveries)?;
            at += used;
        }
        Ok(at)
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::payload::{ExpectedEvents, Payload};

    #[test]
    fn next_read_starts_after_the_delivered_entries() {
        let mut payload = Payload::new();
        let mut data = Vec::new();
        data.extend_from_slice(b"*1\r\n*2\r\n$5\r\nbench\r\n*2\r\n");
        for (id, sequence) in [("1-0", 0), ("1-1", 1)] {
            data.extend_from_slice(b"*2\r\n");
            data.extend_from_slice(format!("${}\r\n{id}\r\n", id.len()).as_bytes());
            data.extend_from_slice(b"*2\r\n$1\r\np\r\n$300\r\n");
            data.extend_from_slice(payload.stamp(sequence, 0));
            data.extend_from_slice(b"\r\n");
        }
        let mut subscriber = RedisSubscriber::new(&Start::After("0-5".into()), None);
        let mut deliveries = Deliveries::new(ExpectedEvents::Sequence { first: 0, step: 1 });
        let mut out = Vec::new();
        let half = data.len() / 2;
        let used = subscriber
            .receive(&data[..half], &mut out, &mut deliveries)
            .unwrap();
        assert!(out.is_empty());
        subscriber
            .receive(&data[used..], &mut out, &mut deliveries)
            .unwrap();
        assert_eq!(deliveries.count(), 2);
        let asked = String::from_utf8(out).unwrap();
        assert!(asked.starts_with("*8\r\n$5\r\nXREAD"));
        assert!(asked.ends_with("$3\r\n1-1\r\n"));
    }

    #[test]
    fn entry_ids_acknowledge_events() {
        let mut publisher = RedisPublisher::new(Layout::OneStream);
        let used = publisher
            .receive(b"$3\r\n1-0\r\n$3\r\n1-1\r\n$3\r\n1", &mut Vec::new())
            .unwrap();
        assert_eq!(used, 18);
        assert_eq!(
            (publisher.acknowledged(), publisher.position()),
            (2, "1-1".into())
        );
    }
}
