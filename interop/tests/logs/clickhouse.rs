//! ClickHouse. Debian's server has the real HTTP interface, but is too old for the documented table. chDB has the current
//! engine.

use std::net::SocketAddr;
use std::ops::Range;
use std::path::Path;
use std::process::Command;

use anyhow::{Context, Result, ensure};
use rustix::process::Signal;
use serde_json::{Map, Value, json};
use tidings_interop::{path_from_env, request, unused_ip};

use crate::logs::node::{Node, stop};
use crate::logs::receiver::{Entry, LogServer, Receiver};
use crate::logs::shipping::{assert_complete_and_ordered, ship_across_restarts};

const PORT: u16 = 8123;

struct DebianServer;
struct Chdb;

impl LogServer for DebianServer {
    /// Its times have only seconds, so the lines are in the order of their files.
    const QUERY: &str = "/?query=SELECT+*+FROM+logs.lines+FINAL+ORDER+BY+length(file),file,file_offset+FORMAT+JSONEachRow";

    fn command(folder: &Path, previous: Option<SocketAddr>) -> Result<Command> {
        let ip = previous.map_or_else(|| unused_ip().into(), |it| it.ip());
        let config = folder.join("config.xml");
        let user = "<networks><ip>127.0.0.0/8</ip></networks><profile>default</profile><quota>default</quota>";
        let text = format!(
            "<yandex>
               <logger><level>information</level><console>1</console></logger>
               <listen_host>{ip}</listen_host><http_port>{PORT}</http_port><keep_alive_timeout>1</keep_alive_timeout>
               <path>{}/data/</path><mark_cache_size>1000000</mark_cache_size><timezone>UTC</timezone>
               <profiles><default/></profiles><quotas><default/></quotas>
               <users>
                 <default><password/>{user}</default>
                 <shipper><password>s3:cr et</password>{user}</shipper>
               </users>
             </yandex>",
            folder.display()
        );
        std::fs::write(&config, text)?;
        let mut command = Command::new(path_from_env("TIDINGS_CLICKHOUSE")?);
        command.arg("--config-file").arg(config).current_dir(folder);
        Ok(command)
    }

    fn address(line: &str) -> Option<SocketAddr> {
        let (_, address) = line.split_once("Listening http://")?;
        address.trim().parse().ok()
    }

    fn entries(answer: &str) -> Result<Vec<Entry>> {
        let entry = |row: &str| {
            let fields: Map<String, Value> = serde_json::from_str(row)?;
            let text = |name: &str| fields[name].as_str().context("not a text");
            Ok(Entry {
                at: format!("{}Z", text("time")?).parse()?,
                line: text("message")?.to_owned(),
                fields,
            })
        };
        answer.lines().map(entry).collect()
    }
}

impl LogServer for Chdb {
    /// Includes copies that a merge would remove.
    const QUERY: &str = "/?query=SELECT+*+FROM+nomad_logs+ORDER+BY+time+FORMAT+JSONEachRow";

    fn command(folder: &Path, _previous: Option<SocketAddr>) -> Result<Command> {
        let script = Path::new(env!("CARGO_MANIFEST_DIR")).join("python-clickhouse/serve.py");
        let mut command = Command::new(path_from_env("TIDINGS_PYTHON")?);
        command.arg(script).arg(folder);
        command.env("PYTHONPATH", path_from_env("TIDINGS_CHDB")?);
        Ok(command)
    }

    fn address(line: &str) -> Option<SocketAddr> {
        DebianServer::address(line)
    }

    fn entries(answer: &str) -> Result<Vec<Entry>> {
        DebianServer::entries(answer)
    }
}

fn post(url: &str, path: &str, body: &str) -> Result<String> {
    let address = url.trim_start_matches("http://").parse()?;
    let response = request(address, "POST", path, &[], body.as_bytes())?;
    ensure!(response.status == 200, "{body}: {}", response.text());
    Ok(response.text())
}

fn sql(url: &str, statement: &str) -> Result<String> {
    post(url, "/", statement)
}

/// The first statement in the documentation that begins like this.
fn documented(start: &str) -> &'static str {
    let docs = concat!(
        include_str!("../../../deploy/nomad/clickhouse.sql"),
        include_str!("../../../docs/guides/logs.md")
    );
    let (statement, _) = docs[docs.find(start).unwrap()..].split_once(';').unwrap();
    statement
}

/// Creates `logs.lines` with the documented columns, in the types of the old server.
fn create_old_table(url: &str) -> Result<()> {
    let lines = documented("CREATE TABLE").lines();
    let column = |line: &str| {
        let (name, kind) = line.strip_prefix("    ")?.split_once(' ')?;
        let kinds = [
            ("DateTime", "DateTime"),
            ("UInt", "UInt64"),
            ("Bool", "UInt8"),
        ];
        let old = kinds.iter().find(|(new, _)| kind.contains(new));
        Some(format!("{name} {}", old.map_or("String", |(_, old)| old)))
    };
    let columns = lines.filter_map(column).collect::<Vec<_>>().join(", ");
    let engine = "ReplacingMergeTree() ORDER BY (alloc_id, file, file_offset)";
    sql(url, "CREATE DATABASE logs")?;
    sql(
        url,
        &format!("CREATE TABLE logs.lines ({columns}) ENGINE = {engine}"),
    )
    .map(drop)
}

fn old_server_settings(url: &str, login: &str) -> String {
    format!("to = \"clickhouse\"\nurl = \"{url}\"\ntable = \"logs.lines\"\nhttp_auth = \"{login}\"")
}

fn node() -> Result<Node> {
    let node = Node::start()?;
    node.nomad
        .set_allocation("aa-1", "web", "server", "running");
    Ok(node)
}

#[test]
fn clickhouse_gets_every_line_once_across_restarts() -> Result<()> {
    let entries = ship_across_restarts::<DebianServer>(|url| {
        create_old_table(url).unwrap();
        old_server_settings(url, "shipper:s3:cr et")
    })?;
    assert_complete_and_ordered(&entries);
    assert!(
        entries
            .iter()
            .all(|entry| entry.fields["job_name"] == "web")
    );
    Ok(())
}

#[test]
fn lines_wait_while_the_status_names_the_problem_with_clickhouse() -> Result<()> {
    let receiver = Receiver::<DebianServer>::start()?;
    let url = receiver.url();
    let node = node()?;
    node.log("aa-1", "server.stdout.0", "one\ntwo\n")?;
    let fails_with = |login: &str, error: &str| {
        let collector = node.start_collector(&old_server_settings(&url, login))?;
        let status = node.await_direct_status(error, |status| status["refused"] == 0)?;
        ensure!(!status.to_string().contains("hush"), "{status}");
        stop(collector)
    };
    fails_with("shipper:hush", "rejects the user name or the password")?;
    let login = "shipper:s3:cr et";
    fails_with(login, "the table does not exist")?;
    create_old_table(&url)?;
    sql(&url, "ALTER TABLE logs.lines DROP COLUMN stream")?;
    fails_with(login, "the table lacks a column")?;
    sql(&url, "ALTER TABLE logs.lines ADD COLUMN stream UInt8")?;
    fails_with(login, "a column cannot store its value")?;
    sql(&url, "ALTER TABLE logs.lines MODIFY COLUMN stream String")?;
    let collector = node.start_collector(&old_server_settings(&url, login))?;
    assert_eq!(receiver.entries(2)?.len(), 2);
    stop(collector)
}

#[test]
fn documented_table_of_clickhouse_has_each_line_once() -> Result<()> {
    let receiver = Receiver::<Chdb>::start()?;
    let url = receiver.url();
    let node = node()?;
    let text = |numbers: Range<usize>| -> String { numbers.map(|n| format!("{n} ü\n")).collect() };
    let log = |numbers| node.log("aa-1", "server.stdout.0", &text(numbers));
    let fields = r#"fields = ["stream", "job_type", "job_version", "parent_job", "parent_job_name", "datacenter",
        "node_id", "alloc_name", "alloc_index", "driver", "tags"]"#;
    let direct = format!("to = \"clickhouse\"\nurl = \"{url}\"");
    log(0..100)?;
    let collector = node.start_collector_with_logs(fields, &direct)?;
    node.await_direct_status("the table does not exist", |_| true)?;
    stop(collector)?;
    sql(&url, documented("CREATE TABLE"))?;
    sql(&url, "SYSTEM STOP MERGES")?;

    // The response is lost. ClickHouse ignores the repeated request.
    post(&url, "/disconnect", "")?;
    let collector = node.start_collector_with_logs(fields, &direct)?;
    node.await_direct_status("", |status| status["lines"] == 100)?;
    let entries = receiver.entries(100)?;
    assert_eq!(entries.len(), 100);
    let expected = json!({ "namespace": "default", "job_name": "web", "group_name": "app", "task_name": "server",
        "alloc_id": "aa-1", "node_name": "vm", "stream": "stdout", "alloc_name": "web.app[0]", "alloc_index": 0,
        "file": "server.stdout.0", "file_offset": 5, "message": "1 ü", "cut": false });
    for (column, value) in expected.as_object().unwrap() {
        assert_eq!(&entries[1].fields[column], value, "{column}");
    }
    assert!(
        jiff::Timestamp::now()
            .duration_since(entries[1].at)
            .as_mins()
            .abs()
            < 10
    );

    // The collector is killed before the response. Afterwards, it sends the same lines together with new ones.
    post(&url, "/hang", "")?;
    log(100..200)?;
    receiver.entries(200)?;
    collector.signal(Signal::KILL)?;
    collector.finish()?;
    log(200..300)?;
    let collector = node.start_collector_with_logs(fields, &direct)?;
    node.await_direct_status("", |status| status["lines"].as_u64() >= Some(200))?;
    let once = "SELECT message FROM nomad_logs FINAL ORDER BY time";
    assert_eq!(sql(&url, once)?, text(0..300));
    assert!(sql(&url, documented("SELECT time"))?.contains("299 ü"));
    stop(collector)
}

#[test]
fn only_rows_that_violate_a_constraint_are_rejected() -> Result<()> {
    let receiver = Receiver::<Chdb>::start()?;
    let url = receiver.url();
    sql(&url, documented("CREATE TABLE"))?;
    sql(
        &url,
        "ALTER TABLE nomad_logs ADD CONSTRAINT no_keys CHECK message != 'key'",
    )?;
    let node = node()?;
    node.log("aa-1", "server.stdout.0", "key\na\nb\nkey\nkey\nc\nd\n")?;
    let collector = node.start_collector(&format!("to = \"clickhouse\"\nurl = \"{url}\""))?;
    node.await_direct_status("no_keys", |status| {
        status["refused"] == 3 && status["lines"] == 4
    })?;
    node.log("aa-1", "server.stdout.0", "key\n")?;
    node.await_direct_status("no_keys", |status| status["refused"] == 4)?;
    let stored = sql(&url, "SELECT message FROM nomad_logs ORDER BY time")?;
    assert_eq!(stored, "a\nb\nc\nd\n");
    stop(collector)
}
