//! Finds new files in directories without a search.

#[cfg(target_os = "linux")]
pub(crate) use inotify::NewFiles;

/// On other systems than Linux, only searches find new files.
#[cfg(not(target_os = "linux"))]
#[derive(Debug)]
pub(crate) struct NewFiles;

#[cfg(not(target_os = "linux"))]
impl NewFiles {
    pub(crate) fn new() -> NewFiles {
        NewFiles
    }

    pub(crate) fn watch(&mut self, _: impl Iterator<Item = std::path::PathBuf>) {}

    pub(crate) fn wait(&self, timeout: std::time::Duration) {
        std::thread::sleep(timeout);
    }

    pub(crate) fn take(&mut self) -> Vec<std::path::PathBuf> {
        Vec::new()
    }
}

#[cfg(target_os = "linux")]
mod inotify {
    use std::collections::{BTreeMap, BTreeSet};
    use std::mem::MaybeUninit;
    use std::os::fd::OwnedFd;
    use std::path::PathBuf;
    use std::time::Duration;

    use rustix::event::{PollFd, PollFlags, Timespec, poll};
    use rustix::fs::inotify::{self, CreateFlags, WatchFlags};

    /// Reports the files that are created in the watched directories.
    #[derive(Debug)]
    pub(crate) struct NewFiles {
        /// `None` if the system has no further instance.
        inotify: Option<OwnedFd>,
        /// The watched directories by the number that the system gave them.
        watched: BTreeMap<i32, PathBuf>,
    }

    impl NewFiles {
        pub(crate) fn new() -> NewFiles {
            NewFiles {
                inotify: inotify::init(CreateFlags::NONBLOCK | CreateFlags::CLOEXEC).ok(),
                watched: BTreeMap::new(),
            }
        }

        /// Watches these directories, and no others.
        pub(crate) fn watch(&mut self, dirs: impl Iterator<Item = PathBuf>) {
            let Some(inotify) = &self.inotify else {
                return;
            };
            let dirs: BTreeSet<_> = dirs.collect();
            let unneeded = self.watched.extract_if(.., |_, dir| !dirs.contains(dir));
            for (watch, _) in unneeded {
                // This fails if the directory was deleted.
                let _ = inotify::remove_watch(inotify, watch);
            }
            let watched: BTreeSet<_> = self.watched.values().cloned().collect();
            for dir in dirs.difference(&watched) {
                // The directory may not exist yet.
                if let Ok(watch) = inotify::add_watch(inotify, dir, WatchFlags::CREATE) {
                    self.watched.insert(watch, dir.clone());
                }
            }
        }

        /// Blocks until a file is created, for at most `timeout`.
        pub(crate) fn wait(&self, timeout: Duration) {
            match (&self.inotify, Timespec::try_from(timeout)) {
                (Some(inotify), Ok(timeout)) => {
                    // A signal only ends the wait early.
                    let _ = poll(&mut [PollFd::new(inotify, PollFlags::IN)], Some(&timeout));
                }
                _ => std::thread::sleep(timeout),
            }
        }

        /// The files that were created since the last call.
        pub(crate) fn take(&mut self) -> Vec<PathBuf> {
            let Some(inotify) = &self.inotify else {
                return Vec::new();
            };
            let mut buffer = [MaybeUninit::uninit(); 4096];
            let mut events = inotify::Reader::new(inotify, &mut buffer);
            let mut created = Vec::new();
            // Ends with an error if there are no more events.
            while let Ok(event) = events.next() {
                let dir = self.watched.get(&event.wd());
                let name = event.file_name().and_then(|name| name.to_str().ok());
                if let (Some(dir), Some(name)) = (dir, name) {
                    created.push(dir.join(name));
                }
            }
            created
        }
    }
}
