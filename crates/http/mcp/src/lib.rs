//! Answers the questions of assistants over the Model Context Protocol (MCP).
//!
//! ```text
//!  POST /mcp ───┐                                    ┌──▶ the agent's own routes
//!               ├──▶ protocol ──▶ tools ──GET──▶ Api ┤
//!  tidings mcp ─┘                   │                └──▶ the Rust client
//!                                   ▼
//!                                 Answer: a few sentences, marked as data
//! ```
//!
//! The crate has no transport and no state. A tool learns everything from `GET` requests through [`Api`], so it cannot
//! change anything, and it sees what the caller's token may see.
//!
//! # Invariants
//!
//! - A tool learns everything from `GET` requests with the caller's token. So it changes nothing, and has no access
//!   rules of its own.
//! - Text from the API reaches an answer only inside its block of data. The methods of `Answer` that write outside of
//!   it accept only fixed texts and numbers.

mod answer;
mod api;
mod arguments;
mod call;
mod fields;
mod object_search;
mod observation;
mod protocol;
mod refusal;
mod selection;
mod sentences;
mod tools;

pub use api::{Api, ApiResponse, QUESTION_TIME_MAX, RESPONSE_BYTES_MAX};
pub use call::Context;
pub use protocol::message::{MESSAGE_BYTES_MAX, Message, Reply};
pub use protocol::methods::respond;
