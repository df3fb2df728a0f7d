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
//!
//! Typed methods return `Received<T>`, which also keeps the JSON that the server sent.
//!
//! # Invariants
//!
//! - An `EventStream` neither loses nor repeats a frame across reconnects and servers, or it reports a gap or a reset.
//! - The programs in `tests/released/` compile unchanged: a public type gets no further field or variant unless it is
//!   `non_exhaustive`. Types that are public only through `api_types` are exempt, and grow with the API.
//! - A request that must not run twice goes to another server only if the previous one certainly did not execute it.

mod backoff;
mod cluster;
mod config;
mod error;
mod lines;
mod management;
mod past;
mod publishing;
mod received;
mod released;
mod state;
mod streaming;
mod tls;
mod transport;

pub use backoff::Backoff;
pub use cluster::digests::DigestRequest;
pub use cluster::health::Health;
pub use cluster::history_chain::{HistoryLink, HistoryLinks};
pub use cluster::servers::{Servers, ServersChanged};
pub use cluster::snapshot::{SaveFreshness, SaveRequest, SnapshotPieces, StateRestored};
pub use cluster::status::Status;
pub use config::{ClientConfig, DEFAULT_ADDRESS, Token};
pub use error::tls_failure::TlsFailure;
pub use error::{ClientError, ConfigError, TransportCause, Tried};
pub use lines::LINE_BYTES_MAX;
pub use past::count::{CountRequest, Counts};
pub use past::diff::DiffRequest;
pub use past::event_pages::{EventPage, EventPages, EventsRequest};
pub use past::history::{HistoryPlace, HistoryRequest};
pub use past::selection::{SearchProgress, Selection};
pub use publishing::emitter::{EmitError, Emitter};
pub use publishing::publish_stream::{
    Acknowledgement, Acknowledgements, PublishStreamConfig, Refused, SenderNumbers, StreamClosed,
    TransactionSender,
};
pub use publishing::transaction::{Transaction, TransactionError, new_event_id};
pub use received::Received;
pub use reqwest::Url;
pub use state::at::{PastStatePage, PastStatePages};
pub use state::entry::PutOptions;
pub use state::list::{ListRequest, StatePage, StatePages};
pub use state::watch::{StateView, StateWatch};
pub use streaming::described_event::DescribedEvent;
pub use streaming::frame_line::FrameLine;
pub use streaming::stream::{EventStream, StreamEvent};
pub use streaming::stream_request::{From, StreamRequest};
/// The requests and responses of the methods that return [`Received`].
///
/// They gain fields and variants together with the HTTP API, unless this crate also exports them at its top level. So
/// use `..` in patterns and `_` in matches, and build a request with its `Default` or from JSON.
pub use tidings_api_types as api_types;
pub use tidings_api_types::ErrorCode;
pub use tidings_api_types::cluster::digests::{DamagedFrame, Digests};
pub use tidings_api_types::cluster::history_chain::HistoryHead;
pub use tidings_api_types::cluster::servers::Server;
pub use tidings_api_types::events::Published;
pub use tidings_api_types::history::{
    ChangeKind, CountGroup, CountStep, Diff, FieldChange, HistoryPage, HistoryRates, ObjectVersion,
};
pub use tidings_api_types::query::Moment;
pub use tidings_api_types::state::{Entry, StateTopic};
pub use tidings_encoding::{Description, Severity};
pub use tls::TlsConfig;
pub use transport::client::Client;
pub use transport::pass::{PassedAnswer, PassedRequest};

/// Compiles the examples of the README as tests.
#[cfg(doctest)]
#[doc = include_str!("../README.md")]
struct Readme;
