//! The rows of the report. A whole run takes long, so each is also printed as soon as it is known.

use crate::bound::{Bound, verdict};
use crate::page::Page;

#[derive(Default)]
pub struct Findings {
    rows: Vec<Vec<String>>,
}

impl Findings {
    /// Adds a figure without a goal.
    pub fn add(&mut self, label: &str, found: String) {
        eprintln!("{label}: {found}");
        self.rows.push(vec![label.to_owned(), found, String::new()]);
    }

    /// Adds a figure whose `value`, in `unit`, has a goal.
    pub fn judge(&mut self, label: &str, found: String, value: f64, goal: Bound, unit: &str) {
        let text = goal.text(|limit| format!("{limit} {unit}"));
        let goal = format!("{text}: {}", verdict(goal.is_met_by(value)));
        eprintln!("{label}: {found}; {goal}");
        self.rows.push(vec![label.to_owned(), found, goal]);
    }

    /// Adds a figure whose ratio to another one has a goal.
    pub fn compare(&mut self, label: &str, found: String, ratio: f64, goal: Bound) {
        self.judge(label, format!("{found} ({ratio:.2} ×)"), ratio, goal, "×");
    }

    pub fn render(&self, page: &mut Page) {
        page.table(&["", "found", "goal"].map(str::to_owned), &self.rows);
    }
}
