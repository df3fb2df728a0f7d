//! `tidings verify --head` and `--against`: changes to stored history are found, even by someone who corrects all
//! checksums.

use std::fs;
use std::os::unix::fs::FileExt as _;
use std::path::{Path, PathBuf};
use std::process::Output;

use serde_json::Value;
use tidings_encoding::FrameView;

use crate::real_agent::cluster::Cluster;
use crate::real_agent::{Agent, describe, event_lines, eventually, output, tidings};

/// The lines of a segment, with [`INDEX`] in place of their index.
pub type Segment = Vec<String>;
const INDEX: &str = "\"Index\":?";
/// What an intruder does to the history.
type Change = fn(&mut Vec<Segment>);

/// Publishes events with these keys, seals the segment, and returns the head as text.
pub fn publish_and_seal(agent: &Agent, keys: std::ops::Range<u64>) -> String {
    let printed = agent.run_with_input(&["publish", "--ndjson", "-"], &event_lines(keys));
    assert!(printed.status.success(), "{}", describe(&printed));
    agent.ok(&["verify", "--head", "--seal"])
}

pub fn index(head: &str) -> u64 {
    let head: Value = serde_json::from_str(head).unwrap();
    head["Index"].as_u64().unwrap()
}

pub fn verify_directory(data_dir: &Path, head: &Path) -> Output {
    let mut command = tidings();
    command.args(["verify", "--data-dir"]).arg(data_dir);
    output(command.arg("--against").arg(head))
}

fn segment_files(history: &Path) -> Vec<PathBuf> {
    let mut files: Vec<PathBuf> = fs::read_dir(history)
        .unwrap()
        .map(|file| file.unwrap().path())
        .filter(|path| path.extension().is_some_and(|ending| ending == "ndjson"))
        .collect();
    files.sort();
    files
}

/// Copies a data directory, and changes the history in the copy: all indexes and checksums are correct again.
pub fn forge(data_dir: &Path, copy: &Path, change: impl FnOnce(&mut Vec<Segment>)) {
    for folder in ["", "history", "raft", "snapshots"] {
        fs::create_dir_all(copy.join(folder)).unwrap();
        for file in fs::read_dir(data_dir.join(folder)).unwrap() {
            let file = file.unwrap();
            if file.file_type().unwrap().is_file() {
                fs::copy(file.path(), copy.join(folder).join(file.file_name())).unwrap();
            }
        }
    }
    let history = copy.join("history");
    let mut segments = Vec::new();
    for file in segment_files(&history) {
        let text = fs::read_to_string(&file).unwrap();
        let without_index = |line: &str| line.replace(line[1..].split_once(',').unwrap().0, INDEX);
        segments.push(text.lines().map(without_index).collect());
        fs::remove_file(file.with_extension("idx")).unwrap();
        fs::remove_file(file).unwrap();
    }
    change(&mut segments);
    let mut next = 1;
    let sealed = segments.len() - 1;
    for (at, segment) in segments.iter().enumerate() {
        write_segment(&history, next, segment, at < sealed);
        next += segment.len() as u64;
    }
}

/// Writes a segment as the store does; see `index_file.rs` there.
fn write_segment(history: &Path, first: u64, segment: &Segment, sealed: bool) {
    let mut lines = Vec::new();
    let mut index = [&b"tdgindx1"[..], &first.to_le_bytes(), &[0; 12]].concat();
    index.extend(crc32fast::hash(&index).to_le_bytes());
    for (at, line) in segment.iter().enumerate() {
        let line = line.replace(INDEX, &format!("\"Index\":{}", first + at as u64)) + "\n";
        index.extend((lines.len() as u32).to_le_bytes());
        index.extend(crc32fast::hash(line.as_bytes()).to_le_bytes());
        let digest = FrameView::parse(line.as_bytes()).unwrap().digest();
        index.extend(digest.0.to_le_bytes());
        lines.extend(line.as_bytes());
    }
    if sealed {
        let index_crc = crc32fast::hash(&index);
        let mut footer = b"tdgseal1".to_vec();
        footer.extend((segment.len() as u64).to_le_bytes());
        footer.extend((lines.len() as u64).to_le_bytes());
        footer.extend([0; 16]);
        footer.extend(index_crc.to_le_bytes());
        footer.resize(52, 0);
        footer.extend(crc32fast::hash(&footer).to_le_bytes());
        index.extend(footer);
    }
    fs::write(history.join(format!("{first:020}.ndjson")), lines).unwrap();
    fs::write(history.join(format!("{first:020}.idx")), index).unwrap();
}

pub fn change_line(line: &mut String) {
    *line = line.replace("Counted", "Changed");
}

#[test]
#[ignore = "not quick"]
fn every_change_of_the_history_is_found() {
    let dir = tempfile::tempdir().unwrap();
    let data_dir = dir.path().join("data");
    let agent = Agent::start(&data_dir);
    let first = publish_and_seal(&agent, 0..10);
    let second = publish_and_seal(&agent, 10..20);
    let third = publish_and_seal(&agent, 20..30);
    assert_eq!(
        (index(&second), index(&third)),
        (index(&first) + 10, index(&first) + 20)
    );
    assert_eq!(agent.ok(&["verify", "--head"]), third);
    let head = dir.path().join("head.json");
    fs::write(&head, &second).unwrap();
    let expected = format!("ok: frames 1 to {} are the same as at ", index(&second));
    let found = agent.ok(&["verify", "--against", head.to_str().unwrap()]);
    assert!(found.starts_with(&expected), "{found}");
    agent.stop();

    let found = verify_directory(&data_dir, &head);
    assert!(describe(&found).contains(&expected), "{}", describe(&found));
    let offline = output(
        tidings()
            .args(["verify", "--head", "--data-dir"])
            .arg(&data_dir),
    );
    assert_eq!(String::from_utf8_lossy(&offline.stdout), third);

    let cases: [(&str, Change, bool); 8] = [
        ("the same history, written again", |_| (), true),
        (
            "a change after the head",
            |it| change_line(&mut it[2][3]),
            true,
        ),
        ("a changed line", |it| change_line(&mut it[1][3]), false),
        (
            "an appended line",
            |it| {
                let line = it[0][0].clone();
                it[0].push(line);
            },
            false,
        ),
        (
            "an inserted segment",
            |it| it.insert(1, vec![it[0][0].clone()]),
            false,
        ),
        ("swapped segments", |it| it.swap(0, 1), false),
        // A history that is too short would not open. So the intruder appends as many lines as are missing.
        (
            "a removed line",
            |it| {
                let line = it[1].pop();
                it[2].extend(line);
            },
            false,
        ),
        (
            "a removed segment",
            |it| it.remove(0).into_iter().for_each(|line| it[1].push(line)),
            false,
        ),
    ];
    for (what, change, accepted) in cases {
        let copy = tempfile::tempdir().unwrap();
        forge(&data_dir, copy.path(), change);
        // The checksums of the forged files are correct.
        let damaged = output(tidings().args(["verify", "--data-dir"]).arg(copy.path()));
        assert!(damaged.status.success(), "{what}: {}", describe(&damaged));
        let found = verify_directory(copy.path(), &head);
        assert_eq!(
            found.status.success(),
            accepted,
            "{what}: {}",
            describe(&found)
        );
        let found = describe(&found);
        assert!(
            accepted || found.contains("were changed after they were recorded"),
            "{what}: {found}"
        );
    }
}

#[test]
fn running_server_reports_frames_that_were_changed_on_disk() {
    let dir = tempfile::tempdir().unwrap();
    let data_dir = dir.path().join("data");
    let agent = Agent::start(&data_dir);
    let head = dir.path().join("head.json");
    fs::write(&head, publish_and_seal(&agent, 0..10)).unwrap();
    agent.wait_for_first_index();
    let segment = &segment_files(&data_dir.join("history"))[0];
    let file = fs::OpenOptions::new().write(true).open(segment).unwrap();
    file.write_all_at(b"X", fs::metadata(segment).unwrap().len() - 10)
        .unwrap();
    let head = head.to_str().unwrap();
    let found = agent.run(&["verify", "--against", head]);
    assert_eq!(found.status.code(), Some(1));
    assert!(
        describe(&found).contains("cannot be read"),
        "{}",
        describe(&found)
    );
    let found = agent.run(&["verify", "--against", head, "--output", "json"]);
    let found: Value = serde_json::from_slice(&found.stdout).unwrap();
    assert_eq!(
        (&found["Same"], &found["Changed"][0]["First"]),
        (&false.into(), &1.into())
    );
    // This does not read the lines.
    agent.ok(&["verify", "--against", head, "--quick"]);
}

#[test]
#[ignore = "not quick"]
fn head_remains_valid_on_all_servers() {
    let small = "[store]\nsegment_bytes = \"1MiB\"\nsnapshot_log_bytes = \"1MiB\"\n";
    let mut cluster = Cluster::of_three_with(small);
    let dir = tempfile::tempdir().unwrap();
    let heads = [0..15_000, 15_000..30_000].map(|keys| {
        let file = dir.path().join(format!("{}.json", keys.start));
        fs::write(&file, publish_and_seal(&cluster.servers[0], keys)).unwrap();
        file
    });
    // It copies the history and a snapshot of the state.
    cluster.add("s4", &[]);
    cluster.wait_until_ready();
    cluster.check_one_history();
    for server in &cluster.servers {
        for head in &heads {
            server.ok(&["verify", "--against", head.to_str().unwrap()]);
        }
    }
}

#[test]
#[ignore = "not quick"]
fn head_covers_what_retention_has_left() {
    let dir = tempfile::tempdir().unwrap();
    let config = dir.path().join("tidings.toml");
    let limits = "[store]\nsegment_bytes = \"1MiB\"\n[retention]\nbytes = \"1MiB\"\n";
    fs::write(&config, limits).unwrap();
    let config = config.to_str().unwrap();
    let flags = ["--dev", "--http", "127.0.0.1:0", "--config", config];
    let agent = Agent::spawn(&dir.path().join("data"), &flags).unwrap();
    agent.wait_until_ready();
    // Each of the two parts is larger than the limit.
    let heads = [0..8_000, 8_000..16_000].map(|keys| {
        let file = dir.path().join(format!("{}.json", keys.start));
        let head = publish_and_seal(&agent, keys);
        fs::write(&file, &head).unwrap();
        (file.to_str().unwrap().to_owned(), index(&head))
    });
    let [(first, removed), (second, _)] = &heads;
    eventually("retention to remove the first part", || {
        let oldest = agent.status()["Timeline"]["Oldest"].as_u64().unwrap();
        (oldest > *removed).then_some(())
    });
    let gone = agent.run(&["verify", "--against", first]);
    assert_eq!(gone.status.code(), Some(1));
    assert!(
        describe(&gone).contains("nothing to check"),
        "{}",
        describe(&gone)
    );
    let found = agent.ok(&["verify", "--against", second]);
    assert!(
        found.contains("note: retention has removed the frames up to "),
        "{found}"
    );
    assert!(found.contains("\nok: frames "), "{found}");
}

#[test]
#[ignore = "not quick"]
fn head_proves_what_a_restored_cluster_contains() {
    let dir = tempfile::tempdir().unwrap();
    let agent = Agent::start(&dir.path().join("old"));
    let head = dir.path().join("head.json");
    fs::write(&head, publish_and_seal(&agent, 0..10)).unwrap();
    publish_and_seal(&agent, 10..20);
    let snapshot = dir.path().join("tidings.snap");
    let (head, snapshot) = (head.to_str().unwrap(), snapshot.to_str().unwrap());
    agent.ok(&["snapshot", "save", snapshot]);
    agent.stop();
    let restored = dir.path().join("new");
    let mut command = tidings();
    command
        .args(["snapshot", "restore", snapshot, "--data-dir"])
        .arg(&restored);
    let printed = output(&mut command);
    assert!(printed.status.success(), "{}", describe(&printed));
    let agent = Agent::start(&restored);
    let found = agent.ok(&["verify", "--against", head]);
    assert!(found.contains("the timeline has a new ID"), "{found}");
    assert!(found.contains("\nok: frames 1 to "), "{found}");
    // The chain continues.
    let newer = dir.path().join("newer.json");
    fs::write(&newer, publish_and_seal(&agent, 20..30)).unwrap();
    agent.ok(&["verify", "--against", newer.to_str().unwrap()]);
}

#[test]
#[ignore = "not quick"]
fn damaged_index_is_noted_changes_no_answer_and_is_built_again() {
    let folder = tempfile::tempdir().unwrap();
    let agent = Agent::start(folder.path());
    publish_and_seal(&agent, 0..2_000);
    let index_status = |agent: &Agent| agent.status()["HistoryIndex"].clone();
    let wait_for_index = |agent: &Agent, damaged: u64| {
        eventually("the index", || {
            let status = index_status(agent);
            let is_built = status["Bytes"] != 0 && status["UnindexedBytes"] == 0;
            (is_built && status["DamagedFiles"] == damaged).then_some(())
        });
    };
    wait_for_index(&agent, 0);
    let counted = agent.ok(&["count", "--by", "type"]);
    assert!(
        counted.contains("2000") || counted.contains("2,000"),
        "{counted}"
    );
    agent.stop();

    let verify = || {
        let printed = output(tidings().args(["verify", "--data-dir"]).arg(folder.path()));
        assert!(printed.status.success(), "{}", describe(&printed));
        String::from_utf8(printed.stdout).unwrap()
    };
    assert!(!verify().contains(".index"));
    let path = folder.path().join("index/00000000000000000001.index");
    let file = fs::File::options().write(true).open(path).unwrap();
    file.write_all_at(b"damage", 2).unwrap();
    let noted = verify();
    assert!(
        noted.contains("1.index at byte 0: this index is unusable"),
        "{noted}"
    );

    let agent = Agent::start(folder.path());
    eventually("the damage to be noticed", || {
        assert_eq!(agent.ok(&["count", "--by", "type"]), counted);
        (index_status(&agent)["DamagedFiles"] == 1).then_some(())
    });
    wait_for_index(&agent, 1);
    agent.stop();
    assert!(!verify().contains(".index"));
}
