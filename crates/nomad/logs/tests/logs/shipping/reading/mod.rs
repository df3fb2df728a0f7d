//! Which lines the shipper reads, with which times, and how it reports those that it cannot read.

use std::fs::File;
use std::time::SystemTime;

use tidings_logs::LossReason;
use tidings_logs::direct::ShipperStatus;
use tidings_vector_config::{Multiline, TaskSettings};
use tokio::net::{TcpListener, TcpStream};
use tokio::sync::watch;

use super::*;

/// Size of each file of [`Node::rotate`].
const FILE_BYTES: u64 = 600;

impl Node {
    /// Writes a log file with 100 numbered lines, and keeps two files, as Nomad does with `max_files = 2`.
    fn rotate(&self, number: usize) {
        let lines = (100 * number..100 * (number + 1)).map(|it| format!("{it:05}\n"));
        self.write(
            &format!("server.stdout.{number}"),
            lines.collect::<String>(),
        );
        if number >= 2 {
            fs::remove_file(self.log_path(&format!("server.stdout.{}", number - 2))).unwrap();
        }
    }

    fn ship_with(&self, direct: &Value, config: Config, settings: TaskSettings) -> RunningShipper {
        let config = Config {
            alloc_dir: self.path("alloc"),
            data_dir: self.path("data"),
            ..config
        };
        fs::create_dir_all(&config.data_dir).unwrap();
        let direct = serde_json::from_value(direct.clone()).unwrap();
        let shipper = Shipper::new(&direct, &config).unwrap();
        let shipper = shipper.start(&NodeInfo::default());
        let mut tasks = tasks(false);
        tasks[0].task.settings = settings;
        shipper.tasks.send_replace(tasks);
        shipper
    }
}

/// A Loki that accepts connections, but responds only after `is_open` is set.
struct HangingLoki {
    direct: Value,
    loki: Loki,
    is_open: watch::Sender<bool>,
    _server: Server,
}

impl HangingLoki {
    async fn start() -> HangingLoki {
        let loki = Loki::new();
        let responder = loki.clone();
        let server = Server::start_with(move |body| responder.respond(body)).await;
        let listener = TcpListener::bind("127.0.0.1:0").await.unwrap();
        let url = format!("http://{}", listener.local_addr().unwrap());
        let (is_open, mut opened) = watch::channel(false);
        let address = server.address.replace("http://", "");
        tokio::spawn(async move {
            while let Ok((mut client, _)) = listener.accept().await {
                if opened.wait_for(|is_open| *is_open).await.is_ok() {
                    let mut server = TcpStream::connect(&address).await.unwrap();
                    tokio::spawn(async move {
                        tokio::io::copy_bidirectional(&mut client, &mut server).await
                    });
                }
            }
        });
        HangingLoki {
            direct: json!({ "to": "loki", "url": url, "stop_timeout": "200ms" }),
            loki,
            is_open,
            _server: server,
        }
    }

    /// Responds from now on. Returns the stored lines in the order of their times, when the last one is `last`.
    async fn open_until(&self, last: &str) -> Vec<(u128, String)> {
        self.is_open.send_replace(true);
        until(last, || {
            let lines: Vec<_> = self.loki.stored.lock().keys().cloned().collect();
            lines
                .last()
                .is_some_and(|it| it.1 == last)
                .then_some(lines.clone())
        })
        .await
    }
}

async fn until_status(
    shipper: &RunningShipper,
    is_met: impl Fn(&ShipperStatus) -> bool,
) -> ShipperStatus {
    until("a status", || Some(shipper.status()).filter(&is_met)).await
}

/// Writes files while the target does not respond. Each one is deleted after the shipper has seen it.
async fn rotate_during_outage(node: &Node, shipper: &RunningShipper, files: usize) {
    for number in 0..files {
        node.rotate(number);
        let written = (number as u64 + 1) * FILE_BYTES;
        until_status(shipper, |it| it.pending_bytes + it.lost_bytes == written).await;
    }
}

fn nanos(time: SystemTime) -> u128 {
    let since = time.duration_since(SystemTime::UNIX_EPOCH);
    since.unwrap().as_nanos()
}

#[tokio::test]
#[ignore = "not quick"]
async fn files_that_rotate_during_a_hanging_request_arrive_with_their_times() {
    let (node, target) = (Node::new(), HangingLoki::start().await);
    let shipper = node.ship(target.direct.clone());
    rotate_during_outage(&node, &shipper, 7).await;
    let written_at = nanos(SystemTime::now());
    let status = until_status(&shipper, |it| it.failing_since > 0).await;
    assert!(status.error.contains("no response"), "{status:?}");
    assert_eq!(status.deleted_bytes, 5 * FILE_BYTES);

    let lines = target.open_until("00699").await;
    let expected = (0..700).map(|it| format!("{it:05}"));
    assert!(lines.iter().map(|it| it.1.clone()).eq(expected));
    assert!(lines[699].0 < written_at + 10_000_000);
    let status = until_status(&shipper, |it| it.deleted_bytes == 0 && it.lines == 700).await;
    assert_eq!((status.lost_files, status.failing_since), (0, 0));
    shipper.stop().await;
}

#[tokio::test]
async fn deleted_files_beyond_the_limit_are_counted_during_the_outage() {
    let (node, target) = (Node::new(), HangingLoki::start().await);
    let config = Config {
        max_deleted_bytes: 2 * FILE_BYTES,
        ..Config::default()
    };
    let shipper = node.ship_with(&target.direct, config, TaskSettings::default());
    rotate_during_outage(&node, &shipper, 7).await;
    let status = until_status(&shipper, |it| it.lost_files == 3).await;
    assert_eq!(status.lost_bytes, 3 * FILE_BYTES);
    assert_eq!(status.gaps[0].loss.reason, LossReason::BacklogFull);
    assert_eq!(target.open_until("00699").await.len(), 400);
    shipper.stop().await;
}

#[tokio::test]
async fn deleted_files_are_counted_once_when_the_shipper_stops_during_an_outage() {
    let (node, target) = (Node::new(), HangingLoki::start().await);
    let shipper = node.ship(target.direct.clone());
    rotate_during_outage(&node, &shipper, 4).await;
    shipper.stop().await;
    let shipper = node.ship(json!({ "to": "file", "path": node.path("out") }));
    let status = until_status(&shipper, |it| it.lines == 200).await;
    assert_eq!((status.lost_files, status.lost_bytes), (2, 2 * FILE_BYTES));
    assert_eq!(status.gaps[0].loss.reason, LossReason::CollectorStopped);
    shipper.stop().await;
}

#[tokio::test]
async fn files_deleted_while_the_shipper_was_down_are_counted() {
    for is_upgrade in [false, true] {
        let node = Node::new();
        let direct = json!({ "to": "file", "path": node.path("out") });
        node.rotate(0);
        if is_upgrade {
            // Released versions saved nothing else.
            let positions =
                json!({ node.log_path("server.stdout.0").to_str().unwrap(): FILE_BYTES });
            fs::create_dir(node.path("data")).unwrap();
            fs::write(node.path("data/positions.json"), positions.to_string()).unwrap();
            node.write("server.stdout.0", "new\n");
        }
        let shipper = node.ship(direct.clone());
        let status = until_status(&shipper, |it| it.lines > 0).await;
        assert_eq!(status.lines, if is_upgrade { 1 } else { 100 });
        shipper.stop().await;
        (1..7).for_each(|number| node.rotate(number));
        for lines in [200, 0] {
            let shipper = node.ship(direct.clone());
            let status = until_status(&shipper, |it| it.files == 2 && it.lines == lines).await;
            // Four files were never seen, and the first one may have grown.
            assert_eq!((status.lost_files, status.gaps.len()), (5, 1));
            let gap = &status.gaps[0];
            assert_eq!((&*gap.source.job, &*gap.source.stream), ("web", "stdout"));
            assert!(!gap.loss.is_exact && gap.loss.from.is_some_and(|it| it <= gap.loss.to));
            shipper.stop().await;
        }
    }
}

#[tokio::test]
async fn files_deleted_before_the_installation_are_no_loss() {
    let node = Node::new();
    (0..4).for_each(|number| node.rotate(number));
    sleep(Duration::from_millis(20)).await;
    let shipper = node.ship(json!({ "to": "file", "path": node.path("out") }));
    let status = until_status(&shipper, |it| it.lines == 200).await;
    assert_eq!(status.lost_files, 0);
    shipper.stop().await;
}

#[tokio::test]
#[ignore = "not quick"]
async fn last_line_without_line_feed_is_shipped_after_a_pause_and_at_a_stop() {
    let node = Node::new();
    let out = node.path("out");
    let shipper = node.ship(json!({ "to": "file", "path": out, "stop_timeout": "60s" }));
    node.write("server.stderr.0", "first");
    until_messages(&out, &["first"]).await;
    node.write("server.stderr.0", "FATAL");
    shipper.stop().await;
    assert_eq!(messages(&out), ["first", "FATAL"]);
}

#[tokio::test]
async fn lines_are_joined_and_cut_by_the_settings_of_their_task() {
    let node = Node::new();
    let out = node.path("out");
    let settings = TaskSettings {
        multiline: Some(Multiline {
            start: r"^\S".to_owned(),
        }),
        max_line_bytes: Some(24),
        time_format: Some("unix".to_owned()),
        ..TaskSettings::default()
    };
    // Nomad begins new files within a message, and between two.
    node.write("server.stdout.0", "one\n1700000000 panic\n a\n");
    node.write("server.stdout.1", " b\ntwo\n");
    node.write("server.stdout.2", format!("{}\nlast\n c\n", "x".repeat(30)));
    let direct = json!({ "to": "file", "path": out });
    let shipper = node.ship_with(&direct, Config::default(), settings);
    let (long, rest) = ("x".repeat(24), "x".repeat(6));
    let panic = "1700000000 panic\n a\n b";
    until_messages(&out, &["one", panic, "two", &long, &rest, "last\n c"]).await;
    let lines = lines_of(&out);
    let time = lines[1]["@timestamp"].as_str().unwrap();
    assert!(time.starts_with("2023-11-14T22:13:20.000"), "{time}");
    assert_eq!(lines[3]["cut"], true);
    until_status(&shipper, |it| it.pending_bytes == 0).await;
    shipper.stop().await;
}

#[tokio::test]
async fn lines_that_loki_rejects_as_old_arrive_with_recent_times() {
    let node = Node::new();
    let ago = |minutes: u64| SystemTime::now() - Duration::from_secs(60 * minutes);
    for (name, minutes) in [("server.stdout.0", 30), ("server.stderr.0", 120)] {
        node.write(name, format!("{minutes}\n"));
        let file = File::open(node.log_path(name)).unwrap();
        file.set_modified(ago(minutes)).unwrap();
    }
    let (loki, oldest) = (Loki::new(), nanos(ago(60)));
    let stored = loki.stored.clone();
    let server = Server::start_with(move |body| {
        match receiver::loki_entries(body)
            .iter()
            .any(|it| it.nanos < oldest)
        {
            true => loki.respond(&body.replace("\"120\"", "\"too old\"")),
            false => loki.respond(body),
        }
    })
    .await;
    let shipper = node.ship(json!({ "to": "loki", "url": server.address }));
    let status = until_status(&shipper, |it| it.lines == 2).await;
    assert_eq!(status.rejected, 0);
    let time = |line: &str| stored.lock().keys().find(|it| it.1 == line).unwrap().0;
    assert!((nanos(ago(32))..nanos(ago(29))).contains(&time("30")));
    assert!(time("120") > nanos(ago(10)));
    shipper.stop().await;
}

#[tokio::test]
async fn directory_that_cannot_be_read_is_reported() {
    let node = Node::new();
    fs::create_dir_all(node.path("alloc/aa-1/alloc")).unwrap();
    fs::write(node.path("alloc/aa-1/alloc/logs"), "").unwrap();
    let shipper = node.ship(json!({ "to": "file", "path": node.path("out") }));
    until_status(&shipper, |it| it.file_error.contains("cannot read")).await;
    fs::remove_file(node.path("alloc/aa-1/alloc/logs")).unwrap();
    until_status(&shipper, |it| it.file_error.is_empty()).await;
    shipper.stop().await;
}
