//! The requests to a cluster: the search for kinds, a task for each watch, and the lists.

mod discovery;
mod lists;
mod source;
mod watch_task;

pub(crate) use source::KubernetesSource;
