//! The verbs for webhooks, other sinks, inboxes and alerts.

pub mod counter;
pub mod deliveries;
pub mod inbox;
pub mod listen;
pub mod webhook;
