//! What handlers share: they read a body, wait for a fresh state, propose changes, or forward to a server.

pub(crate) mod blocking_query;
pub(crate) mod filter_parameters;
pub(crate) mod forward;
pub(crate) mod freshness;
pub(crate) mod inbox_address;
pub(crate) mod item_list;
pub(crate) mod large_body;
pub(crate) mod propose;
pub(crate) mod quota_check;
pub(crate) mod request_body;
