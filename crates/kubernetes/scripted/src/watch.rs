use std::future::pending;
use std::sync::Arc;
use std::sync::atomic::{AtomicU64, Ordering};

use bytes::Bytes;
use tokio::sync::watch;
use tokio::time::{Instant, timeout_at};

use crate::cluster::{Change, Cluster, Object, push_with_version};

/// Size at which a chunk is sent.
const CHUNK_BYTES: usize = 64 << 10;
const EXPIRED: &str =
    "{\"type\":\"ERROR\",\"object\":{\"kind\":\"Status\",\"reason\":\"Expired\",\"code\":410}}\n";

/// An open watch.
pub(crate) struct Watch {
    pub(crate) cluster: watch::Receiver<Cluster>,
    pub(crate) kind: &'static str,
    pub(crate) namespace: Option<String>,
    pub(crate) labels: String,
    /// The revision that it has sent.
    pub(crate) sent: Arc<AtomicU64>,
    pub(crate) deadline: Instant,
    /// The values that the cluster had at its start. `None` after its last line, and if it is silent from the start.
    pub(crate) closings: Option<u64>,
    pub(crate) stalls: Option<u64>,
}

impl Watch {
    /// The next lines. `None` at the end.
    pub(crate) async fn next(&mut self) -> Option<Bytes> {
        loop {
            if self.stalls != Some(self.cluster.borrow_and_update().stalls) {
                return pending().await;
            }
            let lines = self.lines().filter(|_| Instant::now() < self.deadline)?;
            if !lines.is_empty() {
                return Some(lines.into());
            }
            if let Ok(Err(_)) = timeout_at(self.deadline, self.cluster.changed()).await {
                return None;
            }
        }
    }

    fn lines(&mut self) -> Option<String> {
        let cluster = self.cluster.borrow();
        self.closings.filter(|it| *it == cluster.closings)?;
        let sent = self.sent.load(Ordering::Relaxed);
        if cluster.is_expired(self.kind, sent) {
            self.closings = None;
            return Some(EXPIRED.to_owned());
        }
        let mut lines = String::new();
        if let Some(store) = cluster.kinds.get(self.kind) {
            let next = store.log.partition_point(|change| change.revision <= sent);
            for change in store.log.range(next..) {
                self.push_line(change, &mut lines);
                self.sent.store(change.revision, Ordering::Relaxed);
                if lines.len() >= CHUNK_BYTES {
                    break;
                }
            }
        }
        Some(lines)
    }

    fn push_line(&self, change: &Change, lines: &mut String) {
        let is_selected =
            |object: &&Object| object.is_selected(self.namespace.as_deref(), &self.labels);
        let (action, object) =
            match [&change.before, &change.after].map(|it| it.as_ref().filter(is_selected)) {
                [None, Some(object)] => ("ADDED", object),
                [Some(_), Some(object)] => ("MODIFIED", object),
                [Some(object), None] => ("DELETED", object),
                [None, None] if change.line.is_empty() => return,
                [None, None] => {
                    push_with_version(&change.line, change.revision, lines);
                    return lines.push('\n');
                }
            };
        lines.extend(["{\"type\":\"", action, "\",\"object\":"]);
        push_with_version(&object.text, change.revision, lines);
        lines.push_str("}\n");
    }
}
