//! Runs the collector with a simulated Nomad agent and a simulated Vector.

use std::fs::{self, OpenOptions};
use std::io::Write as _;
use std::path::{Path, PathBuf};
use std::sync::atomic::Ordering;
use std::time::{Duration, Instant};

use tempfile::TempDir;
use tidings_logs::{Collector, CollectorStatus, Config, Error, Layout, Sidecar, TimeSpan};
use tidings_vector_config::OptionalField;
use tokio::sync::oneshot;
use tokio::task::LocalSet;
use tokio::time::sleep;

use crate::nomad::Nomad;
use crate::vector::Vector;

/// Timeout of a test step. A correct build needs much less.
const WAIT_MAX: Duration = Duration::from_secs(60);

struct Node {
    folder: TempDir,
    nomad: Nomad,
}

impl Node {
    async fn new() -> Node {
        Node {
            folder: tempfile::tempdir().unwrap(),
            nomad: Nomad::start().await,
        }
    }

    fn config(&self) -> Config {
        Config {
            alloc_dir: self.path("alloc"),
            out: Some(self.path("out")),
            data_dir: self.path("data"),
            vector_data_dir: Some(self.path("vector")),
            remove_delay: TimeSpan(Duration::from_millis(300)),
            refresh: TimeSpan(Duration::from_millis(700)),
            write_interval: TimeSpan(Duration::from_millis(50)),
            ..Config::default()
        }
    }

    fn path(&self, name: &str) -> PathBuf {
        self.folder.path().join(name)
    }

    fn configuration(&self) -> String {
        fs::read_to_string(self.path("out").join("nomad.toml")).unwrap_or_default()
    }

    fn log(&self, alloc: &str, task: &str, number: u64, text: &str) {
        let dir = self.path("alloc").join(alloc).join("alloc/logs");
        fs::create_dir_all(&dir).unwrap();
        let path = dir.join(format!("{task}.stdout.{number}"));
        let mut file = OpenOptions::new()
            .create(true)
            .append(true)
            .open(path)
            .unwrap();
        file.write_all(text.as_bytes()).unwrap();
    }

    fn start(&self, config: Config) -> Running {
        let (stop, stopped) = oneshot::channel::<()>();
        let collector = Collector::new(config, self.nomad.client()).unwrap();
        let ended = tokio::task::spawn_local(collector.run(async {
            let _ = stopped.await;
        }));
        Running { stop, ended }
    }
}

struct Running {
    stop: oneshot::Sender<()>,
    ended: tokio::task::JoinHandle<Result<(), Error>>,
}

impl Running {
    async fn stop(self) {
        self.stop.send(()).unwrap();
        self.ended.await.unwrap().unwrap();
    }
}

async fn until(what: &str, mut is_true: impl FnMut() -> bool) {
    let begun = Instant::now();
    while !is_true() {
        assert!(begun.elapsed() < WAIT_MAX, "timeout: {what}");
        sleep(Duration::from_millis(10)).await;
    }
}

#[tokio::test]
#[ignore = "not quick"]
async fn short_task_is_collected_until_its_last_line_is_read() {
    let test = async {
        let node = Node::new().await;
        node.nomad
            .set_allocation("aa-1", "web", "server", "running");
        let running = node.start(node.config());
        until("the first configuration", || {
            node.configuration().contains("nomad_alloc_aa-1_server")
        })
        .await;

        // This task ends before the next list.
        node.log("bb-2", "batch.v2", 0, "one\ntwo\nhalf");
        node.nomad
            .set_allocation("bb-2", "report", "batch.v2", "pending");
        node.nomad
            .set_allocation("bb-2", "report", "batch.v2", "complete");
        until("the short task", || {
            node.configuration().contains("batch_x2ev2")
        })
        .await;
        // The task stays longer than its delay, because its logs are unread.
        sleep(Duration::from_secs(6)).await;
        assert!(node.configuration().contains("batch_x2ev2"));

        let mut vector = Vector::new(&node.path("out"), &node.path("vector"));
        vector.step();
        assert_eq!(vector.lines.len(), 2);
        assert_eq!(vector.lines[0].fields["job_name"], "report");
        until("the reason", || {
            let status = CollectorStatus::load(&node.path("data")).unwrap();
            status
                .retained
                .iter()
                .any(|it| it.alloc_id == "bb-2" && it.reason == "half_a_line")
        })
        .await;
        node.log("bb-2", "batch.v2", 0, " a line\n");
        vector.step();
        until("the end of the short task", || {
            !node.configuration().contains("batch_x2ev2")
        })
        .await;
        assert!(node.configuration().contains("nomad_alloc_aa-1_server"));
        running.stop().await;
    };
    LocalSet::new().run_until(test).await;
}

#[tokio::test]
async fn configuration_without_tasks_has_placeholder() {
    let test = async {
        let node = Node::new().await;
        let running = node.start(node.config());
        until("the configuration", || {
            node.configuration().contains("task_nomad_alloc_none")
        })
        .await;
        node.nomad
            .set_allocation("aa-1", "web", "server", "running");
        until("the task", || node.configuration().contains("aa-1")).await;
        assert!(!node.configuration().contains("alloc_none"));
        running.stop().await;
    };
    LocalSet::new().run_until(test).await;
}

#[tokio::test]
async fn failed_request_for_a_job_is_repeated_at_the_next_event() {
    let test = async {
        let node = Node::new().await;
        let (running, nomad) = (node.start(node.config()), &node.nomad);
        until("a list and a stream", || {
            let status = CollectorStatus::load(&node.path("data"));
            status.is_ok_and(|it| it.listed_at > 0 && it.is_streaming)
        })
        .await;
        // A list would have the job too.
        (nomad.faults.list_delay_ms).store(3_600_000, Ordering::Relaxed);
        *nomad.faults.failing_list.lock() = "allocation/aa-1";
        nomad.set_allocation("aa-1", "web", "server", "pending");
        nomad.set_job_meta("aa-1", serde_json::json!({ "logs_enabled": "false" }));
        until("the task", || node.configuration().contains("aa-1")).await;

        *nomad.faults.failing_list.lock() = "";
        nomad.set_allocation("aa-1", "web", "server", "running");
        until("its exclusion", || !node.configuration().contains("aa-1")).await;
        running.stop().await;
    };
    LocalSet::new().run_until(test).await;
}

#[tokio::test]
async fn tasks_of_a_new_namespace_are_found_before_the_next_list() {
    let test = async {
        let node = Node::new().await;
        let running = node.start(Config {
            refresh: TimeSpan(Duration::from_secs(3600)),
            ..node.config()
        });
        // Lists follow the start of a stream, so only the later allocations need its events.
        for (namespace, first) in [("default", 0), ("team", 3)] {
            let fields = serde_json::json!({});
            (node.nomad).put_object("Namespace", None, "", namespace, fields);
            for id in (first..first + 3).map(|number| format!("aa-{number}")) {
                (node.nomad).set_allocation_in(namespace, &id, "web", "server", "running");
                until(&id, || node.configuration().contains(&id)).await;
            }
        }
        running.stop().await;
    };
    LocalSet::new().run_until(test).await;
}

/// An index that falls would be reported as the restore of a Nomad snapshot.
#[tokio::test]
async fn restarted_sidecar_continues_its_indexes() {
    let node = Node::new().await;
    let shared = node.path("alloc").join("aa-1/alloc");
    let mut indexes = Vec::new();
    for task in ["first", "second"] {
        let variable = |name: &str| match name {
            "NOMAD_ALLOC_DIR" => Some(shared.display().to_string()),
            _ => Some("aa-1".to_owned()),
        };
        let sidecar = Sidecar::from_variables(variable).unwrap();
        let collector = Collector::sidecar(node.config(), sidecar).unwrap();
        node.log("aa-1", task, 0, "line\n");
        let is_found = until(task, || node.configuration().contains(task));
        collector.run(is_found).await.unwrap();
        let saved = fs::read(node.path("data").join("collector.json")).unwrap();
        let saved: serde_json::Value = serde_json::from_slice(&saved).unwrap();
        let index = &saved["tracker"]["allocations"]["aa-1"]["modify_index"];
        indexes.push(index.as_u64().unwrap());
    }
    assert!(indexes[1] > indexes[0] + 1, "{indexes:?}");
}

#[tokio::test]
async fn tasks_are_found_by_lists_without_event_stream() {
    let test = async {
        let node = Node::new().await;
        node.nomad
            .faults
            .reject_events
            .store(true, Ordering::Relaxed);
        node.nomad.faults.truncate_every.store(2, Ordering::Relaxed);
        let running = node.start(Config {
            refresh: TimeSpan(Duration::from_secs(3600)),
            ..node.config()
        });
        for number in 0..3 {
            let id = format!("aa-{number}");
            node.nomad.set_allocation(&id, "web", "server", "running");
            until("the task", || node.configuration().contains(&id)).await;
        }
        running.stop().await;
    };
    LocalSet::new().run_until(test).await;
}

#[tokio::test]
#[ignore = "not quick"]
async fn logs_of_unlisted_allocation_are_read_after_restart() {
    let test = async {
        let node = Node::new().await;
        node.log("aa-1", "server", 0, "one\n");
        node.nomad
            .set_allocation("aa-1", "web", "server", "running");
        let running = node.start(node.config());
        until("the task", || node.configuration().contains("aa-1")).await;
        running.stop().await;

        node.log("aa-1", "server", 0, "last words\n");
        node.nomad
            .set_allocation("aa-1", "web", "server", "complete");
        node.nomad.delete_allocation_silently("aa-1");
        node.nomad.recreate_cluster();
        node.nomad
            .set_allocation("bb-2", "web", "server", "running");
        let running = node.start(node.config());
        until("the new task", || node.configuration().contains("bb-2")).await;
        assert!(node.configuration().contains("aa-1"));
        let mut vector = Vector::new(&node.path("out"), &node.path("vector"));
        vector.step();
        assert_eq!(vector.lines.len(), 2);
        until("the reason", || {
            let status = CollectorStatus::load(&node.path("data")).unwrap();
            status.retained.iter().any(|it| it.reason == "files_exist")
        })
        .await;
        running.stop().await;
    };
    LocalSet::new().run_until(test).await;
}

#[tokio::test]
async fn foreign_file_is_not_overwritten() {
    let test = async {
        let node = Node::new().await;
        fs::create_dir_all(node.path("out")).unwrap();
        let foreign: &Path = &node.path("out").join("nomad.toml");
        fs::write(foreign, "foreign = true\n").unwrap();
        node.nomad
            .set_allocation("aa-1", "web", "server", "running");
        let running = node.start(node.config());
        until("the error", || {
            CollectorStatus::load(&node.path("data"))
                .is_ok_and(|status| status.write_error.contains("not written by tidings"))
        })
        .await;
        assert_eq!(fs::read_to_string(foreign).unwrap(), "foreign = true\n");
        running.stop().await;
    };
    LocalSet::new().run_until(test).await;
}

#[tokio::test]
async fn missing_alloc_dir_is_reported_with_its_setting() {
    let test = async {
        let node = Node::new().await;
        let problem = || {
            let status = CollectorStatus::load(&node.path("data")).ok()?;
            Some(status.problem(0).unwrap_or_default())
        };
        node.nomad
            .set_allocation("aa-1", "web", "server", "running");
        let running = node.start(node.config());
        let expected = format!(
            "cannot find logs: {} does not exist; set alloc_dir to /var/nomad/alloc",
            node.path("alloc").display()
        );
        until("the problem", || problem() == Some(expected.clone())).await;
        fs::create_dir_all(node.path("alloc")).unwrap();
        until("another problem", || {
            problem().is_some_and(|it| it.contains("contains none of the running allocations"))
        })
        .await;
        node.log("aa-1", "server", 0, "one\n");
        until("no problem", || problem() == Some(String::new())).await;
        running.stop().await;
    };
    LocalSet::new().run_until(test).await;
}

#[tokio::test]
async fn first_configuration_contains_all_tasks() {
    let test = async {
        let node = Node::new().await;
        node.nomad
            .set_allocation("aa-1", "web", "server", "running");
        node.nomad
            .faults
            .list_delay_ms
            .store(700, Ordering::Relaxed);
        let running = node.start(node.config());
        until("a configuration", || !node.configuration().is_empty()).await;
        assert!(node.configuration().contains("aa-1"));
        running.stop().await;
    };
    LocalSet::new().run_until(test).await;
}

#[tokio::test]
async fn changed_settings_apply_to_known_tasks() {
    let test = async {
        let node = Node::new().await;
        for job in ["web", "db"] {
            node.nomad
                .set_allocation(&format!("aa-{job}"), job, "server", "running");
        }
        let running = node.start(node.config());
        until("both tasks", || {
            node.configuration().contains("aa-web") && node.configuration().contains("aa-db")
        })
        .await;
        running.stop().await;
        let running = node.start(Config {
            jobs: vec!["!web".into()],
            fields: vec![OptionalField::JobType],
            ..node.config()
        });
        until("the excluded task", || {
            !node.configuration().contains("aa-web")
        })
        .await;
        assert!(node.configuration().contains(".nomad.job_type"));
        running.stop().await;
    };
    LocalSet::new().run_until(test).await;
}

/// Vector reloads only the table if other files change within the same second.
#[tokio::test]
async fn table_and_other_files_change_one_after_the_other() {
    let test = async {
        let node = Node::new().await;
        node.log("aa-1", "server", 0, "one\n");
        node.nomad
            .set_allocation("aa-1", "web", "server", "running");
        fs::create_dir(node.path("templates")).unwrap();
        let template = "<% for task in tasks %>\n[sinks.<< task.id >>]\n<% endfor %>\n";
        fs::write(node.path("templates/sinks.toml.j2"), template).unwrap();
        let running = node.start(Config {
            layout: Layout::Table,
            templates: Some(node.path("templates")),
            ..node.config()
        });
        let changed = |name: &str, text: &str| {
            let path = node.path("out").join(name);
            let is_changed = fs::read_to_string(&path).is_ok_and(|it| it.contains(text));
            is_changed.then(|| fs::metadata(&path).unwrap().modified().unwrap())
        };
        until("the first task", || changed("sinks.toml", "aa-1").is_some()).await;
        node.nomad
            .set_allocation("bb-2", "web", "server", "running");
        until("the second task", || {
            changed("sinks.toml", "bb-2").is_some()
        })
        .await;
        let table = changed("nomad_tasks.csv", "bb-2").unwrap();
        let sinks = changed("sinks.toml", "bb-2").unwrap();
        assert!(sinks.duration_since(table).unwrap() > Duration::from_secs(1));

        // Vector reads the first task through its link.
        let link = node.path("data/links/aa-1/server.stdout.0");
        until("the link", || fs::read_to_string(&link).is_ok()).await;
        running.stop().await;
    };
    LocalSet::new().run_until(test).await;
}
