//! Reads and writes the text that people see: their files, numbers and durations, addresses, and errors.
//!
//! - `text_file` reads every file that users write or install, in the encodings that editors produce. `Watched` loads a
//!   value again when its files change.
//! - `notation` has the only parser of durations, reads numbers as the commands print them, and quotes values for a
//!   shell.
//! - `go_format` gives integers and durations Go's format and error messages.
//! - `secret_url` has the type of every address that can contain credentials. It never prints them.
//! - `error_chain` formats an error with its sources on one line.
//! - `line_splitter` splits the streams of Nomad and Kubernetes into lines.
//! - `markdown_tables` writes the tables of the generated reference pages.
//!
//! # Invariants
//!
//! - A valid JSON or TOML document in UTF-8 is read unchanged.
//! - An unusable new token or certificate never replaces a working one.
//! - A time, duration, size, index or name of an object that tidings prints is accepted as input, with the same
//!   meaning.

pub mod error_chain;
pub mod go_format;
pub mod line_splitter;
pub mod markdown_tables;
pub mod notation;
pub mod secret_url;
pub mod text_file;
