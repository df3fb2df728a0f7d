//! Reads, replaces and removes the collector's own files.

use std::fs;
use std::io::ErrorKind;
use std::path::Path;

use serde::Serialize;
use serde::de::DeserializeOwned;
use tracing::warn;

use crate::Error;

/// Loads a JSON file. `None` if it cannot be read. If it is invalid, also logs `warning`.
pub(crate) fn load_json<T: DeserializeOwned>(path: &Path, warning: &str) -> Option<T> {
    let parsed = serde_json::from_slice(&fs::read(path).ok()?);
    let report = |error: &_| warn!(path = %path.display(), %error, "{warning}");
    parsed.inspect_err(report).ok()
}

/// Replaces or creates a JSON file atomically.
pub(crate) fn save_json(path: &Path, value: &impl Serialize) -> Result<(), Error> {
    let bytes =
        serde_json::to_vec(value).map_err(|error| Error::file("write", path)(error.into()))?;
    replace_file(path, &bytes)
}

/// Replaces or creates a file atomically. Does not flush it, because the collector writes it again after a crash of the
/// machine. Vector ignores the name of the temporary file.
pub(crate) fn replace_file(path: &Path, bytes: &[u8]) -> Result<(), Error> {
    let mut name = path.file_name().unwrap_or_default().to_owned();
    name.push(".new");
    let temporary = path.with_file_name(name);
    fs::write(&temporary, bytes).map_err(Error::file("write", &temporary))?;
    fs::rename(&temporary, path).map_err(Error::file("replace", path))
}

/// Removes a file if it exists.
pub(crate) fn remove_file(path: &Path) -> Result<(), Error> {
    match fs::remove_file(path) {
        Err(error) if error.kind() != ErrorKind::NotFound => {
            Err(Error::file("remove", path)(error))
        }
        _ => Ok(()),
    }
}
