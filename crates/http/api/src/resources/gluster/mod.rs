//! GlusterFS: its event format, the REST routes of its design, and the settings of all agents.

pub(crate) mod event;
pub(crate) mod rest;
pub(crate) mod settings;
