//! `tidings archive verify` and `restore` report what is lost, and check the right timeline.

use std::fs;

use serde_json::Value;

use super::fixture::{
    FREQUENT_SNAPSHOTS, Site, archive_segment, assert_fails, await_archive, put, timeline,
};
use crate::real_agent::{Agent, eventually};
use crate::snapshot::{newest, text};

#[test]
#[ignore = "not quick"]
fn deleted_oldest_and_newest_segments_are_faults_despite_a_retention() {
    let site = Site::new();
    let agent = site.start("s1", "retention_age = \"730d\"\n");
    (0..3).for_each(|_| archive_segment(&agent));
    let id = timeline(&agent);
    eventually("the manifest to have the newest frame", || {
        let json = fs::read(site.path("bucket").join(&id).join("timeline.json")).ok()?;
        (serde_json::from_slice::<Value>(&json).ok()?["Newest"] == 300).then_some(())
    });
    let (objects, manifests) = (site.objects(&id, "events"), site.objects(&id, "manifests"));
    for place in [0, 2] {
        fs::remove_file(&objects[place]).unwrap();
        fs::remove_file(&manifests[place]).unwrap();
    }
    for command in [
        &["archive", "verify"][..],
        &["archive", "verify", "--quick"],
        &["archive", "restore", "--dry-run"],
        &["archive", "restore", "--dry-run", "--without-snapshot"],
    ] {
        let lost = ["(frames 1 to 100)", "lifecycle", "(frames 201 to 300)"];
        assert_fails(&site.run(command), &lost);
    }
}

#[test]
#[ignore = "not quick"]
fn verify_checks_the_timeline_of_the_data_directory_after_a_trial_restore() {
    let site = Site::new();
    let (config, data_dir) = (site.path("tidings.toml"), site.path("s1"));
    site.configure(&format!("[node]\ndata_dir = {:?}\n", text(&data_dir)));
    // Without peers.
    let flags = [
        "--dev",
        "--http",
        "127.0.0.1:0",
        "--gossip",
        "off",
        "--config",
        text(&config),
    ];
    let agent = Agent::spawn(&data_dir, &flags).unwrap();
    await_archive(&agent, "SnapshotIndex", 0);
    archive_segment(&agent);
    let id = timeline(&agent);
    site.restore("trial", &[]);
    for verb in ["verify", "get"] {
        assert_eq!(site.json(&["archive", verb])["Timeline"], id);
    }
    assert_fails(
        &site.run(&["archive", "restore", "--dry-run"]),
        &["--timeline"],
    );

    // The only timeline that is left is not the server's.
    agent.stop();
    fs::remove_dir_all(site.path("bucket").join(&id)).unwrap();
    assert_fails(
        &site.run(&["archive", "verify"]),
        &["no objects of timeline", &id],
    );
}

#[test]
#[ignore = "not quick"]
fn snapshots_continue_while_the_manifest_cannot_be_replaced() {
    let site = Site::new();
    let agent = site.start("s1", FREQUENT_SNAPSHOTS);
    // A directory cannot be replaced by a file.
    let manifest = site
        .path("bucket")
        .join(timeline(&agent))
        .join("timeline.json");
    eventually("the directory to exist", || {
        fs::remove_file(&manifest).ok()?;
        fs::create_dir(&manifest).ok()
    });
    put(&agent, "a", 1);
    await_archive(&agent, "SnapshotIndex", newest(&agent));
    let failure = agent.status()["Archive"]["SnapshotFailure"].to_string();
    assert!(failure.contains("timeline.json"), "{failure}");
}
