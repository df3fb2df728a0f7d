use std::collections::{BTreeMap, BTreeSet};
use std::fs;
use std::io::ErrorKind;
use std::os::unix::fs::symlink;
use std::path::{Path, PathBuf};
use std::time::{Duration, Instant};

use tidings_vector_config::{Task, logs_dir};

use crate::Error;
use crate::state_file::remove_file;

/// How long Vector may take to load a changed table. With `--watch-config`, it waits for a second without changes. It
/// searches for new rows of the in-memory table every two seconds.
const TABLE_LOAD_TIME: Duration = Duration::from_secs(3);

/// Links to the log directories of allocations. In the table layouts, Vector reads the logs only through these links.
///
/// An allocation gets its link after Vector has loaded its rows of the table. So the first lines of a task have its names
/// as well, and lines of tasks that are not collected never reach Vector.
#[derive(Debug)]
pub(crate) struct LogLinks {
    dir: PathBuf,
    alloc_dir: PathBuf,
    linked: BTreeSet<String>,
    /// When the other allocations get their links.
    waiting: BTreeMap<String, Instant>,
}

impl LogLinks {
    /// The directory of the links.
    pub(crate) fn dir(data_dir: &Path) -> PathBuf {
        data_dir.join("links")
    }

    /// Finds the links of an earlier run.
    pub(crate) fn open(data_dir: &Path, alloc_dir: &Path) -> Result<LogLinks, Error> {
        let dir = LogLinks::dir(data_dir);
        fs::create_dir_all(&dir).map_err(Error::file("create", &dir))?;
        let entries = fs::read_dir(&dir).map_err(Error::file("read", &dir))?;
        let names = entries.flatten().map(|entry| entry.file_name());
        Ok(LogLinks {
            linked: names.filter_map(|name| name.into_string().ok()).collect(),
            waiting: BTreeMap::new(),
            alloc_dir: alloc_dir.to_owned(),
            dir,
        })
    }

    /// Plans links for new allocations, and removes unneeded ones. Call this after the rows of these tasks were written.
    pub(crate) fn update<'a>(
        &mut self,
        tasks: impl Iterator<Item = &'a Task>,
        now: Instant,
    ) -> Result<(), Error> {
        let collected = tasks.filter(|task| task.collected);
        let needed: BTreeSet<_> = collected.map(|task| task.key.alloc_id.as_str()).collect();
        for id in &needed {
            if !self.linked.contains(*id) && !self.waiting.contains_key(*id) {
                self.waiting.insert((*id).to_owned(), now + TABLE_LOAD_TIME);
            }
        }
        self.waiting.retain(|id, _| needed.contains(id.as_str()));
        let unneeded = self
            .linked
            .extract_if(.., |id| !needed.contains(id.as_str()));
        for id in unneeded {
            remove_file(&self.dir.join(id))?;
        }
        Ok(())
    }

    /// Creates the links that are due.
    pub(crate) fn create_due(&mut self, now: Instant) -> Result<(), Error> {
        let due = self.waiting.extract_if(.., |_, due| *due <= now);
        for (id, _) in due {
            let link = self.dir.join(&id);
            match symlink(logs_dir(&self.alloc_dir, &id), &link) {
                Err(error) if error.kind() != ErrorKind::AlreadyExists => {
                    return Err(Error::file("create", &link)(error));
                }
                _ => self.linked.insert(id),
            };
        }
        Ok(())
    }
}

#[cfg(test)]
mod tests {
    use serde_json::json;
    use tidings_vector_config::{CollectionRules, NodeInfo};

    use super::*;

    #[test]
    fn allocation_is_linked_after_its_rows_were_loaded() {
        let folder = tempfile::tempdir().unwrap();
        let alloc_dir = folder.path().join("alloc");
        for id in ["a", "b"] {
            let logs = logs_dir(&alloc_dir, id);
            fs::create_dir_all(&logs).unwrap();
            fs::write(logs.join("web.stdout.0"), id).unwrap();
        }
        let tasks = |ids: &[&str]| -> Vec<Task> {
            let tasks = ids.iter().flat_map(|id| {
                let allocation = json!({ "ID": id, "JobID": id, "TaskStates": { "web": {} } });
                let allocation = serde_json::from_value(allocation).unwrap();
                let rules = CollectionRules {
                    jobs: vec!["!excluded".into()],
                    ..CollectionRules::default()
                };
                rules.select(&allocation, &NodeInfo::default()).tasks
            });
            tasks.collect()
        };
        // Vector finds the files with this library.
        let found = || {
            let pattern = folder.path().join("links/*/*.stdout.[0-9]*");
            let paths = glob::glob(pattern.to_str().unwrap()).unwrap().flatten();
            paths
                .map(|path| fs::read_to_string(path).unwrap())
                .collect::<String>()
        };
        let begun = Instant::now();
        let mut links = LogLinks::open(folder.path(), &alloc_dir).unwrap();
        links
            .update(tasks(&["a", "excluded"]).iter(), begun)
            .unwrap();
        links.create_due(begun).unwrap();
        assert_eq!(found(), "");
        links.create_due(begun + TABLE_LOAD_TIME).unwrap();
        assert_eq!(found(), "a");
        assert!(!folder.path().join("links/excluded").is_symlink());

        // The links survive a restart.
        let mut links = LogLinks::open(folder.path(), &alloc_dir).unwrap();
        links.update(tasks(&["a", "b"]).iter(), begun).unwrap();
        assert_eq!(found(), "a");
        links.create_due(begun + TABLE_LOAD_TIME).unwrap();
        assert_eq!(found(), "ab");
        links.update(tasks(&["b"]).iter(), begun).unwrap();
        assert_eq!(found(), "b");
    }
}
