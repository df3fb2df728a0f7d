//! The earlier states that clients are listing, so that the history is read once for all pages of a list.

use parking_lot::Mutex;
use tidings_history::PastEntries;

/// Lists that are kept for their next page. A further one replaces the one that has waited longest.
const LISTS_MAX: usize = 3;

/// Lists whose last page has not been requested yet.
#[derive(Debug, Default)]
pub(crate) struct PastLists(Mutex<Vec<PastEntries>>);

impl PastLists {
    /// Removes and returns a list that `is_wanted` selects.
    pub(crate) fn take(&self, is_wanted: impl Fn(&PastEntries) -> bool) -> Option<PastEntries> {
        let mut lists = self.0.lock();
        let at = lists.iter().position(is_wanted)?;
        Some(lists.remove(at))
    }

    pub(crate) fn keep(&self, list: PastEntries) {
        let mut lists = self.0.lock();
        if lists.len() == LISTS_MAX {
            lists.remove(0);
        }
        lists.push(list);
    }
}
