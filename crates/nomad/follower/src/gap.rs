//! Decides whether a suspected gap can have lost events.

use tidings_source::{Gap, GapReason, Listing};

use crate::coverage::{part, streamed_topics};
use crate::model::Nomad;

/// Handles a frame of the open streams. Returns whether the gap remains: a server's buffer has no holes, so after a
/// frame from before the gap, it sends all later ones.
pub(crate) fn remains_after(gap: &mut Gap, index: u64) -> bool {
    if !gap.is_open {
        return true;
    }
    if gap.reason != GapReason::FrameTooLarge && index <= gap.from_index + 1 {
        return false;
    }
    if index > gap.from_index {
        gap.to_index = Some(gap.to_index.map_or(index, |known| known.min(index)));
    }
    true
}

/// Whether an event can have been missed, according to lists that were read after the gap. `is_unexplained` returns
/// whether a topic has changes that no event has reported, or no list.
pub(crate) fn is_possible(
    gap: &Gap,
    lists: &[Listing<Nomad>],
    is_unexplained: impl Fn(&str) -> bool,
) -> bool {
    let mut lists = lists.iter().filter(|list| list.kind.is_streamed);
    if gap.needs_evidence {
        let end = gap.to_index.unwrap_or(u64::MAX);
        return lists.any(|list| {
            list.objects.iter().any(|((namespace, _), object)| {
                let modified = object.version.unwrap_or(0);
                let created = match object.create_index {
                    0 => modified,
                    index => index,
                };
                let in_part = || part(list.kind.topic, namespace);
                (created < end && modified > gap.from_index)
                    && (gap.parts.is_empty() || gap.parts.contains(&in_part()))
            })
        });
    }
    // The index of a list is that of the latest change of its kind.
    let has_changed =
        |list: &Listing<Nomad>| list.namespaces.values().any(|it| *it > gap.from_index);
    gap.to_index.is_some()
        || lists.any(|list| gap.has_topic(list.kind.topic) && has_changed(list))
        || streamed_topics().any(|it| gap.has_topic(it) && is_unexplained(it))
}
