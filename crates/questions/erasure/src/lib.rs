//! Finds what an erasure removes from a timeline, and plans its steps.
//!
//! ```text
//!  Request ──▶ Search: frames of one segment ──▶ LineEditor: ranges of bytes ──┬──▶ Preview
//!                  └── then the records that quote events                      └──▶ Step: a group of commands
//! ```
//!
//! A client holds the [`Request`] and sends it with each step, so the text to erase is never stored. A step searches for a
//! limited time, and returns the commands that record what it has found and where the next one continues. The servers then
//! remove the bytes by themselves, and [`Erasure::status`] tells when all have. Nothing here proposes commands, and all
//! calls block.
//!
//! `SecretText` also finds a text behind the escapes of JSON and URLs, and in base64. Search indexes know none of these
//! forms, so they rule out events only by the selection. `delivery` and `inboxes` edit their own records through the
//! trait `QuotingRecords` of `timeline`.
//!
//! # Invariants
//!
//! - No command, record or error contains the text, the filter or the paths of an erasure. The client sends them with
//!   each step.
//! - An erased line is a canonical frame with the same topic, type, namespace, time and `IdMark`. What cannot change is
//!   reported.
//! - An entry changes in the same group as its frame, by the same edits.
//! - Every step is a compare-and-set of the same record. If two steps have read the same lines, only one takes effect.
//! - A segment is edited only after it was sealed and its digest was added to the chain.
//! - The search of the records repeats until a step finds no record to change.

mod audit;
mod beginning;
mod decoding;
mod erasure;
mod error;
mod field_edits;
mod findings;
mod json_members;
mod line_editor;
mod marker;
mod planner;
mod preview;
mod record_search;
mod request;
mod search;
mod secret_text;
mod step;
mod text_edits;

pub use beginning::{Beginning, REASON_CHARS_MAX};
pub use erasure::{Author, Erasure, INTERRUPTED_AFTER_S, Status};
pub use error::{ErasureError, ErrorKind};
pub use findings::Findings;
pub use line_editor::{EditedLine, LineEditor};
pub use planner::Planner;
pub use preview::{Cursor, Preview};
pub use request::{Removal, RemovalKind, Request, Selection};
pub use secret_text::{SecretText, TEXT_BYTES_MAX, TEXT_BYTES_MIN};
pub use step::{ERASED_FRAMES_MAX, Step};
