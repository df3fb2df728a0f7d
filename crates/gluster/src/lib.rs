//! GlusterFS's Events API: receives the events of Gluster's daemons, parses them, and writes them in Gluster's own
//! format.
//!
//! ```text
//! DatagramReceiver ──"1795318671 2 name=gv1;bricks= vm:/b1 "──▶ GlusterEvent ──▶ topic, key, payload: for the timeline
//!                                             ▲                       └────────▶ message: for webhooks, like `glustereventsd`
//!                   "Volume.Create=gv1" ──────┘ Catalog
//! ```
//!
//! - [`DatagramReceiver`] receives the datagrams of Gluster's daemons.
//! - [`GlusterEvent`] is an event, from any source.
//! - [`Catalog`] describes all event types: numbers, attributes and meaning.
//! - [`Settings`] disable, limit and tag events, and configure the log; [`FloodFilter`] applies the limits.
//! - [`webhook_token()`] signs requests to webhooks.
//!
//! This crate does not depend on the timeline, on clusters of servers or on HTTP.
//!
//! `src/catalog.toml` is the source of the catalog.
//!
//! # Invariants
//!
//! - A message is byte for byte what `glustereventsd` posts.

mod attributes;
mod catalog;
mod causes;
mod counters;
mod datagram;
mod event;
mod event_pattern;
mod from_message;
#[doc(hidden)]
pub mod fuzzing;
mod message;
mod moment;
mod payload;
mod receiving;
mod settings;
mod tag;
mod text_line;
mod webhook_token;

pub use catalog::{Attribute, Catalog, EventType, Group, ValueForm};
pub use causes::GlusterRules;
pub use counters::{DatagramCounters, DatagramCounts};
pub use datagram::{DecodeError, GLUSTER_DATAGRAM_BYTES_MAX};
pub use event::{Deviation, GlusterEvent, KEY_BYTES_MAX, NO_KEY};
pub use event_pattern::{EventPattern, PatternError, matches_pattern};
pub use from_message::MessageError;
pub use moment::Moment;
pub use payload::PayloadError;
pub use receiving::allowed_senders::AllowedSenders;
pub use receiving::datagram_receiver::{
    BindError, DatagramReceiver, DatagramReceiverConfig, PORT, PORT_BEFORE_9_6, ReceivedDatagram,
};
pub use receiving::flood_filter::{FloodFilter, Notice};
pub use receiving::rate_limit::{RateLimit, RateLimitError};
pub use settings::{LogLevel, PATTERNS_MAX, Settings, SettingsChange, SettingsError};
pub use tag::{Tag, TagError};
pub use text_line::TextLineError;
pub use webhook_token::{TOKEN_LIFETIME_SECONDS, webhook_token};
