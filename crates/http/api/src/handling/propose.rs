use tidings_api_types::ErrorCode;
use tidings_raft::LeaderWait;
use tidings_timeline::{CommandGroup, Outcome, RecordChange, Rejection};
use tokio::time::Instant;

use crate::app::App;
use crate::backend::timeline::{CommandResult, ProposeFailure};
use crate::error::ApiError;

/// Submits commands and waits for their results.
///
/// While the leader changes, the group is submitted again if it was not recorded or if a repetition has no
/// further effect. A request submits one group at a time, so retries keep the order.
pub(crate) async fn propose(
    app: &App,
    group: CommandGroup,
) -> Result<Vec<CommandResult>, ApiError> {
    let began = Instant::now();
    let leader_wait = LeaderWait::start();
    let group = group.complete();
    let results = loop {
        let results = match app.backend.submit(group.clone()).await {
            Ok(submitted) => submitted.await,
            Err(failure) => Err(failure),
        };
        match results {
            Err(ProposeFailure::NoLeader) if leader_wait.may_retry() => leader_wait.pause().await,
            Err(ProposeFailure::Unknown) if group.is_idempotent() && leader_wait.may_retry() => {
                leader_wait.pause().await;
            }
            results => break results,
        }
    };
    let results = results.map_err(|failure| {
        let error = ApiError::from(failure);
        if error.is_overload() {
            app.metrics.publish_overloaded.increment();
        }
        error
    })?;
    app.metrics.publish_latency.observe(began.elapsed());
    Ok(results)
}

/// Writes a record of the state, or deletes it if `value` is `None`. Returns false if there was no record
/// to delete. A record that is too large is rejected with the code `invalid`.
pub(crate) async fn change_record(
    app: &App,
    name: &str,
    value: Option<&[u8]>,
    invalid: ErrorCode,
) -> Result<bool, ApiError> {
    change_records(app, &[(name, value)], invalid).await
}

/// Like [`change_record`], for several records in one entry of the log. Returns the result for the last one.
pub(crate) async fn change_records(
    app: &App,
    changes: &[(&str, Option<&[u8]>)],
    invalid: ErrorCode,
) -> Result<bool, ApiError> {
    let mut group = CommandGroup::new();
    for &(name, value) in changes {
        group
            .change_record(RecordChange { name, cas: None }, value)
            .map_err(|error| ApiError::new(invalid.clone(), error.to_string()))?;
    }
    let mut results = propose(app, group).await?.into_iter();
    changes
        .iter()
        .try_fold(false, |_, (name, _)| match results.next() {
            Some(CommandResult::Applied(Outcome::Done)) => Ok(true),
            Some(CommandResult::Applied(Outcome::Rejected(rejection))) => match *rejection {
                Rejection::NoEntry => Ok(false),
                rejection => Err(rejection.into()),
            },
            other => Err(ApiError::internal(format!(
                "unexpected result {other:?} of a change to the record {name}"
            ))),
        })
}
