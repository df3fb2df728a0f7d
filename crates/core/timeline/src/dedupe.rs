use std::collections::VecDeque;
use std::hash::{BuildHasherDefault, Hasher};
use std::io;
use std::sync::Arc;

use serde::{Deserialize, Serialize};
use tidings_event::{Index, RouteHash, Timestamp};

use crate::command::in_namespace;
use crate::item_stream::{ItemReader, ItemWriter};
use crate::snapshot::RestoreError;

/// Number of Ids in one shared chunk of [`SeenIds`].
const CHUNK_IDS: usize = 4_096;

/// The Ids that publishers recently used, and the indexes of their events.
///
/// Only a 128-bit hash of each Id and its namespace is stored, whatever their lengths.
#[derive(Debug, Default)]
pub(crate) struct DedupeWindow {
    order: SeenIds,
    /// Only looked up, never iterated: its order does not matter.
    #[allow(clippy::disallowed_types)]
    indexes: std::collections::HashMap<u128, Index, BuildHasherDefault<PrehashedHasher>>,
}

/// Ids, oldest first. Clones share all full chunks.
#[derive(Clone, Debug, Default)]
pub(crate) struct SeenIds {
    full: VecDeque<Arc<Vec<SeenId>>>,
    /// The newest chunk.
    newest: Vec<SeenId>,
    /// Number of Ids at the start of the oldest chunk that are already removed.
    removed: usize,
    /// Number of the oldest Ids that were remembered without their namespace. `None` while new Ids are, too.
    without_namespace: Option<usize>,
}

#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub(crate) struct SeenId {
    id: u128,
    index: Index,
    micros: i64,
}

/// A hasher for keys that are already hashes.
#[derive(Default)]
pub(crate) struct PrehashedHasher(u64);

impl Hasher for PrehashedHasher {
    fn finish(&self) -> u64 {
        self.0
    }
    fn write(&mut self, bytes: &[u8]) {
        for byte in bytes {
            self.0 = self.0.rotate_left(8) ^ u64::from(*byte);
        }
    }
    fn write_u128(&mut self, number: u128) {
        self.0 = number as u64 ^ (number >> 64) as u64;
    }
}

impl DedupeWindow {
    /// Finds the event with this Id in this namespace. An Id that was remembered without its namespace counts in all.
    pub(crate) fn find(&self, id: u128, namespace: RouteHash) -> Option<Index> {
        let found = self.indexes.get(&self.key(id, namespace));
        match self.order.without_namespace {
            Some(1..) => found.or_else(|| self.indexes.get(&id)).copied(),
            _ => found.copied(),
        }
    }

    /// The hash by which a new Id or report key is remembered.
    pub(crate) fn key(&self, id: u128, namespace: RouteHash) -> u128 {
        match self.is_per_namespace() {
            true => in_namespace(id, namespace),
            false => id,
        }
    }

    pub(crate) fn is_per_namespace(&self) -> bool {
        self.order.without_namespace.is_some()
    }

    /// From now on, remembers each Id together with its namespace.
    pub(crate) fn count_per_namespace(&mut self) {
        let remembered = self.order.len();
        self.order.without_namespace.get_or_insert(remembered);
    }

    /// Restores what [`SeenIds::without_namespace`] returned.
    pub(crate) fn set_without_namespace(&mut self, ids: usize) {
        self.order.without_namespace = Some(ids);
    }

    /// Remembers a [key](DedupeWindow::key).
    pub(crate) fn remember(&mut self, id: u128, index: Index, time: Timestamp) {
        self.order.push_back(SeenId {
            id,
            index,
            micros: time.as_unix_micros(),
        });
        self.indexes.insert(id, index);
    }

    /// Forgets Ids beyond the limits of number and age, oldest first.
    pub(crate) fn forget(&mut self, ids_max: u64, age_s: u64, now: Timestamp) {
        let age_micros = i64::try_from(age_s)
            .unwrap_or(i64::MAX)
            .saturating_mul(1_000_000);
        let horizon = now.as_unix_micros().saturating_sub(age_micros);
        while let Some(oldest) = self.order.front() {
            if self.order.len() as u64 <= ids_max && oldest.micros >= horizon {
                return;
            }
            self.indexes.remove(&oldest.id);
            self.order.pop_front();
        }
    }

    pub(crate) fn len(&self) -> usize {
        self.order.len()
    }

    pub(crate) fn ids(&self) -> &SeenIds {
        &self.order
    }

    pub(crate) fn read(items: &mut ItemReader<'_>) -> Result<DedupeWindow, RestoreError> {
        let mut window = DedupeWindow::default();
        items.for_each(|one: SeenId| {
            window.remember(one.id, one.index, Timestamp::from_unix_micros(one.micros));
        })?;
        Ok(window)
    }
}

impl SeenIds {
    fn push_back(&mut self, id: SeenId) {
        self.newest.push(id);
        if self.newest.len() == CHUNK_IDS {
            self.full
                .push_back(Arc::new(std::mem::take(&mut self.newest)));
        }
    }

    fn front(&self) -> Option<&SeenId> {
        let oldest = self.full.front().map_or(&self.newest, |chunk| &**chunk);
        oldest.get(self.removed)
    }

    fn pop_front(&mut self) {
        if let Some(ids) = &mut self.without_namespace {
            *ids = ids.saturating_sub(1);
        }
        self.removed += 1;
        if self.front().is_none() {
            self.removed = 0;
            if self.full.pop_front().is_none() {
                self.newest.clear();
            }
        }
    }

    fn len(&self) -> usize {
        self.full.len() * CHUNK_IDS + self.newest.len() - self.removed
    }

    /// Number of Ids that count in all namespaces; `None` if Ids do not count per namespace yet.
    pub(crate) fn without_namespace(&self) -> Option<usize> {
        self.without_namespace
    }

    pub(crate) fn write(&self, items: &mut ItemWriter<'_>) -> io::Result<()> {
        items.push(&self.len())?;
        let chunks = self.full.iter().map(|chunk| &**chunk);
        let mut all = chunks.chain([&self.newest]).flatten().skip(self.removed);
        all.try_for_each(|id| items.push(id))
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn ids_leave_in_the_order_in_which_they_came() {
        let mut window = DedupeWindow::default();
        let mut captured = None;
        for id in 0..3 * CHUNK_IDS as u64 + 7 {
            let time = Timestamp::from_unix_micros(0);
            window.remember(id.into(), Index(id), time);
            let ids_max = if id < 6_000 { 5_000 } else { 10 };
            window.forget(ids_max, 1, time);
            let oldest = (id + 1).saturating_sub(ids_max);
            assert_eq!(window.len() as u64, id + 1 - oldest);
            assert_eq!(window.order.front().unwrap().index, Index(oldest));
            assert_eq!(
                window.find(oldest.into(), RouteHash(0)),
                Some(Index(oldest))
            );
            assert_eq!(
                window.find(u128::from(oldest).wrapping_sub(1), RouteHash(0)),
                None
            );
            if id == 5_500 {
                captured = Some(window.ids().clone());
            }
        }
        let captured = captured.unwrap();
        assert_eq!(
            (captured.len(), captured.front().unwrap().index),
            (5_000, Index(501))
        );
        window.forget(0, 1, Timestamp::from_unix_micros(0));
        assert!(window.len() == 0 && window.indexes.is_empty());
    }
}
