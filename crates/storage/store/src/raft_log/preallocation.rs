//! Preallocation for the Raft log: zeros after the last record, and spare segments.
//!
//! Writing into blocks that already contain zeros makes each `fdatasync` 1.45 to 1.8 times faster
//! than growing the file or using `fallocate`, because the file system has no changes of its own to
//! commit (measured on ext4). Filling a whole segment takes a while, so a separate thread does it,
//! in steps that double: a small agent is ready after the first step. Purged segments become spare
//! ones, up to [`SPARE_SEGMENTS_MAX`], so a log that is purged as it grows soon needs almost no
//! more filling.
//!
//! While flushes are large, the bandwidth of the disk limits publishers, and zeros would take a third of it. The thread
//! then only reserves the blocks, which still keeps other programs from taking the log's space.

use std::collections::VecDeque;
use std::io;
use std::path::{Path, PathBuf};
use std::sync::Arc;
use std::sync::atomic::{AtomicU64, Ordering};
use std::thread::JoinHandle;
use std::time::Duration;

use parking_lot::{Condvar, Mutex, MutexGuard};
use tidings_platform::fs::{self, File, FileExt as _};
use tracing::warn;

use super::record::{SEGMENT_HEADER_BYTES, decode_segment_header};
use crate::disk;
use crate::error::StoreError;
use crate::layout::{DiskName, SPARE_SEGMENTS_MAX, TEMPORARY_SUFFIX};

/// Size of the first step, which is filled before the segment is used.
pub(crate) const FIRST_FILL_BYTES: u64 = 4 * 1024 * 1024;

/// How long the thread leaves the disk to others after each piece, as a multiple of the time that the piece took. The
/// next segment is still ready long before it is needed.
const PAUSE_FACTOR: u32 = 3;

/// From this mean size of a flush on, its zeros take longer to write than the changes of the file system that they save.
const LARGE_FLUSH_BYTES: u64 = 32 << 10;
/// The latest flush has this share in the mean.
const FLUSH_WEIGHT: u64 = 8;

/// A task for the thread. At most one of each kind is queued or running.
enum Task {
    /// Fill a file from `from` up to `to`.
    Extend { path: PathBuf, from: u64, to: u64 },
    /// Create a spare segment of this size at this place.
    Spare { place: u8, bytes: u64 },
}

/// Result of extending a segment.
pub(crate) enum ExtendResult {
    /// Zeros are on disk up to here.
    Filled(u64),
    /// Writing the zeros failed, usually because the disk is full. Nothing is lost.
    NotWritten,
    /// The zeros were written, but syncing them failed.
    Unsynced(io::Error),
}

#[derive(Default)]
struct State {
    tasks: VecDeque<Task>,
    extending: bool,
    extend_result: Option<ExtendResult>,
    /// The place of the spare segment that is being created.
    creating_spare: Option<u8>,
    spares: SpareSegments,
    /// Another thread waits for the result, so there are no pauses.
    is_awaited: bool,
    /// Disk space is low: no spare segments are kept or created.
    spares_disabled: bool,
    closing: bool,
}

/// The spare segments: purged ones, which keep their blocks, and ones that were created in advance.
///
/// Their old content is never mistaken for records of the log: a new segment gets a higher
/// generation than any file of this log, including the spare ones.
#[derive(Debug, Default)]
pub(crate) struct SpareSegments {
    /// Size of the spare segment at each place.
    ready: [Option<u64>; SPARE_SEGMENTS_MAX as usize],
    generation: u32,
}

impl SpareSegments {
    /// Takes over the spare segments of an earlier run. Removes files whose size does not fit the
    /// configuration, and files without a readable header, because the generations of their records
    /// are unknown.
    ///
    /// # Errors
    ///
    /// [`StoreError::Io`] when one cannot be removed.
    pub(crate) fn take_over(
        found: Vec<(u8, PathBuf)>,
        segment_bytes: u64,
    ) -> Result<Self, StoreError> {
        let mut spares = Self::default();
        for (place, path) in found {
            let usable = fs::metadata(&path)
                .ok()
                .filter(|metadata| {
                    metadata.is_file() && is_segment_size(metadata.len(), segment_bytes)
                })
                .zip(read_generation(&path));
            let slot = spares.ready.get_mut(usize::from(place));
            match (usable, slot) {
                (Some((metadata, generation)), Some(slot)) => {
                    *slot = Some(metadata.len());
                    spares.generation = spares.generation.max(generation);
                }
                _ => disk::remove_file(&path)?,
            }
        }
        Ok(spares)
    }

    /// The highest generation of the segments that were taken over; 0 when there are none.
    pub(crate) fn generation(&self) -> u32 {
        self.generation
    }

    fn are_empty(&self) -> bool {
        self.ready.iter().all(Option::is_none)
    }

    /// The first free place, except `reserved`.
    fn free_place(&self, reserved: Option<u8>) -> Option<u8> {
        (0..SPARE_SEGMENTS_MAX)
            .find(|&place| Some(place) != reserved && self.ready[usize::from(place)].is_none())
    }

    /// Takes the largest spare segment: its place and size.
    fn take(&mut self) -> Option<(u8, u64)> {
        let (_, place) = (0..SPARE_SEGMENTS_MAX)
            .filter_map(|place| Some((self.ready[usize::from(place)]?, place)))
            .max()?;
        let bytes = self.ready[usize::from(place)].take()?;
        Some((place, bytes))
    }
}

/// Whether a file of this size can be a segment: at least the first step is filled, and no
/// oversized record has extended it.
fn is_segment_size(bytes: u64, segment_bytes: u64) -> bool {
    (FIRST_FILL_BYTES.min(segment_bytes)..=segment_bytes).contains(&bytes)
}

/// The generation in the header of a spare segment; no record in it has a higher one. 0 for a file
/// that contains only zeros.
fn read_generation(path: &Path) -> Option<u32> {
    let mut head = [0; SEGMENT_HEADER_BYTES];
    File::open(path)
        .and_then(|file| file.read_exact_at(&mut head, 0))
        .ok()?;
    if head == [0; SEGMENT_HEADER_BYTES] {
        return Some(0);
    }
    decode_segment_header(&head)
        .ok()
        .map(|(generation, _)| generation)
}

struct Shared {
    dir: PathBuf,
    state: Mutex<State>,
    changed: Condvar,
    /// Only the flusher changes it.
    mean_flush_bytes: AtomicU64,
    #[cfg(test)]
    injected: Arc<super::tests::InjectedFaults>,
}

/// The preallocation thread and its results.
pub(crate) struct Preallocator {
    shared: Arc<Shared>,
    thread: Option<JoinHandle<()>>,
}

impl Preallocator {
    pub(crate) fn start(
        dir: &Path,
        spares: SpareSegments,
        #[cfg(test)] injected: Arc<super::tests::InjectedFaults>,
    ) -> Result<Self, StoreError> {
        let shared = Arc::new(Shared {
            dir: dir.to_owned(),
            state: Mutex::new(State {
                spares,
                ..State::default()
            }),
            changed: Condvar::new(),
            mean_flush_bytes: AtomicU64::new(0),
            #[cfg(test)]
            injected,
        });
        // A simulation has no threads: tasks run immediately on the calling thread.
        let thread = match cfg!(feature = "simulated") {
            true => None,
            false => {
                let worker = Arc::clone(&shared);
                let thread = std::thread::Builder::new()
                    .name("raft-log-preallocation".to_owned())
                    .spawn(move || worker.run())
                    .map_err(StoreError::io("start a thread for", dir))?;
                Some(thread)
            }
        };
        Ok(Self { shared, thread })
    }

    pub(crate) fn spare_switch(&self) -> SpareSwitch {
        SpareSwitch {
            shared: Arc::clone(&self.shared),
        }
    }

    /// Notes the size of a flush, which decides whether zeros are worth writing.
    pub(crate) fn record_flush(&self, bytes: u64) {
        let mean = &self.shared.mean_flush_bytes;
        let sum = mean.load(Ordering::Relaxed) * (FLUSH_WEIGHT - 1) + bytes;
        mean.store(sum / FLUSH_WEIGHT, Ordering::Relaxed);
    }

    /// Begins to fill the file with zeros up to `to`, unless the previous extension is not
    /// finished.
    pub(crate) fn begin_extend(&self, path: &Path, from: u64, to: u64) {
        let mut state = self.shared.state.lock();
        if state.extending || state.extend_result.is_some() {
            return;
        }
        state.extending = true;
        state.tasks.push_back(Task::Extend {
            path: path.to_owned(),
            from,
            to,
        });
        drop(state);
        self.shared.notify();
    }

    /// Takes the result of an extension that has finished. With `wait`, waits for one that is
    /// running.
    pub(crate) fn take_extend_result(&self, wait: bool) -> Option<ExtendResult> {
        let mut state = self.shared.state.lock();
        if wait {
            self.shared.wait_while(&mut state, |state| state.extending);
        }
        state.extend_result.take()
    }

    /// Begins to create a spare segment, unless there is one.
    pub(crate) fn begin_spare(&self, bytes: u64) {
        let mut state = self.shared.state.lock();
        if state.creating_spare.is_some() || !state.spares.are_empty() || state.spares_disabled {
            return;
        }
        let Some(place) = state.spares.free_place(None) else {
            return;
        };
        state.creating_spare = Some(place);
        state.tasks.push_back(Task::Spare { place, bytes });
        drop(state);
        self.shared.notify();
    }

    /// Takes a spare segment: its path and size. If there is none but one is being created, waits
    /// for it, because creating another would take as long.
    pub(crate) fn take_spare(&self) -> Option<(PathBuf, u64)> {
        let mut state = self.shared.state.lock();
        self.shared.wait_while(&mut state, |state| {
            state.spares.are_empty() && state.creating_spare.is_some()
        });
        let (place, bytes) = state.spares.take()?;
        Some((self.shared.spare_path(place), bytes))
    }

    /// Removes the spare segments that are ready. One that is being created has only zeros.
    pub(crate) fn remove_spares(&self) -> Result<(), StoreError> {
        let mut state = self.shared.state.lock();
        while let Some((place, _)) = state.spares.take() {
            disk::remove_file(&self.shared.spare_path(place))?;
        }
        Ok(())
    }

    /// Keeps a purged segment of this size as a spare one. Returns `false` if all places are taken,
    /// if its size does not fit, or if no spare segments are to be kept.
    pub(crate) fn recycle(
        &self,
        path: &Path,
        bytes: u64,
        segment_bytes: u64,
    ) -> Result<bool, StoreError> {
        let mut state = self.shared.state.lock();
        let place = state.spares.free_place(state.creating_spare);
        let keeps = is_segment_size(bytes, segment_bytes) && !state.spares_disabled;
        let Some(place) = place.filter(|_| keeps) else {
            return Ok(false);
        };
        fs::rename(path, self.shared.spare_path(place)).map_err(StoreError::io("rename", path))?;
        state.spares.ready[usize::from(place)] = Some(bytes);
        Ok(true)
    }
}

/// Switches the spare segments of a [`Preallocator`] on and off.
pub(crate) struct SpareSwitch {
    shared: Arc<Shared>,
}

impl SpareSwitch {
    /// With `false`, removes all spare segments and keeps none from now on.
    pub(crate) fn keep_spares(&self, keep: bool) -> Result<(), StoreError> {
        let mut state = self.shared.state.lock();
        state.spares_disabled = !keep;
        if !keep {
            // One that is being created would remain.
            let is_busy = |state: &State| state.creating_spare.is_some() && !state.closing;
            self.shared.wait_while(&mut state, is_busy);
        }
        while !keep && let Some((place, _)) = state.spares.take() {
            disk::remove_file(&self.shared.spare_path(place))?;
        }
        Ok(())
    }
}

impl Preallocator {
    /// Ends the thread after its current task.
    pub(crate) fn end(&mut self) {
        self.shared.state.lock().closing = true;
        self.shared.changed.notify_all();
        if let Some(thread) = self.thread.take()
            && thread.join().is_err()
        {
            warn!("the thread that preallocates raft log segments panicked");
        }
    }
}

impl Drop for Preallocator {
    fn drop(&mut self) {
        self.end();
    }
}

// === impl Shared ===

impl Shared {
    /// Wakes the thread for a new task. In a simulation, runs the task here.
    fn notify(&self) {
        if !cfg!(feature = "simulated") {
            self.changed.notify_all();
            return;
        }
        loop {
            let task = self.state.lock().tasks.pop_front();
            match task {
                Some(task) => self.run_task(task),
                None => return,
            }
        }
    }

    fn run(&self) {
        loop {
            let task = {
                let mut state = self.state.lock();
                loop {
                    if state.closing {
                        return;
                    }
                    match state.tasks.pop_front() {
                        Some(task) => break task,
                        None => self.changed.wait(&mut state),
                    }
                }
            };
            self.run_task(task);
            self.changed.notify_all();
        }
    }

    fn run_task(&self, task: Task) {
        match task {
            Task::Extend { path, from, to } => {
                let result = self.extend(&path, from, to);
                let mut state = self.state.lock();
                state.extending = false;
                state.extend_result = Some(result);
            }
            Task::Spare { place, bytes } => {
                let made = self.create_spare(place, bytes);
                if let Err(error) = &made {
                    // Not fatal: the flusher tries again when it needs the space.
                    warn!(error = %error, "cannot preallocate a raft log segment");
                }
                let mut state = self.state.lock();
                state.creating_spare = None;
                state.spares.ready[usize::from(place)] = made.is_ok().then_some(bytes);
            }
        }
    }

    /// Waits for the thread, which hurries meanwhile.
    fn wait_while(&self, state: &mut MutexGuard<'_, State>, is_busy: impl Fn(&State) -> bool) {
        if !is_busy(state) {
            return;
        }
        state.is_awaited = true;
        self.changed.notify_all();
        while is_busy(state) {
            self.changed.wait(state);
        }
        state.is_awaited = false;
    }

    /// Pauses after a piece that took this long to write.
    fn pause(&self, took: Duration) {
        let mut state = self.state.lock();
        if !cfg!(feature = "simulated") && !state.is_awaited && !state.closing {
            self.changed.wait_for(&mut state, took * PAUSE_FACTOR);
        }
    }

    fn spare_path(&self, place: u8) -> PathBuf {
        self.dir.join(DiskName::RaftSpare(place).file_name())
    }

    /// Opens the file again instead of sharing the flusher's descriptor: Linux reports a failed
    /// write-back once for each open file description, and the flusher must not miss its report.
    fn extend(&self, path: &Path, from: u64, to: u64) -> ExtendResult {
        let written = disk::open_existing(path)
            .map_err(io::Error::other)
            .and_then(|file| {
                self.allocate(path, &file, from, to.max(from))?;
                Ok(file)
            });
        let file = match written {
            Ok(file) => file,
            Err(error) => {
                warn!(path = %path.display(), error = %error, "cannot preallocate space for the raft log");
                return ExtendResult::NotWritten;
            }
        };
        #[cfg(test)]
        if let Err(error) = self.injected.check_fill_sync() {
            return ExtendResult::Unsynced(error);
        }
        match file.sync_data() {
            Ok(()) => ExtendResult::Filled(to),
            Err(error) => ExtendResult::Unsynced(error),
        }
    }

    /// Afterwards, `from..to` of the file reads as zeros.
    fn allocate(&self, path: &Path, file: &File, from: u64, to: u64) -> io::Result<()> {
        let has_large_flushes = self.mean_flush_bytes.load(Ordering::Relaxed) >= LARGE_FLUSH_BYTES;
        if has_large_flushes && disk::reserve_blocks(file, from, to) {
            return Ok(());
        }
        disk::write_zeros_direct(path, file, from, to, &|took| self.pause(took))
    }

    fn create_spare(&self, place: u8, bytes: u64) -> io::Result<()> {
        let path = self.spare_path(place);
        let temporary = path.with_extension(&TEMPORARY_SUFFIX[1..]);
        let made = disk::open_or_create(&temporary)
            .map_err(io::Error::other)
            .and_then(|file| {
                self.allocate(&temporary, &file, 0, bytes)?;
                file.sync_data()
            })
            .and_then(|()| fs::rename(&temporary, &path));
        if made.is_err() {
            let _ = fs::remove_file(&temporary);
        }
        made
    }
}

/// Writes zeros over `from..to` of a file and syncs it.
pub(crate) fn fill(file: &File, from: u64, to: u64) -> io::Result<()> {
    disk::write_zeros(file, from, to.saturating_sub(from))?;
    file.sync_data()
}
