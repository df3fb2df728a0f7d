//! The options that select one timeline in the archive.

use std::path::PathBuf;
use std::sync::Arc;

use clap::Args;
use tidings_agent::Config;
use tidings_archive::{Bucket, names};
use tidings_backup::{SnapshotSecret, only_timeline};
use tidings_timeline::TimelineId;

use crate::options::archive_location::ArchiveLocation;
use crate::options::snapshot_key::read_snapshot_key;

#[derive(Args, Debug)]
pub struct Selection {
    #[command(flatten)]
    location: ArchiveLocation,
    /// The timeline; needed if the archive has several
    #[arg(long, value_name = "ID", value_parser = parse_timeline)]
    timeline: Option<TimelineId>,
    /// Key of encrypted snapshots [env: TIDINGS_SNAPSHOT_KEY_FILE] [default: archive.snapshot_key_file]
    #[arg(long, value_name = "FILE")]
    key_file: Option<PathBuf>,
}

/// A timeline that the archive has.
pub struct Selected {
    pub config: Config,
    pub bucket: Arc<dyn Bucket>,
    pub timeline: TimelineId,
    pub secret: Option<SnapshotSecret>,
}

impl Selected {
    /// Whether the configuration lets the leader delete old segments.
    pub fn has_retention(&self) -> bool {
        let archive = &self.config.archive;
        archive.retention_age.is_some() || archive.retention_bytes.is_some()
    }
}

impl Selection {
    /// `uses_key` is false if no snapshot is read, so that a lost file with a key does not matter.
    pub fn open(&self, uses_key: bool) -> anyhow::Result<Selected> {
        let (config, bucket) = self.location.open()?;
        let mut secret = None;
        if uses_key {
            secret = match read_snapshot_key(self.key_file.as_deref())? {
                None => read_snapshot_key(config.archive.snapshot_key_file.as_deref())?,
                given => given,
            };
        }
        Ok(Selected {
            timeline: only_timeline(&*bucket, self.timeline)?,
            config,
            bucket,
            secret,
        })
    }
}

pub fn parse_timeline(text: &str) -> Result<TimelineId, &'static str> {
    names::timeline_of_folder(text)
        .ok_or("expected 26 characters, as `tidings archive list` prints")
}
