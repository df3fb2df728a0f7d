//! Derives `docs/reference/commands.md` from the help of all commands.

use std::fs;
use std::path::Path;

use clap::{Arg, Command};
use tidings_text::markdown_tables::{Row, SharedTables, anchor, repeated_percent, table};

use super::{HELP, VERB_GROUPS, command};

const INTRODUCTION: &str = "\
# Commands

<!-- Written by `cargo xtask generate` from the help of crates/tidings. -->

This page lists every command of `tidings` with its options. `tidings help COMMAND` prints the same, with all options in one list. \
[Command line](command-line.md) explains what the commands have in common, such as times and output formats.

";

const CONNECTION: &str = "\
## Connection options

All commands that connect to an agent accept these options, before or after the name of the command. \
`--namespace` applies to the commands that read or write events.

";

const COMMON: &str = "\
## Common options

Several commands have these options. Each command links to those that it accepts.

";

const OPTION_COLUMNS: &[&str] = &["option", "meaning"];

fn page() -> String {
    let mut root = command();
    root.build();
    let groups = VERB_GROUPS.map(|(group, names)| {
        let names = names.iter().filter(|name| **name != HELP);
        let verbs: Vec<&Command> = names.map(|it| root.find_subcommand(it).unwrap()).collect();
        (group, verbs)
    });
    let verbs = groups.iter().flat_map(|(_, verbs)| verbs);
    let rows = verbs.flat_map(|verb| options_by_path(verb, "tidings"));
    // The usage line of a command names its positional arguments, so they stay beside it.
    let options = SharedTables::new("Option", OPTION_COLUMNS, rows.collect(), |row| {
        row[0].starts_with("`-")
    });

    let (mut overview, mut sections) = (String::new(), String::new());
    for (group, verbs) in &groups {
        overview += &format!("**{group}**\n\n{}", command_table(verbs, "tidings"));
        sections += &format!("## {group}\n\n");
        sections.extend(verbs.iter().map(|verb| section(verb, "tidings", &options)));
    }
    let connection = option_rows(root.get_arguments().filter(|it| it.is_global_set()));
    let connection = table(OPTION_COLUMNS, &connection);
    let common = options.common();
    let page =
        format!("{INTRODUCTION}{overview}{CONNECTION}{connection}{COMMON}{common}{sections}");
    format!("{}\n", page.trim_end())
}

/// The options of a command, followed by those of its own commands.
fn options_by_path(verb: &Command, parent: &str) -> Vec<(String, Vec<Row>)> {
    let path = format!("{parent} {}", verb.get_name());
    let rows = option_rows(verb.get_arguments().filter(|it| is_own_option(it)));
    let mut all = vec![(path.clone(), rows)];
    for verb in listed_verbs(verb) {
        all.extend(options_by_path(verb, &path));
    }
    all
}

/// The description of a command, followed by those of its own commands.
fn section(verb: &Command, parent: &str, options: &SharedTables) -> String {
    let path = format!("{parent} {}", verb.get_name());
    let level = if parent == "tidings" { "###" } else { "####" };
    let about = verb.get_long_about().or(verb.get_about()).unwrap();
    let about = escape(about.to_string().trim_end_matches('.'));
    let mut text = format!("{level} `{path}`\n\n{about}.");
    let aliases: Vec<String> = verb.get_all_aliases().map(|it| format!("`{it}`")).collect();
    if !aliases.is_empty() {
        text += &format!(" You can also type {}.", aliases.join(", "));
    }
    let usage = verb.clone().render_usage().to_string();
    text += &format!("\n\n```text\n{usage}\n```\n\n");
    let verbs = listed_verbs(verb);
    text += &command_table(&verbs, &path);
    text += &options.section(&path);
    if let Some(examples) = verb.get_after_long_help().or(verb.get_after_help()) {
        text += &format!("```text\n{}\n```\n\n", examples.to_string().trim_end());
    }
    text.extend(verbs.iter().map(|verb| section(verb, &path, options)));
    text
}

fn listed_verbs(verb: &Command) -> Vec<&Command> {
    let is_listed = |it: &&Command| it.get_name() != HELP && !it.is_hide_set();
    verb.get_subcommands().filter(is_listed).collect()
}

fn is_own_option(option: &Arg) -> bool {
    !option.is_hide_set()
        && option.get_help_heading() != Some("Connection")
        && !matches!(
            option.get_action(),
            clap::ArgAction::Help | clap::ArgAction::Version
        )
}

fn command_table(verbs: &[&Command], parent: &str) -> String {
    let rows = verbs.iter().map(|verb| {
        let name = verb.get_name();
        let anchor = anchor(&format!("{parent} {name}"));
        let about = escape(&verb.get_about().unwrap().to_string());
        vec![format!("[`{name}`](#{anchor})"), about]
    });
    table(&["command", "purpose"], &rows.collect::<Vec<_>>())
}

fn option_rows<'a>(options: impl Iterator<Item = &'a Arg>) -> Vec<Row> {
    let rows = options.map(|option| {
        let short = option.get_short().map(|it| format!("`-{it}`, "));
        let name = format!("{}`{option}`", short.unwrap_or_default());
        vec![name, meaning(option)]
    });
    rows.collect()
}

/// The help of an option, with what clap appends to it.
fn meaning(option: &Arg) -> String {
    let help = option.get_long_help().or(option.get_help());
    let mut text = escape(&help.map(ToString::to_string).unwrap_or_default());
    let mut append = |label: &str, values: Vec<String>| {
        if !values.is_empty() {
            text += &format!(" \\[{label}: `{}`]", values.join("`, `"));
        }
    };
    let variable = option.get_env().map(|it| it.display().to_string());
    append("env", variable.into_iter().collect());
    let aliases = option.get_visible_aliases().unwrap_or_default();
    append(
        "alias",
        aliases.iter().map(|it| format!("--{it}")).collect(),
    );
    if option.get_action().takes_values() {
        let defaults = option.get_default_values().iter();
        let defaults = defaults.filter(|it| !it.is_empty() && !option.is_hide_default_value_set());
        append(
            "default",
            defaults.map(|it| it.display().to_string()).collect(),
        );
        let values = option.get_possible_values();
        let values = values.iter().filter(|it| !it.is_hide_set());
        append(
            "values",
            values.map(|it| it.get_name().to_owned()).collect(),
        );
    }
    text
}

/// Help is plain text, apart from code in backticks. This keeps Markdown from interpreting the rest.
fn escape(help: &str) -> String {
    let (mut text, mut is_code) = (String::new(), false);
    for character in help.chars() {
        is_code ^= character == '`';
        if !is_code && "\\*<[~".contains(character) {
            text.push('\\');
        }
        text.push(character);
    }
    text
}

#[test]
fn committed_files_are_current() {
    let path = Path::new(env!("CARGO_MANIFEST_DIR")).join("../../docs/reference/commands.md");
    if std::env::var_os("TIDINGS_WRITE_REFERENCE").is_some() {
        fs::write(&path, page()).unwrap();
    }
    assert!(
        fs::read_to_string(path).unwrap() == page(),
        "docs/reference/commands.md differs from the help; run `cargo xtask generate`"
    );
}

#[test]
fn page_has_nested_commands_and_their_options() {
    let page = page();
    for text in [
        "| [`dead`](#tidings-webhook-dead) | List",
        "\n#### `tidings webhook dead list`\n",
        "| `-n`, `--limit <N>` | Only the newest",
        "\\[default: `text`] \\[values: `text`, `json`] |",
    ] {
        assert!(page.contains(text), "{text}");
    }
    assert_eq!(page.matches("| `--tls-server-name <NAME>` |").count(), 1);
}

#[test]
fn page_explains_shared_options_once() {
    let page = page();
    assert_eq!(page.matches("| `--rpc-auth <SECRET>` |").count(), 1);
    assert_eq!(page.matches("| `--bootstrap-expect <N>` |").count(), 1);
    // Positional arguments and options with a very short help repeat.
    let percent = repeated_percent(&page);
    assert!(percent < 8, "{percent} % of the words are in repeated rows");
}

#[test]
fn markdown_in_help_is_escaped_outside_of_code() {
    assert_eq!(escape("*.toml <a> `*<`"), "\\*.toml \\<a> `*<`");
}
