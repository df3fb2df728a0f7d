//! Publishes events over HTTP or the local socket.

pub(crate) mod attempt_time;
pub(crate) mod emitter;
pub(crate) mod publish;
pub(crate) mod publish_stream;
pub(crate) mod transaction;
