//! The sample configuration file and the reference page, written from the table of settings. A test compares
//! them with the files in the repository.

use std::fmt::Write as _;

use crate::config::sections::{Config, NodeConfig, SECTIONS};

/// Width of comment lines in the sample file.
const COMMENT_COLUMNS: usize = 88;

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
            section.name, section.description
        );
        for setting in section.settings {
            let mut name = format!("`{}`", setting.name);
            name.extend(setting.flag.map(|flag| format!(", flag `{flag}`")));
            name.extend(setting.is_reloadable.then_some(" (*reload*)"));
            let default = match setting.name {
                "node.name" => "the host's name".to_owned(),
                _ => format!("`{}`", setting.to_toml(&defaults)),
            };
            let values = setting.field.accepted_values();
            let cells = [&*name, &*default, &*values, setting.description];
            let cells = cells.map(|cell| cell.replace('|', "\\|").replace('\n', " "));
            let _ = writeln!(out, "| {} |", cells.join(" | "));
        }
    }
    out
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
