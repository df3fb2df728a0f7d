use std::fs::{self, File, TryLockError};
use std::path::{Path, PathBuf};
use std::time::{Duration, Instant};

use tokio::time::sleep;

use crate::Error;

/// How long a collector waits for the previous one, which may still send its last lines.
const WAIT_MAX: Duration = Duration::from_secs(10);
const RETRY_DELAY: Duration = Duration::from_millis(50);

/// Shows that a collector uses a data directory. The system releases it when the process ends, however it ends.
pub(crate) struct DataLock {
    _file: File,
}

fn path(data_dir: &Path) -> PathBuf {
    data_dir.join("collector.lock")
}

impl DataLock {
    pub(crate) async fn acquire(data_dir: &Path) -> Result<DataLock, Error> {
        fs::create_dir_all(data_dir).map_err(Error::file("create", data_dir))?;
        let path = path(data_dir);
        let file = File::create(&path).map_err(Error::file("create", &path))?;
        let begun = Instant::now();
        // Other errors mean that the file system has no locks. The age of the status shows the collector's end then.
        while let Err(TryLockError::WouldBlock) = file.try_lock() {
            if begun.elapsed() > WAIT_MAX {
                return Err(Error::Settings(format!(
                    "another collector uses {}; stop it, or set another data_dir",
                    data_dir.display()
                )));
            }
            sleep(RETRY_DELAY).await;
        }
        Ok(DataLock { _file: file })
    }

    /// Whether it is certain that no collector has the lock.
    pub(crate) fn is_free(data_dir: &Path) -> bool {
        File::open(path(data_dir)).is_ok_and(|file| file.try_lock_shared().is_ok())
    }
}
