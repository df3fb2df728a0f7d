//! Runs questions about the history on threads of their own, a limited number at a time.

use std::thread;
use std::time::Duration;

use tidings_error_chain::error_chain;
use tidings_history::{Limit, Past};
use tidings_timeline::HistoryError;
use tokio::sync::oneshot;

use crate::app::ServerApp;
use crate::error::ApiError;
use crate::handling::freshness::check_has_history;

/// Ends a question when its handler is dropped, because the client has left.
struct CancelOnDrop(Limit);

impl Drop for CancelOnDrop {
    fn drop(&mut self) {
        self.0.cancel();
    }
}

/// Runs a question whose limit ends after `time_max`, or when the client leaves.
pub(crate) async fn ask<T: Send + 'static>(
    app: &ServerApp,
    time_max: Duration,
    question: impl FnOnce(&Past, &Limit) -> Result<T, ApiError> + Send + 'static,
) -> Result<T, ApiError> {
    check_has_history(app)?;
    let slot = app.question_slots.acquire(time_max).await?;
    let past = Past::new(app.timeline.broker().history()).with_indexes(app.indexes.clone());
    let limit = Limit::new(time_max).on_own_thread();
    let _cancel = CancelOnDrop(limit.clone());
    let (send, answer) = oneshot::channel();
    // Not a thread of the runtime's pool, because a long question lowers the priority of its thread for good.
    let spawned = thread::Builder::new()
        .name("question".into())
        .spawn(move || {
            let result = question(&past, &limit);
            drop(slot);
            // An error means that the client has left.
            let _ = send.send(result);
        });
    spawned.map_err(|error| {
        ApiError::overloaded(format!("cannot start a thread for the question: {error}"))
    })?;
    let failed = |_| ApiError::internal("the question failed: the server's log has the cause");
    answer.await.map_err(failed)?
}

impl From<HistoryError> for ApiError {
    fn from(error: HistoryError) -> ApiError {
        ApiError::internal(error_chain(&error))
    }
}
