//! The payload of 300 bytes that every system carries, and the check of received payloads.
//!
//! The payload is a JSON object of constant length. It has two numbers at fixed positions, so that a receiver finds
//! them without parsing:
//!
//! ```text
//! {"Sequence":"0000000000001234","SentNs":"0000001234567890","Fill":"abc…"}
//!              13..29                      41..57
//! ```

use std::sync::OnceLock;
use std::time::Instant;

use crate::protocol::ProtocolError;

/// Length of every payload.
pub const PAYLOAD_BYTES: usize = 300;
/// Number of keys. Events use them in turn: `k0000`, `k0001`, …
pub const KEYS: u64 = 1_000;
/// The start of every payload, by which a subscriber recognizes the events of this program.
pub const PAYLOAD_START: &[u8] = br#"{"Sequence":""#;

const DIGITS: usize = 16;
const SEQUENCE_AT: usize = 13;
const SENT_AT: usize = 41;
const SENT_LABEL: &[u8] = br#"","SentNs":""#;
const FILL_LABEL: &[u8] = br#"","Fill":""#;
const FILL_AT: usize = SENT_AT + DIGITS + FILL_LABEL.len();
const END: &[u8] = br#""}"#;

/// Nanoseconds since the first call in this process, from a monotonic clock.
pub fn now_ns() -> u64 {
    static START: OnceLock<Instant> = OnceLock::new();
    START.get_or_init(Instant::now).elapsed().as_nanos() as u64
}

/// A payload whose two numbers can be set.
pub struct Payload {
    bytes: [u8; PAYLOAD_BYTES],
    /// State of the generator of random letters; `None` while all payloads have the same fill.
    random: Option<u64>,
}

impl Payload {
    /// A payload with both numbers zero.
    pub fn new() -> Self {
        let mut bytes = [0; PAYLOAD_BYTES];
        let mut at = 0;
        let mut put = |part: &[u8]| {
            bytes[at..at + part.len()].copy_from_slice(part);
            at += part.len();
        };
        put(PAYLOAD_START);
        put(&[b'0'; DIGITS]);
        put(SENT_LABEL);
        put(&[b'0'; DIGITS]);
        put(FILL_LABEL);
        for (offset, byte) in bytes[FILL_AT..PAYLOAD_BYTES - END.len()]
            .iter_mut()
            .enumerate()
        {
            *byte = b'a' + (offset % 26) as u8;
        }
        bytes[PAYLOAD_BYTES - END.len()..].copy_from_slice(END);
        Self {
            bytes,
            random: None,
        }
    }

    /// From now on, fills each payload with other random letters, in which LZ4 finds no repetitions.
    pub fn randomize(&mut self) {
        self.random = Some(1);
    }

    /// Sets the two numbers, and returns the payload.
    pub fn stamp(&mut self, sequence: u64, sent_ns: u64) -> &[u8; PAYLOAD_BYTES] {
        write_digits(&mut self.bytes[SEQUENCE_AT..SEQUENCE_AT + DIGITS], sequence);
        write_digits(&mut self.bytes[SENT_AT..SENT_AT + DIGITS], sent_ns);
        if let Some(state) = &mut self.random {
            write_random_letters(&mut self.bytes[FILL_AT..PAYLOAD_BYTES - END.len()], state);
        }
        &self.bytes
    }
}

fn write_digits(into: &mut [u8], mut number: u64) {
    for byte in into.iter_mut().rev() {
        *byte = b'0' + (number % 10) as u8;
        number /= 10;
    }
}

/// Writes `A` to `P` and `a` to `p`, eight for each step of a xorshift generator: the load generator has little time.
fn write_random_letters(into: &mut [u8], state: &mut u64) {
    for letters in into.chunks_mut(8) {
        *state ^= *state << 13;
        *state ^= *state >> 7;
        *state ^= *state << 17;
        let random = state.to_le_bytes().map(|byte| b'A' + (byte & 0x2f));
        letters.copy_from_slice(&random[..letters.len()]);
    }
}

fn read_digits(from: &[u8]) -> Option<u64> {
    from.iter().try_fold(0_u64, |number, byte| {
        byte.is_ascii_digit()
            .then(|| number * 10 + u64::from(byte - b'0'))
    })
}

/// The events that a subscriber has to receive.
#[derive(Clone, Copy, Debug)]
pub enum ExpectedEvents {
    /// The sequence numbers `first`, `first + step`, `first + 2 × step`, … without a gap and in order.
    Sequence {
        /// The first sequence number.
        first: u64,
        /// The difference between two sequence numbers.
        step: u64,
    },
    /// Any events, because several publishers took part.
    Any,
}

/// The events that one subscriber received: their number, the check of their order, and their latencies.
pub struct Deliveries {
    expect: ExpectedEvents,
    next: u64,
    count: u64,
    received_ns: u64,
    latencies: Option<Vec<u64>>,
}

impl Deliveries {
    /// No deliveries yet.
    pub fn new(expect: ExpectedEvents) -> Self {
        let next = match expect {
            ExpectedEvents::Sequence { first, .. } => first,
            ExpectedEvents::Any => 0,
        };
        Self {
            expect,
            next,
            count: 0,
            received_ns: 0,
            latencies: None,
        }
    }

    /// Records the latency of every event from now on.
    pub fn record_latencies(&mut self) {
        self.latencies = Some(Vec::new());
    }

    /// Sets the time at which the bytes that are decoded next were read.
    pub fn set_received_at(&mut self, now_ns: u64) {
        self.received_ns = now_ns;
    }

    /// Whether latencies are recorded, so that the time of each read is needed.
    pub fn records_latencies(&self) -> bool {
        self.latencies.is_some()
    }

    /// Number of received events.
    pub fn count(&self) -> u64 {
        self.count
    }

    /// The recorded latencies, in nanoseconds.
    pub fn take_latencies(&mut self) -> Vec<u64> {
        self.latencies.take().unwrap_or_default()
    }

    /// Records an event with this payload.
    ///
    /// # Errors
    ///
    /// The payload is not from this program, or not the expected one: an event was lost, repeated or out of order.
    #[inline]
    pub fn record(&mut self, payload: &[u8]) -> Result<(), ProtocolError> {
        if payload.len() != PAYLOAD_BYTES {
            return Err(ProtocolError::unexpected("a payload of 300 bytes", payload));
        }
        if let ExpectedEvents::Sequence { step, .. } = self.expect {
            let sequence = read_digits(&payload[SEQUENCE_AT..SEQUENCE_AT + DIGITS])
                .ok_or_else(|| ProtocolError::unexpected("a sequence number", payload))?;
            if sequence != self.next {
                return Err(ProtocolError::OutOfOrder {
                    expected: self.next,
                    found: sequence,
                });
            }
            self.next += step;
        }
        self.count += 1;
        if let Some(latencies) = &mut self.latencies {
            let sent = read_digits(&payload[SENT_AT..SENT_AT + DIGITS])
                .ok_or_else(|| ProtocolError::unexpected("a time", payload))?;
            latencies.push(self.received_ns.saturating_sub(sent));
        }
        Ok(())
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn payload_is_a_json_object_of_300_bytes() {
        let mut payload = Payload::new();
        let bytes = payload.stamp(1_234, 5_678);
        let value: serde_json::Value = serde_json::from_slice(bytes).unwrap();
        assert_eq!(bytes.len(), 300);
        assert_eq!(value["Sequence"], "0000000000001234");
        assert_eq!(value["SentNs"], "0000000000005678");
        assert!(bytes.starts_with(PAYLOAD_START));
    }

    #[test]
    fn events_in_order_are_counted_with_latencies() {
        let mut payload = Payload::new();
        let mut deliveries = Deliveries::new(ExpectedEvents::Sequence {
            first: 7,
            step: 1_000,
        });
        deliveries.record_latencies();
        deliveries.set_received_at(150);
        deliveries.record(payload.stamp(7, 100)).unwrap();
        deliveries.record(payload.stamp(1_007, 120)).unwrap();
        assert_eq!(deliveries.count(), 2);
        assert_eq!(deliveries.take_latencies(), vec![50, 30]);
    }

    #[test]
    fn lost_event_is_an_error() {
        let mut payload = Payload::new();
        let mut deliveries = Deliveries::new(ExpectedEvents::Sequence { first: 0, step: 1 });
        deliveries.record(payload.stamp(0, 0)).unwrap();
        let error = deliveries.record(payload.stamp(2, 0)).unwrap_err();
        assert!(matches!(
            error,
            ProtocolError::OutOfOrder {
                expected: 1,
                found: 2
            }
        ));
    }

    #[test]
    fn foreign_payload_is_an_error() {
        let mut deliveries = Deliveries::new(ExpectedEvents::Any);
        assert!(deliveries.record(b"{}").is_err());
    }

    #[test]
    fn random_payloads_differ_and_stay_json() {
        let mut payload = Payload::new();
        payload.randomize();
        let mut next = || serde_json::from_slice::<serde_json::Value>(payload.stamp(7, 0)).unwrap();
        let (first, second) = (next(), next());
        assert_ne!(first["Fill"], second["Fill"]);
        assert_eq!(second["Sequence"], "0000000000000007");
    }
}
