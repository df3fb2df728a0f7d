use ratatui::Terminal;
use ratatui::backend::TestBackend;
use ratatui::crossterm::event::{KeyCode, KeyEvent};
use serde_json::{Value, json};
use tidings_client::Selection;

use super::super::model::{Model, Update};
use super::{draw, rate};

/// A model with every kind of data.
fn model() -> Model {
    let mut model = Model::new("http://s1:7480".to_owned(), Selection::default());
    let event = |index: u64, topic: &str, key: &str, payload: Value| {
        json!({ "Index": index, "Events": [{ "Index": index, "Topic": topic, "Type": "Started", "Key": key,
            "Namespace": "default", "FilterKeys": null, "Id": "i", "Time": "2026-11-22T07:45:47.123456Z",
            "Node": "n1", "Source": "api", "Payload": payload }] })
    };
    let frames = [
        event(4710, "Deploy", "web", json!({ "version": 7 })),
        event(4711, "Volume", "gv1\u{202e}\u{1b}[2J", Value::Null),
    ];
    let page =
        json!({ "Oldest": 4710, "Newest": 4711, "From": 4710, "To": 4711, "Frames": frames });
    let rates = json!({ "From": "2026-11-22T07:45:40.000000Z", "StepMs": 2000, "Exact": [true, true, true, false],
        "Topics": { "Deploy": [0, 4, 8, 2], "": [1, 0, 0, 0] } });
    let member = |name: &str, status: &str| {
        json!({ "Topic": "Member", "Namespace": "default", "Key": name, "CreateIndex": 1, "ModifyIndex": 2,
            "Time": "2026-11-22T07:45:47Z", "Payload": { "Addr": "10.0.0.1:7946", "Status": status, "Tags": { "role": "db" } } })
    };
    let server = |name: &str, leader: bool, matched: u64| {
        json!({ "Id": name, "Name": name, "Peer": "p", "Http": "10.0.0.1:7480", "Role": "voter", "Leader": leader,
            "LastContactMs": 12, "Matched": matched })
    };
    let delivery = json!({ "Name": "ops", "State": "failing", "Index": 4000, "Lag": 711, "LagS": 12, "Rate": 0,
        "LastError": { "Time": "2026-11-22T07:45:47Z", "Error": "503 busy" } });
    let filter = model.filter.clone();
    let updates = [
        Update::Events(
            filter.clone(),
            Ok(serde_json::from_str(&page.to_string()).unwrap()),
        ),
        Update::Rates(filter, Ok(serde_json::from_value(rates).unwrap())),
        Update::Members(Ok(serde_json::from_value(json!([
            member("n1", "alive"),
            member("n2", "failed")
        ]))
        .unwrap())),
        Update::Servers(Ok(serde_json::from_value(
            json!({ "Servers": [server("s1", true, 50), server("s2", false, 47)] }),
        )
        .unwrap())),
        Update::Deliveries(Ok(vec![serde_json::from_value(delivery).unwrap()])),
    ];
    updates.into_iter().for_each(|update| model.apply(update));
    model
}

fn screen(model: &Model, columns: u16, rows: u16) -> Vec<String> {
    let mut terminal = Terminal::new(TestBackend::new(columns, rows)).unwrap();
    terminal.draw(|frame| draw(model, frame)).unwrap();
    let buffer = terminal.backend().buffer();
    let cells = buffer.content().chunks(usize::from(columns));
    cells
        .map(|row| {
            row.iter()
                .map(|cell| cell.symbol())
                .collect::<String>()
                .trim_end()
                .to_owned()
        })
        .collect()
}

fn handle_key(model: &mut Model, key: char) {
    model.handle_key(KeyEvent::from(match key {
        '\n' => KeyCode::Enter,
        key => KeyCode::Char(key),
    }));
}

#[test]
fn screen_shows_latest_events_and_rates() {
    let lines = screen(&model(), 110, 12);
    assert_eq!(lines[0], "tidings http://s1:7480  ● live  index 4,711");
    assert!(lines[1].starts_with("Deploy"), "{lines:#?}");
    assert!(
        lines[1].contains("≈3.0/s") && lines[1].ends_with("▄█▂"),
        "{lines:#?}"
    );
    assert!(lines[2].starts_with("other topics"), "{lines:#?}");
    assert_eq!(
        lines[3],
        " 1 Events   2 Members 1/2   3 Servers 2   4 Deliveries 1, 1 failing"
    );
    assert!(
        lines[5].starts_with("07:45:47.123   Started gv1"),
        "{lines:#?}"
    );
    assert!(lines[5].contains(" Volume "), "{lines:#?}");
    assert!(lines[5].contains("gv1\\u{202e}"), "{lines:#?}");
    assert!(
        lines[6].contains(r#"web"#) && lines[6].contains(r#"{"version":7}"#),
        "{lines:#?}"
    );
    assert!(lines[11].starts_with("q quit"), "{lines:#?}");
}

#[test]
fn each_view_shows_its_table() {
    let mut model = model();
    for (key, words) in [
        ('2', ["n2", "failed", "role=db"]),
        ('3', ["s2", "voter", "3"]),
        ('4', ["failing", "711 (12 s)", "503 busy"]),
    ] {
        handle_key(&mut model, key);
        let lines = screen(&model, 120, 14).join("\n");
        for word in words {
            assert!(lines.contains(word), "{word} in {lines}");
        }
    }
    model.apply(Update::Deliveries(Err("no leader".to_owned())));
    let lines = screen(&model, 120, 14).join("\n");
    assert!(
        lines.contains("outdated: no leader") && lines.contains("503 busy"),
        "{lines}"
    );
}

#[test]
fn selected_event_expands() {
    let mut model = model();
    "j\n".chars().for_each(|key| handle_key(&mut model, key));
    let lines = screen(&model, 80, 30).join("\n");
    assert!(lines.contains("Deploy Started at 4710"), "{lines}");
    assert!(lines.contains("\"version\": 7"), "{lines}");
}

#[test]
fn low_rates_have_one_decimal() {
    assert_eq!(
        [0.0, 3.52, 99.9, 12_345.6].map(rate),
        ["0.0", "3.5", "99.9", "12,345"]
    );
}

#[test]
fn every_terminal_size_can_be_drawn() {
    let mut model = model();
    for key in ['1', '\n', '2', '3', '4', 's'] {
        handle_key(&mut model, key);
        for (columns, rows) in [(1, 1), (3, 2), (10, 5), (40, 6), (300, 80)] {
            assert_eq!(screen(&model, columns, rows).len(), usize::from(rows));
        }
    }
}
