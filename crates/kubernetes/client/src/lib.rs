//! A client of Kubernetes' API, which only reads.
//!
//! ```text
//!                       ┌─ discover   finds a kind by the names that kubectl accepts
//!   Config ──▶ Client ──┼─ list       one page of objects, as raw JSON
//!                       ├─ watch      the changes after a version, as raw lines
//!                       ├─ log_end    the last lines of a container
//!                       └─ get        any other path
//! ```
//!
//! `config/` finds the apiserver and the credentials as kubectl does: in kubeconfigs, or from the service account of
//! the Pod. `transport/` connects with them. Both use the crate `kube`, none of whose types is public. Each request
//! checks whether the files have changed, so tokens and certificates can rotate.
//!
//! The client does not reopen a watch or retry a failed request; the caller does.
//!
//! # Invariants
//!
//! - A truncated or foreign response is an error, never a shorter list.
//! - `kube` never runs a program. The client runs exec plugins itself, with a time limit and without the agent's
//!   secrets.
//! - A client keeps its context, and reads its files again when they change.

mod client;
mod config;
mod discovery;
mod error;
mod list;
mod log;
mod resource;
mod status;
mod transport;
mod watch;

pub use client::Client;
pub use config::Config;
pub use discovery::Served;
pub use error::{Error, PluginError};
pub use list::{Page, PageQuery};
pub use log::LogQuery;
pub use resource::{Resource, Scope};
pub use status::{Status, StatusDetails};
pub use tidings_text::line_splitter::Line;
pub use watch::{LINE_BYTES_MAX, Watch};
