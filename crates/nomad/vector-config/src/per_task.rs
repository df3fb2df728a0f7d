use std::fmt::Write as _;

use serde_json::Value as Json;

use crate::component::{Component, Value, text};
use crate::log_files::{escape_glob, log_patterns};
use crate::quote::vrl_string;
use crate::{Generator, Task, component_id};

/// VRL that extracts the stream from the file name. It compiles whether Vector knows the type of `.file` or not;
/// `string(.file)` would compile in only one of these cases.
const STREAM_OF_FILE: &str = r"file = parse_regex(.file, r'\.(?P<stream>stdout|stderr)\.[0-9]+\z') ?? {}
.nomad.stream = file.stream
";

/// Creates the source and the transform for a task.
pub(crate) fn components(generator: &Generator, task: &Task) -> [Component; 2] {
    let id = component_id(&task.key);
    let settings = &task.settings;
    let (include, exclude) = log_patterns(
        &generator.alloc_dir,
        &task.key,
        settings.streams(),
        &task.overlapping_tasks,
    );
    let max_line_bytes = settings.max_line_bytes.unwrap_or(generator.max_line_bytes);
    let mut fields = file_source(include, exclude, max_line_bytes);
    if let Some(multiline) = &settings.multiline {
        fields.push(("multiline.start_pattern", text(&multiline.start)));
        fields.push(("multiline.condition_pattern", text(&multiline.start)));
        fields.push(("multiline.mode", text("halt_before")));
        fields.push(("multiline.timeout_ms", Value::Number(1000)));
    }
    let source = Component {
        kind: "sources",
        id: format!("source_{id}"),
        fields,
    };
    let transform = Component::remap(
        format!("task_{id}"),
        &source.id,
        program(task, generator.with_stream),
    );
    [source, transform]
}

/// Creates a source and a transform without input, for a node without tasks. Vector rejects a configuration without
/// sources, and transforms whose `inputs` pattern matches no component.
pub(crate) fn placeholder(generator: &Generator) -> [Component; 2] {
    let alloc_dir = generator.alloc_dir.to_string_lossy();
    let no_file = format!("{}/none", escape_glob(&alloc_dir));
    let source = Component {
        kind: "sources",
        id: "source_nomad_alloc_none".into(),
        fields: file_source(vec![no_file], Vec::new(), generator.max_line_bytes),
    };
    let transform = Component::remap("task_nomad_alloc_none", &source.id, ".nomad = {}\n".into());
    [source, transform]
}

/// Common fields of all sources for log files. They identify a file by its inode. By default, Vector uses a checksum of
/// the first line, and would treat two files with the same first line as one.
pub(crate) fn file_source(
    include: Vec<String>,
    exclude: Vec<String>,
    max_line_bytes: usize,
) -> Vec<(&'static str, Value)> {
    let mut fields = vec![("type", text("file")), ("include", Value::List(include))];
    if !exclude.is_empty() {
        fields.push(("exclude", Value::List(exclude)));
    }
    fields.push(("line_delimiter", text("\n")));
    fields.push(("max_line_bytes", Value::Number(max_line_bytes as u64)));
    fields.push(("read_from", text("beginning")));
    fields.push(("fingerprint.strategy", text("device_and_inode")));
    fields
}

fn program(task: &Task, with_stream: bool) -> String {
    let mut program = String::with_capacity(500);
    program.push_str(".nomad = {}\n");
    for (name, value) in &task.fields {
        let _ = writeln!(program, ".nomad.{name} = {}", vrl_value(value));
    }
    if with_stream {
        program.push_str(STREAM_OF_FILE);
    }
    program
}

fn vrl_value(value: &Json) -> String {
    match value {
        Json::String(text) => vrl_string(text),
        Json::Object(fields) => {
            let pairs = fields
                .iter()
                .map(|(name, value)| format!("{}: {}", vrl_string(name), vrl_value(value)));
            format!("{{ {} }}", pairs.collect::<Vec<_>>().join(", "))
        }
        Json::Array(items) => {
            let items = items.iter().map(vrl_value).collect::<Vec<_>>();
            format!("[{}]", items.join(", "))
        }
        // Fields contain only strings, objects, lists and numbers.
        other => other.to_string(),
    }
}
