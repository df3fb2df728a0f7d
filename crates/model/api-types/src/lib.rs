//! Requests, responses and error codes of the HTTP API. Server, client and command line share them.
//!
//! Each module has the types of one resource, and a function `describe` with its operations. A test derives the
//! OpenAPI document from both, and compares it with the committed `openapi.json`. Only that test compiles the schemas.
//!
//! The parameters of a route are one struct too, see [`query`].
//!
//! Clients work with older and newer servers: a response type ignores unknown fields, and has a default for each field
//! that an older server does not send.
//!
//! Each section of `/v1/status` is a type in `status_sections.rs`. `typed_time/` reads times as people type them.
//!
//! # Invariants
//!
//! - A `Parameter` keeps its text, and the handler converts it when it needs the value. So a parameter without an
//!   effect causes no error, and Nomad's routes report errors in Nomad's order.
//! - `AgentStatus` decodes each section by itself, so a section that a later version changes affects no other.
//! - Response types tolerate unknown fields and codes, and have defaults for fields that older servers do not send.
//! - `Policy`, `Issuer`, `CounterDefinition` and `RegisteredType` are also stored formats.

pub mod access;
pub mod archive;
pub mod catalog;
pub mod cluster;
pub mod counters;
pub mod deliveries;
pub mod erasures;
pub mod events;
pub mod gluster;
pub mod history;
pub mod inboxes;
pub mod incidents;
pub mod nomad;
pub mod pool;
pub mod query;
pub mod reporters;
pub mod state;
pub mod status;
pub mod status_sections;
pub mod typed_time;
pub mod webhooks;

#[cfg(test)]
mod document;
mod error_code;
mod extensible;
mod nullable;
#[cfg(test)]
mod openapi;
mod outcome;
#[cfg(test)]
mod released_responses;

pub use error_code::ErrorCode;
pub use extensible::Extensible;
pub use outcome::{Done, ErrorBody, ErrorDetails};

/// The OpenAPI 3.1 document of the API, as JSON.
pub const OPENAPI_DOCUMENT: &str = include_str!("../openapi.json");
