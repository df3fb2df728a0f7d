//! `tidings logs` with a simulated Nomad agent.

use std::fs;
use std::process::Stdio;
use std::time::Duration;

use tokio::process::Command;
use tokio::time::{sleep, timeout};

use crate::nomad::Nomad;

/// Timeout of a test step. A correct build needs much less.
const TIMEOUT: Duration = Duration::from_secs(60);

struct Node {
    folder: tempfile::TempDir,
    nomad: Nomad,
}

impl Node {
    async fn new() -> Node {
        let nomad = Nomad::start().await;
        nomad.set_allocation("aa-1", "web", "server", "running");
        let folder = tempfile::tempdir().unwrap();
        fs::create_dir_all(folder.path().join("alloc/aa-1/alloc/logs")).unwrap();
        Node { folder, nomad }
    }

    fn command(&self, verb: &[&str]) -> Command {
        let path = |name: &str| self.folder.path().join(name);
        let mut command = Command::new(env!("CARGO_BIN_EXE_tidings"));
        command
            .arg("logs")
            .args(verb)
            .env("NOMAD_ADDR", &self.nomad.address);
        command
            .arg("--data-dir")
            .arg(path("data"))
            .kill_on_drop(true);
        if verb[0] != "status" {
            command
                .arg("--out")
                .arg(path("out"))
                .arg("--alloc-dir")
                .arg(path("alloc"));
        }
        command
    }

    /// Runs a verb that must succeed, and returns its output.
    async fn run(&self, verb: &[&str]) -> String {
        let output = timeout(TIMEOUT, self.command(verb).output())
            .await
            .unwrap()
            .unwrap();
        let stderr = String::from_utf8_lossy(&output.stderr);
        assert!(output.status.success(), "{verb:?}: {stderr}");
        String::from_utf8(output.stdout).unwrap()
    }
}

#[tokio::test]
async fn check_without_vector_warns_and_writes_the_configuration() {
    let node = Node::new().await;
    let mut command = node.command(&["generate", "--check"]);
    let output = timeout(TIMEOUT, command.env("PATH", node.folder.path()).output());
    let output = output.await.unwrap().unwrap();
    let stderr = String::from_utf8_lossy(&output.stderr);
    assert!(
        output.status.success() && stderr.contains("`vector` is not in PATH"),
        "{stderr}"
    );
    assert!(node.folder.path().join("out/nomad.toml").exists());
}

#[tokio::test]
#[ignore = "not quick"]
async fn vector_configuration_is_shown_diffed_and_written() {
    let node = Node::new().await;
    let shown = node.run(&["generate", "--dry-run"]).await;
    assert!(
        shown.contains("[sources.source_nomad_alloc_aa-1_server]"),
        "{shown}"
    );
    assert!(!node.folder.path().join("out").exists());
    let yaml = node
        .run(&[
            "generate",
            "--dry-run",
            "--format",
            "yaml",
            "--layout",
            "table",
        ])
        .await;
    assert!(
        yaml.contains("=== nomad_tasks.csv ===") && yaml.contains("enrichment_tables:"),
        "{yaml}"
    );

    let diff = node.run(&["diff"]).await;
    assert!(
        diff.contains("+ [transforms.task_nomad_alloc_aa-1_server]"),
        "{diff}"
    );
    let json = |text: String| serde_json::from_str::<serde_json::Value>(&text).unwrap();
    let generated = json(
        node.run(&["generate", "--dry-run", "--output", "json"])
            .await,
    );
    assert_eq!(generated["files"]["nomad.toml"], shown);
    let changes = json(node.run(&["diff", "--output", "json"]).await);
    let change = &changes["changes"][0];
    assert!(change["file"].as_str().unwrap().ends_with("out/nomad.toml"));
    assert!(!change["added"].as_array().unwrap().is_empty());
    node.run(&["generate"]).await;
    let written = fs::read_to_string(node.folder.path().join("out/nomad.toml")).unwrap();
    assert_eq!(written, shown);
    assert_eq!(node.run(&["diff"]).await, "no changes\n");
}

#[tokio::test]
async fn collector_reports_status_and_stops_on_sigterm() {
    let node = Node::new().await;
    let mut running = node
        .command(&["run", "--remove-delay", "1s"])
        .stderr(Stdio::null())
        .spawn()
        .unwrap();
    let out = node.folder.path().join("out/nomad.toml");
    let status = node.folder.path().join("data/status.json");
    let begun = async {
        while !fs::read_to_string(&status).is_ok_and(|it| it.contains("\"allocations\": 1")) {
            sleep(Duration::from_millis(20)).await;
        }
    };
    timeout(TIMEOUT, begun).await.unwrap();
    assert!(fs::read_to_string(&out).unwrap().contains("aa-1"));
    let printed = node.run(&["status"]).await;
    assert!(
        printed.contains("health       ok\n") && printed.contains("1 task of 1 allocation"),
        "{printed}"
    );
    let pid = rustix::process::Pid::from_raw(running.id().unwrap() as i32).unwrap();
    rustix::process::kill_process(pid, rustix::process::Signal::TERM).unwrap();
    assert!(
        timeout(TIMEOUT, running.wait())
            .await
            .unwrap()
            .unwrap()
            .success()
    );
}

#[tokio::test]
async fn nomad_vector_logger_configuration_is_imported() {
    let folder = tempfile::tempdir().unwrap();
    let theirs = folder.path().join("config.toml");
    fs::write(
        &theirs,
        "[app]\nnomad_data_dir = '/data/alloc'\nvector_config_dir = '/etc/vector/'\n",
    )
    .unwrap();
    let import = |path| {
        Command::new(env!("CARGO_BIN_EXE_tidings"))
            .args(["logs", "import"])
            .arg(path)
            .output()
    };
    let output = import(theirs).await.unwrap();
    let ours = String::from_utf8(output.stdout).unwrap();
    assert!(
        ours.contains("alloc_dir = \"/data/alloc\"") && ours.starts_with("# "),
        "{ours}"
    );
    let file = folder.path().join("ours.toml");
    fs::write(&file, ours).unwrap();
    let again = Command::new(env!("CARGO_BIN_EXE_tidings"))
        .args(["logs", "status", "--config"])
        .arg(&file)
        .output()
        .await
        .unwrap();
    // The converted configuration is valid; its data directory does not exist.
    assert!(String::from_utf8_lossy(&again.stderr).contains("no collector has run"));
}
