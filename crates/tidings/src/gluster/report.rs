//! The output of `gluster-eventsapi`: tables, JSON and exit codes.

use std::fmt::Write as _;
use std::process::ExitCode;

use console::measure_text_width;
use serde_json::Value;

use crate::terminal::printable::printable;

/// Exit code if the check failed on all nodes. gluster: eventsapiconf.py
const NO_NODE_OK: u8 = 3;
/// Exit code if the check failed on some nodes. gluster: eventsapiconf.py
const SOME_NODES_OK: u8 = 4;

/// The result of a check on one node.
#[derive(Debug, PartialEq, Eq)]
pub struct NodeStatus {
    node: String,
    is_up: bool,
    /// Why the check failed; `None` if it succeeded.
    problem: Option<String>,
}

/// What a command checked on the nodes.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Check {
    /// Whether each node does the work of `glustereventsd`.
    Daemon,
    /// The same, after the command started or stopped it.
    Listening,
    Sync,
    Reload,
    Webhook,
}

impl NodeStatus {
    /// The status of a node that responds.
    pub fn up(node: &str, problem: Option<String>) -> NodeStatus {
        NodeStatus {
            node: node.to_owned(),
            is_up: true,
            problem,
        }
    }

    /// The status of a node that does not respond.
    pub fn down(node: &str, reason: String) -> NodeStatus {
        NodeStatus {
            node: node.to_owned(),
            is_up: false,
            problem: Some(reason),
        }
    }

    fn node_status(&self) -> &'static str {
        if self.is_up { "UP" } else { "DOWN" }
    }
}

impl Check {
    fn heading(self) -> &'static str {
        match self {
            Check::Daemon | Check::Listening => "GLUSTEREVENTSD STATUS",
            Check::Sync => "SYNC STATUS",
            Check::Reload => "RELOAD STATUS",
            Check::Webhook => "WEBHOOK STATUS",
        }
    }

    fn field(self) -> &'static str {
        match self {
            Check::Daemon | Check::Listening => "glustereventsd_status",
            Check::Sync => "sync_status",
            Check::Reload => "reload_status",
            Check::Webhook => "webhook_status",
        }
    }

    /// The exit code of the command.
    pub fn exit_code(self, rows: &[NodeStatus]) -> ExitCode {
        let healthy = rows.iter().filter(|row| row.problem.is_none()).count();
        match self {
            // These only report the status, which succeeds whatever it is.
            Check::Daemon | Check::Reload => ExitCode::SUCCESS,
            _ if healthy == rows.len() => ExitCode::SUCCESS,
            _ if healthy == 0 => ExitCode::from(NO_NODE_OK),
            _ => ExitCode::from(SOME_NODES_OK),
        }
    }

    /// A table with borders. The first column is centered, the others are aligned to the right.
    pub fn table(self, rows: &[NodeStatus]) -> String {
        let heading = ["NODE", "NODE STATUS", self.heading()].map(str::to_owned);
        let rows = rows.iter().map(|row| {
            let status = match &row.problem {
                None => "OK".to_owned(),
                Some(problem) => format!("NOT OK: {}", printable(problem)),
            };
            let node = printable(&row.node).into_owned();
            [node, row.node_status().to_owned(), status]
        });
        let lines: Vec<[String; 3]> = std::iter::once(heading).chain(rows).collect();
        bordered_table(&lines, [align_center, align_right, align_right])
    }

    /// A JSON list with an object for each node.
    pub fn json(self, rows: &[NodeStatus]) -> String {
        let rows = rows.iter().map(|row| {
            format!(
                r#"{{"node": {}, "node_status": "{}", "{}": "{}", "error": {}}}"#,
                json_string(&row.node),
                row.node_status(),
                self.field(),
                if row.problem.is_none() {
                    "OK"
                } else {
                    "NOT OK"
                },
                json_string(row.problem.as_deref().unwrap_or_default()),
            )
        });
        json_list(rows)
    }
}

/// A table of settings.
pub fn settings_table(settings: &[(&str, String)]) -> String {
    let heading = ["NAME".to_owned(), "VALUE".to_owned()];
    let settings = settings.iter();
    let rows = settings
        .map(|(name, value)| [name, value.as_str()].map(|text| printable(text).into_owned()));
    let lines: Vec<[String; 2]> = std::iter::once(heading).chain(rows).collect();
    bordered_table(&lines, [align_center, align_center])
}

/// A table whose first line is the heading. Each column has its own alignment.
fn bordered_table<const COLUMNS: usize>(
    lines: &[[String; COLUMNS]],
    align: [fn(&str, usize) -> String; COLUMNS],
) -> String {
    let widths: [usize; COLUMNS] = std::array::from_fn(|column| {
        let cells = lines.iter().map(|line| measure_text_width(&line[column]));
        cells.max().unwrap_or(0)
    });
    let border = widths.map(|width| "-".repeat(width + 2)).join("+");
    let border = format!("+{border}+\n");
    let mut text = border.clone();
    for (place, line) in lines.iter().enumerate() {
        let cells: [String; COLUMNS] =
            std::array::from_fn(|column| align[column](&line[column], widths[column]));
        // Writing to a String cannot fail.
        let _ = writeln!(text, "| {} |", cells.join(" | "));
        if place == 0 {
            text.push_str(&border);
        }
    }
    text + &border
}

/// The output with `--json`. `output` must be valid JSON.
pub fn json_envelope(output: &str, error: &str) -> String {
    format!(
        "{{\"output\": {output}, \"error\": {}}}\n",
        json_string(error)
    )
}

/// The output of `status`: the webhooks, and a table of the nodes.
pub fn status_text(urls: &[&str], rows: &[NodeStatus]) -> String {
    let mut text = match urls {
        [] => "Webhooks: None\n".to_owned(),
        _ => "Webhooks: \n".to_owned(),
    };
    for url in urls {
        text.push_str(&printable(url));
        text.push('\n');
    }
    text.push('\n');
    text + &Check::Daemon.table(rows)
}

/// The output of `status --json`.
pub fn status_json(urls: &[&str], rows: &[NodeStatus]) -> String {
    let urls = json_list(urls.iter().map(|url| json_string(url)));
    let rows = Check::Daemon.json(rows);
    format!(r#"{{"webhooks": {urls}, "data": {rows}}}"#)
}

fn json_string(text: &str) -> String {
    Value::from(text).to_string()
}

fn json_list(items: impl Iterator<Item = String>) -> String {
    format!("[{}]", items.collect::<Vec<_>>().join(", "))
}

/// If the padding is odd, a text of even length gets the larger half on its left, as in Python's PrettyTable,
/// which prints the tables of the original command.
fn align_center(text: &str, width: usize) -> String {
    let own = measure_text_width(text);
    let space = width - own;
    let left = space / 2 + usize::from(space % 2 == 1 && own.is_multiple_of(2));
    format!("{}{text}{}", " ".repeat(left), " ".repeat(space - left))
}

fn align_right(text: &str, width: usize) -> String {
    format!("{}{text}", " ".repeat(width - measure_text_width(text)))
}

#[cfg(test)]
mod tests {
    use super::*;

    /// The real command reports a cluster whose second node is down like this.
    fn rows() -> Vec<NodeStatus> {
        vec![
            NodeStatus::up("127.1.1.2", None),
            NodeStatus::down("127.1.1.3", "N/A".to_owned()),
            NodeStatus::up("localhost", None),
        ]
    }

    #[test]
    fn tables_match_gluster() {
        assert_eq!(
            Check::Sync.table(&rows()),
            "\
+-----------+-------------+-------------+
|    NODE   | NODE STATUS | SYNC STATUS |
+-----------+-------------+-------------+
| 127.1.1.2 |          UP |          OK |
| 127.1.1.3 |        DOWN | NOT OK: N/A |
| localhost |          UP |          OK |
+-----------+-------------+-------------+
"
        );
        let urls = [
            "http://127.0.0.1:9000/listen",
            "http://127.0.0.1:9001/second",
        ];
        assert_eq!(
            status_text(&urls, &rows()),
            "Webhooks: 
http://127.0.0.1:9000/listen
http://127.0.0.1:9001/second

+-----------+-------------+-----------------------+
|    NODE   | NODE STATUS | GLUSTEREVENTSD STATUS |
+-----------+-------------+-----------------------+
| 127.1.1.2 |          UP |                    OK |
| 127.1.1.3 |        DOWN |           NOT OK: N/A |
| localhost |          UP |                    OK |
+-----------+-------------+-----------------------+
"
        );
        assert!(status_text(&[], &rows()).starts_with("Webhooks: None\n\n+--"));
    }

    #[test]
    fn settings_table_matches_gluster() {
        let settings = [
            ("log-level", "BOGUS".to_owned()),
            ("port", "55555".to_owned()),
            ("disable-events-log", "False".to_owned()),
        ];
        assert_eq!(
            settings_table(&settings),
            "\
+--------------------+-------+
|        NAME        | VALUE |
+--------------------+-------+
|     log-level      | BOGUS |
|        port        | 55555 |
| disable-events-log | False |
+--------------------+-------+
"
        );
    }

    #[test]
    fn centered_cells_match_python() {
        assert_eq!(align_center("log-level", 18), "    log-level     ");
        assert_eq!(align_center("port", 18), "       port       ");
        assert_eq!(align_center("NODE", 9), "   NODE  ");
    }

    #[test]
    fn json_matches_gluster() {
        assert_eq!(
            json_envelope(&Check::Webhook.json(&rows()), ""),
            "{\"output\": [{\"node\": \"127.1.1.2\", \"node_status\": \"UP\", \"webhook_status\": \"OK\", \"error\": \"\"}, {\"node\": \"127.1.1.3\", \"node_status\": \"DOWN\", \"webhook_status\": \"NOT OK\", \"error\": \"N/A\"}, {\"node\": \"localhost\", \"node_status\": \"UP\", \"webhook_status\": \"OK\", \"error\": \"\"}], \"error\": \"\"}\n"
        );
        assert_eq!(
            json_envelope("\"\"", "Webhook already exists"),
            "{\"output\": \"\", \"error\": \"Webhook already exists\"}\n"
        );
        let status = status_json(&["http://a/"], &rows());
        let status: Value = serde_json::from_str(&status).unwrap();
        assert_eq!(status["webhooks"][0], "http://a/");
        assert_eq!(status["data"][1]["glustereventsd_status"], "NOT OK");
    }

    #[test]
    fn exit_codes_match_gluster() {
        let code = |check: Check, rows: &[NodeStatus]| format!("{:?}", check.exit_code(rows));
        let expected = |code: u8| format!("{:?}", ExitCode::from(code));
        let rows = rows();
        assert_eq!(code(Check::Sync, &rows), expected(4));
        assert_eq!(code(Check::Webhook, &rows[1..2]), expected(3));
        assert_eq!(code(Check::Webhook, &rows[..1]), expected(0));
        assert_eq!(code(Check::Daemon, &rows), expected(0));
        assert_eq!(code(Check::Reload, &rows), expected(0));
    }
}
