use std::collections::VecDeque;

use crate::change::Change;

/// Size at which the queue is full, in bytes. Then the stream is not read, and Nomad buffers the events.
const QUEUE_BYTES_MAX: usize = 32 << 20;

/// Changes that wait for a proposal. Merges those of the stream and those of a comparison by their index in Nomad.
#[derive(Debug, Default)]
pub(crate) struct ChangeQueue {
    streamed: VecDeque<Change>,
    reconciled: VecDeque<Change>,
    bytes: usize,
}

impl ChangeQueue {
    pub(crate) fn is_full(&self) -> bool {
        self.bytes >= QUEUE_BYTES_MAX
    }

    pub(crate) fn is_empty(&self) -> bool {
        self.bytes == 0
    }

    pub(crate) fn push(&mut self, change: Change) {
        self.bytes += change.bytes();
        if change.position.is_some() {
            return self.streamed.push_back(change);
        }
        let at = (self.reconciled).partition_point(|it| it.index <= change.index);
        self.reconciled.insert(at, change);
    }

    /// Takes back a change that [`pop_if`](ChangeQueue::pop_if) has returned.
    pub(crate) fn push_front(&mut self, change: Change) {
        self.bytes += change.bytes();
        match change.position {
            Some(_) => self.streamed.push_front(change),
            None => self.reconciled.push_front(change),
        }
    }

    /// Removes the next change if it meets the condition. Among equal indexes, the stream's events are first.
    pub(crate) fn pop_if(&mut self, condition: impl FnOnce(&Change) -> bool) -> Option<Change> {
        let queue = match (self.streamed.front(), self.reconciled.front()) {
            (Some(streamed), Some(found)) if found.index < streamed.index => &mut self.reconciled,
            (Some(_), _) => &mut self.streamed,
            (None, _) => &mut self.reconciled,
        };
        if !condition(queue.front()?) {
            return None;
        }
        let change = queue.pop_front()?;
        self.bytes -= change.bytes();
        Some(change)
    }

    /// Sorts the events of several streams by their index.
    pub(crate) fn sort(&mut self) {
        self.streamed.make_contiguous().sort_by_key(|it| it.index);
    }

    pub(crate) fn streamed(&self) -> impl Iterator<Item = &Change> {
        self.streamed.iter()
    }

    pub(crate) fn streamed_mut(&mut self) -> impl Iterator<Item = &mut Change> {
        self.streamed.iter_mut()
    }
}
