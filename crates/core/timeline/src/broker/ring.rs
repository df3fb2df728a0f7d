use std::collections::VecDeque;
#[cfg(not(tidings_loom))]
use std::sync::{
    Arc, RwLock,
    atomic::{AtomicU64, Ordering},
};

#[cfg(tidings_loom)]
use loom::sync::{
    RwLock,
    atomic::{AtomicU64, Ordering},
};
#[cfg(tidings_loom)]
use std::sync::Arc;

use tidings_event::Index;

use crate::FrameBatch;

/// The newest batches of frames, up to a size limit; one writer, many readers.
///
/// A reader holds the lock only to clone a few pointers. The newest index can be read without the lock:
/// after registering for wake-ups, a reader checks it once more, so that it cannot miss an append.
pub(super) struct Ring {
    batches: RwLock<Batches>,
    newest: AtomicU64,
    bytes_max: usize,
}

struct Batches {
    queue: VecDeque<Arc<FrameBatch>>,
    memory: usize,
    /// The first frame in the queue; one above the newest when it is empty.
    oldest: Index,
}

/// Result of reading from the ring.
#[derive(Debug)]
pub(super) enum RingRead {
    /// Batches; the first one contains the requested frame.
    Batches(Vec<Arc<FrameBatch>>),
    /// The frame was evicted.
    Evicted,
    /// The frame does not exist yet.
    CaughtUp,
}

impl Ring {
    pub(super) fn new(newest: Index, bytes_max: usize) -> Ring {
        Ring {
            batches: RwLock::new(Batches {
                queue: VecDeque::new(),
                memory: 0,
                oldest: newest.next(),
            }),
            newest: AtomicU64::new(newest.get()),
            bytes_max,
        }
    }

    pub(super) fn newest(&self) -> Index {
        Index(self.newest.load(Ordering::SeqCst))
    }

    pub(super) fn oldest(&self) -> Index {
        self.read_lock().oldest
    }

    pub(super) fn memory(&self) -> usize {
        self.read_lock().memory
    }

    /// Adds a batch, and evicts the oldest ones beyond the size limit. The newest batch always stays.
    pub(super) fn push(&self, frames: Arc<FrameBatch>) {
        let last = frames.last();
        let mut dropped = Vec::new();
        {
            let mut batches = self.write_lock();
            debug_assert_eq!(frames.first.get(), self.newest().get() + 1);
            if batches.queue.is_empty() {
                batches.oldest = frames.first;
            }
            batches.memory += frames.memory();
            batches.queue.push_back(frames);
            while batches.memory > self.bytes_max && batches.queue.len() > 1 {
                let Some(oldest) = batches.queue.pop_front() else {
                    break;
                };
                batches.memory -= oldest.memory();
                batches.oldest = oldest.last().next();
                dropped.push(oldest);
            }
            self.newest.store(last.get(), Ordering::SeqCst);
        }
        // Free the memory outside the lock.
        drop(dropped);
    }

    /// Returns batches from the one with frame `from` on, until they reach `bytes_max`; at least one.
    pub(super) fn read(&self, from: Index, bytes_max: usize) -> RingRead {
        let batches = self.read_lock();
        if from.get() > self.newest.load(Ordering::SeqCst) {
            return RingRead::CaughtUp;
        }
        if from < batches.oldest {
            return RingRead::Evicted;
        }
        let at = match batches.queue.back() {
            // Most readers keep up. A search would load a dozen old batches into the processor's cache.
            Some(newest) if newest.first <= from => batches.queue.len() - 1,
            _ => batches.queue.partition_point(|batch| batch.last() < from),
        };
        let mut found = Vec::new();
        let mut bytes = 0;
        for batch in batches.queue.range(at..) {
            if bytes >= bytes_max && !found.is_empty() {
                break;
            }
            bytes += batch.bytes.len();
            found.push(Arc::clone(batch));
        }
        RingRead::Batches(found)
    }

    #[cfg(not(tidings_loom))]
    fn read_lock(&self) -> std::sync::RwLockReadGuard<'_, Batches> {
        // A panic of the writer stops the process, so no reader sees the lock poisoned.
        self.batches
            .read()
            .unwrap_or_else(std::sync::PoisonError::into_inner)
    }

    #[cfg(not(tidings_loom))]
    fn write_lock(&self) -> std::sync::RwLockWriteGuard<'_, Batches> {
        self.batches
            .write()
            .unwrap_or_else(std::sync::PoisonError::into_inner)
    }

    #[cfg(tidings_loom)]
    fn read_lock(&self) -> loom::sync::RwLockReadGuard<'_, Batches> {
        self.batches.read().expect("no panics in the model")
    }

    #[cfg(tidings_loom)]
    fn write_lock(&self) -> loom::sync::RwLockWriteGuard<'_, Batches> {
        self.batches.write().expect("no panics in the model")
    }
}

#[cfg(all(test, tidings_loom))]
mod loom_tests {
    use loom::sync::{Condvar, Mutex};
    use loom::thread;

    use super::*;
    use crate::broker::tests::frames;

    /// Models `AtomicWaker`: wakes a registered waiter once, and ignores wake-ups without one.
    #[derive(Default)]
    struct Waiter {
        state: Mutex<(bool, bool)>, // registered, woken
        changed: Condvar,
    }

    impl Waiter {
        fn register(&self) {
            *self.state.lock().unwrap() = (true, false);
        }
        fn wake(&self) {
            let mut state = self.state.lock().unwrap();
            if std::mem::take(&mut state.0) {
                state.1 = true;
                self.changed.notify_one();
            }
        }
        fn wait(&self) {
            let mut state = self.state.lock().unwrap();
            while !state.1 {
                state = self.changed.wait(state).unwrap();
            }
        }
    }

    /// A writer appends and then wakes; a reader registers and then checks again. A lost wake-up would make
    /// the reader wait forever, which the model detects. The reader sees every frame once, in order.
    #[test]
    fn loom_reader_never_misses_an_append() {
        loom::model(|| {
            let ring = loom::sync::Arc::new(Ring::new(Index::ZERO, usize::MAX));
            let waiter = loom::sync::Arc::new(Waiter::default());
            let writer = {
                let (ring, waiter) = (ring.clone(), waiter.clone());
                thread::spawn(move || {
                    for first in [1, 2] {
                        ring.push(frames(first, 1));
                        waiter.wake();
                    }
                })
            };
            let mut cursor = Index::ZERO;
            while cursor < Index(2) {
                match ring.read(cursor.next(), usize::MAX) {
                    RingRead::Batches(batches) => {
                        for batch in batches {
                            assert_eq!(batch.first, cursor.next());
                            cursor = batch.last();
                        }
                        continue;
                    }
                    RingRead::Evicted => panic!("nothing is dropped"),
                    RingRead::CaughtUp => {}
                }
                waiter.register();
                if ring.newest() == cursor {
                    waiter.wait();
                }
            }
            writer.join().unwrap();
        });
    }

    /// With room for only one batch, a reader gets the requested frame or the result `Evicted` or `CaughtUp`,
    /// but never a later frame.
    #[test]
    fn loom_full_ring_never_skips_a_frame() {
        loom::model(|| {
            let ring = loom::sync::Arc::new(Ring::new(Index::ZERO, 1));
            let writer = {
                let ring = ring.clone();
                thread::spawn(move || {
                    for first in [1, 2, 3] {
                        ring.push(frames(first, 1));
                    }
                })
            };
            for wanted in [1, 2] {
                let before = ring.newest();
                match ring.read(Index(wanted), usize::MAX) {
                    RingRead::Batches(batches) => assert_eq!(batches[0].first, Index(wanted)),
                    RingRead::Evicted => assert!(ring.newest() > Index(wanted)),
                    RingRead::CaughtUp => assert!(before < Index(wanted)),
                }
            }
            writer.join().expect("no panics in the model");
            assert_eq!((ring.oldest(), ring.newest()), (Index(3), Index(3)));
        });
    }
}
