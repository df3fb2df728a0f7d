//! A Kubernetes API server whose objects and faults a test or a benchmark chooses.
//!
//! It serves discovery, paged lists and watches over plain HTTP on the loopback interface, as fast as a client reads.
//! A real one accepts only some hundred changes a second, and cannot be made to fall silent or to send an invalid line.

mod cluster;
mod kinds;
mod routes;
mod server;
mod watch;

pub use cluster::Cluster;
pub use server::ScriptedServer;
