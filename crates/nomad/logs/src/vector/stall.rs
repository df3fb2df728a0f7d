use std::fs;
use std::path::Path;
use std::time::{Duration, Instant, SystemTime};

/// Interval of the checks, each of which may read all of Vector's checkpoints.
const CHECK_INTERVAL: Duration = Duration::from_secs(20);
/// How long lines may wait while Vector saves no checkpoint. It saves them every second while it reads.
const STALL_MAX: Duration = Duration::from_secs(60);

/// Notices that Vector has stopped reading sources that it has created before.
#[derive(Debug, Default)]
pub(crate) struct VectorStall {
    checked_at: Option<Instant>,
    /// Since when lines are unread, with the time of Vector's latest checkpoint then.
    waiting: Option<(Instant, Option<SystemTime>)>,
}

impl VectorStall {
    /// Whether lines have been unread for a minute, in which Vector has saved no checkpoint.
    pub(crate) fn check(
        &mut self,
        data_dir: &Path,
        now: Instant,
        has_unread: impl FnOnce() -> bool,
    ) -> bool {
        if self.checked_at.is_none_or(|at| now >= at + CHECK_INTERVAL) {
            self.checked_at = Some(now);
            let sources = fs::read_dir(data_dir).into_iter().flatten().flatten();
            let files = sources.flat_map(|it| it.path().join("checkpoints.json").metadata());
            let saved_at = files.flat_map(|it| it.modified()).max();
            let unchanged = self.waiting.filter(|(_, before)| *before == saved_at);
            self.waiting = has_unread().then(|| unchanged.unwrap_or((now, saved_at)));
        }
        let waiting = self.waiting.zip(self.checked_at);
        waiting.is_some_and(|((since, _), checked_at)| checked_at >= since + STALL_MAX)
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn unread_lines_without_a_new_checkpoint_are_a_stall() {
        let folder = tempfile::tempdir().unwrap();
        let (mut stall, begun) = (VectorStall::default(), Instant::now());
        let mut check = |seconds, has_unread| {
            stall.check(folder.path(), begun + Duration::from_secs(seconds), || {
                has_unread
            })
        };
        assert!(!check(0, false) && !check(100, true) && !check(140, true));
        assert!(check(160, true));
        fs::create_dir(folder.path().join("source")).unwrap();
        fs::write(folder.path().join("source/checkpoints.json"), "{}").unwrap();
        assert!(!check(180, true) && check(240, true) && !check(260, false));
    }
}
