//! The functions of GlusterFS's command `gluster-eventsapi`, as `tidings gluster …` and under the command's own
//! name, so that existing scripts keep working.
//!
//! Tables, JSON and exit codes are those of GlusterFS. The original command copies webhooks and settings from
//! node to node; here the servers replicate them, so `sync` and `reload` only check that all are up to date.

mod eventsapi;
mod node;
mod outcome;
mod report;
mod settings;
mod verb;

pub use eventsapi::{is_eventsapi, run_as_eventsapi};
pub use verb::{GlusterVerb, run};
