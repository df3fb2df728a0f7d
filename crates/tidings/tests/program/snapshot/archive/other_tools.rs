//! `verify`, snapshot files, `rebuild` and `server recover` never give a shorter history without a word.

use std::fs;

use serde_json::json;

use super::fixture::{
    Site, archive_segment, assert_fails, await_archive, file_name, put, replay, timeline,
};
use crate::real_agent::cluster::Cluster;
use crate::real_agent::{describe, eventually, output, tidings};
use crate::snapshot::{newest, text};

#[test]
#[ignore = "not quick"]
fn every_check_names_missing_and_damaged_objects() {
    let site = Site::new();
    let agent = site.start("s1", "");
    (0..3).for_each(|_| archive_segment(&agent));
    let (head, data_dir) = (site.path("head.json"), site.path("s1"));
    fs::write(&head, agent.ok(&["verify", "--head", "--seal"])).unwrap();
    let objects = site.objects(&timeline(&agent), "events");
    let snapshot = site.objects(&timeline(&agent), "snapshots").remove(0);
    let against = ["verify", "--against", text(&head)];
    assert!(agent.ok(&against).contains("ok: frames 1 to 300"));
    agent.stop();

    let directory = ["verify", "--data-dir", text(&data_dir)];
    let offline_against = [&against[..], &directory[1..]].concat();
    let frames = json!({ "First": 1, "Last": 300 });
    assert_eq!(
        site.json(&directory)["Archive"]["Checked"]["Frames"],
        frames
    );
    assert_eq!(site.json(&["archive", "verify"])["Frames"], frames);
    assert_eq!(site.json(&offline_against)["From"], 1);
    // Without the archive's settings.
    let partial = describe(&output(tidings().args(directory)));
    assert!(
        partial.contains("frames 1 to 300") && partial.contains("not checked"),
        "{partial}"
    );
    assert_fails(&output(tidings().args(&offline_against)), &["--config"]);

    fs::remove_file(&objects[1]).unwrap();
    for path in [&objects[2], &snapshot] {
        let mut damaged = fs::read(path).unwrap();
        damaged[20] ^= 1;
        fs::write(path, damaged).unwrap();
    }
    let names = [file_name(&objects[1]), file_name(&objects[2])];
    let checked = site.run(&["archive", "verify"]);
    assert_fails(&checked, &[names[0], names[1], file_name(&snapshot)]);
    assert!(!describe(&checked).contains(file_name(&objects[0])));
    assert_fails(&site.run(&["archive", "verify", "--quick"]), &names[..1]);
    assert_fails(&site.run(&directory), &names);
    assert_fails(&site.run(&offline_against), &names);
    assert_fails(&site.start("s1", "").run(&against), &names);
}

#[test]
#[ignore = "not quick"]
fn snapshot_file_refers_to_the_archived_frames() {
    let site = Site::new();
    let old = site.start("old", "");
    archive_segment(&old);
    put(&old, "a", 1);
    let lines = replay(&old);
    let (whole, state_only) = (site.path("whole.snap"), site.path("state.snap"));
    let archived = "frames 1 to 100, which are in the archive";
    for printed in [
        old.ok(&["snapshot", "save", text(&whole)]),
        old.ok(&["snapshot", "save", text(&state_only), "--state-only"]),
        old.ok(&["snapshot", "inspect", text(&whole)]),
    ] {
        assert!(printed.contains(archived), "{printed}");
    }
    put(&old, "a", 2);
    let restored = old.ok(&["snapshot", "restore", text(&whole), "--yes"]);
    assert!(restored.contains("1 entry written"), "{restored}");
    drop(old);

    let create = |file: &str, name: &str| {
        let mut command = tidings();
        command.args(["snapshot", "restore", file, "--node", name, "--data-dir"]);
        let created = output(command.arg(site.path(name)));
        assert!(created.status.success(), "{}", describe(&created));
        describe(&created)
    };
    let printed = create(text(&whole), "new");
    assert!(printed.contains(&format!("reads {archived}")), "{printed}");
    assert_eq!(replay(&site.start("new", "")), lines);

    // Frame 101 is neither in this file nor in the archive.
    let printed = create(text(&state_only), "short");
    assert!(
        printed.contains(&format!("does not have {archived}")),
        "{printed}"
    );
    let short = site.start("short", "");
    assert_eq!(short.status()["Timeline"]["Oldest"], 102);
    archive_segment(&short);
}

#[test]
#[ignore = "not quick"]
fn rebuilt_and_recovered_servers_keep_the_archived_history() {
    let site = Site::new();
    let mut cluster = Cluster::of_three_with(&site.configure(""));
    archive_segment(cluster.server("s1"));
    archive_segment(cluster.server("s1"));
    let old_id = timeline(cluster.server("s1"));
    put(cluster.server("s1"), "a", 1);
    let lines = replay(cluster.server("s1"));

    let stopped = cluster.take("s3");
    let (http, peer) = (stopped.address.clone(), stopped.peer.clone().unwrap());
    stopped.stop();
    let data_dir = cluster.data_dir("s3");
    let rebuilt = output(tidings().args(["rebuild", "--data-dir", text(&data_dir)]));
    assert!(rebuilt.status.success(), "{}", describe(&rebuilt));
    cluster.start_again("s3", &http, &peer);
    eventually("all servers to have the same frames", || {
        let compared = describe(&cluster.server("s1").run(&["verify", "--cluster"]));
        (compared.contains("ok: 3 servers have the same frames 1 to 201")).then_some(())
    });
    assert_eq!(replay(cluster.server("s3")), lines);

    // No server has read this object, so none has it in its cache.
    archive_segment(cluster.server("s1"));
    for server in &cluster.servers {
        await_archive(server, "LocalOldest", 302);
    }
    put(cluster.server("s3"), "a", 2);
    let object = site.objects(&old_id, "events").pop().unwrap();
    fs::rename(&object, site.path("moved")).unwrap();
    let compared = cluster.server("s3").run(&["verify", "--cluster"]);
    assert_fails(&compared, &[file_name(&object), "tidings archive verify"]);
    fs::rename(site.path("moved"), &object).unwrap();

    let lines = replay(cluster.server("s3"));
    cluster.servers.clear();
    let recover = ["server", "recover", "--yes", "--force", "--data-dir"];
    let recovered = output(tidings().args(recover).arg(&data_dir));
    assert!(recovered.status.success(), "{}", describe(&recovered));
    cluster.start_again("s3", &http, &peer);
    let survivor = cluster.server("s3");
    survivor.wait_until_ready();
    assert_eq!(replay(survivor), lines);
    // The new timeline protects the old objects, and the bucket alone can restore it.
    await_archive(survivor, "SnapshotIndex", newest(survivor));
    assert_eq!(site.objects(&old_id, "successors").len(), 1);
    let new_id = timeline(survivor);
    let planned = site.json(&["archive", "restore", "--dry-run", "--timeline", &new_id]);
    assert_eq!(planned["Frames"], json!({ "First": 1, "Last": 302 }));
}
