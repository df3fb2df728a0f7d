//! The figures of each history, and their tables.

use super::peers::Engine;
use super::questions::Question;
use super::timing::Timed;
use crate::bound::{Bound, verdict};
use crate::page::{Page, count};

/// Size of the indexes, in percent of the history.
const INDEX_PERCENT_MAX: f64 = 5.0;
/// The p99 of publishing beside expensive questions, relative to that without them.
const PUBLISHING_SLOWDOWN_MAX: f64 = 2.0;

/// The answers to one question.
pub struct Answers {
    pub question: Question,
    pub tidings: Timed,
    /// In the order of [`Engine::ALL`]; empty without peers.
    pub peers: Vec<Option<Timed>>,
}

/// What was measured with one history.
#[derive(Default)]
pub struct Figures {
    pub events: u64,
    pub history_bytes: f64,
    pub index_bytes: f64,
    /// In the order of [`Engine::ALL`]; empty without peers.
    pub peer_versions: Vec<String>,
    pub answers: Vec<Answers>,
    /// The most resident memory while the agent answers.
    pub answering_bytes: Option<u64>,
    /// CPU seconds, and the most resident memory.
    pub indexing: Option<(f64, u64)>,
    /// The p99 in milliseconds, alone and beside questions.
    pub publishing: Option<[f64; 2]>,
}

/// Adds the tables of each history, and compares the later ones with the first.
pub fn render(page: &mut Page, histories: &[Figures]) {
    for (number, figures) in histories.iter().enumerate() {
        let (events, megabytes) = (count(figures.events as f64), figures.history_bytes / 1e6);
        page.heading(&format!(
            "{events} events, {megabytes:.0} MB: CPU ms an answer"
        ));
        match number {
            0 => beside_peers(page, figures),
            _ => beside_first(page, figures, &histories[0]),
        }
        costs(page, figures);
    }
}

fn beside_peers(page: &mut Page, figures: &Figures) {
    let mut head = ["question", "rows", "first time", "tidings"]
        .map(str::to_owned)
        .to_vec();
    let peers = Engine::ALL.iter().zip(&figures.peer_versions);
    head.extend(
        peers
            .clone()
            .map(|(engine, version)| format!("{engine:?} {version}")),
    );
    head.extend(peers.map(|(engine, _)| format!("÷ {engine:?}")));
    head.extend(figures.peer_versions.first().map(|_| "goal".to_owned()));
    let row = |answers: &Answers| {
        let ratio = |peer: &Timed| answers.tidings.median_ms() / peer.median_ms();
        let mut row = first_cells(answers);
        let cells = |cell: &dyn Fn(&Timed) -> String| {
            let peers = answers.peers.iter();
            peers
                .map(|peer| peer.as_ref().map(cell).unwrap_or_default())
                .collect::<Vec<_>>()
        };
        row.extend(cells(&|peer| count(peer.median_ms())));
        row.extend(cells(&|peer| format!("{:.3}", ratio(peer))));
        let clickhouse = answers.peers.first().and_then(Option::as_ref);
        row.extend(clickhouse.map(|peer| goal(ratio(peer), answers.question.goal, "× ClickHouse")));
        row
    };
    table(page, &head, figures.answers.iter().map(row).collect());
}

fn beside_first(page: &mut Page, figures: &Figures, first: &Figures) {
    let growth = figures.events as f64 / first.events as f64;
    let ratio_title = format!("÷ {} events", count(first.events as f64));
    let head = [
        "question",
        "rows",
        "first time",
        "tidings",
        &ratio_title,
        "goal",
    ]
    .map(str::to_owned);
    let row = |(answers, before): (&Answers, &Answers)| {
        let ratio = answers.tidings.median_ms() / before.tidings.median_ms();
        let most = (answers.question.slowdown_max(growth) * 10.0).round() / 10.0;
        [
            first_cells(answers),
            vec![format!("{ratio:.1}"), goal(ratio, most, "×")],
        ]
        .concat()
    };
    table(
        page,
        &head,
        figures
            .answers
            .iter()
            .zip(&first.answers)
            .map(row)
            .collect(),
    );
}

fn costs(page: &mut Page, figures: &Figures) {
    let mut rows = Vec::new();
    let mut add =
        |label: &str, found: String, goal: String| rows.push(vec![label.to_owned(), found, goal]);
    let mebibytes = |bytes: u64| format!("{} MiB", bytes >> 20);
    let percent = 100.0 * figures.index_bytes / figures.history_bytes;
    let size = format!(
        "{percent:.1} % of the history ({} MB)",
        count(figures.index_bytes / 1e6)
    );
    add(
        "indexes on disk",
        size,
        goal(percent, INDEX_PERCENT_MAX, "%"),
    );
    if let Some((seconds, bytes)) = figures.indexing {
        let each = seconds * 1e6 / figures.events as f64;
        add(
            "CPU time of indexing",
            format!("{seconds:.1} s ({each:.1} µs an event)"),
            String::new(),
        );
        add(
            "most memory while indexing",
            mebibytes(bytes),
            String::new(),
        );
    }
    if let Some(bytes) = figures.answering_bytes {
        add(
            "most memory while answering",
            mebibytes(bytes),
            String::new(),
        );
    }
    if let Some([alone, beside]) = figures.publishing {
        add("p99 of publishing", format!("{alone:.2} ms"), String::new());
        let ratio = beside / alone;
        add(
            "the same beside four expensive questions",
            format!("{beside:.2} ms ({ratio:.2} ×)"),
            goal(ratio, PUBLISHING_SLOWDOWN_MAX, "×"),
        );
    }
    table(page, &["", "found", "goal"].map(str::to_owned), rows);
}

fn first_cells(answers: &Answers) -> Vec<String> {
    vec![
        answers.question.name.clone(),
        answers.tidings.rows.len().to_string(),
        count(answers.tidings.first_cpu_ms),
        count(answers.tidings.median_ms()),
    ]
}

fn goal(found: f64, most: f64, unit: &str) -> String {
    let bound = Bound::AtMost(most);
    let text = bound.text(|most| format!("{most} {unit}"));
    format!("{text}: {}", verdict(bound.is_met_by(found)))
}

fn table(page: &mut Page, head: &[String], rows: Vec<Vec<String>>) {
    if !rows.is_empty() {
        page.table(head, &rows);
        page.line("");
    }
}
