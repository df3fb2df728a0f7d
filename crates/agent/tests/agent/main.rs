//! Tests of a complete agent, and of the files that describe its settings.

#![allow(clippy::unwrap_used, reason = "a test fails by panicking")]

mod lifecycle;
mod nomad_flag;
mod reference;
