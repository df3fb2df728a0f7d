//! Compares the sample configuration and the reference page with the table of settings.
//!
//! `cargo xtask generate` sets `TIDINGS_WRITE_REFERENCE=1`, with which the tests update the files instead.

use std::fs;
use std::path::Path;

use tidings_agent::{Config, Layers, common_settings, reference, sample};

/// Compares the middle part of a file with `expected`. `split` cuts the file into three parts.
fn check_file(path: &str, expected: &str, split: impl Fn(&str) -> (String, String, String)) {
    let file = Path::new(env!("CARGO_MANIFEST_DIR"))
        .join("../..")
        .join(path);
    let text = fs::read_to_string(&file).unwrap_or_default();
    let (before, found, after) = split(&text);
    if found != expected && std::env::var_os("TIDINGS_WRITE_REFERENCE").is_some() {
        fs::write(&file, format!("{before}{expected}{after}")).expect("the file is writable");
        return;
    }
    assert!(
        found == expected,
        "{path} differs from the settings; run `cargo xtask generate`"
    );
}

#[test]
fn sample_file_contains_all_settings() {
    check_file("deploy/tidings.toml", &sample(), |text| {
        (String::new(), text.to_owned(), String::new())
    });
}

#[test]
fn reference_page_contains_common_and_all_settings() {
    for (part, expected) in [
        ("common settings", common_settings()),
        ("settings", reference()),
    ] {
        let begin = format!("<!-- {part}: written from crates/agent/src/config/sections -->\n");
        let end = format!("<!-- end of {part} -->\n");
        check_file("docs/reference/configuration.md", &expected, |text| {
            let (before, rest) = text
                .split_once(&begin)
                .expect("the page has the first mark");
            let (settings, after) = rest.split_once(&end).expect("the page has the second mark");
            (
                format!("{before}{begin}"),
                settings.to_owned(),
                format!("{end}{after}"),
            )
        });
    }
}

#[test]
fn twenty_common_settings_have_one_sentence_each() {
    let table = common_settings();
    let rows: Vec<&str> = table.lines().skip(2).collect();
    assert_eq!(rows.len(), 20, "a common setting does not exist:\n{table}");
    let first =
        "| [`node.data_dir`](#node) | `\"/var/lib/tidings\"` | Directory for all stored data. |";
    assert_eq!(rows[0], first);
}

#[test]
fn pages_in_descriptions_become_links() {
    assert!(reference().contains("see [docs/guides/logs.md](../guides/logs.md)."));
}

#[test]
fn reference_has_one_row_of_four_cells_for_each_setting() {
    let (reference, sample) = (reference(), sample());
    let rows: Vec<&str> = reference
        .lines()
        .filter(|it| it.starts_with("| `"))
        .collect();
    for row in &rows {
        assert_eq!(row.replace("\\|", "").matches('|').count(), 5, "{row}");
    }
    // The sample has `node.name` in a comment.
    let is_setting = |line: &&str| line.starts_with(char::is_alphabetic);
    assert_eq!(rows.len(), sample.lines().filter(is_setting).count() + 1);
    for start in [
        "| `node.data_dir`, flag `--data-dir` | `\"/var/lib/tidings\"` | directory | Directory for",
        "| `stream.enabled` (*reload*) | `true` | `true` or `false` | ",
        "| `nomad.compare_every` | `\"10m\"` | duration, `1s` to `1d` | Interval",
    ] {
        assert!(rows.iter().any(|row| row.starts_with(start)), "{start}");
    }
}

#[test]
fn sample_file_loads_as_the_defaults() {
    let dir = tempfile::tempdir().unwrap();
    let file = dir.path().join("tidings.toml");
    fs::write(&file, sample()).unwrap();
    let loaded = Layers::new().path(&file).load().unwrap();
    assert_eq!(loaded.config, Config::default());
    assert_eq!(loaded.warnings, Vec::<String>::new());
}
