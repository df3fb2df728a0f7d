//! Accepts connections, and takes each request through validation and authorization to its handler.

mod authorization;
pub(crate) mod connection;
pub(crate) mod endless_response;
pub(crate) mod listener;
pub(crate) mod revocation;
pub(crate) mod router;
pub(crate) mod routes;
pub(crate) mod stalled_streams;
