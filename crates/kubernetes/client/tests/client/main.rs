//! Tests the client against a server with scripted responses. `interop/tests/kubernetes` has real apiservers.
#![allow(clippy::unwrap_used)]

mod connecting;
mod requests;
mod server;
