use std::fmt::Write as _;
use std::path::Path;

use serde_json::{Map, Value as Json};

use crate::component::{Component, Value, text};
use crate::log_files::escape_glob;
use crate::per_task::file_source;
use crate::quote::vrl_string;
use crate::{Generator, Stream, TableKind, Task};

/// ID of the enrichment table.
const TABLE: &str = "nomad_tasks";
/// Field of a row: the only stream that is collected. It is not added to lines.
const ONLY_STREAM: &str = "only_stream";
/// How long Vector keeps a row that is not written again, in seconds. The collector writes all rows with each change, and
/// at least every minute.
const ROW_TTL_SECONDS: u64 = 3600;

/// ID of the source that most tasks share.
pub(crate) const SOURCE: &str = "source_nomad_allocs";

/// Creates one source for all log files, an enrichment table with the fields of each task, and a transform that adds
/// them. These components do not depend on the tasks.
pub(crate) fn components(generator: &Generator, kind: TableKind, file: &Path) -> Vec<Component> {
    let logs = match &generator.links_dir {
        Some(links) => format!("{}/*", escape_glob(&links.to_string_lossy())),
        None => format!(
            "{}/*/alloc/logs",
            escape_glob(&generator.alloc_dir.to_string_lossy())
        ),
    };
    let include = Stream::ALL.map(|stream| format!("{logs}/*.{}.[0-9]*", stream.name()));
    // Collecting the collector's own logs would log further lines, without end. The table excludes them as well, but Vector
    // may not have loaded it yet. There is no link to them.
    let own = generator
        .own_alloc
        .as_ref()
        .filter(|_| generator.links_dir.is_none());
    let exclude = own.map(|own| {
        let alloc_dir = generator.alloc_dir.to_string_lossy();
        format!("{}/{}/**", escape_glob(&alloc_dir), escape_glob(own))
    });
    let source = Component {
        kind: "sources",
        id: SOURCE.into(),
        fields: file_source(
            include.to_vec(),
            exclude.into_iter().collect(),
            generator.max_line_bytes,
        ),
    };
    let transform = Component::remap("task_nomad_allocs", &source.id, program(generator, kind));
    let mut components = match kind {
        TableKind::Csv => csv_table(file),
        TableKind::Memory => memory_table(file),
    };
    components.extend([source, transform]);
    components
}

fn csv_table(file: &Path) -> Vec<Component> {
    vec![Component {
        kind: "enrichment_tables",
        id: TABLE.into(),
        fields: vec![
            ("type", text("file")),
            ("file.path", text(file.to_string_lossy())),
            ("file.encoding.type", text("csv")),
        ],
    }]
}

/// Creates an in-memory table, and a source that reads its rows from a file. Each new version of the file is a new file,
/// which the source reads completely.
fn memory_table(file: &Path) -> Vec<Component> {
    let rows = Component {
        kind: "sources",
        id: "source_nomad_rows".into(),
        fields: vec![
            ("type", text("file")),
            (
                "include",
                Value::List(vec![escape_glob(&file.to_string_lossy())]),
            ),
            ("read_from", text("beginning")),
            ("ignore_checkpoints", Value::Flag(true)),
            ("max_line_bytes", Value::Number(1 << 20)),
            ("glob_minimum_cooldown_ms", Value::Number(250)),
            ("fingerprint.strategy", text("device_and_inode")),
        ],
    };
    let parsed = Component::remap(
        "nomad_rows_parsed",
        &rows.id,
        ". = object!(parse_json!(.message))\n".into(),
    );
    let table = Component {
        kind: "enrichment_tables",
        id: TABLE.into(),
        fields: vec![
            ("type", text("memory")),
            ("inputs", Value::List(vec![parsed.id.clone()])),
            ("ttl", Value::Number(ROW_TTL_SECONDS)),
        ],
    };
    vec![table, rows, parsed]
}

/// The transform's VRL program. If the table lacks the task, it still adds the allocation ID and the task's name.
fn program(generator: &Generator, kind: TableKind) -> String {
    let (key, row) = match kind {
        TableKind::Csv => ("task", "parse_json(string(row.nomad) ?? \"\") ?? {}"),
        TableKind::Memory => ("key", "row.value"),
    };
    let mut program = String::new();
    let _ = writeln!(
        program,
        "file = parse_regex(.file, \
         r'/(?P<alloc>[^/]+)/(?:alloc/logs/)?(?P<name>(?P<task>[^/]+)\\.(?P<stream>stdout|stderr)\\.[0-9]+)\\z') ?? {{}}
alloc = string(file.alloc) ?? \"\"
task = string(file.task) ?? \"\"
row = get_enrichment_table_record(\"{TABLE}\", {{ \"{key}\": alloc + \"/\" + task }}) ?? {{}}
nomad = object({row}) ?? {{}}
if nomad.collected == false {{ abort }}
if exists(nomad.{ONLY_STREAM}) && del(nomad.{ONLY_STREAM}) != file.stream {{ abort }}
.nomad = merge({{ \"alloc_id\": alloc, \"task_name\": task }}, nomad)"
    );
    if generator.with_stream {
        program.push_str(".nomad.stream = file.stream\n");
    }
    if generator.links_dir.is_some() {
        // The file's path in Nomad's directory.
        let alloc_dir = vrl_string(&generator.alloc_dir.to_string_lossy());
        let _ = writeln!(
            program,
            "name = string(file.name) ?? \"\"
.file = {alloc_dir} + \"/\" + alloc + \"/alloc/logs/\" + name"
        );
    }
    program
}

/// The rows of the table, one in each line. CSV starts with a header.
pub(crate) fn rows(kind: TableKind, tasks: &[&Task]) -> String {
    let mut text = match kind {
        TableKind::Csv => "task,nomad\n".to_owned(),
        TableKind::Memory => String::new(),
    };
    for task in tasks {
        let key = format!("{}/{}", task.key.alloc_id, task.key.task);
        let mut fields = match task.collected && !task.settings.need_own_source() {
            true => task.fields.clone(),
            false => Map::from_iter([("collected".to_owned(), Json::Bool(false))]),
        };
        if let [stream] = task.settings.streams() {
            fields.insert(ONLY_STREAM.to_owned(), stream.name().into());
        }
        match kind {
            TableKind::Csv => {
                push_cell(&mut text, &key);
                text.push(',');
                push_cell(&mut text, &Json::Object(fields).to_string());
            }
            TableKind::Memory => {
                let row = Map::from_iter([(key, Json::Object(fields))]);
                text.push_str(&Json::Object(row).to_string());
            }
        }
        text.push('\n');
    }
    text
}

/// Appends a quoted CSV value (RFC 4180).
fn push_cell(text: &mut String, cell: &str) {
    text.push('"');
    text.push_str(&cell.replace('"', "\"\""));
    text.push('"');
}
