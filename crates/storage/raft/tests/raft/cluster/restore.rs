use std::{
    collections::BTreeMap,
    future::poll_fn,
    sync::{
        Arc,
        atomic::{AtomicBool, Ordering},
    },
    task::Poll,
    time::Duration,
};

use tidings_encoding::{Limits, NewEvent};
use tidings_raft::{Replica, RestoreScope, SaveHistory};
use tidings_timeline::{CommandGroup, EntryChange, Stamper};
use tokio::time;

use crate::cluster::support::{Cluster, history, in_time, propose, publish_one, until};

/// Larger than the state in these tests.
const STATE_BYTES_MAX: u64 = 256 << 20;
/// Enough, with [`PAYLOAD_BYTES`] each, for a restore of several dozen groups.
const ENTRIES: usize = 600;
const PAYLOAD_BYTES: usize = 8 << 10;

async fn put(replica: &Replica, keys: impl Iterator<Item = usize>, value: &str) {
    let mut stamper = Stamper::new("n", "test", 7);
    let text = value.repeat(PAYLOAD_BYTES / value.len());
    let mut keys = keys.peekable();
    while keys.peek().is_some() {
        let mut group = CommandGroup::new();
        for key in keys.by_ref().take(50) {
            let json = format!(
                r#"{{"Topic":"Node","Type":"Changed","Key":"k{key}","Payload":{{"value":"{text}"}}}}"#
            );
            let event = NewEvent::parse(json.as_bytes()).unwrap();
            let change = EntryChange {
                cas: None,
                event: &event,
            };
            group
                .put_entry(change, &mut stamper, &Limits::default())
                .unwrap();
        }
        propose(replica, || group.clone()).await;
    }
}

/// Returns the payload of each entry.
fn entries(replica: &Replica) -> BTreeMap<String, Vec<u8>> {
    let view = replica.state();
    view.entries()
        .map(|entry| {
            let line = entry.line();
            let at = line.windows(9).position(|part| part == b"\"Payload\"");
            (
                entry.name.key.to_string(),
                line[at.unwrap_or_default()..].to_vec(),
            )
        })
        .collect()
}

/// G1, G3: a restore through one server has the same result on all servers, although events are published
/// meanwhile and the leader changes several times, once because it crashes.
#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
#[ignore = "not quick"]
async fn g1_restore_survives_leader_changes_on_all_servers() {
    let mut cluster = Cluster::of_three().await;
    let leader = cluster.leader().await;
    put(&cluster.replicas[leader], 0..ENTRIES, "before").await;
    let mut file = Vec::new();
    let saved = cluster.replicas[leader].snapshot_save(&mut file, SaveHistory::Included);
    let saved = in_time("a snapshot", saved).await.unwrap();
    let before = entries(&cluster.replicas[leader]);
    // Change all entries, and add the same number of new ones.
    put(&cluster.replicas[leader], 0..2 * ENTRIES, "after!").await;

    let coordinator = cluster.replicas[(leader + 1) % 3].clone();
    let newest = coordinator.state().index;
    let done = Arc::new(AtomicBool::new(false));
    let publishing = tokio::spawn({
        let (replica, done) = (coordinator.clone(), done.clone());
        async move {
            let mut published = 0;
            while !done.load(Ordering::SeqCst) {
                publish_one(&replica, &format!("p{published}")).await;
                published += 1;
            }
            published
        }
    });
    let mut restoring = Box::pin({
        let coordinator = coordinator.clone();
        async move {
            let scope = RestoreScope::OwnTimeline;
            coordinator
                .snapshot_restore(&file[..], scope, STATE_BYTES_MAX)
                .await
        }
    });
    let begun = newest.get() + 100;
    // The restore proposes its next group only when it is polled, so it cannot finish while this thread is stalled.
    let started = poll_fn(|context| {
        if let Poll::Ready(result) = restoring.as_mut().poll(context) {
            panic!("too fast to interrupt: {:?}", result.err());
        }
        match coordinator.state().index.get() > begun {
            true => Poll::Ready(()),
            false => Poll::Pending,
        }
    });
    in_time("the restore has started", started).await;
    let old_leader = cluster.replicas.remove(leader);
    drop(old_leader);
    let restoring = tokio::spawn(restoring);
    let mut changes = 0;
    while changes < 3 && !restoring.is_finished() {
        let leads = cluster.replicas.iter().find(|replica| replica.is_leader());
        if let Some(leads) = leads
            && leads.transfer_leader(None).await.is_ok()
        {
            changes += 1;
            let reached = coordinator.state().index.get() + 100;
            until("the restore continues", || {
                restoring.is_finished() || coordinator.state().index.get() > reached
            })
            .await;
        }
        time::sleep(Duration::from_millis(5)).await;
    }
    let restored = in_time("the restore", restoring).await.unwrap().unwrap();
    done.store(true, Ordering::SeqCst);
    let published = in_time("the publisher", publishing).await.unwrap();

    assert_eq!(restored.snapshot, saved);
    assert!(restored.index.get() > newest.get() + 2 * ENTRIES as u64);
    assert!(restored.removed <= ENTRIES as u64 && restored.written <= ENTRIES as u64);
    let server = cluster.servers.remove(leader);
    cluster.addresses.remove(leader);
    until("the directory is unlocked", || {
        tidings_store::DataDir::open(&server.data_dir()).is_ok()
    })
    .await;
    let (replica, address) = server.start(3, &cluster.addresses).await;
    cluster.add(server, replica, address);
    in_time("it has rejoined", cluster.replicas[2].ready()).await;
    cluster.check_identical_histories().await;
    for replica in &cluster.replicas {
        assert!(entries(replica) == before, "the saved entries are restored");
    }
    // All servers have the same history, so one is enough.
    let files = history(&cluster.servers[0]);
    let text: String = files
        .iter()
        .map(|(_, bytes)| String::from_utf8_lossy(bytes))
        .collect();
    let keys: Vec<&str> = text
        .split(r#""Key":"p"#)
        .skip(1)
        .filter_map(|rest| rest.split('"').next())
        .collect();
    let expected: Vec<String> = (0..published).map(|n| n.to_string()).collect();
    assert_eq!(keys, expected, "each event once and in order");
    let restore_events = text.matches(r#""Type":"StateRestored""#).count();
    assert_eq!(restore_events, 1, "one event reports the restore");
    cluster.shutdown().await;
}
