//! Delivery of events to webhooks and other sinks, while servers and receivers fail.

mod kafka;
mod nats;
mod otlp;
mod owners;
mod proxy;
mod receiver;
mod servers;
mod signatures;
mod sinks;
