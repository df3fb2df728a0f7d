//! Inboxes: addresses at which other systems deliver their webhooks.
//!
//! ```text
//!  request ──Verifier──▶ Delivery ──ActiveInbox::map──▶ events ──Publication──▶ commands: events, entries of alerts
//!                                          └── a reason ──▶ failed::commands_to_store: records, to map again
//! ```
//!
//! Inboxes, failed deliveries, the last deliveries and the occurrences of alerts are records of the timeline. Nothing here
//! does I/O or waits: the HTTP API proposes the commands.
//!
//! If no leader answers in time, the API spools the delivery, on servers as on relays
//! (`docs/decisions/2026-12-26-spooling-deliveries.md`).
//!
//! # Invariants
//!
//! - A response is 2xx only after the delivery's events, the failed delivery or its line in the spool were synced.
//! - Storing a delivery again has no further effect: every event has an ID, or is fenced by the record of its alert.
//! - Headers with secrets are removed before a delivery is mapped, spooled or stored. A server also hides its
//!   credentials first (`hiding.rs`).
//! - An agent answers 401 or 404 only after a leader has confirmed that it knows all inboxes and secrets.
//! - Bodies that are not verified yet have their own memory. When it is full, slow uploads are cancelled; new ones are
//!   never refused.
//! - A mapping may put an event into another namespace than that of its inbox only if the owner of the inbox may
//!   publish there. Only relays that may publish in all namespaces serve such an inbox.
//! - No inbox publishes an alert that tidings has sent about an incident (`own_alerts.rs`).
//! - No inbox can stop the spool, which all of them share.
//! - A spooled delivery can crash a server at most twice. The server writes a marker file before it works on a large
//!   delivery, and refuses the delivery if it finds the markers of two earlier runs (`app/inboxes/attempts.rs` in
//!   `tidings-api`).
//! - A delivery without alerts that can be mapped writes no record.

mod active_inbox;
mod alerts;
mod credentials;
mod delivery;
pub mod failed;
mod hiding;
mod last_deliveries;
mod own_alerts;
mod publication;
mod quotes;
mod stored_inbox;
mod sweep;
mod team_shares;
#[cfg(test)]
mod tests;
mod verifier;

pub use active_inbox::{ActiveInbox, DeliveryFailure, InboxCache};
pub use credentials::CredentialError;
pub use delivery::{Delivery, InvalidDelivery, header_map};
pub use hiding::hide_in_event;
pub use last_deliveries::{
    InboxCounts, LAST_PREFIX as LAST_DELIVERIES_PREFIX, LastDeliveries, UnstoredDeliveries,
};
pub use own_alerts::is_own_alert;
pub use publication::Publication;
pub use quotes::InboxQuotes;
pub use stored_inbox::{
    ChangedInbox, INBOX_PREFIX, INBOXES_MAX, InboxError, StoredInbox, remove_inbox_secrets,
};
pub use sweep::commands_to_sweep;
pub use team_shares::{failed_delivery_usage, inbox_usage};
pub use verifier::{Refusal, Verifier};
