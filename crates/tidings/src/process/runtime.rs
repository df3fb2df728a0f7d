//! The asynchronous runtime of verbs that are clients.

use std::future::Future;
use std::process::{ExitCode, Termination};

use anyhow::Context as _;
use futures_util::future::LocalBoxFuture;

/// Runs a verb that is a client: one thread is enough for a request or a stream.
pub fn block_on(
    verb: impl Future<Output = anyhow::Result<impl Termination>>,
) -> anyhow::Result<ExitCode> {
    block_on_boxed(Box::pin(async { verb.await.map(Termination::report) }))
}

/// Not generic, so that the runtime's loop is compiled once for all verbs.
fn block_on_boxed(verb: LocalBoxFuture<'_, anyhow::Result<ExitCode>>) -> anyhow::Result<ExitCode> {
    let runtime = tokio::runtime::Builder::new_current_thread()
        .enable_all()
        .build()
        .context("cannot start the runtime")?;
    let result = runtime.block_on(verb);
    // Do not wait for background tasks: their results are no longer needed.
    runtime.shutdown_background();
    result
}
