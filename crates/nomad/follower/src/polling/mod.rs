//! What the follower asks Nomad for between comparisons, because the event stream lacks it.

pub(crate) mod check_history;
pub(crate) mod checks;
pub(crate) mod variables;
