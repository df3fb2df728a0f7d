use std::fs::File;
use std::io;
use std::os::unix::fs::MetadataExt as _;
use std::path::Path;
use std::sync::Arc;
use std::time::Instant;

use super::growth::Growth;
use crate::direct::gap::{Loss, LossReason};
use crate::log_files::open_log_file;

/// A log file, and how far it was shipped.
pub(super) struct Tail {
    pub(super) path: Arc<Path>,
    /// An open file stays readable after Nomad has deleted it.
    pub(super) file: Option<File>,
    /// `None` if this process has not opened the file.
    pub(super) inode: Option<u64>,
    pub(super) growth: Growth,
    /// Whether the journal has this growth.
    pub(super) is_saved: bool,
    /// Where the next read begins.
    pub(super) position: u64,
    /// How far the target has accepted the lines.
    pub(super) accepted: u64,
    /// How far the target may have received them.
    pub(super) sent: u64,
    pub(super) deleted_at: Option<Instant>,
}

impl Tail {
    pub(super) fn new(path: Arc<Path>, growth: Growth, accepted: u64) -> Tail {
        Tail {
            path,
            file: None,
            inode: None,
            sent: growth.length(),
            growth,
            is_saved: false,
            position: accepted,
            accepted,
            deleted_at: None,
        }
    }

    pub(super) fn open(&mut self) -> io::Result<()> {
        let file = open_log_file(&self.path)?;
        self.inode = Some(file.metadata()?.ino());
        self.file = Some(file);
        Ok(())
    }

    /// The growth, for a change that must be saved.
    pub(super) fn growth_mut(&mut self) -> &mut Growth {
        self.is_saved = false;
        &mut self.growth
    }

    /// Known bytes that the target has not accepted.
    pub(super) fn pending_bytes(&self) -> u64 {
        self.growth.length().saturating_sub(self.accepted)
    }

    /// The loss of the pending bytes.
    pub(super) fn loss(&self, reason: LossReason) -> Loss {
        let millis = |nanos: u64| nanos / 1_000_000;
        Loss {
            reason,
            files: 1,
            bytes: self.pending_bytes(),
            is_exact: true,
            from: Some(millis(self.growth.time_before(self.accepted))).filter(|it| *it > 0),
            to: millis(self.growth.last_time()) + 1,
        }
    }
}
