//! Decides when applied frames are written to the history's files.

use std::{
    sync::atomic::{AtomicBool, AtomicUsize, Ordering},
    time::Duration,
};

use tokio::{sync::Notify, time};

/// How long applied entries wait for further ones. Writing for each of them would delay its publisher.
const DELAY_MAX: Duration = Duration::from_millis(50);

/// Size of the frames that are written without further delay. A sync of the log waits behind such a write, so it should
/// take no longer than the server needs to prepare the next entries: about a millisecond.
const UNSAVED_BYTES_MAX: usize = 512 << 10;

/// Plans one save at a time.
#[derive(Debug, Default)]
pub(crate) struct SaveSchedule {
    is_planned: AtomicBool,
    unsaved_bytes: AtomicUsize,
    is_full: Notify,
}

impl SaveSchedule {
    /// Counts frames that the next save will write.
    pub fn add_bytes(&self, bytes: usize) {
        let before = self.unsaved_bytes.fetch_add(bytes, Ordering::Relaxed);
        if before < UNSAVED_BYTES_MAX && before + bytes >= UNSAVED_BYTES_MAX {
            self.is_full.notify_one();
        }
    }

    /// Plans a save. Returns `false` if one is planned already; otherwise the caller has to run it.
    pub fn plan(&self) -> bool {
        !self.is_planned.swap(true, Ordering::AcqRel)
    }

    /// Waits until the planned save is due.
    pub async fn wait_until_due(&self) {
        let _ = time::timeout(DELAY_MAX, self.is_full.notified()).await;
    }

    /// Call this before the save: entries that are applied from now on need another one.
    pub fn begin(&self) {
        self.unsaved_bytes.store(0, Ordering::Relaxed);
        self.is_planned.store(false, Ordering::Release);
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[tokio::test(start_paused = true)]
    async fn save_waits_unless_many_frames_have_gathered() {
        let schedule = SaveSchedule::default();
        for (bytes, delay) in [
            (1, DELAY_MAX),
            (UNSAVED_BYTES_MAX / 2, Duration::ZERO),
            (1, DELAY_MAX),
        ] {
            assert!(schedule.plan());
            (0..3).for_each(|_| schedule.add_bytes(bytes));
            assert!(!schedule.plan());
            let planned = time::Instant::now();
            schedule.wait_until_due().await;
            assert_eq!(planned.elapsed(), delay);
            schedule.begin();
        }
    }
}
