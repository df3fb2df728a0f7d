//! Streams. Each side sends one message, optionally compressed and encrypted as a whole.
//!
//! ```text
//! [0x0a │ length u32 BE │ encrypted data] ─▶ [0x09 │ {Algo, Buf}] ─▶ message
//! push/pull  0x06 │ header │ node … │ user state         user  0x08 │ {UserMsgLen} │ bytes
//! ping       0x00 │ ping       ack  0x02 │ ack           error 0x0d │ {Error}
//! ```

use std::sync::Arc;

use bytes::{Buf, Bytes, BytesMut};

use super::compress;
use super::error::{WireError, check_length};
use super::keyring::Keyring;
use super::message::{Ack, Ping, kind};
use super::msgpack::{Reader, Writer};
use super::push_pull::{EncodedNodes, Header, NodeState, PushPull};
use crate::name::Name;
use crate::rng::SeededRng;

/// Maximum length of an encrypted stream (memberlist: net.go `maxPushStateBytes`).
const ENCRYPTED_BYTES_MAX: usize = 20 << 20;

/// Maximum length of an unencrypted stream, and of decompressed data (memberlist: `maxDecompressedBytes`).
const STREAM_BYTES_MAX: usize = 40 << 20;

/// Maximum length of a delegate's message (memberlist: net.go `maxUserMsgBytes`).
const USER_BYTES_MAX: usize = 20 << 20;

/// Maximum length of a single value, such as a header or a node entry. A node entry has up to 512 bytes of metadata, and
/// about 60 bytes beside its name.
const VALUE_BYTES_MAX: usize = 8 << 10;

/// Compressed messages usually declare their length within this many bytes. If one has not by then, the reader does not
/// parse it again for each received byte, but only after it has grown by a quarter.
const COMPRESSED_HEAD_BYTES_MAX: usize = 1024;

/// Length of the header before encrypted data. The encryption authenticates it.
const ENCRYPTED_HEAD_BYTES: usize = 5;

/// A message on a stream.
#[derive(Clone, Debug, PartialEq)]
pub enum StreamMessage {
    /// All members that the sender knows.
    PushPull(PushPull),
    /// A ping, for members that datagrams do not reach.
    Ping(Ping),
    /// The response to a ping.
    Ack(Ack),
    /// A message of the delegate, including its type byte.
    User(Bytes),
    /// The reason why the peer rejects the request.
    Error(Name),
}

/// How to encode a message on a stream.
#[derive(Clone, Copy, Debug, Default)]
pub struct StreamOptions<'a> {
    /// Compress the message, even if that makes it longer. Peers with compression do the same.
    pub compress: bool,
    /// Encrypt with this keyring.
    pub keyring: Option<&'a Keyring>,
}

impl StreamMessage {
    /// Encodes the message.
    pub fn encode(&self, options: StreamOptions<'_>, rng: &mut SeededRng) -> Bytes {
        let mut writer = Writer::with_type(match self {
            StreamMessage::PushPull(_) => kind::PUSH_PULL,
            StreamMessage::Ping(_) => kind::PING,
            StreamMessage::Ack(_) => kind::ACK,
            StreamMessage::User(_) => kind::USER,
            StreamMessage::Error(_) => kind::ERROR,
        });
        match self {
            StreamMessage::PushPull(state) => state.write(&mut writer),
            StreamMessage::Ping(ping) => ping.write(&mut writer),
            StreamMessage::Ack(ack) => ack.write(&mut writer),
            StreamMessage::User(bytes) => {
                writer.map(1);
                writer.key("UserMsgLen").uint(bytes.len() as u64);
                writer.verbatim(bytes);
            }
            StreamMessage::Error(text) => {
                writer.map(1);
                writer.key("Error").raw(text.as_ref());
            }
        }
        wrap(writer, options, rng)
    }
}

/// Encodes a push/pull from cached entries. The result equals that of [`StreamMessage::encode`].
pub(crate) fn encode_push_pull(
    join: bool,
    nodes: &EncodedNodes,
    user_state: &[u8],
    options: StreamOptions<'_>,
    rng: &mut SeededRng,
) -> Bytes {
    let mut writer = Writer::with_type(kind::PUSH_PULL);
    nodes.write(&mut writer, join, user_state);
    wrap(writer, options, rng)
}

/// Compresses and encrypts a message, depending on the options.
fn wrap(writer: Writer, options: StreamOptions<'_>, rng: &mut SeededRng) -> Bytes {
    let mut message = Bytes::from(writer.into_bytes());
    if options.compress {
        message = compress::compress(&message);
    }
    let Some(keyring) = options.keyring else {
        return message;
    };
    let length = message.len() + super::keyring::ENCRYPTION_OVERHEAD_BYTES;
    let mut head = [kind::ENCRYPT, 0, 0, 0, 0];
    head[1..].copy_from_slice(&(length as u32).to_be_bytes());
    let encrypted = keyring.encrypt(&message, &head, rng);
    Bytes::from([&head[..], &encrypted].concat())
}

/// Returns the encoded entries of all known members.
pub(crate) type KnownNodes<'a> = &'a dyn Fn() -> Arc<EncodedNodes>;

/// Reads one message from a stream that arrives in chunks of any size.
#[derive(Debug)]
pub struct StreamReader {
    /// Received bytes that are not yet in `unread`.
    incoming: BytesMut,
    /// The bytes to parse. They start with the next part.
    unread: Bytes,
    /// Minimum length of both together for the next attempt to parse.
    needed: usize,
    taken_bytes: usize,
    /// Progress of decryption and decompression.
    wrapping: Wrapping,
    part: Part,
    /// The parts of a push/pull that have been read. All other messages are read at once.
    state: PushPull,
    /// The encoded entries of all known members, and the index of the one that is expected next.
    known: (Arc<EncodedNodes>, usize),
}

/// The encodings that may still surround the message.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
enum Wrapping {
    /// Encryption and compression.
    Any,
    /// Compression. The stream has been received completely.
    Compressed,
    /// None. The message has been received completely.
    None,
    /// None. The message is still being received.
    Plain,
}

/// The next part of the message.
#[derive(Debug)]
enum Part {
    Kind,
    Compressed,
    Ping,
    Ack,
    Error,
    UserHeader,
    User { length: usize },
    Header,
    Nodes { left: usize, user_state: usize },
    UserState { length: usize },
}

impl Default for StreamReader {
    fn default() -> StreamReader {
        StreamReader {
            incoming: BytesMut::new(),
            unread: Bytes::new(),
            needed: 1,
            taken_bytes: 0,
            wrapping: Wrapping::Any,
            part: Part::Kind,
            state: PushPull::default(),
            known: Default::default(),
        }
    }
}

impl StreamReader {
    /// Adds received bytes. Returns the message when it is complete.
    ///
    /// # Errors
    ///
    /// The message is invalid. The caller must close the stream.
    pub fn push(
        &mut self,
        bytes: &[u8],
        keyring: Option<&Keyring>,
    ) -> Result<Option<StreamMessage>, WireError> {
        self.push_skipping_known(Bytes::copy_from_slice(bytes), keyring, &Arc::default)
    }

    /// Like [`StreamReader::push`], but leaves out the members of a push/pull whose entries equal those of `known`.
    pub(crate) fn push_skipping_known(
        &mut self,
        bytes: Bytes,
        keyring: Option<&Keyring>,
        known: KnownNodes<'_>,
    ) -> Result<Option<StreamMessage>, WireError> {
        self.taken_bytes = self.taken_bytes.saturating_add(bytes.len());
        check_length("bytes on a stream", self.taken_bytes, STREAM_BYTES_MAX)?;
        if self.unread.is_empty() && self.incoming.is_empty() {
            self.unread = bytes;
        } else {
            self.incoming.extend_from_slice(&bytes);
        }
        while self.unread.len() + self.incoming.len() >= self.needed {
            self.gather();
            match self.step(keyring, known) {
                Ok(None) => self.needed = 0,
                Ok(message) => return Ok(message),
                Err(WireError::Truncated { missing }) if self.may_grow() => {
                    let length = self.unread.len();
                    self.needed = length + missing;
                    if matches!(self.part, Part::Compressed) && length > COMPRESSED_HEAD_BYTES_MAX {
                        self.needed = self.needed.max(length + length / 4);
                    }
                    check_length("a value on a stream", self.needed, self.part_bytes_max())?;
                }
                Err(error) => return Err(error),
            }
        }
        Ok(None)
    }

    /// Appends the received bytes to `unread`.
    fn gather(&mut self) {
        if self.unread.is_empty() {
            self.unread = self.incoming.split().freeze();
        } else if !self.incoming.is_empty() {
            self.unread = Bytes::from([&self.unread[..], &self.incoming.split()].concat());
        }
    }

    /// Whether further received bytes can complete the current part.
    fn may_grow(&self) -> bool {
        matches!(self.wrapping, Wrapping::Any | Wrapping::Plain)
    }

    /// Maximum length of the next part.
    fn part_bytes_max(&self) -> usize {
        match self.part {
            Part::Kind => ENCRYPTED_HEAD_BYTES + ENCRYPTED_BYTES_MAX,
            Part::Compressed => STREAM_BYTES_MAX,
            Part::User { length } | Part::UserState { length } => length,
            _ => VALUE_BYTES_MAX,
        }
    }

    /// Reads the next part. Consumes nothing on failure.
    fn step(
        &mut self,
        keyring: Option<&Keyring>,
        known: KnownNodes<'_>,
    ) -> Result<Option<StreamMessage>, WireError> {
        match self.part {
            Part::Kind => self.kind(keyring)?,
            Part::Compressed => {
                let compressed = self.value(compress::read_compressed)?;
                self.unread = compress::decompress(&compressed, STREAM_BYTES_MAX)?;
                self.wrapping = Wrapping::None;
                self.part = Part::Kind;
            }
            Part::Ping => return Ok(Some(StreamMessage::Ping(self.value(Ping::read)?))),
            Part::Ack => return Ok(Some(StreamMessage::Ack(self.value(Ack::read)?))),
            Part::Error => {
                let text = self.value(|reader| reader.only_field("Error"))?;
                return Ok(Some(StreamMessage::Error(text)));
            }
            Part::UserHeader => {
                let length = self.value(read_user_header)?;
                self.part = Part::User { length };
            }
            Part::User { length } => {
                let message = self.value(|rest| rest.take(length))?;
                return Ok(Some(StreamMessage::User(message)));
            }
            Part::Header => {
                let header = self.value(Header::read)?;
                self.state.join = header.join;
                self.known = (known(), 0);
                self.part = Part::Nodes {
                    left: header.nodes,
                    user_state: header.user_state_bytes,
                };
            }
            Part::Nodes {
                left: 0,
                user_state,
            } => {
                self.part = Part::UserState { length: user_state };
            }
            Part::Nodes {
                mut left,
                user_state,
            } => {
                let (known, at) = &mut self.known;
                while left > 0
                    && let Some(length) = known.known_len(*at, &self.unread)
                {
                    self.unread.advance(length);
                    (*at, left) = (*at + 1, left - 1);
                }
                self.part = Part::Nodes { left, user_state };
                if left > 0 {
                    let node = self.value(NodeState::read)?;
                    self.known.1 = self.known.0.index_after(&node.name);
                    self.state.nodes.push(node);
                    let left = left - 1;
                    self.part = Part::Nodes { left, user_state };
                }
            }
            Part::UserState { length } => {
                self.state.user_state = self.value(|rest| rest.take(length))?;
                let state = std::mem::take(&mut self.state);
                return Ok(Some(StreamMessage::PushPull(state)));
            }
        }
        Ok(None)
    }

    /// Reads the type byte, and decrypts the message if necessary.
    fn kind(&mut self, keyring: Option<&Keyring>) -> Result<(), WireError> {
        let first = *self
            .unread
            .first()
            .ok_or(WireError::Truncated { missing: 1 })?;
        if self.wrapping == Wrapping::Any {
            match (first, keyring) {
                (kind::HAS_LABEL, _) => return Err(WireError::Labelled),
                (kind::ENCRYPT, Some(keyring)) => return self.decrypt(keyring),
                (kind::ENCRYPT, None) => return Err(WireError::EncryptedStream),
                (_, Some(_)) => return Err(WireError::PlainStream),
                (_, None) => {}
            }
        }
        self.part = match first {
            kind::COMPRESS if matches!(self.wrapping, Wrapping::Any | Wrapping::Compressed) => {
                Part::Compressed
            }
            kind::PUSH_PULL => Part::Header,
            kind::PING => Part::Ping,
            kind::ACK => Part::Ack,
            kind::USER => Part::UserHeader,
            kind::ERROR => Part::Error,
            found => {
                let what = "a message on a stream";
                return Err(WireError::UnknownType { what, found });
            }
        };
        if self.wrapping == Wrapping::Any {
            self.wrapping = Wrapping::Plain;
        }
        self.unread = self.unread.slice(1..);
        Ok(())
    }

    fn decrypt(&mut self, keyring: &Keyring) -> Result<(), WireError> {
        let mut reader = Reader::new(self.unread.clone());
        let head = reader.take(ENCRYPTED_HEAD_BYTES)?;
        let length = u32::from_be_bytes([head[1], head[2], head[3], head[4]]) as usize;
        check_length("encrypted bytes", length, ENCRYPTED_BYTES_MAX)?;
        let encrypted = reader.take(length)?;
        // The message is complete. If its data is truncated, waiting for more bytes would not help.
        self.wrapping = Wrapping::Compressed;
        self.unread = keyring.decrypt(&encrypted, &head)?;
        Ok(())
    }

    fn value<T>(
        &mut self,
        read: impl FnOnce(&mut Reader) -> Result<T, WireError>,
    ) -> Result<T, WireError> {
        let mut reader = Reader::new(self.unread.clone());
        let value = read(&mut reader)?;
        self.unread = reader.rest().clone();
        Ok(value)
    }
}

fn read_user_header(reader: &mut Reader) -> Result<usize, WireError> {
    let length = reader.only_field("UserMsgLen")?;
    check_length("bytes of a user message", length, USER_BYTES_MAX)?;
    Ok(length)
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::wire::message::{Source, Versions};

    fn state(nodes: usize) -> StreamMessage {
        let node = |number| NodeState {
            name: Name::from(format!("n{number}")),
            addr: Some([127, 0, 0, 1].into()),
            port: 7946,
            meta: Bytes::from_static(b"\xff\x80"),
            incarnation: number,
            versions: Versions::SERF,
            ..NodeState::default()
        };
        StreamMessage::PushPull(PushPull {
            join: true,
            nodes: (0..nodes as u32).map(node).collect(),
            user_state: Bytes::from_static(b"user state"),
        })
    }

    fn every_message() -> [StreamMessage; 5] {
        let source = Source {
            port: 1,
            ..Source::default()
        };
        [
            state(3),
            StreamMessage::Ping(Ping {
                seq: 9,
                node: Name::from("b"),
                source,
            }),
            StreamMessage::Ack(Ack {
                seq: 9,
                payload: None,
            }),
            StreamMessage::User(Bytes::from_static(b"\x03hello")),
            StreamMessage::Error(Name::from("no")),
        ]
    }

    #[test]
    fn messages_are_reassembled_from_any_chunk_size() {
        let ring = Keyring::new([[5; 32]]).unwrap();
        let mut rng = SeededRng::seed_from_u64(1);
        for message in every_message() {
            for bits in 0..4 {
                let keyring = (bits & 2 > 0).then_some(&ring);
                let options = StreamOptions {
                    compress: bits & 1 > 0,
                    keyring,
                };
                let bytes = message.encode(options, &mut rng);
                for piece in [1, 2, 7, bytes.len()] {
                    let mut reader = StreamReader::default();
                    let mut message_read = None;
                    for piece in bytes.chunks(piece) {
                        assert_eq!(message_read, None, "the message needs its last byte");
                        message_read = reader.push(piece, keyring).unwrap();
                    }
                    assert_eq!(message_read.as_ref(), Some(&message), "{bits} {piece}");
                }
                let cut = StreamReader::default().push(&bytes[..bytes.len() - 1], keyring);
                assert_eq!(cut, Ok(None));
            }
        }
    }

    #[test]
    fn streams_whose_encryption_mismatches_the_keyring_are_rejected() {
        let ring = Keyring::new([[5; 16]]).unwrap();
        let mut rng = SeededRng::seed_from_u64(1);
        let plain = state(1).encode(StreamOptions::default(), &mut rng);
        let options = StreamOptions {
            compress: false,
            keyring: Some(&ring),
        };
        let encrypted = state(1).encode(options, &mut rng);
        let push = |bytes, keyring| StreamReader::default().push(bytes, keyring);
        assert_eq!(push(&plain, Some(&ring)), Err(WireError::PlainStream));
        assert_eq!(push(&encrypted, None), Err(WireError::EncryptedStream));
        assert_eq!(push(b"\xf4\x01a", None), Err(WireError::Labelled));
        let mut flipped = encrypted.to_vec();
        flipped[4] ^= 1; // the encryption authenticates the length
        flipped.push(0);
        assert!(push(&flipped, Some(&ring)).is_err());
    }

    #[test]
    fn g9_declared_lengths_are_checked_before_buffering() {
        let ring = Keyring::new([[5; 16]]).unwrap();
        let push = |bytes: &[u8], keyring| StreamReader::default().push(bytes, keyring);
        assert!(push(&[10, 0xff, 0xff, 0xff, 0xff], Some(&ring)).is_err());
        assert!(push(b"\x08\x81\xaaUserMsgLen\xce\xff\xff\xff\xff", None).is_err());
        assert!(push(b"\x06\x81\xa5Nodes\xce\xff\xff\xff\xff", None).is_err());
        assert!(push(b"\x06\x81\xa5Nodes\xd0\xff", None).is_err());
        assert!(push(b"\x06\x81\xacUserStateLen\xce\xff\xff\xff\xff", None).is_err());
        assert!(push(b"\x09\x81\xa3Buf\xdb\xff\xff\xff\xff", None).is_err());
        assert!(push(b"\x00\x81\xa4Node\xda\xff\xff", None).is_err());
    }

    #[test]
    fn g9_nested_or_truncated_compression_is_rejected() {
        let bomb = compress::compress(&compress::compress(b"\x00\x80"));
        let what = "a message on a stream";
        let error = StreamReader::default().push(&bomb, None);
        assert_eq!(
            error,
            Err(WireError::UnknownType {
                what,
                found: kind::COMPRESS
            })
        );
        // Further bytes from the stream cannot complete truncated compressed data.
        let cut = compress::compress(b"\x08\x81\xaaUserMsgLen\x09short");
        let error = StreamReader::default().push(&cut, None);
        assert!(
            matches!(error, Err(WireError::Truncated { .. })),
            "{error:?}"
        );
    }

    #[test]
    fn g9_slow_streams_are_not_reparsed_for_every_byte() {
        let mut reader = StreamReader::default();
        let begin = b"\x09\x82\xa1x\xdd\xff\xff\xff\xff";
        assert_eq!(reader.push(begin, None), Ok(None));
        let mut merged = 0;
        for _ in 0..100_000 {
            assert_eq!(reader.push(&[1], None), Ok(None));
            merged += usize::from(reader.incoming.is_empty());
        }
        assert!(merged < COMPRESSED_HEAD_BYTES_MAX + 40, "{merged} times");
    }
}
