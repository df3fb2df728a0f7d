//! The table of `gluster`.

use std::collections::BTreeMap;

use super::daemon::DaemonKind;
use crate::bound::{Bound, verdict};
use crate::median::median;
use crate::page::{Page, count};
use crate::run_options::RunOptions;

/// A row of the table.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub enum Row {
    /// The highest rate without loss or growing delay.
    Rate,
    /// How many datagrams of a burst reach the webhook.
    Burst,
    /// From the datagram to the webhook.
    Latency,
    /// The same, beside a flush of the disk at the same rate: the agent posts no event before that.
    LatencyBesideFlush,
    /// Resident memory at a low rate.
    Memory,
    /// The same of an agent without a timeline.
    RelayMemory,
    /// Resident memory after the burst.
    BurstMemory,
    /// Events through `events.sock`, in batches.
    EmitRate,
    /// One event through `events.sock`, beside one flush of the disk.
    EmitSingle,
    /// One call of `gf_event`.
    Call,
}

/// What the figure of tidings has to reach.
#[derive(Clone, Copy, Debug)]
enum Target {
    /// A multiple of the other figure.
    Ratio(Bound),
    /// A value.
    Value(Bound),
}

impl Row {
    /// The label, the unit, the subject of the other figure, and the target.
    fn description(self) -> (&'static str, &'static str, &'static str, Target) {
        let glustereventsd = DaemonKind::Glustereventsd.name();
        let ratio_max = |most| Target::Ratio(Bound::AtMost(most));
        match self {
            Row::Rate => (
                "highest rate of datagrams to one webhook without loss",
                "/s",
                glustereventsd,
                Target::Ratio(Bound::AtLeast(30.0)),
            ),
            Row::Burst => (
                "posted of 20,000 datagrams sent back to back",
                "",
                glustereventsd,
                Target::Value(Bound::AtLeast(20_000.0)),
            ),
            Row::Latency => (
                "from datagram to POST, at 100/s",
                "ms",
                glustereventsd,
                ratio_max(0.2),
            ),
            Row::LatencyBesideFlush => (
                "the same, beside the disk alone",
                "ms",
                "one fdatasync at 100/s",
                ratio_max(1.5),
            ),
            Row::Memory => (
                "resident memory after that",
                "MB",
                glustereventsd,
                ratio_max(0.5),
            ),
            Row::RelayMemory => (
                "the same, without a timeline of its own",
                "MB",
                glustereventsd,
                ratio_max(0.5),
            ),
            Row::BurstMemory => (
                "resident memory after the burst",
                "MB",
                glustereventsd,
                ratio_max(0.5),
            ),
            Row::EmitRate => (
                "events through events.sock in batches, on disk",
                "/s",
                "",
                Target::Value(Bound::AtLeast(100_000.0)),
            ),
            Row::EmitSingle => (
                "one event through events.sock, on disk",
                "µs",
                "one fdatasync",
                ratio_max(1.5),
            ),
            Row::Call => (
                "one call of gf_event in C",
                "µs",
                "libglusterfs",
                ratio_max(1.0),
            ),
        }
    }
}

/// The figures of one row.
#[derive(Default)]
struct Figures {
    other: Vec<f64>,
    tidings: Vec<f64>,
}

/// All figures.
#[derive(Default)]
pub struct Report {
    figures: BTreeMap<Row, Figures>,
}

impl Report {
    /// Adds a figure of one of the daemons.
    pub fn add(&mut self, row: Row, kind: DaemonKind, value: f64) {
        match kind {
            DaemonKind::Glustereventsd => self.add_pair(row, Some(value), None),
            DaemonKind::Tidings => self.add_pair(row, None, Some(value)),
        }
    }

    /// Adds a figure of tidings, and the one that it is compared with.
    pub fn add_pair(&mut self, row: Row, other: Option<f64>, tidings: Option<f64>) {
        let figures = self.figures.entry(row).or_default();
        figures.other.extend(other);
        figures.tidings.extend(tidings);
    }

    /// The report, for a terminal or in Markdown.
    pub fn render(&self, run: &RunOptions, markdown: bool) -> String {
        let mut page = Page::new(markdown);
        page.rounds(run);
        let head = ["", "compared with", "tidings", "ratio", "target", ""].map(str::to_owned);
        let figures = self.figures.iter();
        let rows: Vec<Vec<String>> = figures.map(|(row, figures)| cells(*row, figures)).collect();
        page.table(&head, &rows);
        page.text
    }
}

fn cells(row: Row, figures: &Figures) -> Vec<String> {
    let (label, unit, subject, target) = row.description();
    let other = median(figures.other.iter().copied());
    let tidings = median(figures.tidings.iter().copied());
    let format = |value: f64| match unit {
        "/s" | "" => format!("{}{unit}", count(value)),
        _ => format!("{value:.2} {unit}"),
    };
    let ratio = other.zip(tidings).map(|(other, tidings)| tidings / other);
    let (target, is_met) = match target {
        Target::Ratio(bound) => (
            bound.text(|ratio| format!("{ratio} ×")),
            ratio.map(|ratio| bound.is_met_by(ratio)),
        ),
        Target::Value(bound) => (
            bound.text(format),
            tidings.map(|tidings| bound.is_met_by(tidings)),
        ),
    };
    vec![
        label.to_owned(),
        other.map_or(String::new(), |other| {
            format!("{subject}: {}", format(other))
        }),
        tidings.map_or(String::new(), format),
        ratio.map_or(String::new(), |ratio| format!("{ratio:.2}")),
        target,
        is_met.map_or("", verdict).to_owned(),
    ]
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn row_shows_whether_its_target_is_met() {
        let mut report = Report::default();
        for (other, tidings) in [(900.0, 29_000.0), (1_000.0, 9.0), (1.0, 30_000.0)] {
            report.add(Row::Rate, DaemonKind::Glustereventsd, other);
            report.add(Row::Rate, DaemonKind::Tidings, tidings);
        }
        report.add(Row::EmitRate, DaemonKind::Tidings, 50_000.0);
        let rate = cells(Row::Rate, &report.figures[&Row::Rate]);
        assert_eq!(rate[3..], ["32.22", "≥ 30 ×", "met"]);
        let emit_rate = cells(Row::EmitRate, &report.figures[&Row::EmitRate]);
        assert_eq!(emit_rate[5], "MISSED");
    }
}
