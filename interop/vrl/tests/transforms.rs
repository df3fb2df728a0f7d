//! Compiles and runs all transforms that we generate for Vector, with names that contain special characters.

#![allow(clippy::unwrap_used, reason = "a test fails by panicking")]

use std::collections::BTreeMap;
use std::path::PathBuf;

use proptest::prelude::*;
use serde_json::{Value as Json, json};
use tidings_interop_vrl::{Outcome, Tables, run};
use tidings_nomad_client::Allocation;
use tidings_vector_config::{
    CollectionRules, ConfigFormat, Generator, Layout, NodeInfo, OptionalField, Stream, TableKind,
    Task, component_id,
};
use vrl::value::Value;

const ALLOC: &str = "71d6f7bf-b22a-81b7-e1ac-fff2bdc0237a";
const ALLOC_DIR: &str = "/opt/nomad/alloc";

/// Special characters of the syntaxes in which a name is embedded.
const SPECIAL_NAMES: [&str; 14] = [
    "\"\n.message = \"",
    "\"\nabort\n#",
    "'''\n[sinks.evil]\ntype = \"http\"\n",
    "\n    .message = 1\n  evil:\n",
    "{{ message }}",
    "\\{{ x \\}}",
    "{{",
    "}}",
    "$HOME ${PATH:-x} SECRET[file.key]",
    "\\u{41}\\",
    "web.v2",
    ".stderr.1",
    "\r\n\t\u{1}\u{2028}",
    "ü, \"\" ; # 🌍",
];

/// Names of jobs, groups and tasks, often with special characters.
fn name() -> impl Strategy<Value = String> {
    let piece = prop_oneof![
        prop::sample::select(&SPECIAL_NAMES[..]).prop_map(str::to_owned),
        "[a-z.]{1,8}",
        "[^/\0]{1,4}",
    ];
    prop::collection::vec(piece, 1..4)
        .prop_map(|pieces| pieces.concat())
        .prop_filter("invalid file name", |name| {
            !matches!(name.as_str(), "." | "..")
        })
}

/// The tasks of an allocation, with all optional fields.
fn tasks(job: &str, names: &[&str], opt_in: bool) -> Vec<Task> {
    let states: BTreeMap<_, _> = names.iter().map(|name| (name, json!({}))).collect();
    let allocation: Allocation = serde_json::from_value(json!({
        "ID": ALLOC, "Namespace": "default", "JobID": job, "TaskGroup": job,
        "Name": format!("{job}.g[3]"), "TaskStates": states,
        "Job": {"ID": job, "Type": "batch", "Version": 7, "Meta": {"team": job}},
    }))
    .unwrap();
    let rules = CollectionRules {
        fields: OptionalField::ALL.to_vec(),
        meta: vec!["team".into()],
        opt_in,
        ..CollectionRules::default()
    };
    rules.select(&allocation, &NodeInfo::default()).tasks
}

/// The files that Vector reads, with the parsed configuration.
struct Generated {
    config: Json,
    files: BTreeMap<String, Vec<u8>>,
}

impl Generated {
    fn new(layout: Layout, format: ConfigFormat, tasks: &[Task]) -> Generated {
        Generated::with_links(layout, format, tasks, None)
    }

    fn with_links(
        layout: Layout,
        format: ConfigFormat,
        tasks: &[Task],
        links_dir: Option<PathBuf>,
    ) -> Generated {
        let generator = Generator {
            alloc_dir: ALLOC_DIR.into(),
            out_dir: "/etc/vector/nomad".into(),
            layout,
            format,
            with_stream: true,
            own_alloc: None,
            max_line_bytes: 1 << 20,
            links_dir,
            has_templates: true,
        };
        let files = generator.files(tasks.iter());
        let config = match format {
            ConfigFormat::Toml => {
                toml::from_str(std::str::from_utf8(&files["nomad.toml"]).unwrap()).unwrap()
            }
            ConfigFormat::Yaml => serde_yaml_ng::from_slice(&files["nomad.yaml"]).unwrap(),
        };
        Generated { config, files }
    }

    /// The VRL program of a transform.
    fn program(&self, transform: &str) -> &str {
        self.config["transforms"][transform]["source"]
            .as_str()
            .unwrap()
    }

    fn program_of_task(&self, task: &Task) -> &str {
        self.program(&format!("task_{}", component_id(&task.key)))
    }

    /// The enrichment table as Vector loads it.
    fn table(&self, kind: TableKind) -> Tables {
        match kind {
            TableKind::Csv => {
                let mut reader = csv::Reader::from_reader(self.files["nomad_tasks.csv"].as_slice());
                let rows = reader.records().map(|row| {
                    let row = row.unwrap();
                    let json: Value = json!({ "task": row[0], "nomad": row[1] }).into();
                    (row[0].to_owned(), json.into_object().unwrap())
                });
                Tables::new("nomad_tasks", "task", rows.collect::<Vec<_>>())
            }
            TableKind::Memory => {
                let text = std::str::from_utf8(&self.files["nomad_tasks.ndjson"]).unwrap();
                let rows = text.lines().flat_map(|line| self.memory_rows(line));
                Tables::new("nomad_tasks", "key", rows.collect::<Vec<_>>())
            }
        }
    }

    /// Runs the transform for rows of the in-memory table. Vector stores each field of the result as one row.
    fn memory_rows(&self, line: &str) -> Vec<(String, vrl::value::ObjectMap)> {
        let line: Value = json!({ "message": line, "file": "x" }).into();
        let parsed = run(self.program("nomad_rows_parsed"), line, &Tables::default());
        let Ok(Outcome::Event(Value::Object(rows))) = parsed else {
            panic!("{parsed:?}");
        };
        let row = |(key, value): (vrl::value::KeyString, Value)| {
            let found: Value = json!({ "key": key.as_str(), "ttl": 3600 }).into();
            let mut found = found.into_object().unwrap();
            found.insert("value".into(), value);
            (key.to_string(), found)
        };
        rows.into_iter().map(row).collect()
    }
}

/// An event of the `file` source.
fn file_event(task: &str, stream: &str) -> Json {
    json!({
        "message": "hello",
        "file": format!("{ALLOC_DIR}/{ALLOC}/alloc/logs/{task}.{stream}.12"),
    })
}

/// The event with the fields of its task.
fn expected_event(task: &Task, stream: &str) -> Json {
    let mut event = file_event(&task.key.task, stream);
    event["nomad"] = task.fields.clone().into();
    event["nomad"]["stream"] = stream.into();
    event
}

fn run_transform(program: &str, event: Json, tables: &Tables) -> Json {
    match run(program, event.into(), tables) {
        Ok(Outcome::Event(event)) => event.try_into().unwrap(),
        other => panic!("{other:?}"),
    }
}

fn assert_events_have_fields_of_task(tasks: &[Task]) {
    for format in [ConfigFormat::Toml, ConfigFormat::Yaml] {
        let generated = Generated::new(Layout::PerTask, format, tasks);
        for task in tasks {
            for stream in ["stdout", "stderr"] {
                let event = file_event(&task.key.task, stream);
                let event =
                    run_transform(generated.program_of_task(task), event, &Tables::default());
                assert_eq!(event, expected_event(task, stream));
            }
        }
        for kind in [TableKind::Csv, TableKind::Memory] {
            let generated = Generated::new(Layout::Table(kind), format, tasks);
            let table = generated.table(kind);
            for task in tasks {
                let event = file_event(&task.key.task, "stderr");
                let program = generated.program("task_nomad_allocs");
                let event = run_transform(program, event, &table);
                assert_eq!(event, expected_event(task, "stderr"));
            }
        }
    }
}

#[test]
fn special_characters_in_names_are_only_text() {
    assert_events_have_fields_of_task(&tasks(&SPECIAL_NAMES.concat(), &SPECIAL_NAMES, false));
}

proptest! {
    #![proptest_config(ProptestConfig::with_cases(48))]

    #[test]
    fn event_has_fields_of_task_with_any_name(job in name(), task in name()) {
        assert_events_have_fields_of_task(&tasks(&job, &[&task], false));
    }
}

#[test]
fn event_of_unknown_task_has_fields_from_file_name() {
    for kind in [TableKind::Csv, TableKind::Memory] {
        let generated = Generated::new(Layout::Table(kind), ConfigFormat::Toml, &[]);
        let program = generated.program("task_nomad_allocs");
        let event = file_event("web.v2", "stdout");
        let event = run_transform(program, event, &generated.table(kind));
        let expected = json!({ "alloc_id": ALLOC, "task_name": "web.v2", "stream": "stdout" });
        assert_eq!(event["nomad"], expected);
    }
}

#[test]
fn event_of_excluded_task_is_dropped() {
    for kind in [TableKind::Csv, TableKind::Memory] {
        let tasks = tasks("web", &["server"], true);
        let generated = Generated::new(Layout::Table(kind), ConfigFormat::Yaml, &tasks);
        let program = generated.program("task_nomad_allocs");
        let event = file_event("server", "stdout").into();
        let outcome = run(program, event, &generated.table(kind)).unwrap();
        assert_eq!(outcome, Outcome::Aborted);
    }
}

/// Vector reads the logs through links, which do not appear in the events.
#[test]
fn event_has_path_of_log_file_instead_of_link() {
    let tasks = tasks("web", &["web.v2"], false);
    for kind in [TableKind::Csv, TableKind::Memory] {
        let links = Some("/var/lib/tidings/logs/links".into());
        let generated =
            Generated::with_links(Layout::Table(kind), ConfigFormat::Toml, &tasks, links);
        let program = generated.program("task_nomad_allocs");
        let mut event = file_event("web.v2", "stderr");
        event["file"] = format!("/var/lib/tidings/logs/links/{ALLOC}/web.v2.stderr.12").into();
        let event = run_transform(program, event, &generated.table(kind));
        assert_eq!(event, expected_event(&tasks[0], "stderr"));
    }
}

#[test]
fn table_has_settings_of_tasks() {
    let mut tasks = tasks("web", &["server", "db"], false);
    tasks[0].settings.streams = vec![Stream::Stderr];
    // This task has a source of its own.
    tasks[1].settings.max_line_bytes = Some(1000);
    for kind in [TableKind::Csv, TableKind::Memory] {
        let generated = Generated::new(Layout::Table(kind), ConfigFormat::Toml, &tasks);
        let program = generated.program("task_nomad_allocs");
        let table = generated.table(kind);
        let event = run_transform(program, file_event(&tasks[0].key.task, "stderr"), &table);
        assert_eq!(event, expected_event(&tasks[0], "stderr"));
        for (task, stream) in [(&tasks[0], "stdout"), (&tasks[1], "stderr")] {
            let event = file_event(&task.key.task, stream).into();
            assert_eq!(run(program, event, &table), Ok(Outcome::Aborted));
        }
    }
}

/// Templates can name a transform with the lines of one task.
#[test]
fn filter_selects_lines_of_one_task() {
    let tasks = tasks("web", &SPECIAL_NAMES, false);
    let layout = Layout::Table(TableKind::Csv);
    let generated = Generated::new(layout, ConfigFormat::Toml, &tasks);
    for task in &tasks {
        let id = format!("filter_{}", component_id(&task.key));
        let condition = generated.config["transforms"][&id]["condition"].as_str();
        let program = format!("if !({}) {{ abort }}", condition.unwrap());
        for other in &tasks {
            let event = expected_event(other, "stdout");
            let expected = match task.key == other.key {
                true => Outcome::Event(event.clone().into()),
                false => Outcome::Aborted,
            };
            let outcome = run(&program, event.into(), &Tables::default());
            assert_eq!(outcome, Ok(expected));
        }
    }
}

/// Runs the example for Loki in the documentation as Vector does, in all versions since 0.49.
#[test]
fn documented_labels_for_loki_work_with_any_name() {
    let example = include_str!("../../../deploy/nomad/vector.toml");
    let config: Json = toml::from_str(example).unwrap();
    let program = config["transforms"]["labels"]["source"].as_str().unwrap();
    let template = config["sinks"]["loki"]["labels"]["*"].as_str().unwrap();
    // A template for which Vector can check the beginning of the value, and which has only this field.
    let prefix = template.strip_suffix("{{ labels }}").unwrap();
    assert!(!prefix.is_empty() && !prefix.contains(['{', '%']));
    let names = ["web", "a/../b", "..", "50% {{ x }}", "\"}, \\"];
    for name in names.into_iter().chain(SPECIAL_NAMES) {
        let tasks = tasks(name, &["server"], false);
        let event = expected_event(&tasks[0], "stdout");
        let event = run_transform(program, event, &Tables::default());
        let value = format!("{prefix}{}", event["labels"].as_str().unwrap());
        // Since 0.57, Vector drops events for which this does not hold.
        assert!(value.len() <= 1024 && !value.split('/').any(|part| part == ".."));
        let labels: Json = serde_json::from_str(&value).unwrap();
        assert_eq!(labels, json!({ "job": name, "stream": "stdout" }));
    }
}
