//! The verbs for webhooks, other sinks and alerts.

pub mod counter;
pub mod deliveries;
pub mod listen;
pub mod webhook;
