//! Sends requests to the servers of a cluster, and fails over between them.

pub(crate) mod addresses;
pub(crate) mod client;
pub(crate) mod discovery;
pub(crate) mod discovery_schedule;
pub(crate) mod http_clients;
mod json;
pub(crate) mod pass;
