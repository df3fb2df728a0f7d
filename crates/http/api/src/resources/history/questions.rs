//! Runs questions about the history on threads of their own, a limited number at a time.

use std::sync::Arc;
use std::thread;
use std::time::Duration;

use tidings_error_chain::error_chain;
use tidings_history::{Limit, Past};
use tidings_timeline::HistoryError;
use tokio::sync::{Semaphore, oneshot};

use crate::app::ServerApp;
use crate::error::ApiError;
use crate::handling::freshness::check_has_history;

/// A question that may take longer than this counts as long. Short ones never wait for long ones.
const SHORT_TIME_MAX: Duration = Duration::from_secs(1);
/// Concurrent questions of each kind. Each needs up to about 20 MiB, and most need less than one.
const SHORT_QUESTIONS_MAX: usize = 4;
const LONG_QUESTIONS_MAX: usize = 6;
/// How long a question waits for others to end.
const WAIT_MAX: Duration = Duration::from_secs(20);

/// Limits how many questions run at the same time.
#[derive(Debug)]
pub(crate) struct QuestionSlots {
    short: Arc<Semaphore>,
    long: Arc<Semaphore>,
}

/// Ends a question when its handler is dropped, because the client has left.
struct CancelOnDrop(Limit);

impl Default for QuestionSlots {
    fn default() -> QuestionSlots {
        QuestionSlots {
            short: Arc::new(Semaphore::new(SHORT_QUESTIONS_MAX)),
            long: Arc::new(Semaphore::new(LONG_QUESTIONS_MAX)),
        }
    }
}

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
    let slots = match time_max <= SHORT_TIME_MAX {
        true => &app.question_slots.short,
        false => &app.question_slots.long,
    };
    let slot = tokio::time::timeout(WAIT_MAX, Arc::clone(slots).acquire_owned()).await;
    let slot = slot.map_err(|_| {
        ApiError::overloaded("too many questions about the history are running: ask again later, or ask another server")
    })?;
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
