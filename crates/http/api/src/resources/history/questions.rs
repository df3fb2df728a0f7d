//! Runs questions about the history on threads of their own, a limited number at a time.

use std::sync::Arc;
use std::thread;
use std::time::Duration;

use tidings_history::{Limit, Past};
use tokio::sync::oneshot;

use super::question_reader::QuestionReader;
use crate::access::caller::Caller;
use crate::app::ServerApp;
use crate::error::{ApiError, ApiResult};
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
    caller: &Caller,
    time_max: Duration,
    question: impl FnOnce(&Past, &Limit) -> ApiResult<T> + Send + 'static,
) -> ApiResult<T> {
    check_has_history(app)?;
    let slot = app
        .shared
        .question_slots
        .acquire(caller.team(), time_max)
        .await?;
    let limit = Limit::new(time_max)
        .on_own_thread()
        .giving_way_to(app.shared.indexes.as_deref());
    let history = app.timeline.broker().history();
    let history = QuestionReader::new(
        history,
        Arc::clone(&app.shared.question_slots),
        caller.team().clone(),
        slot,
        limit.clone(),
    );
    let past = Past::new(Arc::new(history)).with_indexes(app.shared.indexes.clone());
    let _cancel = CancelOnDrop(limit.clone());
    let (send, answer) = oneshot::channel();
    // Not a thread of the runtime's pool, because a long question lowers the priority of its thread for good.
    let spawned = thread::Builder::new()
        .name("question".into())
        .spawn(move || {
            let result = question(&past, &limit);
            // Frees the slot.
            drop(past);
            // An error means that the client has left.
            let _ = send.send(result);
        });
    spawned.map_err(|error| {
        ApiError::overloaded(format!("cannot start a thread for the question: {error}"))
    })?;
    let failed = |_| ApiError::internal("the question failed: the server's log has the cause");
    answer.await.map_err(failed)?
}
