//! Ships logs without Vector: with rotated, truncated and deleted log files, and with errors of the target.

mod reading;
mod receiver;

use std::collections::BTreeMap;
use std::fs::{self, OpenOptions};
use std::io::Write as _;
use std::path::{Path, PathBuf};
use std::sync::Arc;
use std::sync::atomic::{AtomicBool, AtomicUsize, Ordering};
use std::time::{Duration, Instant};

use receiver::{Index, Loki, Server};
use serde_json::{Value, json};
use tempfile::TempDir;
use tidings_logs::direct::{DirectConfig, RunningShipper, ShippedTask, Shipper};
use tidings_logs::{Collector, Config, Sidecar};
use tidings_vector_config::{CollectionRules, NodeInfo};
use tokio::time::sleep;

/// Timeout of a test step. A correct build needs much less.
const WAIT_MAX: Duration = Duration::from_secs(60);

struct Node(TempDir);

impl Node {
    fn new() -> Node {
        Node(tempfile::tempdir().unwrap())
    }

    fn path(&self, name: &str) -> PathBuf {
        self.0.path().join(name)
    }

    fn log_path(&self, name: &str) -> PathBuf {
        self.path("alloc/aa-1/alloc/logs").join(name)
    }

    fn write(&self, name: &str, bytes: impl AsRef<[u8]>) {
        let path = self.log_path(name);
        fs::create_dir_all(path.parent().unwrap()).unwrap();
        let mut file = OpenOptions::new()
            .create(true)
            .append(true)
            .open(path)
            .unwrap();
        file.write_all(bytes.as_ref()).unwrap();
    }

    fn ship(&self, direct: Value) -> RunningShipper {
        let direct: DirectConfig = serde_json::from_value(direct).unwrap();
        let config = Config {
            alloc_dir: self.path("alloc"),
            data_dir: self.path("data"),
            ..Config::default()
        };
        fs::create_dir_all(&config.data_dir).unwrap();
        let shipper = Shipper::new(&direct, &config)
            .unwrap()
            .start(&NodeInfo::default());
        shipper.tasks.send_replace(tasks(false));
        shipper
    }
}

fn tasks(ended: bool) -> Vec<ShippedTask> {
    let allocation = json!({"ID": "aa-1", "Namespace": "default", "JobID": "web", "TaskGroup": "app",
        "TaskStates": {"server": {}}});
    let allocation = serde_json::from_value(allocation).unwrap();
    let selection = CollectionRules::default().select(&allocation, &NodeInfo::default());
    selection
        .tasks
        .into_iter()
        .map(|task| ShippedTask { task, ended })
        .collect()
}

/// The complete lines of a file that may still be written.
fn lines_of(path: &Path) -> Vec<Value> {
    let text = fs::read_to_string(path).unwrap_or_default();
    let complete = text.rfind('\n').map_or("", |end| &text[..end]);
    complete
        .lines()
        .map(|line| serde_json::from_str(line).unwrap())
        .collect()
}

fn messages(path: &Path) -> Vec<String> {
    lines_of(path)
        .iter()
        .map(|line| line["message"].as_str().unwrap().to_owned())
        .collect()
}

async fn until<T>(what: &str, mut check: impl FnMut() -> Option<T>) -> T {
    let begun = Instant::now();
    loop {
        if let Some(result) = check() {
            return result;
        }
        assert!(begun.elapsed() < WAIT_MAX, "timeout: {what}");
        sleep(Duration::from_millis(10)).await;
    }
}

async fn until_messages(path: &Path, expected: &[&str]) {
    until(&format!("{expected:?}"), || {
        let received = messages(path);
        assert!(received.len() <= expected.len(), "{received:?}");
        (received == expected).then_some(())
    })
    .await;
}

#[tokio::test]
#[ignore = "not quick"]
async fn each_line_is_shipped_once_despite_rotation_and_restart() {
    let node = Node::new();
    let out = node.path("out.ndjson");
    let shipper = node.ship(json!({"to": "file", "path": out, "max_line_bytes": 300_000}));
    node.write("server.stdout.0", "one\ntwo\nth");
    until_messages(&out, &["one", "two"]).await;
    let first = &lines_of(&out)[0];
    assert_eq!(first["nomad"]["job_name"], "web");
    assert_eq!(first["nomad"]["stream"], "stdout");

    // Nomad starts the next file within a line.
    node.write("server.stdout.0", "ree\n\"quo\\ted\"\t\u{1}\ncut by rota");
    until_messages(&out, &["one", "two", "three", "\"quo\\ted\"\t\u{1}"]).await;
    node.write("server.stdout.1", "tion");
    sleep(Duration::from_secs(1)).await;
    node.write("server.stdout.1", "\nfour\n");
    let all = [
        "one",
        "two",
        "three",
        "\"quo\\ted\"\t\u{1}",
        "cut by rotation",
        "four",
    ];
    until_messages(&out, &all).await;

    // The file is deleted while a task writes to it.
    node.write("server.stdout.1", "before\n");
    until("the line before", || {
        messages(&out).contains(&"before".to_owned()).then_some(())
    })
    .await;
    let mut open = OpenOptions::new()
        .append(true)
        .open(node.log_path("server.stdout.1"))
        .unwrap();
    fs::remove_file(node.log_path("server.stdout.1")).unwrap();
    open.write_all(b"after\nlast").unwrap();
    until("the lines after", || {
        messages(&out)
            .ends_with(&["after".into(), "last".into()])
            .then_some(())
    })
    .await;

    // A long line is split, and each part except the last one is marked.
    let long = "ü".repeat(400_000);
    node.write("server.stderr.0", format!("{long}\n"));
    let parts = until("the long line", || {
        let lines = lines_of(&out);
        let parts: Vec<_> = lines
            .into_iter()
            .filter(|line| line["nomad"]["stream"] == "stderr")
            .collect();
        parts
            .last()
            .is_some_and(|last| last["cut"].is_null())
            .then_some(parts)
    })
    .await;
    let whole: String = parts
        .iter()
        .map(|part| part["message"].as_str().unwrap())
        .collect();
    assert!(whole == long && parts.len() == 3, "{} parts", parts.len());
    shipper.stop().await;

    // A restart continues at the saved position.
    let before = messages(&out).len();
    let shipper = node.ship(json!({"to": "file", "path": out}));
    node.write("server.stderr.0", "new\n");
    until("the new line", || {
        messages(&out).ends_with(&["new".into()]).then_some(())
    })
    .await;
    assert_eq!(messages(&out).len(), before + 1);
    shipper.stop().await;
}

#[tokio::test]
async fn truncated_file_is_read_from_its_beginning() {
    let node = Node::new();
    let out = node.path("out.ndjson");
    let shipper = node.ship(json!({"to": "file", "path": out}));
    node.write("server.stdout.0", "a long first line\nand another\n");
    until_messages(&out, &["a long first line", "and another"]).await;
    // `truncate` does this, and log rotation that copies the file.
    fs::write(node.log_path("server.stdout.0"), "").unwrap();
    node.write("server.stdout.0", "new\n");
    until_messages(&out, &["a long first line", "and another", "new"]).await;
    shipper.stop().await;
}

#[tokio::test]
async fn loki_receives_lines_in_order_despite_errors() {
    let node = Node::new();
    let expected: Vec<_> = (0..2000).map(|number| format!("line {number}")).collect();
    node.write("server.stdout.0", expected.join("\n") + "\n");
    // A target that is overloaded, then broken, then rejects two batches as too large.
    let server = Server::start(&[429, 500, 413, 413]).await;
    let shipper =
        node.ship(json!({"to": "loki", "url": server.address, "tenant": "ops", "token": "t"}));
    let entries = until("all lines", || {
        let entries = server
            .accepted()
            .iter()
            .flat_map(|body| receiver::loki_entries(body))
            .collect::<Vec<_>>();
        (entries.len() >= expected.len()).then_some(entries)
    })
    .await;
    let texts: Vec<_> = entries.iter().map(|entry| entry.line.clone()).collect();
    assert_eq!(texts, expected);
    assert!(entries.windows(2).all(|pair| pair[0].nanos < pair[1].nanos));
    assert_eq!(entries[0].labels["job_name"], "web");
    assert_eq!(entries[0].metadata["alloc_id"], "aa-1");
    let head = server.heads().join("\n").to_ascii_lowercase();
    assert!(
        head.contains("post /loki/api/v1/push ") && head.contains("x-scope-orgid: ops"),
        "{head}"
    );
    let status = until("the count", || {
        Some(shipper.status()).filter(|it| it.lines == 2000)
    })
    .await;
    assert_eq!((status.rejected, status.error.as_str()), (0, ""));
    shipper.stop().await;
}

#[tokio::test]
async fn repeated_line_has_same_id_in_elasticsearch() {
    let node = Node::new();
    node.write("server.stdout.0", "one\ntwo\none\n");
    let server = Server::start(&[503]).await;
    let shipper = node.ship(json!({"to": "elasticsearch", "url": server.address, "index": "logs"}));
    let body = until("the lines", || server.accepted().first().cloned()).await;
    shipper.stop().await;
    let bulk = |body: &str| -> BTreeMap<String, String> {
        let lines: Vec<Value> = body
            .lines()
            .map(|line| serde_json::from_str(line).unwrap())
            .collect();
        let pairs = lines.chunks(2).map(|pair| {
            assert_eq!(pair[0]["create"]["_index"], "logs");
            let id = pair[0]["create"]["_id"].as_str().unwrap();
            (
                id.to_owned(),
                pair[1]["message"].as_str().unwrap().to_owned(),
            )
        });
        pairs.collect()
    };
    let first = bulk(&body);
    assert_eq!(first.len(), 3);

    // Without saved positions, as after a crash, the lines are sent again.
    fs::remove_file(node.path("data/positions.json")).unwrap();
    let shipper = node.ship(json!({"to": "elasticsearch", "url": server.address, "index": "logs"}));
    let again = until("the lines again", || server.accepted().get(1).cloned()).await;
    assert_eq!(bulk(&again), first);

    fs::write(node.log_path("server.stdout.0"), "new\n").unwrap();
    let rewritten = until("the new line", || server.accepted().get(2).cloned()).await;
    let (id, message) = bulk(&rewritten).pop_first().unwrap();
    assert!(message == "new" && !first.contains_key(&id));
    shipper.stop().await;
}

#[tokio::test]
async fn lines_are_in_order_within_a_millisecond_in_elasticsearch() {
    let node = Node::new();
    let expected: Vec<_> = (0..3000).map(|number| format!("line {number}")).collect();
    node.write("server.stdout.0", expected.join("\n") + "\n");
    let index = Index::default();
    let server = index.clone();
    let server = Server::start_with(move |body| server.respond(body)).await;
    let shipper = node.ship(json!({"to": "elasticsearch", "url": server.address}));
    until("all lines", || {
        (index.stored.lock().len() == expected.len()).then_some(())
    })
    .await;
    assert_eq!(index.messages(), expected);
    shipper.stop().await;
}

/// Elasticsearch rejects lines of one index within a response with status 200.
#[tokio::test]
#[ignore = "not quick"]
async fn line_that_elasticsearch_refuses_waits_and_delays_no_other_file() {
    for status in [403, 404] {
        let node = Node::new();
        let index = Index::default();
        *index.blocked.lock() = Some(("blocked", status));
        let server = index.clone();
        let server = Server::start_with(move |body| server.respond(body)).await;
        node.write("server.stdout.0", "one\ntwo is blocked\nthree\n");
        node.write("server.stderr.0", "other\n");
        let shipper = node.ship(json!({"to": "elasticsearch", "url": server.address}));
        let has = |line: &str| index.messages().contains(&line.to_owned()).then_some(());
        until("the first lines", || has("one").and(has("other"))).await;
        until("the problem", || {
            (shipper.status().refused_files == 1).then_some(())
        })
        .await;
        node.write("server.stderr.0", "another\n");
        until("a line of the other file", || has("another")).await;
        until("the count", || (shipper.status().lines == 3).then_some(())).await;
        assert!(shipper.status().error.contains(&status.to_string()));

        *index.blocked.lock() = None;
        until("the blocked line", || {
            has("two is blocked").and(has("three"))
        })
        .await;
        let status = until("the count", || {
            Some(shipper.status()).filter(|it| it.lines == 5)
        })
        .await;
        assert_eq!((status.rejected, status.refused_files), (0, 0));
        shipper.stop().await;
    }
}

#[tokio::test]
#[ignore = "not quick"]
async fn request_that_target_refuses_delays_no_other_file() {
    let node = Node::new();
    let loki = Loki::new();
    let stored = loki.stored.clone();
    let is_open = Arc::new(AtomicBool::new(false));
    let accepts_all = is_open.clone();
    let server = Server::start_with(move |body| {
        match body.contains("poison") && !accepts_all.load(Ordering::Relaxed) {
            true => (500, "internal error".to_owned()),
            false => loki.respond(body),
        }
    })
    .await;
    node.write("server.stdout.0", "one\npoison\nthree\n");
    node.write("server.stderr.0", "other\n");
    let shipper = node.ship(json!({"to": "loki", "url": server.address}));
    let has = |line: &str| {
        stored
            .lock()
            .values()
            .any(|it| it.line == line)
            .then_some(())
    };
    until("the line of the other file", || has("other")).await;
    node.write("server.stderr.0", "another\n");
    until("the next line of the other file", || has("another")).await;
    // Smaller requests find the line that the target refuses.
    until("the line before", || has("one")).await;
    assert!(has("three").is_none());
    is_open.store(true, Ordering::Relaxed);
    until("the refused line", || has("poison").and(has("three"))).await;
    assert_eq!(stored.lock().len(), 5);
    shipper.stop().await;
}

#[tokio::test]
#[ignore = "not quick"]
async fn empty_lines_do_not_exceed_size_of_request() {
    const LINES: usize = 300_000;
    let node = Node::new();
    node.write("server.stdout.0", "\n".repeat(LINES));
    node.write("server.stderr.0", "other\n");
    let loki = Loki {
        body_bytes_max: 1 << 20,
        ..Loki::new()
    };
    let stored = loki.stored.clone();
    let server = Server::start_with(move |body| loki.respond(body)).await;
    let shipper = node.ship(json!({"to": "loki", "url": server.address}));
    until("all lines", || (stored.lock().len() > LINES).then_some(())).await;
    assert_eq!(server.heads().len(), server.accepted().len());
    shipper.stop().await;
}

#[tokio::test]
#[ignore = "not quick"]
async fn size_of_requests_recovers_after_the_target_rejected_one() {
    let node = Node::new();
    let loki = Loki::new();
    let stored = loki.stored.clone();
    let limit = Arc::new(AtomicUsize::new(2000));
    let body_bytes_max = limit.clone();
    let server = Server::start_with(move |body| {
        let body_bytes_max = body_bytes_max.load(Ordering::Relaxed);
        Loki {
            body_bytes_max,
            ..loki.clone()
        }
        .respond(body)
    })
    .await;
    let long = "x".repeat(3000);
    let expected: Vec<_> = (0..1000).map(|number| format!("line {number}")).collect();
    node.write("server.stdout.0", expected.join("\n") + "\n");
    let direct = json!({"to": "loki", "url": server.address, "batch_bytes": 50_000});
    let shipper = node.ship(direct);
    until("all lines", || {
        (stored.lock().len() == expected.len()).then_some(())
    })
    .await;
    // A single line over the limit is cut.
    node.write("server.stdout.0", format!("{long}\n"));
    let pieces = until("the long line", || {
        let stored = stored.lock();
        let pieces: Vec<_> = stored
            .values()
            .filter(|it| it.line.contains('x'))
            .cloned()
            .collect();
        let length: usize = pieces.iter().map(|it| it.line.len()).sum();
        (length == long.len()).then_some(pieces)
    })
    .await;
    let (last, others) = pieces.split_last().unwrap();
    assert!(!others.is_empty() && others.iter().all(|it| it.metadata["cut"] == "true"));
    assert!(!last.metadata.contains_key("cut"));

    limit.store(1 << 20, Ordering::Relaxed);
    let largest = || server.accepted().iter().map(String::len).max();
    let mut written = 0;
    until("a large request", || {
        if shipper.status().lines > written {
            written = shipper.status().lines + 300;
            node.write("server.stdout.0", "more\n".repeat(2000));
        }
        largest().filter(|bytes| *bytes > 40_000)
    })
    .await;
    assert!(largest() <= Some(50_000));
    shipper.stop().await;
}

#[tokio::test]
async fn long_line_is_cut_to_the_limit_of_loki() {
    // The second server has a lower limit than Loki's default, and does not accept metadata.
    let limits = [(256 << 10, true), (5000, false)];
    for (line_bytes_max, allows_metadata) in limits {
        let node = Node::new();
        let loki = Loki {
            line_bytes_max,
            allows_metadata,
            ..Loki::new()
        };
        let stored = loki.stored.clone();
        let server = Server::start_with(move |body| loki.respond(body)).await;
        let long = "ü".repeat(line_bytes_max);
        node.write("server.stdout.0", format!("before\n{long}\nafter\n"));
        let shipper = node.ship(json!({"to": "loki", "url": server.address}));
        until("the last line", || {
            stored
                .lock()
                .values()
                .any(|it| it.line == "after")
                .then_some(())
        })
        .await;
        let status = until("the count", || {
            Some(shipper.status()).filter(|it| it.lines >= 4)
        })
        .await;
        let stored: Vec<_> = stored.lock().values().cloned().collect();
        let whole: String = stored.iter().map(|it| it.line.as_str()).collect();
        assert_eq!(whole.len(), "beforeafter".len() + long.len());
        assert!(whole == format!("before{long}after"));
        let is_marked = |entry: &receiver::Entry| match allows_metadata {
            true => entry.metadata.contains_key("cut"),
            false => entry.labels.contains_key("cut"),
        };
        let marks: Vec<_> = stored.iter().map(is_marked).collect();
        assert_eq!(marks, [false, true, false, false], "{line_bytes_max}");
        assert_eq!((status.lines, status.rejected), (4, 0));
        shipper.stop().await;
    }
}

#[tokio::test]
async fn lines_that_loki_rejects_are_counted() {
    let node = Node::new();
    let loki = Loki::new();
    let stored = loki.stored.clone();
    let server = Server::start_with(move |body| loki.respond(body)).await;
    node.write("server.stdout.0", "one\ntoo old\ntwo\ntoo old\nthree\n");
    let shipper = node.ship(json!({"to": "loki", "url": server.address}));
    let status = until("the response", || {
        Some(shipper.status()).filter(|it| it.rejected > 0)
    })
    .await;
    assert_eq!((status.lines, status.rejected), (3, 2));
    assert!(
        status.error.contains("timestamp too old"),
        "{}",
        status.error
    );
    assert_eq!(stored.lock().len(), 3);
    shipper.stop().await;
}

#[tokio::test]
async fn sidecar_ships_logs_of_other_tasks_in_its_allocation() {
    let node = Node::new();
    let shared = node.path("shared");
    fs::create_dir_all(shared.join("logs")).unwrap();
    fs::write(shared.join("logs/server.stdout.0"), "hello\n").unwrap();
    fs::write(shared.join("logs/logs.stderr.0"), "myself\n").unwrap();
    let variables = BTreeMap::from([
        ("NOMAD_ALLOC_ID", "aa-1"),
        ("NOMAD_JOB_ID", "web"),
        ("NOMAD_TASK_NAME", "logs"),
        ("NOMAD_ALLOC_DIR", shared.to_str().unwrap()),
    ]);
    let sidecar =
        Sidecar::from_variables(|name| variables.get(name).map(|value| (*value).to_owned()))
            .unwrap();
    let out = node.path("out.ndjson");
    let config = Config {
        data_dir: node.path("data"),
        direct: Some(serde_json::from_value(json!({"to": "file", "path": out})).unwrap()),
        ..Config::default()
    };
    let (stop, stopped) = tokio::sync::oneshot::channel::<()>();
    let collector = Collector::sidecar(config, sidecar).unwrap();
    let test = async {
        let running = tokio::task::spawn_local(collector.run(async {
            let _ = stopped.await;
        }));
        until_messages(&out, &["hello"]).await;
        assert_eq!(lines_of(&out)[0]["nomad"]["job_name"], "web");
        // Nomad stops this task directly after the others, whose last lines it may write a moment later.
        let write = |name: &str, text: &str| {
            let mut log = OpenOptions::new();
            let log = log
                .create(true)
                .append(true)
                .open(shared.join("logs").join(name));
            log.unwrap().write_all(text.as_bytes()).unwrap();
        };
        write("server.stdout.0", "good");
        write("short.stdout.0", "started and ended\n");
        stop.send(()).unwrap();
        sleep(Duration::from_millis(100)).await;
        write("server.stdout.0", "bye");
        running.await.unwrap().unwrap();
        let mut received = messages(&out);
        received.sort();
        assert_eq!(received, ["goodbye", "hello", "started and ended"]);
    };
    tokio::task::LocalSet::new().run_until(test).await;
}
