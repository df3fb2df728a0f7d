//! The payload argument of events and queries.

use std::ffi::OsString;
use std::io::Read as _;
use std::os::unix::ffi::OsStringExt as _;

use anyhow::{Context as _, bail};
use bytes::Bytes;
use clap::Args;

use crate::failure::UsageError;

/// Largest payload that is read from standard input: the limit of tidings agents.
const PAYLOAD_BYTES_MAX: usize = 1024 * 1024;

/// The payload on the command line.
#[derive(Args, Debug)]
pub struct PayloadArg {
    /// Payload, any bytes; - reads it from standard input
    #[arg(allow_hyphen_values = true)]
    pub payload: Option<OsString>,
}

impl PayloadArg {
    /// The payload; empty if there is none.
    pub fn into_bytes(self) -> Bytes {
        self.payload.unwrap_or_default().into_vec().into()
    }

    /// Replaces `-` by the content of standard input.
    pub fn read_stdin(&mut self) -> anyhow::Result<()> {
        if self.payload.as_ref().is_none_or(|payload| payload != "-") {
            return Ok(());
        }
        let mut read = Vec::new();
        let mut input = std::io::stdin().lock().take(PAYLOAD_BYTES_MAX as u64 + 1);
        input
            .read_to_end(&mut read)
            .context("cannot read the payload from standard input")?;
        if read.len() > PAYLOAD_BYTES_MAX {
            bail!(UsageError::new(format!(
                "the payload from standard input exceeds the limit of {PAYLOAD_BYTES_MAX} bytes; store it elsewhere, and send a reference to it"
            )));
        }
        self.payload = Some(OsString::from_vec(read));
        Ok(())
    }
}
