//! `interop/python-otlp/receive.py`: a receiver of OTLP that decodes requests with the official classes.

use std::path::Path;
use std::process::Command;

use anyhow::{Context, Result};
use serde::Deserialize;
use serde_json::Value;

use crate::missing::path_from_env;
use crate::process::PROGRAM_TIMEOUT;
use crate::programs::RunningProgram;

/// A running receiver. Dropping it kills the process.
pub struct OtlpReceiver {
    /// Its URL, without a path.
    pub url: String,
    program: RunningProgram,
}

/// A request that was valid.
#[derive(Debug, Deserialize)]
pub struct OtlpRequest {
    /// Path and query.
    pub path: String,
    /// The headers, by their names in lower case.
    pub headers: Value,
    /// When it arrived, in seconds since an arbitrary time.
    pub at: f64,
    /// Size of the body.
    pub bytes: usize,
    /// Each log record, with the attributes of its `resource`.
    pub records: Vec<Value>,
}

impl OtlpReceiver {
    /// Starts a receiver with its first responses, which the program's help text describes.
    ///
    /// # Errors
    /// When `TIDINGS_PYTHON` does not name a Python that has opentelemetry-proto.
    pub fn start(responses: &[Value]) -> Result<OtlpReceiver> {
        let script = Path::new(env!("CARGO_MANIFEST_DIR")).join("python-otlp/receive.py");
        let mut command = Command::new(path_from_env("TIDINGS_PYTHON")?);
        command.arg(script);
        command.args(responses.iter().map(Value::to_string));
        let mut program = RunningProgram::start(&mut command)?;
        let url = program.next_line_within(PROGRAM_TIMEOUT)?;
        let url = url.context("the receiver printed no URL")?;
        Ok(OtlpReceiver { url, program })
    }

    /// Waits for the next request.
    ///
    /// # Errors
    /// When no valid one arrives.
    pub fn next_request(&mut self) -> Result<OtlpRequest> {
        let line = self.program.next_line_within(PROGRAM_TIMEOUT)?;
        let line = line.context("the receiver got no valid request")?;
        Ok(serde_json::from_str(&line)?)
    }
}

impl OtlpRequest {
    /// The body of each record.
    pub fn bodies(&self) -> Vec<&str> {
        let bodies = self.records.iter().map(|record| record["body"].as_str());
        bodies.map(Option::unwrap_or_default).collect()
    }
}
