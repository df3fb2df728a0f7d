//! Formats tables, and lists of fields.

use std::fmt::Display;

use console::measure_text_width;

use crate::terminal::output::{Style, TerminalStyle};
use crate::terminal::printable::{escaped, printable};

/// A table with one row for each item, built column by column.
pub struct Table<T> {
    items: Vec<T>,
    heading: Vec<&'static str>,
    rows: Vec<Vec<String>>,
}

impl<T: Copy> Table<T> {
    pub fn of(items: impl IntoIterator<Item = T>) -> Table<T> {
        let items = Vec::from_iter(items);
        Table {
            rows: vec![Vec::new(); items.len()],
            heading: Vec::new(),
            items,
        }
    }

    /// Adds a column, and escapes its cells for the terminal.
    pub fn column<D: Display>(self, name: &'static str, cell: impl Fn(T) -> D) -> Self {
        self.styled(name, |item| escaped(cell(item)))
    }

    /// Like [`column`](Self::column), with `-` for a missing value.
    pub fn optional<D: Display>(self, name: &'static str, cell: impl Fn(T) -> Option<D>) -> Self {
        self.styled(name, |item| or_dash(cell(item)))
    }

    /// Adds a column whose cells can have colors. The caller has to escape their text.
    pub fn styled(mut self, name: &'static str, cell: impl Fn(T) -> String) -> Self {
        self.heading.push(name);
        for (row, item) in self.rows.iter_mut().zip(&self.items) {
            row.push(cell(*item));
        }
        self
    }

    pub fn render(self) -> String {
        table(&self.heading, &self.rows)
    }

    /// The table, or this line if it has no rows.
    pub fn render_or(self, line: &str) -> String {
        match self.rows.is_empty() {
            true => format!("{line}\n"),
            false => self.render(),
        }
    }

    /// The table after a blank line, or nothing if it has no rows.
    pub fn render_paragraph(self) -> String {
        match self.rows.is_empty() {
            true => String::new(),
            false => format!("\n{}", self.render()),
        }
    }
}

/// Aligns the cells below their headings. The last column is not padded.
pub fn table(heading: &[&str], rows: &[Vec<String>]) -> String {
    let mut widths: Vec<usize> = heading.iter().map(|it| measure_text_width(it)).collect();
    for row in rows {
        for (width, cell) in widths.iter_mut().zip(row) {
            *width = (*width).max(measure_text_width(cell));
        }
    }
    let mut text = String::new();
    let heading: Vec<String> = heading.iter().map(|&name| name.to_owned()).collect();
    for row in std::iter::once(&heading).chain(rows) {
        let mut line = String::new();
        for (width, cell) in widths.iter().zip(row) {
            let padding = width.saturating_sub(measure_text_width(cell)) + 2;
            line.push_str(cell);
            line.extend(std::iter::repeat_n(' ', padding));
        }
        text.push_str(line.trim_end());
        text.push('\n');
    }
    text
}

/// The escaped value, or `-`.
pub fn or_dash(value: Option<impl Display>) -> String {
    value.map_or_else(|| "-".to_owned(), escaped)
}

/// `None` for an empty text.
pub fn non_empty(text: &str) -> Option<&str> {
    Some(text).filter(|text| !text.is_empty())
}

/// An indented line for each field, with its label in a column of this width.
pub fn labelled<'a>(
    fields: impl IntoIterator<Item = (&'a str, String)>,
    width: usize,
    terminal: TerminalStyle,
) -> String {
    let lines = fields.into_iter().map(|(label, value)| {
        let label = terminal.paint(Style::Dim, &format!("{:<width$}", printable(label)));
        format!("  {label}  {}\n", printable(&value))
    });
    lines.collect()
}

/// A heading, and below it each field that has a value, without colors.
pub fn described<const N: usize>(
    heading: &str,
    width: usize,
    fields: [(&str, String); N],
) -> String {
    let fields = fields.iter().filter(|(_, value)| !value.is_empty());
    let lines = fields.map(|(label, value)| format!("  {label:<width$} {}\n", printable(value)));
    format!("{}\n{}", printable(heading), lines.collect::<String>())
}

/// A line for each of the named objects that has a warning.
pub fn warnings<'a>(all: impl Iterator<Item = (&'a String, &'a Option<String>)>) -> String {
    let lines = all.filter_map(|(name, warning)| Some(format!("{name}: {}", warning.as_ref()?)));
    lines.map(|line| escaped(line) + "\n").collect()
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn column_width_counts_terminal_cells() {
        let rows = [["東京", "1"], ["a", "22"]].map(|row| row.map(str::to_owned).to_vec());
        assert_eq!(table(&["KEY", "N"], &rows), "KEY   N\n東京  1\na     22\n");
    }
}
