//! Derives `docs/reference/logs-reference.md` from the doc comments and the defaults of the settings.

use std::fs;
use std::path::Path;

use schemars::{JsonSchema, schema_for};
use serde_json::Value;

use super::direct::DirectConfig;
use super::settings::Config;
use crate::last_lines::LastLinesConfig;

const INTRODUCTION: &str = "\
# Settings of the log collector

<!-- Written by `cargo xtask generate` from crates/nomad/logs. -->

[`tidings logs`](../guides/logs.md) reads these tables from the TOML file in `--config`. Its flags override keys of `[logs]`, such \
as `--alloc-dir` for `alloc_dir`. After a restart, changed settings apply to running tasks too.
";

fn page() -> String {
    let tables = [
        table::<Config>("logs"),
        table::<LastLinesConfig>("logs.last_lines"),
        table::<DirectConfig>("logs.direct"),
    ];
    INTRODUCTION.to_owned() + &tables.concat()
}

/// A section with a row for each setting: required ones first, then in alphabetical order.
fn table<T: JsonSchema>(name: &str) -> String {
    let schema = schema_for!(T).to_value();
    let required = schema["required"].as_array().cloned().unwrap_or_default();
    let is_required = |key: &str| required.contains(&key.into());
    let mut settings: Vec<_> = schema["properties"].as_object().unwrap().iter().collect();
    settings.sort_by_key(|&(key, _)| (!is_required(key), key));
    let mut text = format!(
        "\n## `[{name}]`\n\n{}\n\n| key | default | meaning |\n| --- | --- | --- |\n",
        description(&schema)
    );
    for (key, setting) in settings {
        let default = match &setting["default"] {
            _ if is_required(key) => "required".to_owned(),
            Value::Null => String::new(),
            value => format!("`{}`", toml::Value::try_from(value).unwrap()),
        };
        text += &format!("| `{key}` | {default} | {} |\n", description(setting));
    }
    text
}

fn description(schema: &Value) -> String {
    schema["description"].as_str().unwrap().replace('\n', " ")
}

#[test]
fn committed_files_are_current() {
    let path =
        Path::new(env!("CARGO_MANIFEST_DIR")).join("../../../docs/reference/logs-reference.md");
    if std::env::var_os("TIDINGS_WRITE_REFERENCE").is_some() {
        fs::write(&path, page()).unwrap();
    }
    assert!(
        fs::read_to_string(path).unwrap() == page(),
        "docs/reference/logs-reference.md differs from the settings; run `cargo xtask generate`"
    );
}

#[test]
fn defaults_are_written_as_in_a_configuration_file() {
    let page = page();
    for row in [
        "| `write_interval` | `\"1200ms\"` | Shortest",
        "| `fields` | `[\"stream\"]` | Optional",
        "| `lines` | `50` | Number of lines",
        "| `to` | required | The target",
        "| `templates` |  | Directory",
    ] {
        assert!(page.contains(row), "{row}");
    }
}
