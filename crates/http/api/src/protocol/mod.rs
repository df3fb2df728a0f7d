//! The parts of requests and responses that need no state: parameters, headers and client addresses.

pub(crate) mod clock;
pub(crate) mod cors;
pub(crate) mod frame_lines;
pub(crate) mod media_type;
pub(crate) mod moment_parameters;
pub(crate) mod peer_address;
pub(crate) mod query_parameters;
pub(crate) mod response;
pub(crate) mod sequence_header;
pub(crate) mod time_parameters;
pub(crate) mod trusted_proxies;
