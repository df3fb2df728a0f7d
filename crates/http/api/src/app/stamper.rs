//! Completes the events that this agent accepts.

use tidings_timeline::Stamper;
use ulid::Ulid;

use crate::protocol::clock;

/// Adds `Id`, the current `Time`, this `Node` and this `Source` to events that lack them.
pub(super) fn stamper(node: &str, source: &str) -> Stamper {
    let mut stamper = Stamper::new(node, source, Ulid::generate().random());
    stamper.set_time(clock::now());
    stamper
}
