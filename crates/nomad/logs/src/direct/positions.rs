use std::collections::BTreeMap;
use std::path::{Path, PathBuf};
use std::sync::Arc;

use parking_lot::Mutex;

use crate::Error;
use crate::state_file::{load_json, save_json};

/// How far the target has accepted each log file. The path identifies a file, because Nomad never reuses a name. Clones
/// share the positions.
#[derive(Clone, Debug, Default)]
pub struct Positions {
    accepted: Arc<Mutex<BTreeMap<PathBuf, u64>>>,
}

fn path(data_dir: &Path) -> PathBuf {
    data_dir.join("positions.json")
}

impl Positions {
    /// Loads the saved positions. Without them, all files are shipped from their beginning, so that no line is lost.
    pub(crate) fn load(data_dir: &Path) -> Positions {
        let warning = "cannot read the positions in log files; all logs are shipped again";
        let accepted = load_json(&path(data_dir), warning).unwrap_or_default();
        Positions {
            accepted: Arc::new(Mutex::new(accepted)),
        }
    }

    pub(crate) fn save(&self, data_dir: &Path) -> Result<(), Error> {
        // A copy, so that readers do not wait for the disk.
        save_json(&path(data_dir), &self.all())
    }

    /// The position in a file. `None` if nothing was accepted.
    pub fn get(&self, path: &Path) -> Option<u64> {
        self.accepted.lock().get(path).copied()
    }

    pub(crate) fn all(&self) -> BTreeMap<PathBuf, u64> {
        self.accepted.lock().clone()
    }

    pub(crate) fn remove(&self, path: &Path) {
        self.accepted.lock().remove(path);
    }

    pub(crate) fn set(&self, path: &Path, position: u64) {
        let mut accepted = self.accepted.lock();
        match accepted.get_mut(path) {
            Some(known) => *known = position,
            None => {
                accepted.insert(path.to_owned(), position);
            }
        }
    }

    /// Removes the positions of deleted files that are not being read. Keeps those of existing files even if they are not
    /// collected now, so that no line is repeated if collection resumes.
    pub(crate) fn remove_deleted(&self, is_read: impl Fn(&Path) -> bool) {
        let mut deleted: Vec<_> = self.accepted.lock().keys().cloned().collect();
        deleted.retain(|path| !is_read(path) && !path.exists());
        let mut accepted = self.accepted.lock();
        for path in deleted {
            accepted.remove(&path);
        }
    }
}
