//! Who may see a counter's numbers.

use tidings_counters::CounterReport;

use crate::access::caller::Caller;

/// Whether the caller may read all events that the counter counts. Its numbers and labels reveal them.
pub(super) fn is_readable(caller: &Caller, counter: &CounterReport) -> bool {
    let creator = caller.identity().creator.as_ref();
    let policies = creator.map_or(&[][..], |it| &it.policies);
    (counter.stored).is_readable(&counter.owner, caller.grants(), policies)
}
