use std::fmt::Write as _;

use crate::quote::{can_be_verbatim, quote};

/// A component of Vector's configuration, in a form that can be written as TOML and YAML.
pub(crate) struct Component {
    /// `sources`, `transforms`, `sinks` or `enrichment_tables`.
    pub(crate) kind: &'static str,
    /// ID of letters, digits, `-` and `_`, so that TOML needs no quotes.
    pub(crate) id: String,
    /// Fields by name. Dots separate the names of nested fields; fields with the same parent must be adjacent.
    pub(crate) fields: Vec<(&'static str, Value)>,
}

impl Component {
    /// A transform that runs a VRL program on each line.
    pub(crate) fn remap(id: impl Into<String>, input: &str, program: String) -> Component {
        Component::transform(
            id.into(),
            "remap",
            input,
            ("source", Value::Program(program)),
        )
    }

    /// A transform that passes the lines that meet a VRL condition.
    pub(crate) fn filter(id: impl Into<String>, input: &str, condition: &str) -> Component {
        Component::transform(id.into(), "filter", input, ("condition", text(condition)))
    }

    fn transform(id: String, kind: &str, input: &str, code: (&'static str, Value)) -> Component {
        let inputs = Value::List(vec![input.into()]);
        Component {
            kind: "transforms",
            id,
            fields: vec![("type", text(kind)), ("inputs", inputs), code],
        }
    }
}

/// A field's value that is a string.
pub(crate) fn text(value: impl Into<String>) -> Value {
    Value::Text(value.into())
}

pub(crate) enum Value {
    Text(String),
    Number(u64),
    Flag(bool),
    List(Vec<String>),
    /// A VRL program. Each line ends with a line feed.
    Program(String),
}

pub(crate) fn push_toml(text: &mut String, component: &Component) {
    let _ = writeln!(text, "\n[{}.{}]", component.kind, component.id);
    for (name, value) in &component.fields {
        let _ = match value {
            Value::Program(program) if can_be_verbatim(program) => {
                writeln!(text, "{name} = '''\n{program}'''")
            }
            value => writeln!(text, "{name} = {}", one_line(value)),
        };
    }
}

pub(crate) fn push_yaml(text: &mut String, components: &[Component]) {
    for kind in ["enrichment_tables", "sources", "transforms", "sinks"] {
        let mut of_kind = components.iter().filter(|it| it.kind == kind).peekable();
        if of_kind.peek().is_some() {
            let _ = writeln!(text, "\n{kind}:");
        }
        for component in of_kind {
            // Without quotes, YAML would parse an ID of digits as a number.
            let _ = writeln!(text, "  \"{}\":", component.id);
            let mut previous: Vec<&str> = Vec::new();
            for (name, value) in &component.fields {
                let mut path: Vec<&str> = name.split('.').collect();
                let name = path.pop().unwrap_or_default();
                let common = path
                    .iter()
                    .zip(&previous)
                    .take_while(|(a, b)| a == b)
                    .count();
                for (depth, part) in path.iter().enumerate().skip(common) {
                    let _ = writeln!(text, "{:indent$}{part}:", "", indent = 4 + 2 * depth);
                }
                push_yaml_field(text, 4 + 2 * path.len(), name, value);
                previous = path;
            }
        }
    }
}

fn push_yaml_field(text: &mut String, indent: usize, name: &str, value: &Value) {
    match value {
        Value::Program(program) if can_be_verbatim(program) => {
            let _ = writeln!(text, "{:indent$}{name}: |", "");
            for line in program.lines() {
                let _ = writeln!(text, "{:indent$}  {line}", "");
            }
        }
        value => {
            let _ = writeln!(text, "{:indent$}{name}: {}", "", one_line(value));
        }
    }
}

/// A value in a single line, which is valid in both TOML and YAML.
fn one_line(value: &Value) -> String {
    match value {
        Value::Text(text) | Value::Program(text) => quote(text),
        Value::Number(number) => number.to_string(),
        Value::Flag(flag) => flag.to_string(),
        Value::List(list) => {
            let items: Vec<_> = list.iter().map(|item| quote(item)).collect();
            format!("[{}]", items.join(", "))
        }
    }
}
