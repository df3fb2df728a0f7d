//! Rust client for the HTTP API of tidings agents.
//!
//! ```text
//!                 ┌─ publish          one transaction, retried until it is acknowledged or a timeout
//!   Client ───────┼─ publish_stream   pipelined transactions, acknowledged in order
//!  (cheap clone)  ├─ stream           follows the timeline without loss or repetition
//!                 ├─ events, count    what happened, and how often
//!                 ├─ state_*          entries: get, put, delete, list, watch; also as they were earlier
//!                 ├─ diff             what changed in an object
//!                 ├─ servers, …       the cluster's servers, and changes to them
//!                 ├─ webhooks, …      webhooks and their deliveries
//!                 ├─ catalog, …       event types and their schemas
//!                 └─ status, health
//! ```
//!
//! [`Emitter`] publishes through the local socket of this machine's agent instead.
//!
//! The client adds two things to plain HTTP. It gives each event an id, so a retry after a lost response does not
//! record a second event. And a stream knows up to which index it has received everything, so it continues exactly
//! there after a broken connection.
//!
//! Several addresses belong to one cluster. If a server fails, the client switches to another one, also to those
//! that it discovers from a server's list. Every server accepts every request, so the client need not know the
//! leader.
//!
//! Addresses can begin with `https://`. [`TlsConfig`] has the CA certificates to trust, and the client's certificate.

mod access;
mod addresses;
mod applications;
mod attempt_time;
mod backoff;
mod catalog;
mod client;
mod config;
mod count;
mod counters;
mod described_event;
mod diff;
mod digests;
mod discovery;
mod discovery_schedule;
mod emitter;
mod error;
mod event_pages;
mod frame_line;
mod gluster;
mod health;
mod history;
mod history_chain;
mod history_reader;
mod http_clients;
mod item_pages;
mod lines;
mod moment;
mod pass;
mod publish;
mod publish_stream;
mod selection;
mod servers;
mod snapshot;
mod state;
mod state_at;
mod state_list;
mod state_watch;
mod status;
mod stream;
mod stream_request;
mod tls;
mod tls_failure;
mod transaction;
mod webhooks;

pub use backoff::Backoff;
pub use client::Client;
pub use config::{ClientConfig, DEFAULT_ADDRESS, Token};
pub use count::{CountGroup, CountRequest, CountStep, Counts};
pub use described_event::DescribedEvent;
pub use diff::{ChangeKind, Diff, DiffRequest, FieldChange, ObjectVersion};
pub use digests::{DamagedFrame, DigestRequest, Digests};
pub use emitter::{EmitError, Emitter};
pub use error::{ClientError, ConfigError, TransportCause, Tried};
pub use event_pages::{EventPage, EventPages, EventsRequest};
pub use frame_line::FrameLine;
pub use health::Health;
pub use history::{HistoryPage, HistoryPlace, HistoryRates, HistoryRequest};
pub use history_chain::{HistoryHead, HistoryLink, HistoryLinks};
pub use lines::LINE_BYTES_MAX;
pub use moment::Moment;
pub use pass::{PassedAnswer, PassedRequest};
pub use publish::Published;
pub use publish_stream::{
    Acknowledgement, Acknowledgements, PublishStreamConfig, Refused, SenderNumbers, StreamClosed,
    TransactionSender,
};
pub use reqwest::Url;
pub use selection::{SearchProgress, Selection};
pub use servers::{Server, Servers, ServersChanged};
pub use snapshot::{SaveFreshness, SaveRequest, SnapshotPieces, StateRestored};
pub use state::{Entry, PutOptions};
pub use state_at::{PastStatePage, PastStatePages};
pub use state_list::{ListRequest, StatePage, StatePages, StateTopic};
pub use state_watch::{StateView, StateWatch};
pub use status::Status;
pub use stream::{EventStream, StreamEvent};
pub use stream_request::{From, StreamRequest};
pub use tidings_event::{Description, Severity};
pub use tls::TlsConfig;
pub use tls_failure::TlsFailure;
pub use transaction::{Transaction, TransactionError};

/// Compiles the examples of the README as tests.
#[cfg(doctest)]
#[doc = include_str!("../README.md")]
struct Readme;
