//! The parameters that all questions about the history have.

use std::time::Duration;

use tidings_api_types::ErrorCode;
use tidings_history::Question;
use tidings_typed_time::parse_duration;

use crate::access::caller::Caller;
use crate::app::ServerApp;
use crate::error::{ApiError, excerpt};
use crate::handling::filter_parameters::parse_filter;
use crate::protocol::query_parameters::QueryParameters;
use crate::protocol::time_parameters::parse_time_range;

/// Default and maximum of the parameter `timeout`.
const TIMEOUT_DEFAULT: Duration = Duration::from_secs(30);
const TIMEOUT_MAX: Duration = Duration::from_secs(300);

/// Parses the parameters that select events, and `since` and `until`.
pub(super) async fn parse_question(
    query: &QueryParameters<'_>,
    app: &ServerApp,
    caller: &Caller,
) -> Result<Question, ApiError> {
    let times = parse_time_range(query)?;
    Ok(Question {
        times,
        ..Question::new(parse_filter(query, app, caller).await?)
    })
}

/// Parses the parameter `timeout`: how long the server works on a question.
pub(crate) fn parse_timeout(query: &QueryParameters<'_>) -> Result<Duration, ApiError> {
    let Some(text) = query.get("timeout") else {
        return Ok(TIMEOUT_DEFAULT);
    };
    let timeout = parse_duration(text).filter(|timeout| *timeout <= TIMEOUT_MAX);
    timeout.ok_or_else(|| {
        let message = format!(
            "timeout={} is not a duration of at most {} s: use, for example, 10s",
            excerpt(text),
            TIMEOUT_MAX.as_secs()
        );
        ApiError::new(ErrorCode::TimeoutInvalid, message)
    })
}
