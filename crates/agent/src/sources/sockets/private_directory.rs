//! The directory for the socket of a user who has no runtime directory.

use std::fs::{self, DirBuilder};
use std::os::unix::fs::{DirBuilderExt as _, MetadataExt as _};
use std::path::{Path, PathBuf};

/// Creates `tidings-UID` in a directory that all users share, such as `/tmp`.
///
/// Returns `None` if that fails, or if something else has the name: another user could replace a socket there.
pub(super) fn create_in(shared: &Path) -> Option<PathBuf> {
    let user = rustix::process::geteuid().as_raw();
    let path = shared.join(format!("tidings-{user}"));
    // Fails if an earlier agent has created it.
    let _ = DirBuilder::new().mode(0o700).create(&path);
    let metadata = fs::symlink_metadata(&path).ok()?;
    (metadata.is_dir() && metadata.uid() == user).then_some(path)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn directory_is_private_and_used_again() {
        let shared = tempfile::tempdir().unwrap();
        let path = create_in(shared.path()).unwrap();
        assert_eq!(fs::metadata(&path).unwrap().mode() & 0o777, 0o700);
        assert_eq!(create_in(shared.path()), Some(path));
    }

    #[test]
    fn link_in_place_of_the_directory_is_not_used() {
        let shared = tempfile::tempdir().unwrap();
        let path = create_in(shared.path()).unwrap();
        fs::remove_dir(&path).unwrap();
        std::os::unix::fs::symlink(shared.path(), &path).unwrap();
        assert_eq!(create_in(shared.path()), None);
    }
}
