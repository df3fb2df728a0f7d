//! The tiers of the history: compressed segments, and an archive in a bucket that fails in several ways.

mod bucket;

use std::time::Duration;

use tidings_platform::simulated::Rng;

pub(crate) use self::bucket::{BucketFaults, Storage};

/// Which tiers the servers of a run use.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct Tiers {
    /// Size of the newest lines that stay plain; `None` if the servers do not compress.
    pub plain_bytes: Option<u64>,
    /// The archive, if there is one.
    pub archive: Option<PlannedArchive>,
}

/// The settings of the archive.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct PlannedArchive {
    /// Age at which a segment is sealed.
    pub seal_after: Duration,
    /// Size limit of the history on each disk.
    pub local_bytes_max: Option<u64>,
    /// Size limit of the archive.
    pub retention_bytes: Option<u64>,
    /// Size limit of each server's cache.
    pub cache_bytes: u64,
}

impl Tiers {
    /// The tiers of a seed. Their randomness is independent of the rest of the scenario.
    #[must_use]
    pub fn of(seed: u64) -> Self {
        let mut rng = Rng::new(seed ^ 0x7469_6572_7321);
        let plain_bytes = rng.percent(50).then(|| rng.within(0..64) << 10);
        let archive = rng.percent(50).then(|| PlannedArchive {
            seal_after: Duration::from_secs(rng.within(2..30)),
            local_bytes_max: rng.percent(85).then(|| 1 << rng.within(0..18)),
            retention_bytes: rng.percent(25).then(|| rng.within(8..64) << 10),
            cache_bytes: [0, 1 << 20][rng.index_below(2)],
        });
        Self {
            plain_bytes,
            archive,
        }
    }
}
