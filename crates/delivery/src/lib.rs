//! Delivers events of the timeline to webhooks and other sinks: in order, and each event at least once.
//!
//! ```text
//!  records of the timeline                              ┌────────── a task for each lane ──────────┐
//!    webhook/NAME    settings ──────────▶ Supervisor ──▶│ LaneReader ──▶ Dispatcher ──▶ Sink ──▶ … │
//!    senders         active servers ──────────▲         │  reads, encodes     ▲                    │
//!    delivery/NAME   progress ◀──── ProgressWriter ◀────│   ▲            DeliveryTracker           │
//!    dead/NAME       dead letters ◀─────────────────────│   └ the broker: from memory or disk      │
//!    attempts/NAME   last attempts ◀─── AttemptWriter ◀──│                                          │
//!                                                       └──────────────────────────────────────────┘
//! ```
//!
//! Each server delivers to its share of the webhooks (`server_assignment`). The progress of all webhooks is recorded
//! together, every second, or earlier if a lane has many unrecorded events. After a crash, the next server continues
//! from the recorded progress, so at most [`UNRECORDED_EVENTS_MAX`] events per lane are repeated.
//!
//! `DeliveryTracker` decides what to send next, when to retry, when to give up and when to stop. Like the circuit
//! breakers and the lists of dead letters, it is pure: the caller passes the time. A webhook that is down needs a
//! position on the timeline and a timer, nothing else.
//!
//! To add a format, see `formats`; to add a sink, see `sinks`.
//!
//! Delivery has its own threads, so that it does not delay publishers. A sink knows nothing of order, retries or
//! progress. For incidents, `SlackThreadSink` replies to the first message of each, and `Repeater` sends the open ones
//! to Alertmanager again. The sinks for NATS and Kafka need the default feature `brokers`, which the simulation leaves
//! out.
//!
//! # Invariants
//!
//! - A lane does not advance past an event before the sink accepted it, or a dead letter records it.
//! - A lane checks for erasures before each request, and reads its events again if one has touched them.
//! - A lane records the thread of an incident before it advances past the event. Without that record, it posts a
//!   complete message.
//! - A lane repeats an open incident only after it has delivered the latest event of that incident, so a repeat never
//!   overtakes an event.
//! - A failing webhook needs memory for its position and a timer only, and delays no other.
//! - No lane runs while the webhook's `Owner` has no access, so its position is kept.
//! - Events about webhooks repeat nothing that a receiver, a program or a template has returned, because that can quote
//!   an event.
//! - The checks that reject an unusable template or filter run only when a user changes it, so stored webhooks keep
//!   running.
//! - `AllowedNetworks` checks the address of every connection, or the target of every request to a proxy, and
//!   `AllowedPaths` every program and file.

// Some helpers serve only the sinks for NATS and Kafka.
#![cfg_attr(not(feature = "brokers"), allow(dead_code))]

mod breaker;
mod delivery;
mod event_position;
mod formats;
mod lane;
mod network;
mod outgoing_event;
mod records;
mod registry;
mod released;
mod send_report;
mod sending;
mod signing_secret;
mod sinks;
mod webhook;

pub use delivery::{Delivery, DeliveryConfig};
pub use event_position::EventPosition;
pub use formats::{alerts_url, is_slack_api_url};
pub use network::allowed_networks::AllowedNetworks;
pub use network::outgoing_proxy::{InvalidProxyVariable, OutgoingProxy};
pub use records::attempt_log::{Attempt, AttemptLog};
pub use records::dead_letters::{DeadLetter, DeadLetters};
pub use records::progress::{Progress, RecordedProgress};
pub use records::server_assignment::is_server_down;
pub use registry::connection_check::WebhookTest;
pub use registry::quotes::DeliveryQuotes;
pub use registry::secret_removal::commands_to_remove_secrets;
pub use registry::webhook_change::ApplyChange;
pub use registry::{
    NewOwner, RegisterError, RegisteredWebhook, WEBHOOKS_MAX, commands_to_register,
    commands_to_remove, commands_to_resend, commands_to_resolve_dead_letters, webhook_count,
    webhook_usage,
};
pub use send_report::{SendOutcome, SendReport};
pub use sending::notice::NOTICE_TOPIC;
pub use sending::progress_writer::UNRECORDED_EVENTS_MAX;
pub use sinks::Sinks;
pub use sinks::allowed_paths::AllowedPaths;
pub use sinks::delivery_policy::DeliveryPolicy;
pub use tidings_api_types::deliveries::BreakerState;
pub use tidings_api_types::webhooks::{WebhookChange, WebhookState};
pub use webhook::{OldSecret, Pace, Tls, Webhook, WebhookError};
