//! Draws the lower part of the screen: events, members, servers or deliveries.

use std::collections::BTreeMap;

use jiff::tz::TimeZone;
use ratatui::Frame;
use ratatui::layout::{Constraint, Layout, Rect};
use ratatui::style::{Style, Stylize as _};
use ratatui::text::{Line, Span};
use ratatui::widgets::{Block, Borders, Paragraph, Row, Table, TableState, Wrap};
use serde::Deserialize;
use serde_json::Value;
use tidings_api_types::Extensible::Known;
use tidings_api_types::deliveries::DeliveryStatus;
use tidings_api_types::webhooks::WebhookState;
use tidings_client::{Entry, Server, Severity};

use super::ellipsis::fit;
use super::events::{self, DisplayedEvent};
use super::model::{Model, View};
use super::palette::{FAINT, color};
use crate::sinks::deliveries::format_lag;
use crate::sinks::webhook::render::NO_WEBHOOKS;
use crate::terminal::local_time::in_zone;
use crate::terminal::output::{format_millis, format_number};
use crate::terminal::printable::{escaped, printable};

/// The heading and the width of a column.
type Column = (&'static str, Constraint);
/// The cells of a row.
type Cells = Vec<Line<'static>>;

const PLAIN: Style = Style::new();
const BOLD: Style = Style::new().bold();
const EVENT_COLUMNS: [Column; 5] = [
    ("TIME", Constraint::Length(12)),
    ("  EVENT", Constraint::Fill(1)),
    ("TOPIC", Constraint::Length(12)),
    ("NAMESPACE", Constraint::Length(10)),
    ("NODE", Constraint::Length(12)),
];

const MEMBER_COLUMNS: [Column; 4] = [
    ("NAME", Constraint::Fill(2)),
    ("STATE", Constraint::Length(8)),
    ("ADDRESS", Constraint::Fill(2)),
    ("TAGS", Constraint::Fill(3)),
];

const SERVER_COLUMNS: [Column; 6] = [
    ("NAME", Constraint::Fill(2)),
    ("ROLE", Constraint::Length(8)),
    ("LOG INDEX", Constraint::Length(14)),
    ("BEHIND", Constraint::Length(10)),
    ("LAST CONTACT", Constraint::Length(12)),
    ("HTTP", Constraint::Fill(2)),
];

const DELIVERY_COLUMNS: [Column; 6] = [
    ("NAME", Constraint::Fill(2)),
    ("STATE", Constraint::Length(10)),
    ("INDEX", Constraint::Length(14)),
    ("BEHIND", Constraint::Length(16)),
    ("RATE", Constraint::Length(9)),
    ("LAST ERROR", Constraint::Fill(3)),
];

pub fn draw(model: &Model, area: Rect, frame: &mut Frame<'_>) {
    let (columns, rows, problem): (&[Column], Vec<Cells>, _) = match model.view {
        View::Events => return draw_events(model, area, frame),
        View::Members => {
            let rows = model.members.value.iter().flatten().map(member);
            (&MEMBER_COLUMNS, rows.collect(), &model.members.problem)
        }
        View::Servers => {
            let newest = model.servers().iter().filter_map(|it| it.matched).max();
            let row = |one| server(one, newest.unwrap_or(0));
            let rows = model.servers().iter().map(row);
            (&SERVER_COLUMNS, rows.collect(), &model.servers.problem)
        }
        View::Deliveries => {
            let rows = model.deliveries().iter().map(delivery);
            (&DELIVERY_COLUMNS, rows.collect(), &model.deliveries.problem)
        }
    };
    draw_table(model, columns, rows, problem.as_deref(), area, frame);
}

fn draw_events(model: &Model, area: Rect, frame: &mut Frame<'_>) {
    let lines = model.events.lines();
    let selected = match lines.get(model.selected) {
        Some(events::Line::Event(event)) if model.is_expanded => Some(event),
        _ => None,
    };
    let below = selected.map_or(0, |_| area.height / 2);
    let [list, detail] =
        Layout::vertical([Constraint::Min(0), Constraint::Length(below)]).areas(area);
    let mut columns = EVENT_COLUMNS.to_vec();
    // The sentence gets the room on a narrow screen.
    columns.truncate(match list.width {
        0..70 => 2,
        70..110 => 3,
        _ => EVENT_COLUMNS.len(),
    });
    // Format only the lines that can be visible.
    let rows = lines.iter().take(model.selected + usize::from(list.height));
    let zone = model.zone.clone().unwrap_or(TimeZone::UTC);
    let rows = rows.map(|one| line(one, &zone));
    draw_table(model, &columns, rows.collect(), None, list, frame);
    if let Some(event) = selected {
        draw_detail(event, detail, frame);
    }
}

fn line(line: &events::Line, zone: &TimeZone) -> Cells {
    let event = match line {
        events::Line::Event(event) => event,
        events::Line::Skipped { from, to } => {
            let sentence = format!("  skipped frames {from} to {to}");
            return vec![cell("…", FAINT), cell(&sentence, FAINT)];
        }
    };
    let clock = match event.time {
        Some(time) => in_zone(time, zone).strftime("%T%.3f").to_string(),
        None => "–".to_owned(),
    };
    let (sign, style) = match event.severity {
        Severity::Error => ("✗ ", Style::new().red().bold()),
        Severity::Warning => ("! ", Style::new().yellow()),
        Severity::Info => ("  ", PLAIN),
    };
    let mut summary = Line::styled(sign, style);
    if event.sentence.is_empty() {
        let name = format!("{} {}", event.r#type, event.key);
        summary.push_span(printable(name.trim_end()).into_owned());
        summary.push_span(Span::styled(payload_summary(&event.payload), FAINT));
    } else {
        summary.push_span(printable(&event.sentence).into_owned());
    }
    vec![
        cell(&clock, FAINT),
        summary,
        cell(&event.topic, color(&event.topic)),
        cell(&event.namespace, FAINT),
        cell(&event.subject_node, FAINT),
    ]
}

/// A cell whose text has no effect on the terminal.
fn cell(text: &str, style: impl Into<Style>) -> Line<'static> {
    Line::styled(printable(text).into_owned(), style)
}

/// A space and the payload on one line, or nothing if it is empty.
fn payload_summary(payload: &str) -> String {
    match payload {
        "null" | "{}" => String::new(),
        payload => format!(
            " {}",
            printable(&payload[..payload.floor_char_boundary(1000)])
        ),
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
        text.insert(0, Line::from(escaped(&event.sentence)).bold());
    }
    // If the pane is too small for all lines, the last ones matter.
    let room = usize::from(area.height).saturating_sub(text.len() + 2) / event.output.len().max(1);
    for output in &event.output {
        text.push(Line::styled(printable(&output.name).into_owned(), FAINT));
        let lines: Vec<&str> = output.text.lines().collect();
        let last = &lines[lines.len().saturating_sub(room.saturating_sub(1).max(1))..];
        let plain = last
            .iter()
            .map(|line| console::strip_ansi_codes(line).replace('\t', "    "));
        text.extend(plain.map(|line| fit(cell(&format!("  {line}"), PLAIN), area.width)));
    }
    // A payload that was cut is no longer valid JSON, and shown unchanged.
    let payload = serde_json::from_str::<Value>(&event.payload);
    let payload = payload.and_then(|payload| serde_json::to_string_pretty(&payload));
    let payload = payload.unwrap_or_else(|_| event.payload.clone());
    text.extend(payload.lines().map(|line| Line::from(escaped(line))));

    let (topic, r#type) = (printable(&event.topic), printable(&event.r#type));
    let title = format!(" {topic} {type} at {} ", event.index);
    let block = Block::new().borders(Borders::TOP).title(title.bold());
    let text = Paragraph::new(text).wrap(Wrap { trim: false });
    frame.render_widget(text.block(block), area);
}

fn draw_table(
    model: &Model,
    columns: &[Column],
    rows: Vec<Cells>,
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
            (None, View::Deliveries) => NO_WEBHOOKS.to_owned(),
        };
        let [line, rest] =
            Layout::vertical([Constraint::Length(1), Constraint::Min(0)]).areas(area);
        frame.render_widget(fit(Line::styled(sentence, FAINT), line.width), line);
        if !rows.is_empty() {
            draw_table(model, columns, rows, None, rest, frame);
        }
        return;
    }
    let heading = Row::new(columns.iter().map(|(name, _)| *name)).style(FAINT);
    let has_selection = model.view != View::Events || model.is_paused;
    let mut state = TableState::new().with_selected(has_selection.then_some(model.selected));
    let layout = Layout::horizontal(columns.iter().map(|(_, width)| *width));
    let areas = layout.spacing(1).split(area);
    let widths: Vec<u16> = areas.iter().map(|it| it.width).collect();
    let fitted = |cells: Cells| {
        let cells = cells.into_iter().zip(&widths);
        Row::new(cells.map(|(it, width)| fit(it, *width)))
    };
    let table = Table::new(rows.into_iter().map(fitted), widths.iter().copied())
        .header(heading)
        .row_highlight_style(Style::new().reversed());
    frame.render_stateful_widget(table, area, &mut state);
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

fn member(member: &Entry) -> Cells {
    let Member { status, addr, tags } = Member::of(member);
    let tags: Vec<String> = (tags.iter())
        .map(|(tag, value)| format!("{tag}={value}"))
        .collect();
    let style = match status.as_str() {
        "alive" => Style::new().green(),
        "failed" => Style::new().red(),
        _ => FAINT,
    };
    vec![
        cell(&member.key, BOLD),
        cell(&status, style),
        cell(&addr, PLAIN),
        cell(&tags.join(" "), FAINT),
    ]
}

fn server(server: &Server, newest: u64) -> Cells {
    let number = |value: Option<u64>| value.map_or("–".to_owned(), format_number);
    let role = match server.leader {
        true => cell("leader", Style::new().green()),
        false => cell(&server.role, PLAIN),
    };
    vec![
        cell(&server.name, BOLD),
        role,
        number(server.matched).into(),
        number(server.matched.map(|matched| newest - matched)).into(),
        server
            .last_contact_ms
            .map_or("–".to_owned(), format_millis)
            .into(),
        cell(&server.http, FAINT),
    ]
}

fn delivery(delivery: &DeliveryStatus) -> Cells {
    let summary = &delivery.summary;
    let style = match summary.state {
        Known(WebhookState::Delivering) => Style::new().green(),
        Known(WebhookState::Failing | WebhookState::Disabled) => Style::new().red(),
        _ => FAINT,
    };
    let error = delivery.last_error.as_ref().map_or("", |last| &last.error);
    vec![
        cell(&summary.name, BOLD),
        cell(&summary.state.to_string(), style),
        format_number(summary.index.get()).into(),
        format_lag(delivery).into(),
        format!("{}/s", format_number(delivery.rate.into())).into(),
        cell(error, PLAIN),
    ]
}
