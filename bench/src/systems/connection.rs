//! The interface of a connection to any system, without I/O.

use crate::payload::Deliveries;
use crate::protocol::ProtocolError;

/// The layout of events, for systems with more than one.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Layout {
    /// One stream with all keys.
    OneStream,
    /// The layout that filtering by key needs. Redis uses one stream for each key, and loses the order between keys.
    /// Other systems use the same layout as `OneStream`.
    ByKey,
    /// The layout for storing and replaying many events. In etcd each event has its own key, and a transaction stores
    /// 100 events. Other systems use the same layout as `OneStream`.
    Replay,
}

/// The position at which a subscriber starts.
#[derive(Clone, Debug)]
pub enum Start {
    /// The oldest event.
    Beginning,
    /// The event after this [`Publisher::position`].
    After(String),
}

/// A connection that publishes.
pub trait Publisher {
    /// Appends the bytes to send before the first event.
    fn open(&mut self, out: &mut Vec<u8>);

    /// Whether the server accepts events on this connection.
    fn is_ready(&self) -> bool;

    /// Encodes an event. It may stay buffered until `flush`.
    fn publish(&mut self, key: u64, payload: &[u8], out: &mut Vec<u8>);

    /// Encodes an event that is complete JSON for tidings. Other systems store the same bytes as their payload.
    fn publish_event(&mut self, key: u64, event: &[u8], out: &mut Vec<u8>) {
        self.publish(key, event, out);
    }

    /// Appends all buffered events to `out`.
    fn flush(&mut self, out: &mut Vec<u8>);

    /// Decodes received bytes, and returns how many were used.
    ///
    /// # Errors
    ///
    /// The server rejected an event or violated the protocol.
    fn receive(&mut self, data: &[u8], out: &mut Vec<u8>) -> Result<usize, ProtocolError>;

    /// Number of acknowledged events.
    fn acknowledged(&self) -> u64;

    /// The position of the last acknowledged event in the stream.
    fn position(&self) -> String;
}

/// A connection that subscribes.
pub trait Subscriber {
    /// Appends the request for the subscription.
    fn open(&mut self, out: &mut Vec<u8>);

    /// Whether the server has confirmed the subscription.
    fn is_ready(&self) -> bool;

    /// Decodes received bytes, records the events in `deliveries`, and returns how many bytes were used.
    ///
    /// # Errors
    ///
    /// The server rejected the subscription or violated the protocol, or an event was not the expected one.
    fn receive(
        &mut self,
        data: &[u8],
        out: &mut Vec<u8>,
        deliveries: &mut Deliveries,
    ) -> Result<usize, ProtocolError>;
}

/// The key's name, the same in every system.
pub fn key_name(key: u64) -> String {
    format!("k{key:04}")
}
