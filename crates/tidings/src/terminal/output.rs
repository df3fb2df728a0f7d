//! Formats text and writes it to standard output.

use std::io::{self, IsTerminal as _, Write as _};

use anyhow::Context as _;
use clap::{Args, ValueEnum};
use serde::Serialize;

use crate::terminal::printable::printable_output;

/// An output format. The values need no help text: without it, `--help` stays as short as `-h`.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, ValueEnum)]
pub enum Format {
    #[default]
    Text,
    Json,
}

/// The flag `--output`, which every verb has that prints a result.
#[derive(Args, Clone, Copy, Debug)]
pub struct OutputArgs {
    /// Output format; json has all details under stable names
    #[arg(
        id = "output",
        long = "output",
        value_enum,
        default_value_t,
        value_name = "FORMAT"
    )]
    pub format: Format,
}

/// Colors and line width of the output.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct TerminalStyle {
    pub colors: bool,
    /// Columns of the terminal; `None` if the output is not a terminal.
    pub width: Option<usize>,
}

impl TerminalStyle {
    /// For a file or a pipe: no colors, and no line is cut.
    #[cfg(test)]
    pub const PLAIN: TerminalStyle = TerminalStyle {
        colors: false,
        width: None,
    };

    /// For what standard output is connected to.
    pub fn for_stdout() -> TerminalStyle {
        let is_terminal = io::stdout().is_terminal();
        let columns = console::Term::stdout().size_checked();
        TerminalStyle {
            colors: is_terminal && colors_wanted(|name| std::env::var(name).ok()),
            width: columns
                .filter(|_| is_terminal)
                .map(|(_, columns)| usize::from(columns)),
        }
    }

    /// Adds the escape sequences of a style, if colors are enabled.
    pub fn paint(self, style: Style, text: &str) -> String {
        if self.colors && !text.is_empty() {
            format!("\u{1b}[{}m{text}\u{1b}[0m", style as u8)
        } else {
            text.to_owned()
        }
    }
}

/// Styles by their number in the terminal's escape sequences (ECMA-48, SGR).
#[derive(Clone, Copy, Debug)]
pub enum Style {
    Bold = 1,
    Dim = 2,
    Red = 31,
    Green = 32,
    Yellow = 33,
    Cyan = 36,
}

/// Colors are off on dumb terminals, and if `NO_COLOR` has a value: <https://no-color.org>.
fn colors_wanted(variable: impl Fn(&str) -> Option<String>) -> bool {
    let no_color = variable("NO_COLOR").is_some_and(|value| !value.is_empty());
    let dumb = variable("TERM").is_some_and(|value| value == "dumb");
    !no_color && !dumb
}

/// Prints the `Warning` of a response on standard error, if it has one.
pub fn print_warning(response: &serde_json::Value) {
    if let Some(warning) = response["Warning"].as_str() {
        eprintln!(
            "warning: {}",
            crate::terminal::printable::printable(warning)
        );
    }
}

/// Prints a response of the agent: as one line of JSON, or as the text that `render` returns.
pub fn print_response<T: Serialize>(
    response: &T,
    output: OutputArgs,
    render: impl FnOnce(&T, TerminalStyle) -> String,
) -> anyhow::Result<()> {
    let text = match output.format {
        Format::Text => render(response, TerminalStyle::for_stdout()),
        Format::Json => serde_json::to_string(response)? + "\n",
    };
    print(&text).context("cannot write to standard output")
}

/// Writes the text to standard output in one piece.
pub fn print(text: &str) -> io::Result<()> {
    let mut out = io::stdout().lock();
    let text = match out.is_terminal() {
        true => printable_output(text),
        false => text.into(),
    };
    out.write_all(text.as_bytes())?;
    out.flush()
}

/// As [`print()`], on another thread, so that Ctrl-C works while the reader of a pipe does not read.
pub async fn print_interruptibly(text: String) -> anyhow::Result<()> {
    let printed = tokio::task::spawn_blocking(move || print(&text)).await?;
    printed.context("cannot write to standard output")
}

/// `1,234,567`.
pub fn format_number(number: u64) -> String {
    let digits = number.to_string();
    let mut text = String::with_capacity(digits.len() + digits.len() / 3);
    for (place, digit) in digits.chars().enumerate() {
        if place > 0 && (digits.len() - place).is_multiple_of(3) {
            text.push(',');
        }
        text.push(digit);
    }
    text
}

/// `1 line`, `2,000 lines`.
pub fn pluralize(number: u64, one: &str, many: &str) -> String {
    if number == 1 {
        format!("1 {one}")
    } else {
        format!("{} {many}", format_number(number))
    }
}

/// A number of bytes in binary units.
pub fn format_bytes(bytes: u64) -> String {
    const UNITS: [&str; 6] = ["KiB", "MiB", "GiB", "TiB", "PiB", "EiB"];
    if bytes < 1024 {
        return format!("{bytes} B");
    }
    let mut amount = bytes as f64 / 1024.0;
    let mut unit = 0;
    while amount >= 1024.0 && unit + 1 < UNITS.len() {
        amount /= 1024.0;
        unit += 1;
    }
    format!("{amount:.1} {}", UNITS[unit])
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn no_color_and_dumb_terminals_disable_colors() {
        let with = |no_color: Option<&str>, term: &str| {
            colors_wanted(|name| match name {
                "NO_COLOR" => no_color.map(str::to_owned),
                _ => Some(term.to_owned()),
            })
        };
        assert!(with(None, "xterm"));
        assert!(with(Some(""), "xterm"));
        assert!(!with(Some("1"), "xterm"));
        assert!(!with(None, "dumb"));
    }

    #[test]
    fn numbers_have_thousands_separators() {
        for (number, text) in [
            (0, "0"),
            (999, "999"),
            (1000, "1,000"),
            (12_345_678, "12,345,678"),
        ] {
            assert_eq!(format_number(number), text);
        }
        assert_eq!(pluralize(1, "line", "lines"), "1 line");
        assert_eq!(pluralize(2000, "line", "lines"), "2,000 lines");
    }
}
