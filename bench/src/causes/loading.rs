//! Writes an invented cluster to a data directory. The HTTP API cannot change entries at past times, so this uses the
//! server's own storage, before an agent opens it.

use std::borrow::Cow;
use std::collections::HashSet;
use std::path::Path;
use std::time::SystemTime;

use anyhow::{Result, ensure};
use serde_json::value::RawValue;
use tidings_encoding::{Index, Limits, NewEvent, Payload, Timestamp};
use tidings_generator::{ClusterEvent, LargeCluster};
use tidings_kubernetes_follower::Effect;
use tidings_raft::{Replica, ReplicaConfig};
use tidings_timeline::{CommandGroup, EntryChange, Outcome, Stamper};

const DAY_MS: i64 = 24 * 60 * 60 * 1_000;
/// The older days end this long before the last one begins, which leaves room for the installation.
const OLDER_GAP_MS: i64 = DAY_MS / 8;
/// The size at which a group of commands is proposed.
const GROUP_BYTES: usize = 1 << 20;

/// Collects commands, and proposes them in large groups.
struct Writer<'a> {
    replica: Replica,
    group: CommandGroup,
    stamper: Stamper,
    /// Topic, namespace and key of the entries that exist.
    entries: HashSet<[&'a str; 3]>,
}

/// Stores the cluster after `older_days` copies of its day. The copies leave the state unchanged.
pub fn store(cluster: &LargeCluster, older_days: i64, data: &Path) -> Result<()> {
    let mut config = ReplicaConfig::new(data.to_owned(), 1, || Timestamp::from(SystemTime::now()));
    let retention = &mut config.settings.insert(Default::default()).retention;
    (retention.age_s, retention.bytes) = (0, 0);
    std::fs::create_dir_all(data)?;
    tokio::runtime::Runtime::new()?.block_on(async {
        let mut writer = Writer {
            replica: Replica::open(config).await?,
            group: CommandGroup::new(),
            stamper: Stamper::new("bench", "", 1),
            entries: HashSet::new(),
        };
        writer.replica.ready().await;
        for days in (1..=older_days).rev() {
            for it in &cluster.day {
                writer
                    .push(it, it.time - days * DAY_MS - OLDER_GAP_MS, Effect::Publish)
                    .await?;
            }
        }
        for it in cluster.installation.iter().chain(&cluster.day) {
            writer.push(it, it.time, it.event.effect).await?;
        }
        writer.flush().await?;
        ensure!(
            writer.replica.snapshot().await,
            "cannot save a snapshot of the state"
        );
        writer.replica.shutdown().await;
        Ok(())
    })
}

impl<'a> Writer<'a> {
    async fn push(
        &mut self,
        recorded: &'a ClusterEvent,
        time_ms: i64,
        effect: Effect,
    ) -> Result<()> {
        if self.group.bytes_len() >= GROUP_BYTES {
            self.flush().await?;
        }
        let it = &recorded.event;
        let event = NewEvent {
            topic: Cow::from(&it.topic),
            r#type: Cow::from(&it.event_type),
            key: Cow::from(&it.key),
            namespace: Cow::from(&it.namespace),
            filter_keys: Some(it.filter_keys.iter().map(Cow::from).collect()),
            id: None,
            time: None,
            node: None,
            source: Some(recorded.source.into()),
            report_key: None,
            payload: Payload::from(serde_json::from_str::<&RawValue>(&it.payload)?),
        };
        let (group, stamper, limits) = (&mut self.group, &mut self.stamper, &Limits::default());
        stamper.set_time(Timestamp::from_unix_micros(time_ms * 1_000));
        let name = [&*it.topic, &*it.namespace, &*it.key];
        let mut change = EntryChange {
            cas: None,
            event: &event,
        };
        match effect {
            Effect::Put => {
                // This condition marks the event as the creation of its entry.
                change.cas = self.entries.insert(name).then_some(Index::ZERO);
                group.put_entry(change, stamper, limits)?;
            }
            Effect::Delete if self.entries.remove(&name) => {
                group.delete_entry(change, stamper, limits)?
            }
            _ => group.publish(std::slice::from_ref(&event), stamper, limits)?,
        }
        Ok(())
    }

    async fn flush(&mut self) -> Result<()> {
        let group = std::mem::replace(&mut self.group, CommandGroup::new());
        let outcomes = self.replica.propose(group).await?;
        let rejection = outcomes
            .iter()
            .find(|it| matches!(it, Outcome::Rejected(_)));
        ensure!(
            rejection.is_none(),
            "the timeline did not store an event: {rejection:?}"
        );
        Ok(())
    }
}
