//! Tables of the generated reference pages, in which a row that several sections have is printed once.
//!
//! Equal rows of the same sections form a group. A group that many sections have gets a heading of its own. Any other
//! group stays in the first of its sections. The remaining sections name its rows, and link to them.

use std::collections::{BTreeMap, BTreeSet};

/// A group that at least this many sections have gets a heading of its own.
const COMMON_SECTIONS_MIN: usize = 4;
/// A group with shorter explanations is repeated, because a link would be no shorter.
const GROUP_WORDS_MIN: usize = 7;
/// A group is repeated unless the links save at least this many words of explanation on the page.
const SAVED_WORDS_MIN: usize = 25;

/// The cells of a row, in Markdown. The first is the name, and the last is the explanation.
pub type Row = Vec<String>;

/// One kind of table, such as that of a command's options, with the rows that several sections share.
#[derive(Debug)]
pub struct SharedTables {
    noun: &'static str,
    columns: &'static [&'static str],
    /// The heading and the rows of each section, in the order of the page.
    sections: Vec<(String, Vec<Row>)>,
    groups: Vec<Group>,
}

#[derive(Debug)]
struct Group {
    rows: Vec<Row>,
    /// The positions of the sections that have the rows, in ascending order.
    sections: Vec<usize>,
    /// Absent if the rows stay in their first section.
    heading: Option<String>,
}

impl SharedTables {
    /// Finds the rows that sections share. `noun` is what a row describes, such as `Option`. Each section has a
    /// heading, which the page prints as code, and rows. A row for which `can_share` is false stays in every section.
    pub fn new(
        noun: &'static str,
        columns: &'static [&'static str],
        sections: Vec<(String, Vec<Row>)>,
        can_share: fn(&[String]) -> bool,
    ) -> SharedTables {
        let mut groups = group_rows(&sections, can_share);
        groups.retain(Group::is_worth_a_link);
        let mut uses = BTreeMap::<String, usize>::new();
        for group in &mut groups {
            if group.sections.len() < COMMON_SECTIONS_MIN {
                continue;
            }
            let heading = group.label(noun, " ");
            let count = uses.entry(anchor(&heading)).or_default();
            *count += 1;
            group.heading = Some(match *count {
                1 => heading,
                variant => format!("{heading} (variant {variant})"),
            });
        }
        SharedTables {
            noun,
            columns,
            sections,
            groups,
        }
    }

    /// The table of the section with this heading, followed by links to the rows that are printed elsewhere.
    pub fn section(&self, heading: &str) -> String {
        let Some(position) = self.sections.iter().position(|(it, _)| it == heading) else {
            return String::new();
        };
        let mut rows = self.sections[position].1.clone();
        let (mut text, mut common) = (String::new(), Vec::new());
        for group in self
            .groups
            .iter()
            .filter(|it| it.sections.contains(&position))
        {
            let first = group.sections[0];
            match &group.heading {
                Some(target) => common.push(format!("[{}](#{})", group.names(), anchor(target))),
                None if first == position => continue,
                None => {
                    let target = &self.sections[first].0;
                    let place = format!(" as in [`{target}`](#{}): ", anchor(target));
                    text += &format!("{}.\n\n", group.label(self.noun, &place));
                }
            }
            rows.retain(|row| !group.rows.contains(row));
        }
        if !common.is_empty() {
            let noun = self.noun.to_lowercase();
            text += &format!("Common {noun}s: {}.\n\n", common.join(", "));
        }
        table(self.columns, &rows) + &text
    }

    /// The groups that many sections have, each under a heading of the third level.
    pub fn common(&self) -> String {
        let mut text = String::new();
        for group in &self.groups {
            if let Some(heading) = &group.heading {
                text += &format!("### {heading}\n\n{}", table(self.columns, &group.rows));
            }
        }
        text
    }
}

impl Group {
    fn is_worth_a_link(&self) -> bool {
        let explanations = self.rows.iter().filter_map(|row| row.last());
        let words: usize = explanations.map(|it| it.split_whitespace().count()).sum();
        words >= GROUP_WORDS_MIN && words * (self.sections.len() - 1) >= SAVED_WORDS_MIN
    }

    /// The names of the rows as code. Of an option such as `-n`, `--limit <N>`, only `--limit` remains.
    fn names(&self) -> String {
        let names = self.rows.iter().filter_map(|row| row.first()).map(|cell| {
            let code = cell.rsplit('`').nth(1).unwrap_or(cell.as_str());
            format!("`{}`", code.split([' ', '[', '=']).next().unwrap_or(code))
        });
        names.collect::<Vec<_>>().join(", ")
    }

    /// The noun in singular or plural, the separator, and the names.
    fn label(&self, noun: &str, separator: &str) -> String {
        let plural = if self.rows.len() > 1 { "s" } else { "" };
        format!("{noun}{plural}{separator}{}", self.names())
    }
}

/// Groups the rows by the sections that have them, in the order of their first appearance.
fn group_rows(sections: &[(String, Vec<Row>)], can_share: fn(&[String]) -> bool) -> Vec<Group> {
    let mut owners = BTreeMap::<&Row, BTreeSet<usize>>::new();
    for (position, (_, rows)) in sections.iter().enumerate() {
        for row in rows {
            if can_share(row) {
                owners.entry(row).or_default().insert(position);
            }
        }
    }
    let mut groups = Vec::<Group>::new();
    for row in sections.iter().flat_map(|(_, rows)| rows) {
        let Some(positions) = owners.remove(row) else {
            continue;
        };
        let positions: Vec<usize> = positions.into_iter().collect();
        match groups.iter().position(|it| it.sections == positions) {
            Some(found) => groups[found].rows.push(row.clone()),
            None => groups.push(Group {
                rows: vec![row.clone()],
                sections: positions,
                heading: None,
            }),
        }
    }
    groups
}

/// A table followed by an empty line, or nothing if it has no rows.
pub fn table(columns: &[&str], rows: &[Row]) -> String {
    if rows.is_empty() {
        return String::new();
    }
    let mut text = format!(
        "| {} |\n|{}\n",
        columns.join(" | "),
        " --- |".repeat(columns.len())
    );
    for row in rows {
        let cells = row
            .iter()
            .map(|cell| cell.replace('|', "\\|").replace('\n', " "));
        text += &format!("| {} |\n", cells.collect::<Vec<_>>().join(" | "));
    }
    text + "\n"
}

/// The anchor that GitHub gives a heading.
pub fn anchor(heading: &str) -> String {
    let anchor = heading.to_lowercase().replace(' ', "-");
    anchor.replace(|c: char| !c.is_alphanumeric() && !"-_".contains(c), "")
}

/// The percentage of a page's words that are in table rows equal to an earlier row. Table headers do not count as rows.
pub fn repeated_percent(page: &str) -> usize {
    let count_words = |text: &str| text.split_whitespace().filter(|it| *it != "|").count();
    let (mut seen, mut repeated) = (BTreeSet::new(), 0);
    for block in page.split("\n\n").filter(|it| it.starts_with('|')) {
        for row in block.lines().skip(2) {
            if !seen.insert(row) {
                repeated += count_words(row);
            }
        }
    }
    repeated * 100 / count_words(page).max(1)
}

#[cfg(test)]
mod tests {
    use super::*;

    fn row(name: &str, words: usize) -> Row {
        vec![name.to_owned(), vec!["word"; words].join(" ")]
    }

    /// Sections with the headings `run 0`, `run 1` and so on.
    fn tables(sections: Vec<Vec<Row>>) -> SharedTables {
        let sections = sections.into_iter().enumerate();
        let sections = sections.map(|(number, rows)| (format!("run {number}"), rows));
        SharedTables::new(
            "Option",
            &["option", "meaning"],
            sections.collect(),
            |row| row[0].starts_with("`-"),
        )
    }

    #[test]
    fn rows_of_few_sections_stay_in_the_first() {
        let rows = vec![row("`-a`, `--all`", 20), row("`--by <FIELD>`", 20)];
        let tables = tables(vec![rows.clone(), rows.clone()]);
        assert_eq!(
            tables.section("run 0"),
            table(&["option", "meaning"], &rows)
        );
        assert_eq!(
            tables.section("run 1"),
            "Options as in [`run 0`](#run-0): `--all`, `--by`.\n\n"
        );
        assert_eq!(tables.common(), "");
    }

    #[test]
    fn rows_of_many_sections_get_a_heading_for_each_meaning() {
        let sections = (0..8).map(|number| vec![row("`--all`", 20 + number / 4)]);
        let tables = tables(sections.collect());
        assert_eq!(
            tables.section("run 0"),
            "Common options: [`--all`](#option---all).\n\n"
        );
        assert_eq!(
            tables.section("run 7"),
            "Common options: [`--all`](#option---all-variant-2).\n\n"
        );
        let common = tables.common();
        assert!(
            common.starts_with("### Option `--all`\n\n| option |"),
            "{common}"
        );
        assert!(
            common.contains("\n### Option `--all` (variant 2)\n"),
            "{common}"
        );
    }

    #[test]
    fn short_and_unshareable_rows_stay_in_every_section() {
        let rows = vec![row("`<NAME>`", 20), row("`--json`", 4)];
        let tables = tables(vec![rows.clone(); 20]);
        assert_eq!(
            tables.section("run 19"),
            table(&["option", "meaning"], &rows)
        );
    }

    #[test]
    fn repeated_rows_count_but_repeated_headers_do_not() {
        let page = |second| {
            table(&["a", "b"], &[row("first", 5)]) + &table(&["a", "b"], &[row(second, 5)])
        };
        assert_eq!(repeated_percent(&page("second")), 0);
        assert_eq!(repeated_percent(&page("first")), 30);
    }
}
