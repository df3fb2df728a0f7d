//! Tests of the real agent with other programs, faults and malformed input.
//!
//! `cargo xtask test` runs each of these modules as a process of its own.

#[allow(clippy::unwrap_used, reason = "a test fails by panicking")]
#[path = "../../crates/nomad/logs/tests/logs/nomad/mod.rs"]
mod simulated_nomad;

mod agent;
mod archive;
mod assistants;
mod cluster;
mod crash;
mod delivery;
mod erasure;
mod fuzz_smoke;
mod gluster;
mod guides;
mod hostile;
mod incidents;
mod installing;
mod kubernetes;
mod logs;
mod nomad;
mod packages;
mod page;
mod released;
mod sdk;
mod serf;
mod teams;
mod tls;
