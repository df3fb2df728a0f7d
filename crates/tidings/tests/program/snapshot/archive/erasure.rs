//! Restores and checks of an archive after an erasure.

use std::fs;
use std::path::PathBuf;

use serde_json::{Value, json};

use super::fixture::{Site, archive_segment, replay, timeline};
use crate::real_agent::{Agent, describe, eventually, output, tidings};
use crate::snapshot::{entry, put, text};

/// Erases a text, and returns the copies that remain.
fn erase(agent: &Agent, secret: &str) -> String {
    let arguments = "erase --text-file - --reason test --yes --output json";
    let erased = agent.run_with_input(&Vec::from_iter(arguments.split(' ')), secret);
    assert!(
        matches!(erased.status.code(), Some(0 | 5)),
        "{}",
        describe(&erased)
    );
    serde_json::from_slice::<Value>(&erased.stdout).unwrap()["Remains"].to_string()
}

/// The segments and snapshots of a timeline that contain a text once they are decompressed.
fn objects_with(site: &Site, timeline: &str, secret: &str) -> Vec<PathBuf> {
    let mut objects = ["events", "snapshots"]
        .map(|it| site.objects(timeline, it))
        .concat();
    objects.retain(|path| {
        let plain = zstd::decode_all(&fs::read(path).unwrap()[..]).unwrap();
        String::from_utf8_lossy(&plain).contains(secret)
    });
    objects
}

#[test]
#[ignore = "not quick"]
fn restores_use_the_replaced_objects_and_bring_no_erased_bytes_back() {
    const FIRST: &str = "first-fake-secret";
    const SECOND: &str = "second-fake-secret";
    let site = Site::new();
    let old = site.start("old", "");
    let old_id = timeline(&old);
    archive_segment(&old);
    put(&old, "second", &json!({ "a": SECOND }).to_string());
    archive_segment(&old);
    put(&old, "first", &json!({ "a": FIRST }).to_string());
    archive_segment(&old);
    let file = site.path("before.snap");
    old.ok(&["snapshot", "save", text(&file)]);
    // This erasure makes the leader store a snapshot with both secrets.
    put(&old, "other", r#"{"a":"another-fake-secret"}"#);
    erase(&old, "another-fake-secret");
    assert_eq!(objects_with(&site, &old_id, FIRST).len(), 2);
    let snapshot = site.objects(&old_id, "snapshots").remove(0);
    let snapshot_bytes = fs::read(&snapshot).unwrap();

    assert_eq!(erase(&old, FIRST), "[]");
    assert_eq!(objects_with(&site, &old_id, FIRST), [] as [PathBuf; 0]);
    assert_eq!(site.objects(&old_id, "snapshots").len(), 1);
    let lines = replay(&old);
    drop(old);
    assert_eq!(site.json(&["archive", "verify"])["Faults"], json!([]));

    // As a locked bucket keeps it.
    fs::write(&snapshot, snapshot_bytes).unwrap();
    let older = [
        "archive",
        "restore",
        "--dry-run",
        "--snapshot",
        text(&snapshot),
    ];
    let planned = site.run(&older);
    let printed = describe(&planned);
    assert!(
        planned.status.success() && printed.contains("older than an erasure"),
        "{printed}"
    );
    fs::remove_file(&snapshot).unwrap();

    // The catalog in the file names an object that no longer exists.
    let restore = [
        "snapshot",
        "restore",
        text(&file),
        "--node",
        "saved",
        "--data-dir",
    ];
    let restored = output(tidings().args(restore).arg(site.path("saved")));
    assert!(restored.status.success(), "{}", describe(&restored));
    let saved = site.start("saved", "");
    eventually("the replacement to be adopted", || {
        (saved.status()["Archive"]["Complete"] == true).then_some(())
    });
    let replayed = replay(&saved);
    assert!(replayed.contains(SECOND) && !replayed.contains(FIRST));
    drop(saved);

    site.restore("new", &["--timeline", &old_id]);
    let new = site.start("new", "");
    let new_id = timeline(&new);
    assert_eq!(replay(&new), lines);
    assert!(!entry(&new, "first").unwrap().to_string().contains(FIRST));

    // The new timeline replaces an inherited object in its own folder, and names the original.
    let inherited = objects_with(&site, &old_id, SECOND).remove(0);
    let remains = erase(&new, SECOND);
    for name in [text(&inherited), &format!("{old_id}/snapshots/")] {
        assert!(remains.contains(name), "{name}: {remains}");
    }
    assert_eq!(objects_with(&site, &new_id, SECOND), [] as [PathBuf; 0]);
    let lines = replay(&new);
    drop(new);
    for (name, flags) in [("third", &[][..]), ("fourth", &["--without-snapshot"])] {
        site.restore(name, &[&["--timeline", &new_id], flags].concat());
        let restored = site.start(name, "");
        assert_eq!(replay(&restored), lines, "{name}");
        assert!(
            !entry(&restored, "second")
                .unwrap()
                .to_string()
                .contains(SECOND)
        );
        // The next restore does without it.
        let _ = fs::remove_file(&inherited);
    }
}
