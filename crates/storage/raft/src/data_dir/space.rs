use std::{fmt, sync::Arc};

use tidings_store::RaftLog;

/// Measures the free bytes on the disk.
#[derive(Clone)]
pub struct FreeSpaceProbe(Arc<dyn Fn() -> u64 + Send + Sync>);

impl FreeSpaceProbe {
    /// Measures the free space with `read`.
    pub fn new(read: impl Fn() -> u64 + Send + Sync + 'static) -> FreeSpaceProbe {
        FreeSpaceProbe(Arc::new(read))
    }
}

impl fmt::Debug for FreeSpaceProbe {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str("FreeSpaceProbe")
    }
}

/// Free space on the disk, and how much of it is reserved.
///
/// ```text
/// free ≥ reserve    all commands are accepted
/// free < reserve    only commands that free space: retention, seals, settings; spare log segments are deleted
/// ```
#[derive(Clone)]
pub(crate) struct DiskSpace {
    log: RaftLog,
    probe: Option<FreeSpaceProbe>,
    reserve: u64,
}

impl DiskSpace {
    /// Measures the disk of `log`, or uses `probe` instead.
    pub fn new(log: RaftLog, probe: Option<FreeSpaceProbe>, reserve: u64) -> DiskSpace {
        DiskSpace {
            log,
            probe,
            reserve,
        }
    }

    /// Free bytes.
    pub fn free(&self) -> u64 {
        match &self.probe {
            Some(FreeSpaceProbe(read)) => read(),
            None => self.log.available_bytes(),
        }
    }

    /// Free bytes below which only commands that free space are accepted.
    pub fn reserve(&self) -> u64 {
        self.reserve
    }

    /// Whether the disk is close to the point at which publishers are rejected.
    pub fn is_short(&self) -> bool {
        self.free() < self.reserve.saturating_mul(2)
    }

    /// Whether less space is free than reserved.
    pub fn is_below_reserve(&self) -> bool {
        self.free() < self.reserve
    }
}
