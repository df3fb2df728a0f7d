//! How a server reaches receivers: their URLs, the permitted addresses, the proxy, and the connections.

pub(crate) mod allowed_networks;
pub(crate) mod connector;
pub(crate) mod network_url;
pub(crate) mod outgoing_proxy;
