//! Who may manage a counter, and who may see its numbers.

use tidings_access::{Level, Right};
use tidings_counters::{CounterReport, StoredCounter};

use crate::access::caller::Caller;

/// Whether the caller may see and change the counter. As with webhooks, teams do not see each other's.
pub(super) fn is_visible(caller: &Caller, counter: &StoredCounter) -> bool {
    let creator = counter.creator.as_ref();
    caller.has_right(Right::Access, Level::Read) || caller.is_in_team_of(creator)
}

/// Whether the caller may read all events that the counter counts. Its numbers and labels reveal them.
pub(super) fn is_readable(caller: &Caller, counter: &CounterReport) -> bool {
    let creator = caller.identity().creator.as_ref();
    let policies = creator.map_or(&[][..], |it| &it.policies);
    (counter.stored).is_readable(&counter.owner, caller.grants(), policies)
}
