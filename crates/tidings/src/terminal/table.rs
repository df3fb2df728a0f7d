//! Formats tables.

use console::measure_text_width;

use crate::terminal::printable::printable;

/// Aligns the cells below their headings. The last column is not padded.
pub fn table(heading: &[&str], rows: &[Vec<String>]) -> String {
    let mut widths: Vec<usize> = heading
        .iter()
        .map(|text| measure_text_width(text))
        .collect();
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

/// A row of texts from an agent, without the characters that would control the terminal.
pub fn printable_row<const N: usize>(cells: [&str; N]) -> Vec<String> {
    cells.map(|cell| printable(cell).into_owned()).to_vec()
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
