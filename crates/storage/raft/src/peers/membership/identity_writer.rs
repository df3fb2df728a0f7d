use std::{path::PathBuf, sync::Arc, time::Duration};

use tokio::time;

use crate::{
    data_dir::identity,
    error::{OpenError, error_chain},
    peers::local_server::LocalServer,
};

/// Interval between checks for new facts to write.
const POLL_INTERVAL: Duration = Duration::from_millis(100);

/// Writes the identity of this server to the data directory: its ID once the log has begun, and the timeline
/// ID once it is known. After a restart, it can then introduce itself before it has read the log. Also
/// deletes the note about the server that this one replaces, once that server is gone.
pub(crate) struct IdentityWriter {
    pub local: Arc<LocalServer>,
    pub data_dir: PathBuf,
}

impl IdentityWriter {
    pub async fn run(self) {
        loop {
            let complete = self.write_known().await.unwrap_or_else(|error| {
                tracing::warn!(error = %error_chain(&error), "cannot write the identity of this server");
                false
            });
            if complete {
                return;
            }
            time::sleep(POLL_INTERVAL).await;
        }
    }

    /// Writes what is known so far. Returns `true` once everything is written.
    async fn write_known(&self) -> Result<bool, OpenError> {
        // After a crash, a directory with an owner and an empty log would count as damaged.
        if !self.local.machine.log.is_durable() {
            return Ok(false);
        }
        let (data_dir, id) = (self.data_dir.clone(), self.local.server.id);
        let timeline = self.local.timeline();
        let members = self.local.members();
        let written = tidings_platform::spawn_blocking(move || {
            identity::record_node_id(&data_dir, id)?;
            let stored = identity::stored_timeline(&data_dir)?;
            if let Some(timeline) = timeline.filter(|_| stored.is_none()) {
                identity::record_timeline(&data_dir, timeline)?;
            }
            // The replacement is complete once the members include this server but not the old one.
            let replaces = identity::replaced_node_id(&data_dir)?;
            let is_replaced = |old| members.contains_key(&id) && !members.contains_key(&old);
            if replaces.is_some_and(is_replaced) {
                identity::clear_replaced_node_id(&data_dir)?;
                return Ok(timeline.is_some());
            }
            Ok(timeline.is_some() && replaces.is_none())
        });
        // A panic there is already logged; the next check tries again.
        written.await.unwrap_or(Ok(false))
    }
}
