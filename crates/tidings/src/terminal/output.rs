//! Formats text and writes it to standard output.

use std::io::{self, IsTerminal as _, Write as _};

use anyhow::Context as _;
use clap::{Args, ValueEnum};
use serde::Serialize;
use tidings_encoding::Index;

use crate::terminal::printable::{printable, printable_output};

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

    /// As [`paint`](Self::paint), if there is a style.
    pub fn paint_if(self, style: Option<Style>, text: &str) -> String {
        style.map_or_else(|| text.to_owned(), |style| self.paint(style, text))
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

/// Prints the warning of a response on standard error, if it has one.
pub fn print_warning(warning: Option<&str>) {
    if let Some(warning) = warning {
        eprintln!("warning: {}", printable(warning));
    }
}

impl OutputArgs {
    /// Prints a response: as one line of JSON, or as the text that `render` returns.
    pub fn print(
        self,
        response: &impl Serialize,
        render: impl FnOnce(TerminalStyle) -> String,
    ) -> anyhow::Result<()> {
        print(&match self.format {
            Format::Text => render(TerminalStyle::for_stdout()),
            Format::Json => serde_json::to_string(response)? + "\n",
        })
    }

    /// Prints a response whose text is one line, and escapes that for the terminal.
    pub fn print_line(self, response: &impl Serialize, line: &str) -> anyhow::Result<()> {
        self.print(response, |_| format!("{}\n", printable(line)))
    }
}

/// Writes the text to standard output in one piece.
pub fn print(text: &str) -> anyhow::Result<()> {
    write(text).context("cannot write to standard output")
}

/// As [`print()`], with the error of the operating system alone.
pub fn write(text: &str) -> io::Result<()> {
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
    tokio::task::spawn_blocking(move || print(&text)).await?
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

/// An index with separators: `1,234,567`.
pub fn format_index(index: Index) -> String {
    format_number(index.get())
}

/// `frames 1 to 2,000`.
pub fn format_frames(first: Index, last: Index) -> String {
    format!("frames {} to {}", format_index(first), format_index(last))
}

/// `1 line`, `2,000 lines`.
pub fn pluralize(number: u64, one: &str, many: &str) -> String {
    if number == 1 {
        format!("1 {one}")
    } else {
        format!("{} {many}", format_number(number))
    }
}

/// A string without its quotes, or any other value as JSON.
pub fn format_json(value: &serde_json::Value) -> String {
    value
        .as_str()
        .map_or_else(|| value.to_string(), str::to_owned)
}

/// A duration in its two largest units.
pub fn format_seconds(seconds: u64) -> String {
    let (minutes, hours, days) = (seconds / 60, seconds / 3600, seconds / 86_400);
    let (number, unit, rest, smaller_unit) = match (days, hours, minutes) {
        (0, 0, 0) => return format!("{seconds} s"),
        (0, 0, _) => (minutes, "min", seconds % 60, "s"),
        (0, _, _) => (hours, "h", minutes % 60, "min"),
        _ => (days, "d", hours % 24, "h"),
    };
    match rest {
        0 => format!("{} {unit}", format_number(number)),
        _ => format!("{} {unit} {rest} {smaller_unit}", format_number(number)),
    }
}

/// A duration that is usually short: in milliseconds below ten seconds, and otherwise as [`format_seconds`].
pub fn format_millis(millis: u64) -> String {
    match millis {
        0..10_000 => format!("{} ms", format_number(millis)),
        _ => format_seconds(millis / 1000),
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
