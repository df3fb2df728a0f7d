//! Limits the memory of bodies whose signatures are not verified yet.
//!
//! A signature can be verified only after the whole body has arrived, so strangers can start uploads and never finish
//! them. Refusing new bodies would lock out the real sender. Instead, the uploads that cost most are cancelled.

use std::cmp::Reverse;
use std::collections::HashMap;
use std::net::IpAddr;
use std::sync::Arc;

use parking_lot::Mutex;
use tidings_api_types::inboxes::INBOX_BODY_BYTES_MAX;
use tokio::sync::Notify;
use tokio::time::Instant;

/// The least budget. One stranger's body always leaves room for the largest one of a sender.
const UNVERIFIED_BYTES_MIN: usize = 2 * INBOX_BODY_BYTES_MAX;

/// The requests to inboxes that are not authenticated yet.
#[derive(Default)]
pub(crate) struct UnverifiedBodies(Mutex<Uploads>);

#[derive(Default)]
struct Uploads {
    by_number: HashMap<u64, Share>,
    next_number: u64,
    bytes: usize,
}

struct Share {
    address: Option<IpAddr>,
    started: Instant,
    bytes: usize,
    cancel: Arc<Notify>,
}

/// One of these requests. Dropping it frees its share.
pub(crate) struct Upload<'a> {
    all: &'a UnverifiedBodies,
    number: u64,
    budget: usize,
    cancel: Arc<Notify>,
}

impl UnverifiedBodies {
    /// Adds a request. All of them together may use half of `buffered_bytes`, in addition to it.
    pub(crate) fn begin(&self, address: Option<IpAddr>, buffered_bytes: u64) -> Upload<'_> {
        let cancel = Arc::new(Notify::new());
        let share = Share {
            address,
            started: Instant::now(),
            bytes: 0,
            cancel: Arc::clone(&cancel),
        };
        let mut uploads = self.0.lock();
        let number = uploads.next_number;
        uploads.next_number += 1;
        uploads.by_number.insert(number, share);
        let half = usize::try_from(buffered_bytes / 2).unwrap_or(usize::MAX);
        Upload {
            all: self,
            number,
            budget: half.max(UNVERIFIED_BYTES_MIN),
            cancel,
        }
    }
}

impl Uploads {
    fn remove(&mut self, number: u64) -> Option<Share> {
        let share = self.by_number.remove(&number)?;
        self.bytes -= share.bytes;
        Some(share)
    }

    /// Cancels uploads until the others have at most `bytes_max`. The cost of one is the product of its size, its age,
    /// and the number of uploads from its address; a real sender has few, and finishes them quickly.
    fn cancel_down_to(&mut self, bytes_max: usize) {
        let mut counts = HashMap::<_, u128>::new();
        for share in self.by_number.values() {
            *counts.entry(share.address).or_default() += 1;
        }
        let now = Instant::now();
        let cost = |it: &Share| {
            it.bytes as u128 * ((now - it.started).as_micros() + 1) * counts[&it.address]
        };
        let costs = self
            .by_number
            .iter()
            .map(|(number, it)| (Reverse(cost(it)), *number));
        let mut costs: Vec<_> = costs.collect();
        costs.sort_unstable();
        for (_, number) in costs {
            if self.bytes > bytes_max
                && let Some(share) = self.remove(number)
            {
                share.cancel.notify_one();
            }
        }
    }
}

impl Upload<'_> {
    /// Sets how many bytes have arrived. That can cancel any upload, also this one.
    pub(crate) fn set_bytes(&self, bytes: usize) {
        let mut uploads = self.all.0.lock();
        let Some(share) = uploads.by_number.get_mut(&self.number) else {
            return;
        };
        let before = std::mem::replace(&mut share.bytes, bytes);
        uploads.bytes = uploads.bytes - before + bytes;
        if uploads.bytes > self.budget {
            // With some room, the next bytes do not sort all uploads again.
            uploads.cancel_down_to(self.budget - self.budget / 8);
        }
    }

    /// Completes when the upload is cancelled. The caller must then drop its body.
    pub(crate) async fn cancelled(&self) {
        self.cancel.notified().await;
    }
}

impl Drop for Upload<'_> {
    fn drop(&mut self) {
        self.all.0.lock().remove(self.number);
    }
}

#[cfg(test)]
mod tests {
    use std::net::Ipv4Addr;
    use std::time::Duration;

    use futures_util::FutureExt as _;

    use super::*;

    #[tokio::test(start_paused = true)]
    async fn largest_body_of_a_sender_outlasts_old_uploads_and_many_from_one_address() {
        for (addresses, age_s) in [(1, 0), (100, 100)] {
            let all = UnverifiedBodies::default();
            let begin = |address: u32, bytes| {
                let upload = all.begin(Some(Ipv4Addr::from(address).into()), 0);
                upload.set_bytes(bytes);
                upload
            };
            let strangers = (0..100).map(|it| begin(it % addresses, UNVERIFIED_BYTES_MIN / 100));
            let strangers: Vec<_> = strangers.collect();
            tokio::time::advance(Duration::from_secs(age_s)).await;
            let sender = begin(1_000, 1);
            tokio::time::advance(Duration::from_secs(1)).await;
            sender.set_bytes(INBOX_BODY_BYTES_MAX);

            let is_cancelled = |it: &&Upload<'_>| it.cancelled().now_or_never().is_some();
            assert!(!is_cancelled(&&sender));
            assert_eq!(strangers.iter().filter(is_cancelled).count(), 63);
            drop((strangers, sender));
            assert_eq!(all.0.lock().bytes, 0);
        }
    }
}
