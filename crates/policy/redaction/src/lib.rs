//! Recognises credentials, and replaces them by keyed digests: `postgres://app:hidden:3fa1c07d92be@db/orders`.
//!
//! A [`Policy`] says what to hide. A [`Redactor`] adds the key of the digests, and starts a [`Redaction`] for each
//! document. There are two ways to judge a text:
//!
//! - `forms/` finds what looks like a credential, and leaves the rest. It suits any text.
//! - `strict/` leaves what is plainly harmless, and hides the rest. It suits variables and configuration files.
//!
//! Both take linear time, and leave their own output unchanged. Nothing here does I/O.
//!
//! # Invariants
//!
//! - Built-in recognition takes linear time on any input. A text that would need more is hidden.
//! - Text that has a digest already is not hidden again, and a document without findings is not copied.

mod finding;
mod forms;
mod json;
mod names;
mod part;
mod path;
mod policy;
mod redaction;
mod redactor;
mod shapes;
mod shared;
mod strict;

#[cfg(test)]
mod tests;

pub use finding::{Finding, Kind};
pub use policy::{Policy, PolicyError, Rules};
pub use redaction::Redaction;
pub use redactor::Redactor;
pub use shared::SharedRedactor;
