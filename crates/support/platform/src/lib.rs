//! The operating-system services that the simulation replaces: files, network connections, threads,
//! time and randomness.
//!
//! Crates that run in the simulation use this crate instead of `std` and tokio:
//!
//! ```text
//!                   normally                       with the feature `simulated`
//! fs                std::fs                        in-memory files that can lose writes or run full
//! net               tokio::net                     connections that can be slow, cut, or reset
//! spawn_blocking    a thread that may block        a task that starts after a simulated disk delay
//! Instant           std::time::Instant             tokio's clock, which can be paused
//! ulid, random      the system's randomness        a sequence determined by a seed
//! BusyPoll          polls briefly before sleeping  only waits
//! DedicatedRuntime  a tokio runtime of its own     the runtime of the simulation
//! Priority::Idle    a thread that gets idle time   the calling thread
//! ```
//!
//! Normally everything here re-exports an item of `std` or tokio, or wraps a few calls. Only `sim/`
//! enables the feature; it is a separate workspace so that no other build enables it by accident.
//!
//! `child_environment` keeps the agent's settings and secrets out of the environment of the programs that it starts.
//!
//! # Invariants
//!
//! - `timeline`, `store`, `raft`, `spool` and `delivery` use these services only through `platform`; otherwise a
//!   simulated run could not be repeated. Code that the simulation does not run is exempt, such as the sinks for files,
//!   commands, NATS and Kafka.
//! - Work with `Priority::Idle` may run twice. It has no side effects, does no I/O, and takes no lock of publishers or
//!   readers.

#[cfg(not(feature = "simulated"))]
mod busy_poll;
pub mod child_environment;
#[cfg(not(feature = "simulated"))]
mod dedicated_runtime;
#[cfg(not(feature = "simulated"))]
pub mod fs;
#[cfg(all(target_os = "linux", not(feature = "simulated")))]
mod gradual_removal;
#[cfg(not(feature = "simulated"))]
pub mod net;
mod priority;
#[cfg(not(feature = "simulated"))]
mod real;
#[cfg(feature = "simulated")]
pub mod simulated;

#[cfg(not(feature = "simulated"))]
pub use busy_poll::BusyPoll;
#[cfg(not(feature = "simulated"))]
pub use dedicated_runtime::DedicatedRuntime;
pub use priority::Priority;
#[cfg(not(feature = "simulated"))]
pub use real::{
    Instant, process_id, random, simulated_flush_delay, spawn_blocking, spawn_blocking_future,
    spawn_blocking_on, ulid,
};
#[cfg(feature = "simulated")]
pub use simulated::{
    files as fs, net,
    world::{
        BusyPoll, DedicatedRuntime, Instant, process_id, random, simulated_flush_delay,
        spawn_blocking, spawn_blocking_future, spawn_blocking_on, ulid,
    },
};
