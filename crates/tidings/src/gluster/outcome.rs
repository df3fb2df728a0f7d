//! The output format and the failures that all verbs of `gluster-eventsapi` share.

use std::process::ExitCode;

use clap::Args;
use thiserror::Error;

use crate::failure::EXIT_FAILURE;
use crate::terminal::output::Format;

#[derive(Args, Debug)]
pub struct JsonArgs {
    /// Same as --output json
    #[arg(long, conflicts_with = "output")]
    json: bool,
    /// Output format
    #[arg(long, value_enum, default_value_t, value_name = "FORMAT")]
    output: Format,
}

impl JsonArgs {
    pub fn is_json(&self) -> bool {
        self.json || self.output == Format::Json
    }
}

/// Errors for which `gluster-eventsapi` has a text and an exit code, and all others.
#[derive(Debug, Error)]
pub enum Failure {
    #[error("Config value not changed. Same config")]
    SameConfig,
    #[error("Config value not reset. Already set to default value")]
    AlreadyDefault,
    #[error("Invalid Config item")]
    InvalidConfig,
    #[error("Webhook already exists")]
    WebhookExists,
    // With the mistake of the original, because scripts compare the text.
    #[error("Webhook does not exists")]
    UnknownWebhook,
    #[error("{0:#}")]
    Other(#[from] anyhow::Error),
}

impl Failure {
    /// The exit codes of the original. gluster: eventsapiconf.py
    pub fn exit_code(&self) -> ExitCode {
        ExitCode::from(match self {
            Failure::SameConfig | Failure::AlreadyDefault => 2,
            Failure::WebhookExists => 5,
            Failure::UnknownWebhook => 6,
            Failure::InvalidConfig => 7,
            Failure::Other(_) => EXIT_FAILURE,
        })
    }
}
