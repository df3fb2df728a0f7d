//! The key of encrypted snapshots.

use std::path::Path;

use tidings_backup::{KeyError, SnapshotSecret};

use crate::failure::UsageError;

/// Reads the secret from the file of `--key-file`, or of the environment variable.
pub fn read_snapshot_key(given: Option<&Path>) -> anyhow::Result<Option<SnapshotSecret>> {
    let variable = std::env::var_os("TIDINGS_SNAPSHOT_KEY_FILE").filter(|it| !it.is_empty());
    let path = given.or(variable.as_deref().map(Path::new));
    match path.map(SnapshotSecret::read).transpose() {
        Err(error @ KeyError::TooShort { .. }) => Err(UsageError::new(error.to_string()).into()),
        read => Ok(read?),
    }
}
