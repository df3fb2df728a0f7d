//! A client of Nomad's HTTP API.
//!
//! ```text
//!            ┌─ list, list_each   lists, at once or object by object; also as blocking queries
//!   Client ──┼─ events            event stream: frames and heartbeats
//!            ├─ namespaces        the namespaces, and their changes
//!            └─ node_id           ID of the agent's node
//! ```
//!
//! It supports all versions since 1.0. They differ in the event stream: up to 1.11.1 it is chunked, and Nomad rejects a
//! request with an HTTP status. Since 1.11.2 the status is always 200, and Nomad rejects a request by sending no line;
//! it may close the connection only minutes later ([`Client::accepted_events`]).
//!
//! The client tries each agent once. It does not reopen an event stream or store the position in it; the caller does.
//! An [`Event`] keeps its original JSON, including unknown fields.
//!
//! # Invariants
//!
//! - A truncated response is an error, never a shorter list.
//! - An event stream counts as accepted only after its first line.
//! - A list that Nomad's version does not have is recognized, and causes no failover.

mod address;
mod allocation;
mod array_items;
mod client;
mod config;
mod connect;
mod error;
mod event_stream;
mod failed_run;
mod frame;
mod namespaces;
mod retry_delay;
mod tls;

pub use address::Address;
pub use allocation::{Allocation, ClientStatus, Job, Service, Task, TaskGroup};
pub use client::{BlockingQuery, Client, LocalNode, Query, percent_encode};
pub use config::{Config, DEFAULT_ADDRESS, Tls};
pub use error::Error;
pub use event_stream::{EventQuery, EventStream, IDLE_TIMEOUT, LINE_BYTES_MAX, Message};
pub use failed_run::FailedRun;
pub use frame::{Event, Frame};
pub use namespaces::Namespaces;
pub use retry_delay::RetryDelay;
