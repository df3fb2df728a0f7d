//! Inboxes: `/v1/inbox/{name}` for senders, `/v1/inboxes` for users, and `/v1/inbox-relay` for relays.

pub(crate) mod deliveries;
pub(crate) mod management;
pub(crate) mod metrics;
pub(crate) mod receive;
pub(crate) mod relayed;
mod visible;
