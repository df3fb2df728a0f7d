//! Finds the other Gluster servers, whose daemons send their events here while their own glusterd is down.
//!
//! There are two sources, because each can be missing: Gluster's own list of peers, which only root can read, and the
//! members of the pool that receive Gluster's events, whose address may be in another network than Gluster's.

use std::collections::BTreeMap;
use std::fs;
use std::net::{IpAddr, ToSocketAddrs as _};
use std::path::{Path, PathBuf};
use std::time::{Duration, Instant};

use tidings_gluster::AllowedSenders;
use tidings_serf_node::Pool;
use tokio::task::spawn_blocking;
use tokio::time::sleep;

use crate::pool::gluster_members;

/// How often the sources are read.
const READ_INTERVAL: Duration = Duration::from_secs(2);
/// How often the name of a peer is resolved.
const RESOLVE_INTERVAL: Duration = Duration::from_secs(60);
/// The folder beside `glusterd.info` with a file for each peer.
// glusterfs: glusterd.h GLUSTERD_PEER_DIR_PREFIX
const PEERS_FOLDER: &str = "peers";

/// The addresses of each name, and when it was resolved.
type ResolvedNames = BTreeMap<String, (Vec<IpAddr>, Instant)>;

/// Keeps the servers in `allowed` up to date. Never returns.
pub(super) async fn follow(
    allowed: AllowedSenders,
    info_file: Option<PathBuf>,
    pool: Option<Pool>,
) {
    let folder = info_file.map(|file| file.with_file_name(PEERS_FOLDER));
    let mut peers = ResolvedNames::new();
    loop {
        let members = match &pool {
            Some(pool) => gluster_members(pool).await,
            None => Vec::new(),
        };
        if let Some(folder) = folder.clone() {
            let resolved = spawn_blocking(move || resolve(peer_names(&folder), peers));
            peers = resolved.await.unwrap_or_default();
        }
        let addresses = peers.values().flat_map(|(addresses, _)| addresses);
        allowed.set_servers(addresses.copied().chain(members));
        sleep(READ_INTERVAL).await;
    }
}

/// The host names and addresses under which Gluster knows its peers. Empty if the folder cannot be read.
fn peer_names(folder: &Path) -> Vec<String> {
    let mut names = Vec::new();
    for file in fs::read_dir(folder).into_iter().flatten().flatten() {
        let text = fs::read_to_string(file.path()).unwrap_or_default();
        let pairs = text.lines().filter_map(|line| line.split_once('='));
        // The keys are hostname1, hostname2 and so on.
        let hosts = pairs.filter(|(key, _)| key.starts_with("hostname"));
        names.extend(hosts.map(|(_, name)| name.trim().to_owned()));
    }
    names
}

/// Resolves names that are new or due. A name that cannot be resolved keeps its addresses.
fn resolve(names: Vec<String>, mut before: ResolvedNames) -> ResolvedNames {
    let resolve = |name: String| match before.remove(&name) {
        Some(known) if known.1.elapsed() < RESOLVE_INTERVAL => (name, known),
        known => {
            let addresses = match (name.as_str(), 0).to_socket_addrs() {
                Ok(found) => found.map(|address| address.ip()).collect(),
                Err(_) => known.map(|(addresses, _)| addresses).unwrap_or_default(),
            };
            (name, (addresses, Instant::now()))
        }
    };
    names.into_iter().map(resolve).collect()
}
