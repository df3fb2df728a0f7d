//! Flips bits on the disk of one server. It must report the damage, send no damaged data, and is then rebuilt.
//!
//! The end of the log is never damaged, because damage there looks like an incomplete write after a power failure.

use std::path::{Path, PathBuf};
use std::sync::Arc;
use std::time::Duration;

use tidings_platform::simulated::{Disk, Rng};
use tidings_raft::MemberRole;
use tokio::time::{self, Instant};

use crate::cluster::Cluster;
use crate::server::{Server, Status, Stop};
use crate::trace::note;
use crate::workload::subscriber;

/// How long a server may take to stop or to start.
const CHANGE_WAIT_MAX: Duration = Duration::from_secs(100);
/// How long a rebuilt server may take to join again before another one is damaged.
const REBUILD_WAIT_MAX: Duration = Duration::from_secs(60);
/// Interval of the checks for a condition.
const CHECK_INTERVAL: Duration = Duration::from_millis(100);
/// Errors that do not concern the data: the disk is full, or fails.
const TEMPORARY_ERRORS: [&str; 2] = ["os error 28", "os error 5)"];
/// An error about damaged files contains one of these texts.
const DAMAGE_TEXTS: [&str; 3] = ["damaged", "missing", "tidings rebuild"];

/// Flips a bit in a file of a running or stopped server, and rebuilds the server when it reports the damage.
pub(super) fn inject_fault(cluster: &Arc<Cluster>, server: Arc<Server>, mut rng: Rng) {
    let remaining = cluster.remaining_servers();
    let remains = remaining.iter().any(|other| other.name == server.name);
    if !remains || !server.was_member() || !others_are_majority(cluster, &server) {
        return;
    }
    if !cluster.begin_operation() {
        return;
    }
    let cluster = cluster.clone();
    tokio::spawn(async move {
        damage(&cluster, &server, &mut rng).await;
        cluster.end_operation();
    });
}

/// Whether the other voters are a majority, which is needed to add the rebuilt server. Voters that no longer exist
/// count as failed.
fn others_are_majority(cluster: &Cluster, server: &Server) -> bool {
    let members = cluster.members().unwrap_or_default();
    let voters = members
        .iter()
        .filter(|(_, role)| **role == MemberRole::Voter);
    let voters: Vec<u64> = voters.map(|(&id, _)| id).collect();
    let others = cluster.servers().into_iter();
    let others = others.filter(|other| other.name != server.name);
    let there: Vec<u64> = others.filter_map(|other| other.node_id()).collect();
    let left = voters.iter().filter(|id| there.contains(id)).count();
    left > voters.len() / 2
}

async fn damage(cluster: &Arc<Cluster>, server: &Arc<Server>, rng: &mut Rng) {
    let at_rest = rng.percent(50);
    if at_rest {
        server.stop([Stop::Kill, Stop::Orderly, Stop::PowerCut][rng.index_below(3)]);
        if !server.idle_within(CHANGE_WAIT_MAX).await {
            return;
        }
    }
    let flipped = flip(&server.disk(), rng);
    note!(
        cluster.trace,
        "nemesis: a bit flips at {}, at rest: {at_rest}: {flipped:?}",
        server.name
    );
    if at_rest {
        server.start();
    }
    if flipped.is_none() {
        return;
    }
    if rng.percent(50) && !at_rest {
        subscriber::read_history(cluster, server).await;
    }
    let patience = Instant::now() + Duration::from_millis(rng.within(500..15_000));
    let mut found = None;
    while found.is_none() && Instant::now() < patience {
        time::sleep(CHECK_INTERVAL).await;
        found = start_error(server);
    }
    if found.is_none() {
        // A start reads all files.
        server.stop(Stop::Kill);
        server.idle_within(CHANGE_WAIT_MAX).await;
        let give_up = Instant::now() + CHANGE_WAIT_MAX;
        while found.is_none() && server.access().is_none() && Instant::now() < give_up {
            found = start_error(server);
            time::sleep(CHECK_INTERVAL).await;
        }
    }
    let Some(reason) = found else {
        note!(
            cluster.trace,
            "nemesis: {} has not noticed the flipped bit",
            server.name
        );
        return;
    };
    if !DAMAGE_TEXTS.iter().any(|word| reason.contains(word)) {
        let what = format!(
            "the error of {} does not name the damage: {reason}",
            server.name
        );
        cluster.evidence().report_violation("damage", what);
    }
    time::sleep(Duration::from_millis(rng.within(0..5_000))).await;
    rebuild(cluster, server).await;
}

/// Whether an error is temporary, because the disk is full or has just failed.
fn is_temporary(reason: &str) -> bool {
    TEMPORARY_ERRORS.iter().any(|error| reason.contains(error))
}

/// Why the server does not start. Starts it if it has stopped, or if the error is temporary.
fn start_error(server: &Arc<Server>) -> Option<String> {
    match server.status() {
        Status::FailedToStart(reason) if !is_temporary(&reason) => Some(reason),
        Status::FailedToStart(_) | Status::Down => {
            server.start();
            None
        }
        Status::Starting | Status::Up | Status::Stopping => None,
    }
}

async fn rebuild(cluster: &Arc<Cluster>, server: &Arc<Server>) {
    // Another task may have started it again.
    if !server.idle_within(CHANGE_WAIT_MAX).await {
        return;
    }
    let give_up = Instant::now() + CHANGE_WAIT_MAX;
    let mut was_tried = false;
    let rebuilt = loop {
        match server.rebuild() {
            Err(what) if is_temporary(&what) && Instant::now() < give_up => {
                was_tried = true;
                time::sleep(CHECK_INTERVAL).await;
            }
            // The previous attempt had already moved the files.
            Err(what) if was_tried && what.contains("nothing to set aside") => break Ok(()),
            rebuilt => break rebuilt,
        }
    };
    if let Err(what) = rebuilt {
        let what = format!("cannot rebuild {}: {what}", server.name);
        cluster.evidence().report_violation("damage", what);
        return;
    }
    server.start();
    let give_up = Instant::now() + REBUILD_WAIT_MAX;
    while Instant::now() < give_up {
        let members = cluster.members().unwrap_or_default();
        if server.node_id().is_some_and(|id| members.contains_key(&id)) {
            return;
        }
        start_error(server);
        time::sleep(CHECK_INTERVAL).await;
    }
}

/// Flips a bit in a random file of the data. Returns the file and the position, or `None` if there is no such file.
fn flip(disk: &Disk, rng: &mut Rng) -> Option<(PathBuf, u64)> {
    let (folder, kind) = [
        ("history", "ndjson"),
        ("history", "idx"),
        ("raft", "log"),
        ("snapshots", "snap"),
        ("raft", ""),
    ][rng.index_below(5)];
    let mut files = disk.files_below(&Path::new("/disk/data").join(folder));
    files.retain(|path| match kind {
        "" => path.file_name().is_some_and(|name| name == "vote"),
        "ndjson" => path.extension().is_some_and(|is| is == kind || is == "zst"),
        _ => path.extension().is_some_and(|is| is == kind) && !is_spare(path),
    });
    // The newest segment is still being written.
    if kind == "ndjson" || kind == "idx" || kind == "log" {
        files.pop();
    }
    if files.is_empty() {
        return None;
    }
    let path = Path::new("/disk").join(files.swap_remove(rng.index_below(files.len())));
    let place = rng.next_u64();
    disk.flip_bit(&path, place).then_some((path, place))
}

fn is_spare(path: &Path) -> bool {
    let name = path.file_name().unwrap_or_default();
    name.to_string_lossy().starts_with("spare")
}
