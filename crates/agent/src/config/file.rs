//! Parses a configuration file into raw values with their positions.

use std::path::Path;

use tidings_settings::{NamedInstances, RawValue, Section, Setting};
use toml::de::{DeTable, DeValue};

use crate::config::origin::{Origin, Problem};
use crate::config::sections::SECTIONS;
use crate::config::setting::{setting, settings};

/// A setting in a configuration file.
pub(crate) struct SettingInFile {
    pub(crate) setting: &'static Setting,
    /// The named instance whose table contains it.
    pub(crate) instance: Option<(&'static NamedInstances, String)>,
    pub(crate) raw_value: RawValue,
    pub(crate) origin: Origin,
}

/// The settings of a file, and all its problems rather than only the first.
#[derive(Default)]
pub(crate) struct ParsedFile {
    pub(crate) settings: Vec<SettingInFile>,
    pub(crate) problems: Vec<Problem>,
}

/// Parses `text`, the content of the file `path`.
pub(crate) fn parse(path: &Path, text: &str) -> ParsedFile {
    let mut parsed = ParsedFile::default();
    let positions = Positions { path, text };
    let root = match DeTable::parse(text) {
        Ok(root) => root.into_inner(),
        Err(error) => {
            let at = error.span().map_or(0, |span| span.start);
            // The parser's sentences may have several lines, but a problem is one line.
            let sentence = error.message().lines().collect::<Vec<_>>().join(", ");
            parsed.problems.push(
                positions
                    .at(at)
                    .problem(format!("not valid TOML: {sentence}")),
            );
            return parsed;
        }
    };
    for (section, value) in &root {
        let name: &str = section.get_ref();
        let origin = positions.at(section.span().start);
        let known = SECTIONS.iter().find(|section| section.name == name);
        match (value.get_ref(), known) {
            (DeValue::Table(table), Some(section)) => {
                parse_section(&positions, section, table, &mut parsed)
            }
            (DeValue::Table(_), None) => parsed.problems.push(origin.problem(with_suggestion(
                format!("unknown section [{name}]"),
                similar_section(name).map(|near| format!("[{near}]")),
            ))),
            (_, Some(_)) => parsed.problems.push(origin.problem(format!(
                "\"{name}\" is a section: write [{name}] on a separate line, and its settings below"
            ))),
            _ => parsed.problems.push(origin.problem(with_suggestion(
                format!("unknown key \"{name}\""),
                similar_setting(name).map(|near| format!("\"{near}\"")),
            ))),
        }
    }
    parsed
}

fn parse_section(
    positions: &Positions<'_>,
    section: &'static Section,
    table: &DeTable<'_>,
    parsed: &mut ParsedFile,
) {
    for (key, value) in table {
        let name = format!("{}.{}", section.name, key.get_ref());
        let origin = positions.at(key.span().start);
        if let Some(instances) = section.instances.as_ref().filter(|it| it.table == name)
            && let DeValue::Table(tables) = value.get_ref()
        {
            parse_instances(positions, section, instances, tables, parsed);
            continue;
        }
        match setting(&name) {
            Some(setting) => parsed.settings.push(SettingInFile {
                setting,
                instance: None,
                raw_value: raw_value(value.get_ref()),
                origin,
            }),
            None => parsed.problems.push(origin.problem(with_suggestion(
                format!("unknown key \"{name}\""),
                similar_setting(&name).map(|near| format!("\"{near}\"")),
            ))),
        }
    }
}

/// Parses the tables of a section's named instances.
fn parse_instances(
    positions: &Positions<'_>,
    section: &Section,
    instances: &'static NamedInstances,
    tables: &DeTable<'_>,
    parsed: &mut ParsedFile,
) {
    for (instance, table) in tables {
        let (name, origin) = (instance.get_ref(), positions.at(instance.span().start));
        if let Err(sentence) = instances.check_name(name) {
            parsed.problems.push(origin.problem(sentence));
            continue;
        }
        let table_name = format!("{}.{name}", instances.table);
        let DeValue::Table(table) = table.get_ref() else {
            parsed.problems.push(origin.problem(format!(
                "\"{table_name}\" is a section: write [{table_name}] on a separate line, and its settings below"
            )));
            continue;
        };
        for (key, value) in table {
            let (key, origin) = (key.get_ref(), positions.at(key.span().start));
            if let Some(setting) = section.instance_settings().find(|it| it.key() == key) {
                parsed.settings.push(SettingInFile {
                    setting,
                    instance: Some((instances, name.to_string())),
                    raw_value: raw_value(value.get_ref()),
                    origin,
                });
                continue;
            }
            let except = match instances.except {
                [] => String::new(),
                keys => format!(" except {}", keys.join(" and ")),
            };
            parsed.problems.push(origin.problem(format!(
                "unknown key \"{table_name}.{key}\"; a {} has the settings of [{}]{except}: see docs/reference/configuration.md",
                instances.noun, section.name
            )));
        }
    }
}

fn raw_value(value: &DeValue<'_>) -> RawValue {
    match value {
        DeValue::String(text) => RawValue::Text(text.clone().into_owned()),
        DeValue::Integer(number) => {
            let decimal = i64::from_str_radix(number.as_str(), number.radix());
            RawValue::Number(decimal.map_or_else(|_| number.to_string(), |it| it.to_string()))
        }
        DeValue::Boolean(switch) => RawValue::Boolean(*switch),
        DeValue::Float(number) => RawValue::Number(number.as_str().to_owned()),
        DeValue::Datetime(_) => RawValue::Other("a date"),
        DeValue::Array(values) => {
            let texts = values.iter().map(|value| match value.get_ref() {
                DeValue::String(text) => Some(text.clone().into_owned()),
                _ => None,
            });
            match texts.collect() {
                Some(texts) => RawValue::Texts(texts),
                None => RawValue::Other("an array"),
            }
        }
        DeValue::Table(_) => RawValue::Other("a table"),
    }
}

// === suggestions for unknown names ===

/// Below this similarity (0 to 1, Damerau-Levenshtein), a suggestion would be misleading.
const SIMILARITY_MIN: f64 = 0.5;

/// The setting whose name is most similar to `name`, which may lack its section.
pub(crate) fn similar_setting(name: &str) -> Option<&'static str> {
    let key = name.rsplit('.').next().unwrap_or(name);
    most_similar(settings().map(|setting| {
        let by_name = strsim::normalized_damerau_levenshtein(name, setting.name);
        // The section may be wrong or missing.
        let by_key = 0.9 * strsim::normalized_damerau_levenshtein(key, setting.key());
        (setting.name, by_name.max(by_key))
    }))
}

fn similar_section(name: &str) -> Option<&'static str> {
    most_similar(SECTIONS.iter().map(|section| {
        let similarity = strsim::normalized_damerau_levenshtein(name, section.name);
        (section.name, similarity)
    }))
}

fn most_similar(candidates: impl Iterator<Item = (&'static str, f64)>) -> Option<&'static str> {
    candidates
        .filter(|(_, similarity)| *similarity >= SIMILARITY_MIN)
        // `max_by` would return the last of equal candidates; this returns the first.
        .reduce(|best, next| if next.1 > best.1 { next } else { best })
        .map(|(name, _)| name)
}

fn with_suggestion(problem: String, suggestion: Option<String>) -> String {
    match suggestion {
        Some(suggestion) => format!("{problem}; did you mean {suggestion}?"),
        None => format!("{problem}; docs/reference/configuration.md lists every key"),
    }
}

// === positions ===

struct Positions<'a> {
    path: &'a Path,
    text: &'a str,
}

impl Positions<'_> {
    /// Line and column of a byte offset, both counted from 1. Columns are characters.
    fn at(&self, offset: usize) -> Origin {
        let before = self.text.get(..offset).unwrap_or(self.text);
        let line_start = before.rfind('\n').map_or(0, |newline| newline + 1);
        Origin::File {
            path: self.path.to_owned(),
            line: before.matches('\n').count() + 1,
            column: before[line_start..].chars().count() + 1,
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    /// The problems of a file, as the agent prints them.
    fn problems(text: &str) -> Vec<String> {
        parse(Path::new("t.toml"), text)
            .problems
            .iter()
            .map(ToString::to_string)
            .collect()
    }

    #[test]
    fn unknown_setting_gets_position_and_suggestion() {
        for (text, sentence) in [
            (
                "[http]\nadress = \"x\"\n",
                "t.toml:2:1: unknown key \"http.adress\"; did you mean \"http.address\"?",
            ),
            (
                "# a comment\n\n[stream]\n  backlog_frame = 3",
                "t.toml:4:3: unknown key \"stream.backlog_frame\"; did you mean \"stream.backlog_frames\"?",
            ),
            (
                "[stream]\nheartbeat_ms = 3",
                "t.toml:2:1: unknown key \"stream.heartbeat_ms\"; did you mean \"stream.heartbeat\"?",
            ),
            (
                "[node]\naddress = \"x\"",
                "t.toml:2:1: unknown key \"node.address\"; did you mean \"peers.address\"?",
            ),
            (
                "data_dir = \"/tmp\"",
                "t.toml:1:1: unknown key \"data_dir\"; did you mean \"node.data_dir\"?",
            ),
            (
                "[htpp]\naddress = \"x\"",
                "t.toml:1:2: unknown section [htpp]; did you mean [http]?",
            ),
            (
                "http.adress = 1",
                "t.toml:1:6: unknown key \"http.adress\"; did you mean \"http.address\"?",
            ),
            (
                "[http.address_of]\nport = 1",
                "t.toml:1:7: unknown key \"http.address_of\"; did you mean \"http.address\"?",
            ),
            (
                "[zzzzqqqq]\nx = 1",
                "t.toml:1:2: unknown section [zzzzqqqq]; docs/reference/configuration.md lists every key",
            ),
            (
                "http = 3",
                "t.toml:1:1: \"http\" is a section: write [http] on a separate line, and its settings below",
            ),
        ] {
            assert_eq!(problems(text), [sentence], "{text}");
        }
    }

    #[test]
    fn invalid_toml_is_one_problem_with_its_position() {
        for text in [
            "[http]\naddress = ",
            "[http]\naddress = \"x",
            "[http]\nx = 1\nx = 2",
        ] {
            let all = problems(text);
            assert_eq!(all.len(), 1, "{all:?}");
            assert!(all[0].contains(": not valid TOML: "), "{all:?}");
            assert!(all[0].starts_with("t.toml:"), "{all:?}");
            assert!(!all[0].contains('\n'), "{all:?}");
        }
    }

    #[test]
    fn columns_count_characters() {
        assert_eq!(
            problems("x = \"ä\"\n\"ö\".y = 1")[1],
            "t.toml:2:1: unknown section [ö]; docs/reference/configuration.md lists every key"
        );
    }

    #[test]
    fn values_keep_their_toml_type() {
        let parsed = parse(
            Path::new("t.toml"),
            "[http]\nconnections_max = 1_000\ninsecure = true\naddress = \"x\"\nwrite_stall = 0x10\n",
        );
        let raws: Vec<&RawValue> = parsed.settings.iter().map(|s| &s.raw_value).collect();
        assert!(raws.contains(&&RawValue::Number("1000".to_owned())));
        assert!(raws.contains(&&RawValue::Boolean(true)));
        assert!(raws.contains(&&RawValue::Text("x".to_owned())));
        assert!(raws.contains(&&RawValue::Number("16".to_owned())));
        for (array, raw_value) in [
            (
                "[\"a\", \"b\"]",
                RawValue::Texts(vec!["a".to_owned(), "b".to_owned()]),
            ),
            ("[\"a\", 1]", RawValue::Other("an array")),
        ] {
            let parsed = parse(Path::new("t.toml"), &format!("peers.join = {array}"));
            assert_eq!(parsed.settings[0].raw_value, raw_value);
        }
    }
}
