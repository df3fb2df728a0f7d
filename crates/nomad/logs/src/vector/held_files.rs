use std::collections::BTreeMap;
use std::fs::File;
use std::os::unix::fs::MetadataExt as _;
use std::path::{Path, PathBuf};
use std::time::Duration;

use tidings_vector_config::{LogFile, Time};

use crate::log_files::raise_open_files_limit;
use crate::new_files::NewFiles;

/// How long a deleted file stays open. Vector searches for files every second, checks idle ones every 10 s, and forgets
/// the position in a file one minute after it noticed the deletion.
const HELD_AFTER_DELETION: Duration = Duration::from_secs(90);

/// Maximum number of files to keep open. Beyond this, Vector may lose lines of new files.
const HELD_FILES_MAX: usize = 50_000;

/// Keeps log files open until Vector has forgotten their positions. It opens a new file immediately, because Nomad deletes
/// the oldest one at the same time.
///
/// Vector identifies a file by its inode. A file system reuses the inode of a deleted file for the next new one. Vector
/// would then start to read the new file at its position in the old one, and lose the lines before it. An open file keeps
/// its inode.
#[derive(Debug)]
pub(crate) struct HeldFiles {
    files: BTreeMap<(u64, u64), HeldFile>,
    files_max: usize,
    new_files: NewFiles,
}

#[derive(Debug)]
struct HeldFile {
    _file: File,
    seen_at: Time,
}

impl HeldFiles {
    /// Raises the process's limit for open files to its maximum, and uses half of it.
    pub(crate) fn new() -> HeldFiles {
        HeldFiles {
            files: BTreeMap::new(),
            files_max: HELD_FILES_MAX.min(raise_open_files_limit() / 2),
            new_files: NewFiles::new(),
        }
    }

    /// Watches the directories for new files, and no others. Without a watch, a file is found by the next
    /// [`HeldFiles::update`].
    pub(crate) fn watch(&mut self, dirs: impl Iterator<Item = PathBuf>) {
        self.new_files.watch(dirs);
    }

    /// Opens the files that were created since the last call.
    pub(crate) fn open_new(&mut self, now: Time) {
        for path in self.new_files.take() {
            let name = path.file_name().and_then(|name| name.to_str());
            if name.and_then(LogFile::parse).is_some() {
                self.open(&path, now);
            }
        }
    }

    fn open(&mut self, path: &Path, now: Time) {
        if self.files.len() < self.files_max
            && let Ok(file) = File::open(path)
            && let Ok(metadata) = file.metadata()
        {
            let held = HeldFile {
                _file: file,
                seen_at: now,
            };
            self.files.insert((metadata.dev(), metadata.ino()), held);
        }
    }

    /// Opens new files, and closes those that were deleted long ago. `existing` contains all log files with their device
    /// and inode.
    pub(crate) fn update(
        &mut self,
        existing: impl Iterator<Item = (PathBuf, (u64, u64))>,
        now: Time,
    ) {
        for (path, inode) in existing {
            match self.files.get_mut(&inode) {
                Some(held) => held.seen_at = now,
                None => self.open(&path, now),
            }
        }
        self.files
            .retain(|_, held| now.since(held.seen_at) < HELD_AFTER_DELETION);
    }

    /// Number of open files.
    pub(crate) fn len(&self) -> usize {
        self.files.len()
    }
}

#[cfg(test)]
mod tests {
    use std::fs;

    use super::*;

    #[test]
    fn inode_is_not_reused_while_file_is_held() {
        let folder = tempfile::tempdir().unwrap();
        let old = folder.path().join("web.stdout.0");
        fs::write(&old, "old").unwrap();
        let inode = |path: &PathBuf| {
            let metadata = fs::metadata(path).unwrap();
            (metadata.dev(), metadata.ino())
        };
        let held_inode = inode(&old);
        let mut held = HeldFiles::new();
        held.update([(old.clone(), held_inode)].into_iter(), Time(0));
        fs::remove_file(&old).unwrap();
        for number in 1..50 {
            let new = folder.path().join(format!("web.stdout.{number}"));
            fs::write(&new, "new").unwrap();
            assert_ne!(inode(&new), held_inode);
        }
        held.update([].into_iter(), Time(89_000));
        assert_eq!(held.len(), 1);
        held.update([].into_iter(), Time(91_000));
        assert_eq!(held.len(), 0);
    }

    #[test]
    fn new_file_is_held_without_a_search() {
        let folder = tempfile::tempdir().unwrap();
        let mut held = HeldFiles::new();
        let missing = folder.path().join("missing");
        held.watch([folder.path().to_owned(), missing].into_iter());
        for (number, name) in ["web.stdout.0", "web.stdout.1", ".web.stdout.fifo"]
            .into_iter()
            .enumerate()
        {
            let path = folder.path().join(name);
            fs::write(&path, "new").unwrap();
            held.open_new(Time(0));
            fs::remove_file(&path).unwrap();
            assert_eq!(held.len(), (number + 1).min(2));
        }
        held.watch([].into_iter());
        fs::write(folder.path().join("web.stdout.2"), "new").unwrap();
        held.open_new(Time(0));
        assert_eq!(held.len(), 2);
    }
}
