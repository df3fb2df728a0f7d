//! Notices event streams that Nomad has ended without closing their connection.
//!
//! Nomad 1.11.3 does that after a changed policy, a buffer overrun or a restore. The missing heartbeat reveals it only
//! after half a minute, in which the buffer may overrun.

use std::time::Duration;

use futures_util::future::join_all;
use serde::Deserialize;
use serde::de::IgnoredAny;
use tidings_nomad_client::{Client, Message, Query};
use tidings_pacing::Backoff;
use tokio::time::{Instant, sleep, timeout};

use crate::coverage::{Coverage, Subscription};
use crate::listing::{AclAccess, acl_access};

/// Interval of the checks. A working stream delivers a change within this time.
const CHECK_INTERVAL: Duration = Duration::from_secs(2);
/// Longest pause after a second stream had no newer frame either. It doubles up to this, because Nomad logs an error for
/// each closed stream, and changes that the token cannot read may be frequent.
const PROBE_PAUSE_MAX: Duration = Duration::from_secs(600);

/// A policy of the token.
#[derive(PartialEq, Eq, Deserialize)]
#[serde(rename_all = "PascalCase")]
struct Policy {
    name: String,
    modify_index: u64,
}

/// Watches open streams.
pub(crate) struct StallWatch<'a> {
    pub client: &'a Client,
    pub coverage: &'a Coverage,
    /// The highest index that the streams have delivered. `u64::MAX` while they wait for the follower.
    pub delivered: &'a (dyn Fn() -> u64 + Sync),
}

impl StallWatch<'_> {
    /// Waits until the streams have probably ended.
    pub(crate) async fn stalled(&self) {
        tokio::select! {
            () = self.policies_changed() => {}
            () = self.frames_withheld() => {}
        }
    }

    async fn policies_changed(&self) {
        // For a management token, Nomad would list all policies.
        if !matches!(acl_access(self.client).await, Ok(AclAccess::Partial)) {
            return std::future::pending().await;
        }
        let (query, mut first) = (Query::default(), None);
        loop {
            let listed = self.client.list::<Policy>("/v1/acl/policies", &query).await;
            let policies = match listed {
                Ok((policies, _)) => Some(policies),
                Err(error) => error.is_refusal().then(Vec::new),
            };
            match (&first, policies) {
                (Some(first), Some(now)) if *first != now => return,
                (None, now) => first = now,
                _ => {}
            }
            sleep(CHECK_INTERVAL).await;
        }
    }

    async fn frames_withheld(&self) {
        let (mut previous, mut checked) = (0, 0);
        let mut pause = Backoff::new(CHECK_INTERVAL * 2, PROBE_PAUSE_MAX);
        let mut probe_at = Instant::now();
        loop {
            let newest = self.evaluations_index().await.unwrap_or(previous);
            if std::mem::replace(&mut previous, newest) > newest {
                // Nomad was restored from a snapshot.
                return;
            }
            sleep(CHECK_INTERVAL).await;
            let delivered = (self.delivered)();
            if newest <= delivered.max(checked) || Instant::now() < probe_at {
                continue;
            }
            let mut probes = Vec::new();
            for subscription in &self.coverage.subscriptions {
                probes.push(self.next_index(subscription, delivered + 1));
            }
            let available = join_all(probes).await.into_iter().flatten().max();
            sleep(CHECK_INTERVAL).await;
            if available > Some((self.delivered)()) {
                return;
            }
            checked = newest;
            probe_at = Instant::now() + pause.next_delay();
        }
    }

    /// The index of the latest change of any evaluation. Most changes in a cluster cause one.
    async fn evaluations_index(&self) -> Option<u64> {
        let namespace = &self.coverage.subscriptions.last()?.namespace;
        // Only the index matters, so the prefix selects next to nothing.
        let query = Query::default().with("namespace", namespace);
        let query = query.with("prefix", "00000000");
        let listed = self.client.list::<IgnoredAny>("/v1/evaluations", &query);
        listed.await.ok().map(|(_, index)| index)
    }

    /// The index of the first frame that a new stream from `index` sends.
    async fn next_index(&self, subscription: &Subscription, index: u64) -> Option<u64> {
        let query = subscription.query(index);
        let mut stream = self.client.accepted_events(&query).await.ok()?;
        loop {
            if let Message::Frame(frame) =
                timeout(CHECK_INTERVAL, stream.next()).await.ok()?.ok()??
            {
                return Some(frame.index);
            }
        }
    }
}
