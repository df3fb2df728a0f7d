//! The verbs that run, inspect and repair agents and servers.

pub mod agent;
pub mod config_check;
pub mod rebuild;
pub mod server;
pub mod snapshot;
pub mod status;
pub mod verify;
