//! The source for Kubernetes: copies the objects and Events of a cluster to the timeline.
//!
//! ```text
//! requests/   a task for each watch, and the lists
//!    │ payload/   removes noise and secrets from the raw JSON, and stores what the kind's description says
//!    ▼
//! tracker/    positions, gaps, repeats of Events, owners ──▶ tidings_source ──▶ timeline
//! ```
//!
//! `last_lines/` reads the logs of failed containers.
//!
//! An object becomes an entry of the state. Its version is a digest of what is stored, so a heartbeat is no change, for
//! a watch or for a list. An Event is only published, and the cursor of its watch marks it as stored.
//!
//! `payload/edit/` compares two versions, to name the changed fields and their managers. `endpoints` compares the
//! slices of a Service.
//!
//! # Invariants
//!
//! - The version of an object is the digest of what is stored. So a change of a field that is not stored is neither an
//!   event nor evidence of a gap.
//! - An upgrade adds no kinds. The cursor records whether `defaults` includes the optional kinds of `kind_sets`. The
//!   same fields of the cursor decide whether `payload/controller_noise` trims objects.
//! - `managedFields` accompany a change in `Change::unstored`, and never reach the timeline. The fields beside `Object`
//!   are not part of the digest, so a new one causes no event after an upgrade.
//! - Each `RolloutStarted` gets one end before the next. The open rollout is part of the stored object
//!   (`Status.Rollout`), so the next leader ends it.
//! - Secrets are removed before an object leaves the task that has read it.
//! - Before each watch, the cluster's identity and newest version are compared with the cursor.
//! - Kubernetes' Events are not entries of the state. The cursor of their watch marks which of them are stored. If the
//!   rate limit delays the repeat of an Event, the cursor does not advance past it.
//! - The log entry that stores the failure of a container also adds that run to the record of unread logs. The entry
//!   that stores its last lines removes it (`last_lines/`). So the next leader neither loses nor repeats these lines.
//! - Owners are read from the state. Only a list needs memory for each object: the hash of its name.

mod change;
mod config;
mod converter;
mod endpoints;
mod explanation;
mod kind;
mod kind_sets;
mod last_lines;
mod model;
mod payload;
mod position;
mod requests;
mod section;
mod tracker;
mod update;
mod watch;

pub use config::{KubernetesConfig, SECTION};
pub use converter::{ConvertedEvent, Converter, Effect};
pub use explanation::Explanation;
