//! The asynchronous runtime of verbs that are clients.

use std::future::Future;
use std::process::{ExitCode, Termination};

use anyhow::Context as _;

/// Runs a verb that is a client: one thread is enough for a request or a stream.
pub fn block_on(
    verb: impl Future<Output = anyhow::Result<impl Termination>>,
) -> anyhow::Result<ExitCode> {
    let runtime = tokio::runtime::Builder::new_current_thread()
        .enable_all()
        .build()
        .context("cannot start the runtime")?;
    let result = runtime.block_on(verb);
    // Do not wait for background tasks: their results are no longer needed.
    runtime.shutdown_background();
    result.map(Termination::report)
}
