//! Keeps recently used sections in memory.

use std::any::Any;
use std::sync::Arc;

use lru::LruCache;
use parking_lot::Mutex;

/// Memory of an entry besides its value.
const ENTRY_BYTES: u64 = 128;

/// What an entry has.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Hash)]
pub(super) enum Key {
    /// A section, by the ID of its part and its slot.
    Section(u64, usize),
    /// The parts of an archived segment, by the ID of its object.
    Directory(u64),
    /// The values of a field, by the ID or origin of their part and the hash of the field.
    Values(u64, u64),
}

type Value = Arc<dyn Any + Send + Sync>;

/// Decoded sections, columns of values, and directories of archived indexes. Evicts the least recently used ones above a
/// total size.
pub(super) struct SectionCache {
    bytes_max: u64,
    entries: Mutex<Entries>,
}

struct Entries {
    values: LruCache<Key, (Value, u64)>,
    bytes: u64,
}

impl SectionCache {
    pub(super) fn new(bytes_max: u64) -> SectionCache {
        SectionCache {
            bytes_max,
            entries: Mutex::new(Entries {
                values: LruCache::unbounded(),
                bytes: 0,
            }),
        }
    }

    pub(super) fn bytes(&self) -> u64 {
        self.entries.lock().bytes
    }

    pub(super) fn clear(&self) {
        let mut entries = self.entries.lock();
        entries.values.clear();
        entries.bytes = 0;
    }

    pub(super) fn get<T: Send + Sync + 'static>(&self, key: Key) -> Option<Arc<T>> {
        let value = Arc::clone(&self.entries.lock().values.get(&key)?.0);
        value.downcast().ok()
    }

    pub(super) fn remove(&self, key: Key) {
        let mut entries = self.entries.lock();
        if let Some((_, removed)) = entries.values.pop(&key) {
            entries.bytes -= removed;
        }
    }

    pub(super) fn insert(&self, key: Key, value: Value, bytes: u64) {
        let mut entries = self.entries.lock();
        entries.bytes += bytes + ENTRY_BYTES;
        if let Some((_, replaced)) = entries.values.put(key, (value, bytes + ENTRY_BYTES)) {
            entries.bytes -= replaced;
        }
        while entries.bytes > self.bytes_max
            && let Some((_, (_, evicted))) = entries.values.pop_lru()
        {
            entries.bytes -= evicted;
        }
    }
}
