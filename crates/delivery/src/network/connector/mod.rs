//! Opens all connections to webhooks over HTTP.

#[cfg(not(feature = "simulated"))]
mod real;
#[cfg(feature = "simulated")]
mod simulated;

#[cfg(not(feature = "simulated"))]
pub(crate) use real::Connector;
#[cfg(feature = "simulated")]
pub(crate) use simulated::Connector;
