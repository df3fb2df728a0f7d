//! Files: the functions of `std`, and a few system calls that it lacks.

use std::io::{self, IoSlice};
#[cfg(target_os = "linux")]
use std::num::NonZeroU64;
use std::ops::Range;
use std::path::Path;

pub use std::fs::{
    File, Metadata, OpenOptions, copy, create_dir_all, hard_link, metadata, read, read_dir,
    read_to_string, remove_dir_all, remove_file, rename, write,
};
pub use std::os::unix::fs::{FileExt, MetadataExt, OpenOptionsExt};

#[cfg(target_os = "linux")]
pub use crate::gradual_removal::remove_file_gradually;
#[cfg(not(target_os = "linux"))]
pub use std::fs::remove_file as remove_file_gradually;

/// Whether the path is a directory.
#[must_use]
pub fn is_dir(path: &Path) -> bool {
    path.is_dir()
}

/// Whether the path exists.
#[must_use]
pub fn exists(path: &Path) -> bool {
    path.exists()
}

/// Bytes that an ordinary user may still write to the file system of `dir`.
///
/// # Errors
///
/// The errors of `statvfs`.
pub fn free_bytes(dir: &Path) -> io::Result<u64> {
    let stat = rustix::fs::statvfs(dir)?;
    Ok(stat.f_bavail.saturating_mul(stat.f_frsize))
}

/// Writes the slices one after the other at an offset, and returns the number of bytes written.
///
/// # Errors
///
/// The errors of `pwritev`, except interruptions, after which the call is repeated.
pub fn write_vectored_at(file: &File, pieces: &[IoSlice<'_>], offset: u64) -> io::Result<usize> {
    loop {
        match rustix::io::pwritev(file, pieces, offset) {
            Err(rustix::io::Errno::INTR) => {}
            written => return Ok(written?),
        }
    }
}

/// Lets the system begin to write a range of the file to its disk, without waiting for it. The range is not synced.
#[cfg(target_os = "linux")]
pub fn begin_writing(file: &File, range: Range<u64>) {
    // Linux writes what it cannot forget yet. Unlike a sync, this neither commits the journal of the file system nor
    // flushes the disk, so nothing else waits for it. It is a hint, and cannot fail for a file.
    let length = NonZeroU64::new(range.end.saturating_sub(range.start));
    if length.is_some() {
        let _ = rustix::fs::fadvise(file, range.start, length, rustix::fs::Advice::DontNeed);
    }
}

/// Does nothing: the system writes the file later.
#[cfg(not(target_os = "linux"))]
pub fn begin_writing(_file: &File, _range: Range<u64>) {}

/// Identifies a directory by machine, device, inode and path. A copy of it elsewhere has a different
/// identity.
///
/// # Errors
///
/// The errors of `stat` and `realpath`.
pub fn directory_identity(dir: &Path) -> io::Result<String> {
    let metadata = metadata(dir)?;
    // Without a machine ID, the identity depends on the directory alone.
    let machine = read_to_string("/etc/machine-id").unwrap_or_default();
    Ok(format!(
        "{} {} {} {}",
        machine.trim(),
        metadata.dev(),
        metadata.ino(),
        dir.canonicalize()?.display()
    ))
}

/// Locks a file until it is closed; the lock also ends when the process is killed. Returns `false` if
/// another process holds the lock.
///
/// # Errors
///
/// The errors of `flock`.
pub fn try_lock(file: &mut File) -> io::Result<bool> {
    match rustix::fs::flock(&*file, rustix::fs::FlockOperation::NonBlockingLockExclusive) {
        Ok(()) => Ok(true),
        Err(rustix::io::Errno::WOULDBLOCK) => Ok(false),
        Err(errno) => Err(errno.into()),
    }
}
