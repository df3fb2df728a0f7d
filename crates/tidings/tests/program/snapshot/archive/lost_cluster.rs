//! `tidings archive restore`: the bucket alone is enough to start a lost cluster.

use std::fs;

use serde_json::{Value, json};

use super::fixture::{
    FREQUENT_SNAPSHOTS, Site, archive_segment, assert_fails, await_archive, entry, file_name, put,
    replay, timeline,
};
use crate::real_agent::{Agent, describe, eventually, output, tidings};
use crate::snapshot::{newest, text};

fn add_webhook_with_secret(agent: &Agent) {
    let url = "http://127.0.0.1:1/HUSH";
    let selection = ["--topic", "Never", "--bearer-token", "HUSH"];
    agent.ok(&[&["webhook", "add", url, "--name", "w"][..], &selection].concat());
}

fn is_paused(agent: &Agent) -> bool {
    let shown = agent.ok(&["webhook", "show", "w", "--output", "json"]);
    serde_json::from_str::<Value>(&shown).unwrap()["State"] == "paused"
}

/// Restarts a server, so that it stores a snapshot of its current state, and then no further one.
fn store_snapshot(site: &Site, agent: Agent, more: &str) -> Agent {
    agent.stop();
    let agent = site.start("old", &format!("{FREQUENT_SNAPSHOTS}{more}"));
    await_archive(&agent, "SnapshotIndex", newest(&agent));
    agent.stop();
    site.start("old", more)
}

#[test]
#[ignore = "not quick"]
fn lost_cluster_continues_with_all_archived_events_and_matching_entries() {
    let site = Site::new();
    let old = site.start("old", "");
    add_webhook_with_secret(&old);
    put(&old, "changed", 1);
    put(&old, "deleted", 1);
    archive_segment(&old);
    archive_segment(&old);
    put(&old, "kept", 1);
    let old = store_snapshot(&site, old, "");
    let (old_id, snapshot_frame) = (timeline(&old), newest(&old));
    let before_snapshot = site.objects(&old_id, "events");

    put(&old, "changed", 2);
    put(&old, "created", 2);
    old.ok(&["state", "delete", "Config", "deleted"]);
    let with_id = ["publish", "Deploy", "Done", "--id", "once"];
    old.ok(&with_id);
    archive_segment(&old);
    archive_segment(&old);
    let (archived, lines) = (newest(&old), replay(&old));
    let head = site.path("head.json");
    fs::write(&head, old.ok(&["verify", "--head", "--seal"])).unwrap();
    put(&old, "changed", 3);
    drop(old);

    // People and engines can read the manifests.
    let (objects, manifests) = (
        site.objects(&old_id, "events"),
        site.objects(&old_id, "manifests"),
    );
    assert_eq!(manifests.len(), objects.len());
    let manifest: Value = serde_json::from_slice(&fs::read(&manifests[0]).unwrap()).unwrap();
    assert_eq!(manifest["First"], 1);
    let listed = &site.json(&["archive", "list"])["Timelines"][0];
    assert_eq!(
        (&listed["Timeline"], &listed["Last"], &listed["Segments"]),
        (&json!(old_id), &json!(archived), &json!(objects.len()))
    );
    assert_eq!(&site.json(&["archive", "get"]), listed);
    // An object is enough without its manifest.
    fs::remove_file(manifests.last().unwrap()).unwrap();

    let planned = describe(&site.run(&["archive", "restore", "--dry-run"]));
    for line in [
        format!("lost: all events after frame {archived}"),
        format!("continue where they were at frame {snapshot_frame}"),
        "webhooks that had secrets are paused".to_owned(),
    ] {
        assert!(planned.contains(&line), "{line}: {planned}");
    }
    assert!(site.objects(&old_id, "successors").is_empty(), "a dry run");
    let in_use = site.path("old");
    let refused = site.run(&["archive", "restore", "--data-dir", text(&in_use)]);
    assert_fails(&refused, &["empty data directory"]);

    let restored = site.restore("new", &[]);
    assert_eq!(restored["Frames"], json!({ "First": 1, "Last": archived }));
    assert_eq!(restored["Snapshot"]["Index"], snapshot_frame);
    let newer = objects[before_snapshot.len()..].iter();
    let newer: u64 = newer.map(|path| path.metadata().unwrap().len()).sum();
    assert_eq!(
        restored["ReadBytes"], newer,
        "only what follows the snapshot"
    );

    let new = site.start("new", "");
    assert_eq!(restored["Timeline"], timeline(&new));
    assert_ne!(timeline(&new), old_id);
    assert_eq!(replay(&new), lines);
    let entries = ["kept", "changed", "created", "deleted"].map(|key| entry(&new, key));
    assert_eq!(entries, [Some(1), Some(2), Some(2), None]);
    assert!(is_paused(&new));
    new.ok(&with_id);
    assert_eq!(newest(&new), archived, "the ID is still known");
    eventually("the chain to cover the restored segments", || {
        let checked = new.run(&["verify", "--against", text(&head)]);
        checked.status.success().then_some(())
    });

    // A snapshot from the archive is a snapshot file.
    let snapshot = site.objects(&old_id, "snapshots").pop().unwrap();
    let inspected = output(tidings().args(["snapshot", "inspect", text(&snapshot), "--json"]));
    let inspected: Value = serde_json::from_slice(&inspected.stdout).unwrap();
    assert_eq!(inspected["Secrets"], false);
}

#[test]
#[ignore = "not quick"]
fn old_and_new_cluster_leave_each_others_objects_alone() {
    let site = Site::new();
    let old = site.start("old", "");
    archive_segment(&old);
    archive_segment(&old);
    let old_id = timeline(&old);
    drop(old);
    let shared = site.objects(&old_id, "events");
    site.restore("new", &[]);

    // The old cluster comes back, reuses the indexes, and keeps only its newest segment.
    let keeps_little = "retention_bytes = 1\n";
    let old = site.start("old", keeps_little);
    super::fixture::confirm_retention(&old);
    let new = site.start("new", FREQUENT_SNAPSHOTS);
    let (new_id, first_own) = (timeline(&new), newest(&new) + 1);
    archive_segment(&new);
    let lines = replay(&new);
    archive_segment(&old);
    let expiring = site.objects(&old_id, "events").pop().unwrap();
    archive_segment(&old);
    eventually("the old cluster to delete its own segment", || {
        (!expiring.exists()).then_some(())
    });
    assert!(shared.iter().all(|object| object.exists()));
    await_archive(&new, "SnapshotIndex", newest(&new));
    drop((old, new));

    // The new cluster is lost too. Its history is in both folders.
    assert_fails(
        &site.run(&["archive", "restore", "--dry-run"]),
        &["--timeline"],
    );
    let checked = site.json(&["archive", "verify", "--timeline", &new_id]);
    assert_eq!(checked["Frames"]["First"], 1);
    site.restore("third", &["--timeline", &new_id]);
    let third = site.start("third", "");
    assert_eq!(replay(&third), lines);
    let manifest = site
        .path("bucket")
        .join(timeline(&third))
        .join("timeline.json");
    let manifest: Value = serde_json::from_slice(&fs::read(manifest).unwrap()).unwrap();
    let inherited = json!([
        { "Timeline": old_id, "First": 1, "Last": first_own - 1 },
        { "Timeline": new_id, "First": first_own, "Last": newest(&third) },
    ]);
    assert_eq!(manifest["Inherited"], inherited);

    // Its retention deletes only its own objects.
    third.stop();
    let third = site.start("third", keeps_little);
    super::fixture::confirm_retention(&third);
    let inherited = site.objects(&new_id, "events");
    archive_segment(&third);
    let expiring = site.objects(&timeline(&third), "events").pop().unwrap();
    archive_segment(&third);
    eventually("the third cluster to delete its own segment", || {
        (!expiring.exists()).then_some(())
    });
    assert!(shared.iter().chain(&inherited).all(|it| it.exists()));
}

#[test]
#[ignore = "not quick"]
fn key_encrypts_the_snapshots_and_keeps_their_secrets() {
    let site = Site::new();
    let (key, other_key) = (site.path("key"), site.path("other-key"));
    fs::write(&key, "0123456789abcdef\n").unwrap();
    fs::write(&other_key, "fedcba9876543210\n").unwrap();
    let with_key = format!("snapshots_kept = 2\nsnapshot_key_file = {:?}\n", text(&key));
    let old = site.start("old", &format!("{FREQUENT_SNAPSHOTS}{with_key}"));
    let old_id = timeline(&old);
    add_webhook_with_secret(&old);
    for value in 1..=3 {
        put(&old, "a", value);
        await_archive(&old, "SnapshotIndex", newest(&old));
    }

    // Without its key, the leader stores no snapshot, and reports that.
    fs::rename(&key, site.path("moved")).unwrap();
    let failure = eventually("the failure", || {
        let failure = &old.status()["Archive"]["SnapshotFailure"];
        failure.as_str().map(str::to_owned)
    });
    assert!(failure.contains(text(&key)), "{failure}");
    drop(old);
    fs::rename(site.path("moved"), &key).unwrap();
    let snapshots = site.objects(&old_id, "snapshots");
    assert_eq!(snapshots.len(), 2);
    for snapshot in &snapshots {
        assert!(fs::read(snapshot).unwrap().starts_with(b"tdgcryp1"));
    }

    site.configure("");
    let dry_run = ["archive", "restore", "--dry-run"];
    assert_fails(&site.run(&dry_run), &["is encrypted", "--key-file"]);
    let wrong = site.run(&[&dry_run[..], &["--key-file", text(&other_key)]].concat());
    assert_fails(&wrong, &[file_name(&snapshots[1]), "--without-snapshot"]);
    assert_eq!(
        site.restore("new", &["--key-file", text(&key)])["Secrets"],
        true
    );
    assert!(!is_paused(&site.start("new", "")));

    // If the key is lost as well, the events and entries are still there.
    site.restore("bare", &["--timeline", &old_id, "--without-snapshot"]);
    let bare = site.start("bare", "");
    assert_eq!(entry(&bare, "a"), Some(3));
    assert!(!bare.run(&["webhook", "show", "w"]).status.success());
    put(&bare, "a", 4);
}

#[test]
#[ignore = "not quick"]
fn restore_names_lost_objects_and_keeps_the_events_after_them() {
    let site = Site::new();
    let old = site.start("old", "");
    for key in ["a", "b", "c", "d"] {
        put(&old, key, 1);
        archive_segment(&old);
    }
    let (old_id, archived) = (timeline(&old), newest(&old));
    let old = store_snapshot(&site, old, "");
    drop(old);
    let objects = site.objects(&old_id, "events");
    let manifests = site.objects(&old_id, "manifests");
    let snapshots = site.objects(&old_id, "snapshots");
    assert_eq!(objects.len(), 4);

    // The snapshot is newer than the last segment that is left.
    let last = fs::read(&objects[3]).unwrap();
    fs::remove_file(&objects[3]).unwrap();
    let refused = site.run(&["archive", "restore", "--dry-run"]);
    assert_fails(&refused, &[file_name(&objects[3]), "frames 304 to 404"]);
    fs::write(&objects[3], last).unwrap();

    // Only a configured retention explains a missing beginning.
    let oldest = [&objects[0], &manifests[0]].map(|path| (path, fs::read(path).unwrap()));
    for (path, _) in &oldest {
        fs::remove_file(path).unwrap();
    }
    let dry_run = ["archive", "restore", "--dry-run"];
    assert_fails(&site.run(&dry_run), &["frames 1 to 101", "no retention"]);
    assert_fails(&site.run(&["archive", "verify"]), &["frames 1 to 101"]);
    site.configure("retention_bytes = 1\n");
    assert_eq!(site.json(&dry_run)["Expired"]["Last"], 101);
    site.configure("");
    for (path, bytes) in oldest {
        fs::write(path, bytes).unwrap();
    }

    // After the first snapshot, one segment is gone without a trace, and one is damaged.
    fs::remove_file(&objects[1]).unwrap();
    fs::remove_file(&manifests[1]).unwrap();
    let mut damaged = fs::read(&objects[2]).unwrap();
    damaged[20] ^= 1;
    fs::write(&objects[2], damaged).unwrap();
    let (data_dir, first) = (site.path("new"), ["--snapshot", file_name(&snapshots[0])]);
    let restore = ["archive", "restore", "--data-dir", text(&data_dir)];
    let lost = [
        "frames 102 to 202",
        file_name(&objects[2]),
        "the changes of entries in frames 102 to 303",
        "--allow-missing",
    ];
    assert_fails(&site.run(&[&restore[..], &first].concat()), &lost);
    assert!(!data_dir.exists());

    site.restore("new", &[first[0], first[1], "--allow-missing"]);
    let new = site.start("new", "");
    assert_eq!(newest(&new), archived);
    let entries = ["a", "b", "c", "d"].map(|key| entry(&new, key).is_some());
    assert_eq!(entries, [true, false, false, true]);
    let rest = new.ok(&["stream", "--from", "304", "--count", "101"]);
    assert_eq!(rest.lines().count(), 101);
    assert_fails(&new.run(&["count"]), &[".ndjson.zst"]);
}
