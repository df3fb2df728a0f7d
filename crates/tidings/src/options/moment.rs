//! Options that name a point of the past.

use std::time::Duration;

use tidings_client::Moment;
use tidings_event::Index;

use crate::options::start::PointInTime;

/// How long the agent may search the history: its maximum, because the user can end the command.
pub const SEARCH_TIME_MAX: Duration = Duration::from_secs(300);

/// Parses an index or a time.
pub fn parse_moment(text: &str) -> Result<Moment, String> {
    if text.bytes().all(|byte| byte.is_ascii_digit())
        && let Ok(index) = text.parse()
    {
        return Ok(Moment::Index(Index(index)));
    }
    match text.parse::<PointInTime>() {
        Ok(time) => Ok(Moment::Time(time.timestamp())),
        Err(problem) => Err(format!("{problem}; or use an index")),
    }
}
