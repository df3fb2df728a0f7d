//! Receives the events of Gluster's daemons in place of `glustereventsd`, and submits them to the timeline.

mod backlog;
mod listener;
mod metrics;
mod other_servers;
mod receiver;
mod server_id;
mod shared_settings;

pub(crate) use receiver::{GlusterReceiver, RunningReceiver};
pub(crate) use server_id::GlusterServerId;
