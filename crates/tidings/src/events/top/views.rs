//! Draws the lower part of the screen: events, members, servers or deliveries.

use std::collections::BTreeMap;

use jiff::tz::TimeZone;
use ratatui::Frame;
use ratatui::layout::{Constraint, Layout, Rect};
use ratatui::style::{Style, Stylize as _};
use ratatui::text::{Line, Span};
use ratatui::widgets::{Block, Borders, Cell, Paragraph, Row, Table, TableState, Wrap};
use serde::Deserialize;
use serde_json::Value;
use tidings_api_types::Extensible::Known;
use tidings_api_types::deliveries::DeliveryStatus;
use tidings_api_types::webhooks::WebhookState;
use tidings_client::{Entry, Server, Severity};

use super::events::{self, DisplayedEvent};
use super::model::{Latest, Model, View};
use super::palette::{FAINT, color};
use crate::sinks::deliveries::format_lag;
use crate::terminal::local_time::in_zone;
use crate::terminal::output::format_number;
use crate::terminal::printable::printable;

/// The heading and the width of a column.
type Column = (&'static str, Constraint);

pub fn draw(model: &Model, area: Rect, frame: &mut Frame<'_>) {
    match model.view {
        View::Events => draw_events(model, area, frame),
        View::Members => {
            let columns = [
                ("NAME", Constraint::Fill(2)),
                ("STATE", Constraint::Length(8)),
                ("ADDRESS", Constraint::Fill(2)),
                ("TAGS", Constraint::Fill(3)),
            ];
            let rows = model.members.value.iter().flatten().map(member);
            draw_table(
                model,
                &columns,
                rows.collect(),
                problem(&model.members),
                area,
                frame,
            );
        }
        View::Servers => {
            let columns = [
                ("NAME", Constraint::Fill(2)),
                ("ROLE", Constraint::Length(8)),
                ("LOG INDEX", Constraint::Length(14)),
                ("BEHIND", Constraint::Length(10)),
                ("LAST CONTACT", Constraint::Length(12)),
                ("HTTP", Constraint::Fill(2)),
            ];
            let servers = model
                .servers
                .value
                .as_ref()
                .map_or(&[][..], |all| &all.servers);
            let newest = servers
                .iter()
                .filter_map(|server| server.matched)
                .max()
                .unwrap_or(0);
            let rows = servers.iter().map(|one| server(one, newest));
            draw_table(
                model,
                &columns,
                rows.collect(),
                problem(&model.servers),
                area,
                frame,
            );
        }
        View::Deliveries => {
            let columns = [
                ("NAME", Constraint::Fill(2)),
                ("STATE", Constraint::Length(10)),
                ("INDEX", Constraint::Length(14)),
                ("BEHIND", Constraint::Length(16)),
                ("RATE", Constraint::Length(9)),
                ("LAST ERROR", Constraint::Fill(3)),
            ];
            let rows = model.deliveries().iter().map(delivery);
            draw_table(
                model,
                &columns,
                rows.collect(),
                problem(&model.deliveries),
                area,
                frame,
            );
        }
    }
}

fn draw_events(model: &Model, area: Rect, frame: &mut Frame<'_>) {
    let lines = model.events.lines();
    let selected = match lines.get(model.selected) {
        Some(events::Line::Event(event)) if model.is_expanded => Some(event),
        _ => None,
    };
    let below = if selected.is_some() {
        area.height / 2
    } else {
        0
    };
    let [list, detail] =
        Layout::vertical([Constraint::Min(0), Constraint::Length(below)]).areas(area);
    let columns = [
        ("TIME", Constraint::Length(12)),
        ("TOPIC", Constraint::Fill(2)),
        ("TYPE", Constraint::Fill(3)),
        ("KEY", Constraint::Fill(3)),
        ("NODE", Constraint::Fill(1)),
        ("SUMMARY", Constraint::Fill(6)),
    ];
    // Format only the lines that can be visible.
    let rows = lines.iter().take(model.selected + usize::from(list.height));
    let zone = model.zone.clone().unwrap_or(TimeZone::UTC);
    let rows = rows.map(|one| line(one, &zone));
    draw_table(model, &columns, rows.collect(), None, list, frame);
    if let Some(event) = selected {
        draw_detail(event, detail, frame);
    }
}

fn line<'a>(line: &'a events::Line, zone: &TimeZone) -> Row<'a> {
    let event = match line {
        events::Line::Event(event) => event,
        events::Line::Skipped { from, to } => {
            let sentence = format!("skipped frames {from} to {to}");
            return Row::new(["…".into(), Cell::from(""), Cell::from(sentence)]).style(FAINT);
        }
    };
    let clock = match event.time {
        Some(time) => in_zone(time, zone).strftime("%T%.3f").to_string(),
        None => "–".to_owned(),
    };
    let summary = match event.sentence.as_str() {
        "" => payload_summary(&event.payload),
        sentence => printable(sentence).into_owned(),
    };
    let summary = match event.severity {
        Severity::Error => Cell::from(format!("✗ {summary}")).red(),
        Severity::Warning => Cell::from(format!("! {summary}")).yellow(),
        Severity::Info => Cell::from(summary).style(FAINT),
    };
    Row::new([
        Cell::from(clock).style(FAINT),
        Cell::from(printable(&event.topic)).style(color(&event.topic)),
        printable(&event.r#type).into(),
        Cell::from(printable(&event.key)).bold(),
        Cell::from(printable(&event.subject_node)).style(FAINT),
        summary,
    ])
}

/// The payload on one line, or nothing if it is empty.
fn payload_summary(payload: &str) -> String {
    match payload {
        "null" | "{}" => String::new(),
        payload => printable(&payload[..payload.floor_char_boundary(1000)]).into_owned(),
    }
}

/// Shows all fields of an event.
fn draw_detail(event: &DisplayedEvent, area: Rect, frame: &mut Frame<'_>) {
    let fact = |name: &'static str, value: &str| {
        Line::from(vec![
            Span::styled(format!("{name:<10} "), FAINT),
            printable(value).into_owned().into(),
        ])
    };
    let time = event.time.map(|time| time.to_string()).unwrap_or_default();
    let mut text = vec![
        fact("time", &time),
        fact("key", &event.key),
        fact("namespace", &event.namespace),
        fact("node", &format!("{}, by {}", event.node, event.source)),
    ];
    if !event.sentence.is_empty() {
        text.insert(
            0,
            Line::from(printable(&event.sentence).into_owned()).bold(),
        );
    }
    // A payload that was cut is no longer valid JSON, and shown unchanged.
    let payload = serde_json::from_str::<Value>(&event.payload);
    let payload = payload.and_then(|payload| serde_json::to_string_pretty(&payload));
    let payload = payload.unwrap_or_else(|_| event.payload.clone());
    text.extend(
        payload
            .lines()
            .map(|line| Line::from(printable(line).into_owned())),
    );
    let title = format!(
        " {} {} at {} ",
        printable(&event.topic),
        printable(&event.r#type),
        event.index
    );
    let block = Block::new().borders(Borders::TOP).title(title.bold());
    frame.render_widget(
        Paragraph::new(text).wrap(Wrap { trim: false }).block(block),
        area,
    );
}

fn draw_table(
    model: &Model,
    columns: &[Column],
    rows: Vec<Row<'_>>,
    problem: Option<&str>,
    area: Rect,
    frame: &mut Frame<'_>,
) {
    if rows.is_empty() || problem.is_some() {
        let sentence = match (problem, model.view) {
            (Some(problem), _) => format!("outdated: {}", printable(problem)),
            (None, View::Events) => match model.events.notice() {
                Some(notice) => format!("no matching events yet: {}", printable(notice)),
                None => "no matching events yet".to_owned(),
            },
            (None, View::Members) => "this cluster has no pool".to_owned(),
            (None, View::Servers) => "loading…".to_owned(),
            (None, View::Deliveries) => {
                "There are no webhooks. Add one with: tidings webhook add URL".to_owned()
            }
        };
        let [line, rest] =
            Layout::vertical([Constraint::Length(1), Constraint::Min(0)]).areas(area);
        frame.render_widget(Line::styled(sentence, FAINT), line);
        if !rows.is_empty() {
            draw_table(model, columns, rows, None, rest, frame);
        }
        return;
    }
    let heading = Row::new(columns.iter().map(|(name, _)| *name)).style(FAINT);
    let has_selection = model.view != View::Events || model.is_paused;
    let mut state = TableState::new().with_selected(has_selection.then_some(model.selected));
    let table = Table::new(rows, columns.iter().map(|(_, width)| *width))
        .header(heading)
        .row_highlight_style(Style::new().reversed());
    frame.render_stateful_widget(table, area, &mut state);
}

fn problem<T>(latest: &Latest<T>) -> Option<&str> {
    latest.problem.as_deref()
}

/// The fields of a member's entry that the screen shows.
#[derive(Default, Deserialize)]
#[serde(rename_all = "PascalCase", default)]
pub struct Member {
    /// `alive`, `left` or `failed`.
    pub status: String,
    addr: String,
    tags: BTreeMap<String, String>,
}

impl Member {
    pub fn of(entry: &Entry) -> Member {
        serde_json::from_str(entry.payload.get()).unwrap_or_default()
    }
}

fn member(member: &Entry) -> Row<'static> {
    let Member { status, addr, tags } = Member::of(member);
    let tags: Vec<String> = (tags.iter())
        .map(|(tag, value)| format!("{}={}", printable(tag), printable(value)))
        .collect();
    let style = match status.as_str() {
        "alive" => Style::new().green(),
        "failed" => Style::new().red(),
        _ => FAINT,
    };
    Row::new([
        Cell::from(printable(&member.key).into_owned()).bold(),
        Cell::from(printable(&status).into_owned()).style(style),
        printable(&addr).into_owned().into(),
        Cell::from(tags.join(" ")).style(FAINT),
    ])
}

fn server(server: &Server, newest: u64) -> Row<'static> {
    let number = |value: Option<u64>| value.map_or("–".to_owned(), format_number);
    let role = match server.leader {
        true => Cell::from("leader").green(),
        false => printable(&server.role).into_owned().into(),
    };
    Row::new([
        Cell::from(printable(&server.name).into_owned()).bold(),
        role,
        number(server.matched).into(),
        number(server.matched.map(|matched| newest - matched)).into(),
        Cell::from(server.last_contact_ms.map_or("–".to_owned(), |millis| {
            format!("{} ms", format_number(millis))
        })),
        Cell::from(printable(&server.http).into_owned()).style(FAINT),
    ])
}

fn delivery(delivery: &DeliveryStatus) -> Row<'static> {
    let summary = &delivery.summary;
    let style = match summary.state {
        Known(WebhookState::Delivering) => Style::new().green(),
        Known(WebhookState::Failing | WebhookState::Disabled) => Style::new().red(),
        _ => FAINT,
    };
    let error = delivery.last_error.as_ref().map_or("", |last| &last.error);
    Row::new([
        Cell::from(printable(&summary.name).into_owned()).bold(),
        Cell::from(printable(&summary.state.to_string()).into_owned()).style(style),
        format_number(summary.index.get()).into(),
        format_lag(delivery).into(),
        format!("{}/s", format_number(delivery.rate.into())).into(),
        printable(error).into_owned().into(),
    ])
}
