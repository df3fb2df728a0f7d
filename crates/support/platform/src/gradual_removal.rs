//! Frees the blocks of a removed file in small steps.
//!
//! A file system that discards freed blocks occupies the disk for about half a millisecond for each mebibyte, and the
//! syncs of other files wait meanwhile. Shortening the file step by step lets them pass. That is allowed only if no
//! program reads the file any more. A write lease shows that: Linux grants it only for a file that is open nowhere else.

use std::fs::{self, File};
use std::os::fd::AsRawFd;
use std::os::unix::fs::MetadataExt;
use std::path::Path;
use std::time::Duration;
use std::{io, thread};

use rustix::fs::statvfs;
use tokio::sync::Semaphore;

/// Size of one step, and the pause after it.
const STEP_BYTES: u64 = 1 << 20;
const STEP_PAUSE: Duration = Duration::from_millis(8);
/// Smaller files are removed at once.
const FILE_BYTES_MIN: u64 = 4 << 20;
/// With less free space, files are removed at once, because the caller may need their space.
const FREE_BYTES_MIN: u64 = 2 << 30;
/// How often to look for readers, and how many times. If one stays longer, the system frees all blocks when it closes
/// the file.
const READERS_INTERVAL: Duration = Duration::from_millis(100);
const READERS_CHECKS_MAX: usize = 10;
/// Files that are being freed at the same time. Further ones are removed at once.
const REMOVALS_MAX: usize = 4;

static REMOVALS: Semaphore = Semaphore::const_new(REMOVALS_MAX);

/// Removes a file. If it is large, another thread frees its space within about a second. Programs that have it open can
/// still read all of it.
///
/// # Errors
///
/// The errors of `unlink`.
pub fn remove_file_gradually(path: &Path) -> io::Result<()> {
    let is_worthwhile = fs::metadata(path).is_ok_and(|it| it.len() >= FILE_BYTES_MIN)
        && statvfs(path).is_ok_and(|it| it.f_bavail.saturating_mul(it.f_frsize) >= FREE_BYTES_MIN);
    let file = is_worthwhile.then(|| File::options().write(true).open(path));
    fs::remove_file(path)?;
    if let (Some(Ok(file)), Ok(permit)) = (file, REMOVALS.try_acquire()) {
        let thread = thread::Builder::new().name("file-removal".to_owned());
        // After any failure, closing the file frees the rest.
        let _ = thread.spawn(move || {
            let _permit = permit;
            shorten_when_unused(&file)
        });
    }
    Ok(())
}

fn shorten_when_unused(file: &File) -> io::Result<()> {
    // The first pause lets a program that has just found the name finish opening it.
    let may_shorten = (0..READERS_CHECKS_MAX).any(|_| {
        thread::sleep(READERS_INTERVAL);
        is_unused(file)
    });
    if may_shorten {
        for step in (0..file.metadata()?.len().div_ceil(STEP_BYTES)).rev() {
            file.set_len(step * STEP_BYTES)?;
            thread::sleep(STEP_PAUSE);
        }
    }
    Ok(())
}

/// Whether the file has no name, and is open only through `file`.
fn is_unused(file: &File) -> bool {
    // SAFETY: the descriptor is open, and this command takes an integer.
    #[allow(unsafe_code)]
    let set_lease =
        |kind: libc::c_int| unsafe { libc::fcntl(file.as_raw_fd(), libc::F_SETLEASE, kind) } == 0;
    // The lease ends at once, because opening a leased file sends `SIGIO` to this process.
    file.metadata().is_ok_and(|it| it.nlink() == 0)
        && [libc::F_WRLCK, libc::F_UNLCK].into_iter().all(set_lease)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn file_is_shortened_only_without_links_and_readers() {
        let dir = tempfile::tempdir().unwrap();
        let path = dir.path().join("file");
        fs::write(&path, "a line\n").unwrap();
        let file = File::options().write(true).open(&path).unwrap();
        assert!(!is_unused(&file));

        let reader = File::open(&path).unwrap();
        fs::remove_file(&path).unwrap();
        shorten_when_unused(&file).unwrap();
        assert_eq!(io::read_to_string(reader).unwrap(), "a line\n");

        shorten_when_unused(&file).unwrap();
        assert_eq!(file.metadata().unwrap().len(), 0);
    }
}
