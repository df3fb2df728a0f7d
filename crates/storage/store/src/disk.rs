//! File operations that all stores are built from.

use std::io::{self, IoSlice, Write as _};
use std::path::{Path, PathBuf};
use std::time::Duration;

use tidings_platform::Instant;
use tidings_platform::fs::{self, File, FileExt as _, OpenOptions, OpenOptionsExt as _};

use crate::error::StoreError;
use crate::layout::TEMPORARY_SUFFIX;

/// Permissions of new files: other users cannot read them, because events may contain secrets.
pub(crate) const FILE_MODE: u32 = 0o640;

/// Makes changes in a folder (creations, renames, removals) durable.
pub(crate) fn sync_dir(dir: &Path) -> Result<(), StoreError> {
    File::open(dir)
        .and_then(|file| file.sync_all())
        .map_err(StoreError::io("sync", dir))
}

/// Creates a folder and its missing parents, and makes their names durable. Does nothing when the
/// folder exists.
pub(crate) fn create_dir(dir: &Path) -> Result<(), StoreError> {
    if fs::is_dir(dir) {
        return Ok(());
    }
    let missing: Vec<&Path> = dir
        .ancestors()
        .take_while(|ancestor| !ancestor.as_os_str().is_empty() && !fs::is_dir(ancestor))
        .collect();
    fs::create_dir_all(dir).map_err(StoreError::io("create", dir))?;
    for created in missing.into_iter().rev() {
        sync_parent(created)?;
    }
    Ok(())
}

/// Makes the name of a file or folder durable by syncing its parent folder.
pub(crate) fn sync_parent(path: &Path) -> Result<(), StoreError> {
    match path.parent() {
        Some(parent) if parent.as_os_str().is_empty() => sync_dir(Path::new(".")),
        Some(parent) => sync_dir(parent),
        None => Ok(()),
    }
}

/// Pieces in one `pwritev` call. Linux: `UIO_MAXIOV` in `include/uapi/linux/uio.h`.
const IO_SLICES_MAX: usize = 1024;

/// Writes all pieces, one after the other, from `offset` on.
pub(crate) fn write_all_vectored_at(
    file: &File,
    mut pieces: &mut [IoSlice<'_>],
    mut offset: u64,
) -> io::Result<()> {
    while !pieces.is_empty() {
        let count = pieces.len().min(IO_SLICES_MAX);
        let written = match fs::write_vectored_at(file, &pieces[..count], offset)? {
            0 => return Err(io::ErrorKind::WriteZero.into()),
            written => written,
        };
        offset += written as u64;
        IoSlice::advance_slices(&mut pieces, written);
    }
    Ok(())
}

/// Opens a file for reading and writing; creates an empty one when it does not exist.
pub(crate) fn open_or_create(path: &Path) -> Result<File, StoreError> {
    OpenOptions::new()
        .read(true)
        .write(true)
        .create(true)
        .truncate(false)
        .mode(FILE_MODE)
        .open(path)
        .map_err(StoreError::io("open", path))
}

/// Creates or empties a file, and opens it for reading and writing.
pub(crate) fn create(path: &Path) -> io::Result<File> {
    OpenOptions::new()
        .read(true)
        .write(true)
        .create(true)
        .truncate(true)
        .mode(FILE_MODE)
        .open(path)
}

/// Opens an existing file for reading and writing.
pub(crate) fn open_existing(path: &Path) -> Result<File, StoreError> {
    OpenOptions::new()
        .read(true)
        .write(true)
        .open(path)
        .map_err(StoreError::io("open", path))
}

/// Removes a file. A missing file is not an error.
pub(crate) fn remove_file(path: &Path) -> Result<(), StoreError> {
    ignore_missing(path, fs::remove_file(path))
}

/// As [`remove_file`], for a large file that readers may have open. Its space may be freed a moment later, in steps that
/// do not delay the syncs of other files.
pub(crate) fn remove_file_gradually(path: &Path) -> Result<(), StoreError> {
    ignore_missing(path, fs::remove_file_gradually(path))
}

fn ignore_missing(path: &Path, removed: io::Result<()>) -> Result<(), StoreError> {
    match removed {
        Err(source) if source.kind() != io::ErrorKind::NotFound => {
            Err(StoreError::io("remove", path)(source))
        }
        _ => Ok(()),
    }
}

/// Removes a large unused file in steps. Removing it at once can delay the syncs of other files by hundreds
/// of milliseconds, because the file system frees all its blocks together.
pub(crate) fn remove_large_file(path: &Path, step_bytes: u64) -> Result<(), StoreError> {
    // After a crash, the next start removes what is left.
    let temporary = temporary_path(path);
    fs::rename(path, &temporary).map_err(StoreError::io("rename", path))?;
    let shrink = || -> io::Result<()> {
        let file = OpenOptions::new().write(true).open(&temporary)?;
        let mut bytes = file.metadata()?.len();
        while bytes > step_bytes {
            bytes -= step_bytes;
            file.set_len(bytes)?;
            file.sync_data()?;
        }
        Ok(())
    };
    shrink().map_err(StoreError::io("truncate", &temporary))?;
    remove_file(&temporary)
}

/// The name of a file while it is written or removed. Unfinished files are removed at the next start.
pub(crate) fn temporary_path(path: &Path) -> PathBuf {
    let mut name = path.file_name().unwrap_or_default().to_owned();
    name.push(TEMPORARY_SUFFIX);
    path.with_file_name(name)
}

/// Reads a whole file; `None` when it does not exist.
pub(crate) fn read_optional(path: &Path) -> Result<Option<Vec<u8>>, StoreError> {
    match fs::read(path) {
        Ok(bytes) => Ok(Some(bytes)),
        Err(source) if source.kind() == io::ErrorKind::NotFound => Ok(None),
        Err(source) => Err(StoreError::io("read", path)(source)),
    }
}

/// Replaces a file atomically: after a crash it has either the old or the new content. Writes a
/// temporary file, syncs it, renames it, and syncs the folder.
pub(crate) fn replace(path: &Path, parts: &[&[u8]]) -> Result<(), StoreError> {
    replace_with(path, |mut file| {
        parts.iter().try_for_each(|part| file.write_all(part))
    })
    .map(drop)
}

/// Like [`replace`], with content that `write` writes. Returns the file, open for reading and writing.
pub(crate) fn replace_with(
    path: &Path,
    write: impl FnOnce(&File) -> io::Result<()>,
) -> Result<File, StoreError> {
    let temporary = temporary_path(path);
    let written = (|| -> io::Result<File> {
        let file = create(&temporary)?;
        write(&file)?;
        file.sync_all()?;
        Ok(file)
    })();
    let file = written.map_err(|source| {
        // Free the space again when the disk is full; the old file is untouched.
        let _ = fs::remove_file(&temporary);
        StoreError::io("write", &temporary)(source)
    })?;
    fs::rename(&temporary, path).map_err(StoreError::io("rename", &temporary))?;
    sync_dir(path.parent().unwrap_or(Path::new(".")))?;
    Ok(file)
}

/// Alignment of direct writes. No disk has larger blocks, and pages of the cache have this size
/// too.
pub(crate) const BLOCK_BYTES: u64 = 4096;

/// Zeros to write, aligned for direct I/O. The buffer is small, so that a flush of the same file
/// does not wait long for one write.
#[repr(align(4096))]
struct Zeros([u8; 256 * 1024]);

static ZEROS: Zeros = Zeros([0; 256 * 1024]);

/// Zeros that pad a partly written block.
pub(crate) fn zero_block() -> &'static [u8] {
    &ZEROS.0[..BLOCK_BYTES as usize]
}

/// Writes `bytes` zeros at `offset`.
pub(crate) fn write_zeros(file: &File, offset: u64, bytes: u64) -> io::Result<()> {
    write_zeros_slowly(file, offset, bytes, &|_| {})
}

/// Calls `pause` after each piece, with the time that it took to write.
fn write_zeros_slowly(
    file: &File,
    mut offset: u64,
    mut bytes: u64,
    pause: &dyn Fn(Duration),
) -> io::Result<()> {
    while bytes > 0 {
        let started = Instant::now();
        let piece = usize::try_from(bytes)
            .unwrap_or(usize::MAX)
            .min(ZEROS.0.len());
        file.write_all_at(&ZEROS.0[..piece], offset)?;
        offset += piece as u64;
        bytes -= piece as u64;
        pause(started.elapsed());
    }
    Ok(())
}

/// Opens an existing file for direct I/O (`O_DIRECT`), which bypasses the page cache. Fails with
/// `InvalidInput` when the file system does not support it; some file systems fail only at the
/// first write.
#[cfg(target_os = "linux")]
pub(crate) fn open_direct(path: &Path) -> io::Result<File> {
    OpenOptions::new()
        .write(true)
        .custom_flags(rustix::fs::OFlags::DIRECT.bits().cast_signed())
        .open(path)
}

/// Only Linux has direct I/O that is opened like this.
#[cfg(not(target_os = "linux"))]
pub(crate) fn open_direct(_: &Path) -> io::Result<File> {
    Err(io::ErrorKind::InvalidInput.into())
}

/// Writes zeros over `from..to` of `file`, which is at `path`. Uses direct I/O where the file
/// system supports it, so that the zeros are not copied into the page cache and evict nothing from
/// it. Calls `pause` after each piece, with the time that it took to write.
pub(crate) fn write_zeros_direct(
    path: &Path,
    file: &File,
    from: u64,
    to: u64,
    pause: &dyn Fn(Duration),
) -> io::Result<()> {
    let begin = from.next_multiple_of(BLOCK_BYTES).min(to);
    let end = (to - to % BLOCK_BYTES).max(begin);
    write_zeros(file, from, begin - from)?;
    let written =
        open_direct(path).and_then(|direct| write_zeros_slowly(&direct, begin, end - begin, pause));
    match written {
        // Without support for direct I/O, opening fails or the first write does.
        Err(error) if error.kind() == io::ErrorKind::InvalidInput => {
            write_zeros(file, begin, end - begin)?;
        }
        written => written?,
    }
    write_zeros(file, end, to - end)
}

/// Reserves the blocks of `from..to` without writing them. They read as zeros. Returns `false` if the file system
/// cannot do that, or has no space.
#[cfg(all(target_os = "linux", not(feature = "simulated")))]
pub(crate) fn reserve_blocks(file: &File, from: u64, to: u64) -> bool {
    let flags = rustix::fs::FallocateFlags::empty();
    rustix::fs::fallocate(file, flags, from, to - from).is_ok()
}

/// Only Linux has this call.
#[cfg(not(all(target_os = "linux", not(feature = "simulated"))))]
pub(crate) fn reserve_blocks(_: &File, _: u64, _: u64) -> bool {
    false
}

/// Lists the files in a folder by name, without unfinished ones. With `clean`, removes unfinished
/// files of an earlier run.
pub(crate) fn list(dir: &Path, clean: bool) -> Result<Vec<(String, PathBuf)>, StoreError> {
    let mut names = Vec::new();
    for entry in fs::read_dir(dir).map_err(StoreError::io("list", dir))? {
        let path = entry.map_err(StoreError::io("list", dir))?.path();
        let Some(name) = path.file_name().and_then(|name| name.to_str()) else {
            continue;
        };
        if name.ends_with(TEMPORARY_SUFFIX) {
            if clean {
                remove_file(&path)?;
            }
            continue;
        }
        names.push((name.to_owned(), path));
    }
    names.sort();
    Ok(names)
}

/// Bytes that an ordinary user can still write to the file system of `dir`.
pub(crate) fn free_bytes(dir: &Path) -> io::Result<u64> {
    fs::free_bytes(dir)
}

/// Fails like a write to a full disk if less than `free_bytes_min` are free beside `path`.
pub(crate) fn check_free_space(path: &Path, free_bytes_min: u64) -> Result<(), StoreError> {
    let error = match free_bytes(path.parent().unwrap_or(path)) {
        Ok(free) if free >= free_bytes_min => return Ok(()),
        Ok(_) => io::Error::new(io::ErrorKind::StorageFull, "too little disk space is free"),
        Err(error) => error,
    };
    Err(StoreError::io("write", path)(error))
}

/// Reads a little-endian `u32` at `at`. The caller has checked the length.
pub(crate) fn u32_at(bytes: &[u8], at: usize) -> u32 {
    let mut raw = [0; 4];
    raw.copy_from_slice(&bytes[at..at + 4]);
    u32::from_le_bytes(raw)
}

/// Reads a little-endian `u64` at `at`. The caller has checked the length.
pub(crate) fn u64_at(bytes: &[u8], at: usize) -> u64 {
    let mut raw = [0; 8];
    raw.copy_from_slice(&bytes[at..at + 8]);
    u64::from_le_bytes(raw)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn direct_zeros_cover_exactly_the_range() {
        let dir = tempfile::tempdir().unwrap();
        let path = dir.path().join("file");
        let (from, to) = (BLOCK_BYTES + 7, 3 * 1024 * 1024 + 11);
        fs::write(&path, vec![1; to as usize + 5]).unwrap();
        let file = open_existing(&path).unwrap();
        write_zeros_direct(&path, &file, from, to, &|_| {}).unwrap();
        let bytes = fs::read(&path).unwrap();
        assert!(bytes[..from as usize].iter().all(|byte| *byte == 1));
        assert!(
            bytes[from as usize..to as usize]
                .iter()
                .all(|byte| *byte == 0)
        );
        assert_eq!(bytes[to as usize..], [1; 5]);
        // A range within one block.
        write_zeros_direct(&path, &file, 1, 3, &|_| {}).unwrap();
        assert_eq!(fs::read(&path).unwrap()[..4], [1, 0, 0, 1]);
    }
}
