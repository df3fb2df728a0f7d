//! What the agent needs from its operating system: a directory, ports, memory, signals and a log.

pub(crate) mod data_dir;
pub(crate) mod logging;
pub(crate) mod open_files;
pub(crate) mod printable;
pub(crate) mod reserved_port;
pub(crate) mod service_manager;
pub(crate) mod signals;
pub(crate) mod usable_memory;
