//! The sample configuration file and the reference page, written from the table of settings. A test compares
//! them with the files in the repository.

use std::fmt::Write as _;

use tidings_settings::Setting;

use crate::config::sections::{Config, NodeConfig, SECTIONS};
use crate::config::setting::setting;

/// Width of comment lines in the sample file.
const COMMENT_COLUMNS: usize = 88;

/// The settings that the reference shows first, in the order in which a new installation needs them. The first sentence
/// of each description must be understandable alone.
const COMMON_SETTINGS: [&str; 20] = [
    "node.data_dir",
    "retention.age",
    "retention.bytes",
    "http.address",
    "http.token_file",
    "http.tls_cert",
    "http.tls_key",
    "kubernetes.enabled",
    "nomad.addresses",
    "nomad.token_file",
    "server.enabled",
    "server.bootstrap_expect",
    "peers.address",
    "peers.join",
    "peers.secret_file",
    "serf.bind",
    "serf.encrypt_key_file",
    "archive.url",
    "delivery.allow",
    "log.level",
];

/// The default configuration, without the name of the host on which this runs.
fn documented_defaults() -> Config {
    Config {
        node: NodeConfig {
            name: "node-1".to_owned(),
            ..NodeConfig::default()
        },
        ..Config::default()
    }
}

/// A `tidings.toml` with the default and the description of every setting.
pub fn sample() -> String {
    let defaults = documented_defaults();
    let mut out = String::from(
        "# Configuration of `tidings agent`: every setting with its default.\n\
         #\n\
         #     tidings agent --config /etc/tidings/tidings.toml\n\
         #     tidings config check --config /etc/tidings/tidings.toml\n\
         #\n\
         # A setting that is not in the file keeps its default, so a file can have only a few lines.\n\
         # Durations: \"250ms\" \"30s\" \"5m\" \"12h\" \"7d\". Sizes: \"64KiB\" \"64MiB\" \"2GiB\", or bytes as\n\
         # a number. SIGHUP applies new values of settings marked (reload); the others need a restart.\n",
    );
    for section in SECTIONS {
        out.push('\n');
        comment(&mut out, section.description);
        let _ = writeln!(out, "[{}]", section.name);
        for setting in section.settings {
            let reload = if setting.is_reloadable {
                " (reload)"
            } else {
                ""
            };
            let accepted = capitalized(&setting.field.accepted_values());
            out.push('\n');
            comment(
                &mut out,
                &format!("{}\n{accepted}{reload}", setting.description),
            );
            // The default is the host's name, which differs between nodes.
            let hidden = if setting.name == "node.name" {
                "# "
            } else {
                ""
            };
            let _ = writeln!(
                out,
                "{hidden}{} = {}",
                setting.key(),
                setting.to_toml(&defaults)
            );
        }
    }
    out
}

/// The first table of `docs/reference/configuration.md`: the common settings, each with a link to its section.
pub fn common_settings() -> String {
    let defaults = documented_defaults();
    let mut out = String::from("| setting | default | meaning |\n| --- | --- | --- |\n");
    for setting in COMMON_SETTINGS.into_iter().filter_map(setting) {
        let section = setting.name.split('.').next().unwrap_or_default();
        let name = format!("[`{}`](#{section})", setting.name);
        let sentence = setting.description.split_inclusive(". ").next();
        let sentence = sentence.unwrap_or_default().trim_end();
        out += &row(&[&name, &default_cell(setting, &defaults), sentence]);
    }
    out
}

/// The reference in `docs/reference/configuration.md`: a table for each section.
pub fn reference() -> String {
    let defaults = documented_defaults();
    let links = SECTIONS
        .iter()
        .map(|section| format!("[{0}](#{0})", section.name));
    let mut out = links.collect::<Vec<_>>().join(" · ");
    out.push('\n');
    for section in SECTIONS {
        let _ = writeln!(
            out,
            "\n### `[{}]`\n\n{}\n\n| setting | default | values | meaning |\n| --- | --- | --- | --- |",
            section.name,
            link_pages(section.description)
        );
        for setting in section.settings {
            let mut name = format!("`{}`", setting.name);
            name.extend(setting.flag.map(|flag| format!(", flag `{flag}`")));
            name.extend(setting.is_reloadable.then_some(" (*reload*)"));
            let default = default_cell(setting, &defaults);
            let values = setting.field.accepted_values();
            out += &row(&[&name, &default, &values, &link_pages(setting.description)]);
        }
    }
    out
}

fn default_cell(setting: &Setting, defaults: &Config) -> String {
    match setting.name {
        "node.name" => "the host's name".to_owned(),
        _ => format!("`{}`", setting.to_toml(defaults)),
    }
}

/// A line of a Markdown table.
fn row(cells: &[&str]) -> String {
    let escape = |cell: &&str| cell.replace('|', "\\|").replace('\n', " ");
    let cells: Vec<String> = cells.iter().map(escape).collect();
    format!("| {} |\n", cells.join(" | "))
}

/// Turns each path of a page, such as `docs/guides/logs.md`, into a link from the reference.
fn link_pages(description: &str) -> String {
    let mut parts = description.split("`docs/");
    let mut text = parts.next().unwrap_or_default().to_owned();
    for part in parts {
        let (page, rest) = part.split_once('`').unwrap_or((part, ""));
        let _ = write!(text, "[docs/{page}](../{page}){rest}");
    }
    text
}

/// Adds each line of the text as comment lines of at most [`COMMENT_COLUMNS`].
fn comment(out: &mut String, text: &str) {
    for paragraph in text.lines() {
        let mut line = String::from("#");
        for word in paragraph.split_whitespace() {
            if line.len() + 1 + word.len() > COMMENT_COLUMNS {
                out.push_str(&line);
                out.push('\n');
                line = String::from("#");
            }
            line.push(' ');
            line.push_str(&word.replace('`', ""));
        }
        out.push_str(&line);
        out.push('\n');
    }
}

fn capitalized(text: &str) -> String {
    let mut chars = text.chars();
    match chars.next() {
        Some(first) => first.to_uppercase().chain(chars).collect(),
        None => String::new(),
    }
}
