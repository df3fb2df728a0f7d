//! The files that users give to tidings: as they create and save them, and while other programs renew them.

#![allow(clippy::unwrap_used, reason = "a test fails by panicking")]

mod certificates;
mod encodings;
mod folder;
#[path = "../../../nomad/logs/tests/nomad/mod.rs"]
mod nomad;
#[path = "../real_agent/mod.rs"]
mod real_agent;
mod reload;
mod renewal;
mod tls_receiver;
