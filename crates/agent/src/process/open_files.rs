use rustix::process::{Resource, getrlimit, setrlimit};

/// `OPEN_MAX` of macOS, which rejects higher soft limits, whatever the hard limit is.
const OPEN_FILES_MAX_MACOS: u64 = 10_240;

/// Raises the soft limit of open files to the hard limit, and returns it. `None` means no limit.
///
/// Every connection needs a file descriptor. Many systems have a soft limit of 1,024 because of programs that use
/// `select`, which the agent does not.
pub fn raise_open_file_limit() -> Option<u64> {
    let mut limit = getrlimit(Resource::Nofile);
    let mut wanted = limit.maximum;
    if cfg!(target_os = "macos") {
        wanted = wanted.or(Some(u64::MAX)).min(Some(OPEN_FILES_MAX_MACOS));
    }
    if limit.current != wanted {
        let before = limit.current;
        limit.current = wanted;
        if let Err(error) = setrlimit(Resource::Nofile, limit) {
            tracing::warn!(%error, "cannot raise the limit of open files");
            return before;
        }
    }
    limit.current
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn soft_limit_becomes_the_hard_limit() {
        let raised = raise_open_file_limit();
        let limit = getrlimit(Resource::Nofile);
        assert_eq!(limit.current, limit.maximum);
        assert_eq!(raised, limit.current);
    }
}
