//! Where events come from, besides the HTTP API and the pool.

pub(crate) mod followers;
pub(crate) mod gluster;
pub(crate) mod inboxes;
pub(crate) mod sockets;
pub(crate) mod task_logs;
pub(crate) mod timeline_sink;
