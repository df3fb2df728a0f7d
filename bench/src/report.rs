//! The report of a comparison, as text, Markdown or JSON.

use clap::ValueEnum;

use crate::bound::verdict;
use crate::deployment::Deployment;
use crate::machine::Limits;
use crate::measurement::Measurement;
use crate::median::median;
use crate::page::{Page, count};
use crate::results::{Cell, Results};
use crate::system::System;
use crate::targets::{Target, Verdict, targets};
use crate::workload::Workload;

/// Format of the report.
#[derive(Clone, Copy, Debug, PartialEq, Eq, ValueEnum)]
pub enum Output {
    /// Tables with aligned columns
    Text,
    /// Markdown tables
    Markdown,
    /// All results, with those of each round
    Json,
}

/// Formats the report.
pub fn render(results: &Results, output: Output) -> serde_json::Result<String> {
    let targets = targets(results);
    if output == Output::Json {
        return serde_json::to_string_pretty(&serde_json::json!({
            "results": results,
            "targets": targets,
        }));
    }
    let mut page = Page::new(output == Output::Markdown);
    machine_section(&mut page, results);
    for workload in Workload::value_variants() {
        workload_table(&mut page, results, *workload);
    }
    targets_section(&mut page, &targets);
    failures_section(&mut page, results);
    notes_section(&mut page, results);
    Ok(page.text)
}

fn machine_section(page: &mut Page, results: &Results) {
    let machine = &results.machine;
    page.heading("The machine");
    page.line(&format!(
        "{} × {}, {:.1} GiB, Linux {}; {}, publishers and subscribers share the machine, and are connected over loopback.",
        machine.cores,
        machine.processor,
        machine.memory_gib,
        machine.kernel,
        match results.deployment {
            Deployment::Single => "server".to_owned(),
            Deployment::Cluster { servers } =>
                format!("{servers} servers with a data directory each"),
        }
    ));
    let versions: Vec<&str> = results.versions.values().map(String::as_str).collect();
    page.line(&format!(
        "Except in realistic events, payloads are JSON objects of {} bytes in total; medians of {} round(s){}. {}.",
        results.payload_bytes,
        results.rounds,
        if results.quick {
            ", too short for meaningful figures (--quick)"
        } else {
            ""
        },
        versions.join("; ")
    ));
    page.line("");
    if results.limits.is_empty() {
        page.line("The limits of the machine were not measured.");
        return;
    }
    let limit =
        |number: fn(&Limits) -> f64| median(results.limits.iter().map(number)).unwrap_or_default();
    let rows = [
        (
            "group commit with fdatasync, 16 writers × 64 of 300 B",
            format!("{}/s", count(limit(|limits| limits.commit_16x64))),
        ),
        (
            "the same, 16 × 1",
            format!("{}/s", count(limit(|limits| limits.commit_16x1))),
        ),
        (
            "the same, 1 × 1",
            format!("{}/s", count(limit(|limits| limits.commit_1x1))),
        ),
        (
            "loopback TCP, one stream, 256 KiB writes",
            format!("{:.2} GB/s", limit(|limits| limits.loopback_bytes) / 1e9),
        ),
        (
            "loopback TCP, round trip of 300 B, p50",
            format!("{:.0} µs", limit(|limits| limits.round_trip_us)),
        ),
    ]
    .map(|(what, value)| vec![what.to_owned(), value]);
    page.table(&["limit".to_owned(), "median".to_owned()], &rows);
}

fn workload_table(page: &mut Page, results: &Results, workload: Workload) {
    let cases = results.cases(workload);
    if cases.is_empty() {
        return;
    }
    page.heading(title(workload));
    let main = main_number(workload);
    let shows_storage = matches!(workload, Workload::Realistic | Workload::Publish);
    let mut head = vec![String::new()];
    head.extend(cases.iter().map(|case| (*case).to_owned()));
    if shows_storage {
        head.push("stored when acknowledged".to_owned());
    }
    // The columns of this workload measure servers and relays, so a ratio would compare different things.
    let has_ratio = workload != Workload::Relay;
    let ratio_of = ratio_column(&cases);
    let main_of = |system| results.median(workload, ratio_of, system, main);
    let alone = results
        .cells
        .iter()
        .all(|cell| cell.workload != workload || cell.system == System::Tidings);
    let ours = main_of(System::Tidings).filter(|_| !alone && has_ratio);
    if ours.is_some() {
        head.push(format!("tidings ÷ it, {ratio_of}"));
    }
    let mut rows = Vec::new();
    for system in System::value_variants().iter().copied() {
        if cases
            .iter()
            .all(|case| results.cell(workload, case, system).is_none())
        {
            continue;
        }
        let mut row = vec![system.to_string()];
        row.extend(cases.iter().map(|case| {
            results
                .cell(workload, case, system)
                .map_or_else(|| "–".to_owned(), |cell| cell_text(workload, cell))
        }));
        if shows_storage {
            row.push(results.deployment.acknowledgement(system).to_owned());
        }
        if let Some(ours) = ours {
            row.push(match main_of(system) {
                Some(theirs) if theirs > 0.0 => format!("{:.2} ×", ours / theirs),
                _ => "–".to_owned(),
            });
        }
        rows.push(row);
    }
    page.table(&head, &rows);
}

fn targets_section(page: &mut Page, targets: &[Target]) {
    page.heading("Targets");
    if targets.is_empty() {
        page.line("None of these workloads has a target.");
        return;
    }
    let rows: Vec<Vec<String>> = targets
        .iter()
        .map(|target| {
            let found = target
                .found
                .map_or_else(|| "–".to_owned(), |found| format!("{found:.2}"));
            let verdict = match target.verdict {
                Verdict::Met => verdict(true),
                Verdict::Missed => verdict(false),
                Verdict::Unmeasured => "not measured",
            };
            vec![
                target.what.clone(),
                target.bound.clone(),
                found,
                verdict.to_owned(),
            ]
        })
        .collect();
    let head = ["what", "target", "found", ""].map(str::to_owned);
    page.table(&head, &rows);
}

fn failures_section(page: &mut Page, results: &Results) {
    if results.failures.is_empty() {
        return;
    }
    page.heading("Failures");
    for failure in &results.failures {
        page.line(&format!(
            "- {} on {}, round {}: {}",
            failure.workload, failure.system, failure.round, failure.reason
        ));
    }
}

fn notes_section(page: &mut Page, results: &Results) {
    page.heading("Notes");
    let bare = format!(
        "- bare: a hyper server that parses, filters and stores nothing; subscribers are \
         cursors into one encoded log of lines of {} bytes. bare-frame: one hyper frame an event.",
        results.line_bytes
    );
    let busiest = results
        .cells
        .iter()
        .flat_map(|cell| cell.rounds.iter().map(move |round| (cell, round)))
        .filter_map(|(cell, round)| Some((round.generator_busy?, cell)))
        .max_by(|a, b| a.0.total_cmp(&b.0));
    let cluster = [
        "- In parentheses: CPU of all servers for one event, or latencies.",
        "- The order of the systems changes from round to round. Each starts with empty data.",
        "- Publishers connect to the leader of each system. In the last column, their connections are spread over all servers.",
        "- failover: every 20 ms a client sends an event to each remaining server, until one acknowledges. Each system uses its default timeouts.",
        "- nats: JetStream with file storage and a replica on each server. It acknowledges when a majority has the event in its page cache, and flushes every 2 minutes. nats-always flushes before it acknowledges.",
        "- catch-up: from the start of an additional server until it has every frame, in MB (10⁶ bytes) of history.",
        "- relay: 1,000 events/s to subscribers of an agent without a timeline, and to subscribers of the server that it follows.",
    ];
    let single = [
        "- In parentheses: server CPU for one event or delivery, or latencies.",
        "- The order of the systems changes from round to round. Each starts with empty data.",
        "- Each subscriber is checked to receive every event once and in order.",
        "- redis: without snapshots and log rewriting. The filtered workload uses one stream for each key, so there is no order between keys.",
        "- nats: JetStream with file storage, and push consumers with flow control and without acknowledgements.",
        "- etcd: one put for each event; concurrent puts are stored in any order. For the replay each event has its own key; transactions store 100 events, and range requests read 10,000.",
        &bare,
    ];
    let notes: &[&str] = match results.deployment {
        Deployment::Single => &single,
        Deployment::Cluster { .. } => &cluster,
    };
    for note in notes {
        page.line(note);
    }
    if let Some((busy, cell)) = busiest {
        page.line(&format!(
            "- The load generator has one thread. It was busiest in {} {} on {}: {:.0} % of a core.",
            cell.workload,
            cell.case,
            cell.system,
            busy * 100.0
        ));
    }
}

fn title(workload: Workload) -> &'static str {
    match workload {
        Workload::Realistic => {
            "Acknowledged publish of realistic events, events/s (connections × in flight; server CPU µs an event)"
        }
        Workload::Publish => {
            "Acknowledged publish, events/s (connections × in flight; server CPU µs an event)"
        }
        Workload::Fanout => {
            "Fan-out of one publisher by number of subscribers, deliveries/s (server CPU µs a delivery)"
        }
        Workload::Latency => "Latency from send to receipt, µs (p50 / p99 / p99.9)",
        Workload::Replay => "Replay to one new subscriber, events/s (server CPU µs an event)",
        Workload::Memory => "Server memory for one idle subscriber, KiB",
        Workload::Filtered => "Filtered fan-out, events/s (server CPU µs an event)",
        Workload::Failover => {
            "From the kill of the leader to the next acknowledged event, ms (median; shortest to longest of all)"
        }
        Workload::CatchUp => {
            "A new server catches up, MB/s (frames/s; CPU µs a frame of all servers)"
        }
        Workload::Relay => {
            "Through an agent: latency from send to receipt, µs (p50 / p99 / p99.9); deliveries/s to many subscribers (the agent's CPU µs a delivery), and event streams of the servers"
        }
    }
}

/// The case for the column of ratios: the most demanding one that is still common in practice.
fn ratio_column<'a>(cases: &[&'a str]) -> &'a str {
    for preferred in ["16 × 64", "100"] {
        if let Some(case) = cases.iter().find(|case| **case == preferred) {
            return case;
        }
    }
    cases.last().copied().unwrap_or_default()
}

fn main_number(workload: Workload) -> fn(&Measurement) -> Option<f64> {
    match workload {
        Workload::Latency => |measurement| measurement.p50_us,
        Workload::Memory => |measurement| measurement.kib,
        Workload::Failover => |measurement| measurement.gap_ms,
        Workload::CatchUp => |measurement| measurement.mb_rate,
        _ => |measurement| measurement.rate,
    }
}

fn cell_text(workload: Workload, cell: &Cell) -> String {
    let microseconds = |number: fn(&Measurement) -> Option<f64>| {
        cell.median(number).map_or_else(|| "–".to_owned(), count)
    };
    let latencies = || {
        format!(
            "{} / {} / {}",
            microseconds(|measurement| measurement.p50_us),
            microseconds(|measurement| measurement.p99_us),
            microseconds(|measurement| measurement.p999_us)
        )
    };
    match workload {
        Workload::Relay => match cell.median(|measurement| measurement.streams) {
            Some(streams) => format!(
                "{}/s ({}); {streams:.0} stream(s)",
                cell.median(|measurement| measurement.rate)
                    .map_or_else(|| "–".to_owned(), count),
                cell.median(|measurement| measurement.cpu_us)
                    .map_or_else(|| "–".to_owned(), count),
            ),
            None => latencies(),
        },
        Workload::Failover => gap_text(cell),
        Workload::CatchUp => {
            let number = |number| cell.median(number).map_or_else(|| "–".to_owned(), count);
            format!(
                "{} ({}/s; {})",
                number(|measurement| measurement.mb_rate),
                number(|measurement| measurement.rate),
                number(|measurement| measurement.cpu_us)
            )
        }
        Workload::Latency => latencies(),
        Workload::Memory => cell
            .median(|measurement| measurement.kib)
            .map_or_else(|| "–".to_owned(), |kib| format!("{kib:.1}")),
        _ => {
            let rate = cell
                .median(|measurement| measurement.rate)
                .map_or_else(|| "–".to_owned(), count);
            let cpu = cell
                .median(|measurement| measurement.cpu_us)
                .map_or_else(String::new, |cpu| format!("{cpu:.2}"));
            if cell.median(|measurement| measurement.p50_us).is_some() {
                format!(
                    "{rate} ({cpu}; p50 {}, p99 {} µs)",
                    microseconds(|measurement| measurement.p50_us),
                    microseconds(|measurement| measurement.p99_us)
                )
            } else {
                format!("{rate} ({cpu})")
            }
        }
    }
}

/// The median, the shortest and the longest gap.
fn gap_text(cell: &Cell) -> String {
    let gaps = || cell.rounds.iter().filter_map(|round| round.gap_ms);
    let (Some(median), Some(least), Some(most)) = (
        median(gaps()),
        gaps().min_by(f64::total_cmp),
        gaps().max_by(f64::total_cmp),
    ) else {
        return "–".to_owned();
    };
    format!(
        "{median:.0} ({least:.0} to {most:.0} of {})",
        gaps().count()
    )
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::results::rates;

    #[test]
    fn markdown_report_has_ratios_and_targets() {
        let measured = [
            (System::Tidings, 300_000.0),
            (System::RedisAlways, 200_000.0),
            (System::Etcd, 100_000.0),
        ];
        let results = Results::of(rates(Workload::Publish, "16 × 64", &measured));
        let page = render(&results, Output::Markdown).unwrap();
        assert!(page.contains("| redis-always "), "{page}");
        assert!(page.contains("| 1.50 × "), "{page}");
        assert!(page.contains("| publish 16 × 64 ÷ etcd"), "{page}");
        assert!(page.contains("MISSED"), "{page}");
        assert!(page.contains(" met "), "{page}");
    }

    #[test]
    fn json_report_has_every_round() {
        let rounds = [(System::Tidings, 1.0), (System::Tidings, 2.0)];
        let results = Results::of(rates(Workload::Replay, "10", &rounds));
        let json: serde_json::Value =
            serde_json::from_str(&render(&results, Output::Json).unwrap()).unwrap();
        assert_eq!(json["results"]["cells"][0]["rounds"][1]["rate"], 2.0);
        assert_eq!(json["targets"][0]["verdict"], "unmeasured");
    }
}
