//! Servers with damaged files: they stop with an error, and after `tidings rebuild` copy their data from the others.

use std::fs::OpenOptions;
use std::os::unix::fs::FileExt as _;
use std::path::{Path, PathBuf};

use serde_json::Value;

use crate::real_agent::cluster::{Cluster, history};
use crate::real_agent::{Agent, describe, event_lines, eventually, keeps_owner, output, tidings};

/// Small segments, and the smallest log that triggers a snapshot.
const SMALL: &str = "[store]\nsegment_bytes = \"1MiB\"\nsnapshot_log_bytes = \"1MiB\"\n";
/// Number of events, which fill several segments.
const LINES: u64 = 900;

/// The events are large, because a few large ones need far less processor time than many small ones.
fn large_event_lines() -> String {
    let padding = "x".repeat(5000);
    event_lines(1..=LINES).replace(r#"{"n":"#, &format!(r#"{{"padding":"{padding}","n":"#))
}

fn flip_bit(file: &Path, at: u64) {
    let open = OpenOptions::new().read(true).write(true).open(file);
    let open = open.unwrap();
    let mut byte = [0];
    open.read_exact_at(&mut byte, at).unwrap();
    open.write_all_at(&[byte[0] ^ 1], at).unwrap();
}

/// The files of a folder with this ending, sorted by name.
fn files(folder: &Path, ending: &str) -> Vec<PathBuf> {
    let mut files: Vec<PathBuf> = std::fs::read_dir(folder)
        .unwrap()
        .map(|entry| entry.unwrap().path())
        .filter(|path| path.to_string_lossy().ends_with(ending))
        .collect();
    files.sort();
    files
}

fn servers(agent: &Agent) -> Vec<Value> {
    let text = agent.ok(&["server", "list", "--output", "json"]);
    let list: Value = serde_json::from_str(&text).unwrap();
    list["Servers"].as_array().unwrap().clone()
}

fn id_of(agent: &Agent, name: &str) -> Option<String> {
    let servers = servers(agent);
    let server = servers.iter().find(|server| server["Name"] == name)?;
    Some(server["Id"].as_str().unwrap().to_owned())
}

/// A cluster with some data, one of whose Raft followers is stopped.
struct DamagedServer {
    cluster: Cluster,
    name: &'static str,
    http: String,
    peer: String,
    data_dir: PathBuf,
    id: String,
}

impl DamagedServer {
    fn stop_one() -> DamagedServer {
        let mut cluster = Cluster::of_three_with(SMALL);
        let lines = large_event_lines();
        let printed = cluster.servers[0].run_with_input(&["publish", "--ndjson", "-"], &lines);
        assert!(printed.status.success(), "{}", describe(&printed));
        cluster.servers[0].ok(&["state", "put", "Config", "limits", r#"{"max":7}"#]);
        cluster.check_one_history();
        let leader = cluster.servers[cluster.leader()].status();
        let follows = |name: &&str| leader["Node"] != **name;
        let name = ["s1", "s2", "s3"].into_iter().find(follows).unwrap();
        let id = id_of(&cluster.servers[0], name).unwrap();
        let stopped = cluster.take(name);
        stopped.wait_for_first_index();
        let (http, peer) = (stopped.address.clone(), stopped.peer.clone().unwrap());
        let data_dir = stopped.data_dir().to_owned();
        stopped.stop();
        assert!(history(&data_dir).len() > 2, "some segments are sealed");
        DamagedServer {
            cluster,
            name,
            http,
            peer,
            data_dir,
            id,
        }
    }

    /// Starts the server, waits until it fails at its start or later, and returns its log.
    fn start_until_failure(&mut self) -> String {
        let known: Vec<String> = self
            .cluster
            .servers
            .iter()
            .filter_map(|s| s.peer.clone())
            .collect();
        let mut flags = vec!["--server", "--node", self.name];
        flags.extend(["--http", &self.http, "--peer", &self.peer]);
        for peer in &known {
            flags.extend(["--join", peer]);
        }
        loop {
            match Agent::spawn(&self.data_dir, &flags) {
                Ok(server) => return server.wait_for_failure(),
                Err(printed) if printed.contains("cannot listen on") => {}
                Err(printed) => return printed,
            }
        }
    }

    /// Rebuilds and restarts the server, and checks that it has the same data as the others.
    fn rebuild_and_verify(mut self) {
        let healthy = &self.cluster.servers[0];
        healthy.ok(&["publish", "Deploy", "Done", "--key", "meanwhile"]);
        let verified = output(tidings().args(["verify", "--data-dir"]).arg(&self.data_dir));
        assert_eq!(verified.status.code(), Some(1), "{}", describe(&verified));
        let mut rebuild = tidings();
        rebuild.args(["rebuild", "--data-dir"]).arg(&self.data_dir);
        let rebuilt = keeps_owner(&self.data_dir, || output(&mut rebuild));
        let printed = describe(&rebuilt);
        assert!(
            printed.contains(&format!("will replace server {}", self.id)),
            "{printed}"
        );
        assert!(
            printed.contains("next: start the agent as before"),
            "{printed}"
        );
        let aside = files(&self.data_dir, "");
        let aside = aside.iter().find(|path| {
            path.file_name()
                .unwrap()
                .to_string_lossy()
                .starts_with("damaged-")
        });
        assert!(aside.unwrap().join("history").exists());

        self.cluster.start_again(self.name, &self.http, &self.peer);
        self.cluster.server(self.name).wait_until_ready();
        for server in &self.cluster.servers {
            eventually("it to replace the old server with a vote", || {
                let servers = servers(server);
                let it = servers.iter().find(|server| server["Name"] == self.name)?;
                (servers.len() == 3 && it["Role"] == "voter" && it["Id"] != self.id).then_some(())
            });
        }
        let back = self.cluster.server(self.name);
        back.ok(&["publish", "Deploy", "Done", "--key", "back"]);
        let got = back.ok(&["state", "get", "Config", "limits"]);
        assert!(got.contains('7'), "{got}");
        self.cluster.check_one_history();
        let newest = LINES + 3;
        let verified = self.cluster.server(self.name).ok(&["verify", "--cluster"]);
        let alike = format!("ok: 3 servers have the same frames 1 to {newest}");
        assert!(verified.contains(&alike), "{verified}");
        let stopped = self.cluster.take(self.name);
        stopped.stop();
        let verified = output(tidings().args(["verify", "--data-dir"]).arg(&self.data_dir));
        assert!(verified.status.success(), "{}", describe(&verified));
    }
}

/// G1, G2: a changed byte in a sealed segment is detected when the line is read.
#[test]
#[ignore = "not quick"]
fn g1_server_with_damaged_segment_is_rebuilt_from_peers() {
    let mut damaged = DamagedServer::stop_one();
    let (name, bytes) = history(&damaged.data_dir).remove(0);
    flip_bit(
        &damaged.data_dir.join("history").join(name),
        bytes.len() as u64 / 2,
    );
    // At its start, a server only checks the newest segment.
    damaged
        .cluster
        .start_again(damaged.name, &damaged.http, &damaged.peer);
    damaged.cluster.server(damaged.name).wait_until_ready();
    let found = damaged.cluster.servers[0].run(&["verify", "--cluster"]);
    assert_eq!(found.status.code(), Some(1), "{}", describe(&found));
    let printed = damaged.cluster.take(damaged.name).wait_for_failure();
    assert!(printed.contains("tidings rebuild --data-dir"), "{printed}");
    assert!(damaged.data_dir.join("damaged").exists());
    // It does not start again before it is rebuilt.
    let printed = damaged.start_until_failure();
    assert!(printed.contains("tidings rebuild --data-dir"), "{printed}");
    damaged.rebuild_and_verify();
}

/// G2: a server does not start with damage in the middle of its log, where a crash cannot be the cause.
#[test]
#[ignore = "not quick"]
fn g2_server_with_damaged_log_is_rebuilt_from_peers() {
    let mut damaged = DamagedServer::stop_one();
    let log = files(&damaged.data_dir.join("raft"), ".log").remove(0);
    let bytes = std::fs::read(&log).unwrap();
    // Valid records follow the damaged one, so this is not the torn end of a crash.
    let written = bytes.iter().rposition(|&byte| byte != 0).unwrap() as u64;
    flip_bit(&log, written / 2);
    let printed = damaged.start_until_failure();
    assert!(printed.contains("tidings rebuild"), "{printed}");
    assert!(
        printed.contains(log.file_name().unwrap().to_str().unwrap()),
        "{printed}"
    );
    damaged.rebuild_and_verify();
}

/// G2: a server does not start if both snapshots are damaged, because the log before them is deleted.
#[test]
#[ignore = "not quick"]
fn g2_server_with_damaged_snapshots_is_rebuilt_from_peers() {
    let mut damaged = DamagedServer::stop_one();
    let snapshots = files(&damaged.data_dir.join("snapshots"), ".snap");
    assert!(!snapshots.is_empty(), "there is a snapshot");
    for snapshot in &snapshots {
        let bytes = std::fs::metadata(snapshot).unwrap().len();
        flip_bit(snapshot, bytes / 2);
    }
    let printed = damaged.start_until_failure();
    assert!(printed.contains("tidings rebuild"), "{printed}");
    damaged.rebuild_and_verify();
}
