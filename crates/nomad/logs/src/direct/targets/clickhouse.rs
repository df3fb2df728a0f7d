//! Lines as rows of a ClickHouse table, in the format `JSONEachRow`.
//!
//! A repeated request has the same bytes, so ClickHouse recognizes it by its hash. A line that is repeated in another
//! request has the same allocation, file, offset and time, by which a `ReplacingMergeTree` removes the copy.

use std::io::Write as _;
use std::path::Path;
use std::time::Duration;

use bytes::Bytes;
use http::Uri;
use memchr::memchr_iter;
use serde_json::{Map, Value};
use url::Url;

use crate::Error;
use crate::config::{DirectConfig, invalid};
use crate::direct::http::{HttpClient, Response, api_uri};
use crate::direct::json::push_escaped;
use crate::direct::send_result::{SendResult, Unstored};

const DEFAULT_TABLE: &str = "nomad_logs";
/// Settings of each insert, unless the URL has them. Whatever the user's profile says, ClickHouse must not drop rows or
/// fields silently.
const SETTINGS: [(&str, &str); 4] = [
    ("date_time_input_format", "best_effort"),
    ("input_format_skip_unknown_fields", "0"),
    ("input_format_allow_errors_num", "0"),
    ("input_format_allow_errors_ratio", "0"),
];
/// Delays the response to an asynchronous insert until the rows are stored. Versions before 21.11 have neither.
const WAIT_SETTING: (&str, &str) = ("wait_for_async_insert", "1");
/// Limit of the requests that search one batch for rejected rows. The remaining rows wait for the next batch.
const SEARCH_REQUESTS_MAX: usize = 200;
/// Pause after a small insert. Each insert creates a part on disk, and ClickHouse rejects inserts if it has too many.
const INSERT_INTERVAL: Duration = Duration::from_secs(1);
/// Size of a small insert. After a larger one, more lines probably wait.
const SMALL_INSERT_BYTES_MAX: usize = 128 << 10;

// ClickHouse: src/Common/ErrorCodes.cpp
const UNKNOWN_TABLE: u32 = 60;
const UNKNOWN_DATABASE: u32 = 81;
const UNKNOWN_SETTING: u32 = 115;
const UNKNOWN_USER: u32 = 192;
const WRONG_PASSWORD: u32 = 193;
const REQUIRED_PASSWORD: u32 = 194;
const VIOLATED_CONSTRAINT: u32 = 469;
const ACCESS_DENIED: u32 = 497;
const AUTHENTICATION_FAILED: u32 = 516;

/// Inserts rows into one table.
pub(super) struct Table {
    uri: Uri,
    /// The same without [`WAIT_SETTING`].
    old_server_uri: Uri,
}

/// The result of one request.
#[derive(Debug, PartialEq, Eq)]
enum Insert {
    Stored,
    /// A row violates a constraint of the table, so no row was stored.
    Violation(String),
    Failed(SendResult),
}

/// The beginning of each row of a file, up to the text of the line.
pub(crate) fn row_prefix(fields: &Map<String, Value>, path: &Path) -> Vec<u8> {
    let mut fields = fields.clone();
    let file = path.file_name().unwrap_or_default().to_string_lossy();
    fields.insert("file".to_owned(), file.into());
    let mut prefix = Value::Object(fields).to_string().into_bytes();
    prefix.pop();
    prefix.extend_from_slice(b",\"message\":\"");
    prefix
}

/// Continues a row after its prefix, up to the text of its time.
pub(crate) fn push_row(body: &mut Vec<u8>, text: &[u8], offset: u64, is_cut: bool) {
    push_escaped(body, text);
    write!(
        body,
        "\",\"file_offset\":{offset},\"cut\":{is_cut},\"time\":\""
    )
    .expect("writing to a Vec cannot fail");
}

pub(super) fn pause_after(bytes: usize, bytes_max: usize) -> Duration {
    match bytes < SMALL_INSERT_BYTES_MAX.min(bytes_max / 2) {
        true => INSERT_INTERVAL,
        false => Duration::ZERO,
    }
}

impl Table {
    pub(super) fn new(config: &DirectConfig, url: &Url) -> Result<Table, Error> {
        let table = quoted_name(config.table.as_deref().unwrap_or(DEFAULT_TABLE))
            .ok_or_else(|| invalid("has an invalid table; write NAME or DATABASE.NAME"))?;
        let is_given = |name: &str| url.query_pairs().any(|(given, _)| given == name);
        if is_given("query") {
            return Err(invalid("has query= in its url; remove it, and set table"));
        }
        let query = format!("INSERT INTO {table} FORMAT JSONEachRow");
        let uri = |more: Option<(&'static str, &'static str)>| {
            let settings = SETTINGS.into_iter().chain(more);
            let mut url = url.clone();
            url.query_pairs_mut()
                .append_pair("query", &query)
                .extend_pairs(settings.filter(|(name, _)| !is_given(name)));
            api_uri(url, "/")
        };
        Ok(Table {
            uri: uri(Some(WAIT_SETTING))?,
            old_server_uri: uri(None)?,
        })
    }

    /// Inserts the rows of a batch, except those that violate a constraint.
    pub(super) async fn insert(&mut self, client: &HttpClient, body: Bytes) -> SendResult {
        match self.post(client, body.clone()).await {
            Insert::Stored => SendResult::stored(),
            Insert::Failed(result) => result,
            Insert::Violation(reason) => self.insert_halves(client, body, reason).await,
        }
    }

    /// Halves the rows until those that violate a constraint are alone. The row number in ClickHouse's error does not
    /// help: it refers to a block, which can have rows of other requests.
    async fn insert_halves(
        &mut self,
        client: &HttpClient,
        body: Bytes,
        reason: String,
    ) -> SendResult {
        let ends = memchr_iter(b'\n', &body).map(|at| at + 1);
        let starts: Vec<usize> = [0].into_iter().chain(ends).collect();
        let count = starts.len() - 1;
        let mut unstored = Unstored {
            reason,
            ..Unstored::default()
        };
        // The first rows are last, so that rows are stored in their order.
        let mut remaining = vec![count / 2..count, 0..count / 2];
        remaining.retain(|rows| !rows.is_empty());
        for _ in 0..SEARCH_REQUESTS_MAX {
            let Some(rows) = remaining.pop() else {
                break;
            };
            let part = body.slice(starts[rows.start]..starts[rows.end]);
            match self.post(client, part).await {
                Insert::Stored => {}
                Insert::Violation(reason) if rows.len() == 1 => {
                    unstored.rejected.push(rows.start);
                    unstored.reason = reason;
                }
                Insert::Violation(_) => {
                    let middle = rows.start.midpoint(rows.end);
                    remaining.extend([middle..rows.end, rows.start..middle]);
                }
                Insert::Failed(result) => {
                    if let SendResult::Retry(retry) = result {
                        unstored.reason = retry.reason;
                    }
                    remaining.push(rows);
                    break;
                }
            }
        }
        unstored.waiting = remaining.into_iter().rev().flatten().collect();
        SendResult::Stored(unstored)
    }

    async fn post(&mut self, client: &HttpClient, rows: Bytes) -> Insert {
        loop {
            let sent = client.post(&self.uri, "application/x-ndjson", rows.clone());
            let response = match sent.await {
                Ok(response) => response,
                Err(reason) => return Insert::Failed(SendResult::unreachable(reason)),
            };
            let text = response.text();
            let is_old_server =
                error_code(&text) == Some(UNKNOWN_SETTING) && text.contains(WAIT_SETTING.0);
            if !is_old_server || self.uri == self.old_server_uri {
                return result(&response);
            }
            self.uri = self.old_server_uri.clone();
        }
    }
}

/// `NAME` or `DATABASE.NAME` as identifiers of SQL.
fn quoted_name(table: &str) -> Option<String> {
    let parts: Vec<_> = table.split('.').collect();
    let is_special = |char: char| char.is_control() || "`\"\\".contains(char);
    let is_valid = |part: &&str| !part.is_empty() && !part.contains(is_special);
    (parts.len() <= 2 && parts.iter().all(is_valid)).then(|| format!("`{}`", parts.join("`.`")))
}

/// The number in an error such as `Code: 60. DB::Exception: …`.
fn error_code(text: &str) -> Option<u32> {
    let (_, rest) = text.split_once("Code: ")?;
    let digits = rest.split(|char: char| !char.is_ascii_digit()).next();
    digits?.parse().ok()
}

fn result(response: &Response) -> Insert {
    let text = response.text();
    let reason = response.describe(&text);
    // Only the errors of some rows count as refusals. After all others, the request is repeated unchanged, so that
    // ClickHouse recognizes it if it has stored it after all.
    let retry = |remedy: &str, is_of_rows| {
        Insert::Failed(response.retry(format!("{remedy}: {reason}"), is_of_rows))
    };
    // An error has status 200 if it occurs after ClickHouse has sent the headers.
    match (error_code(&text), response.status) {
        (None, 200..=299) => Insert::Stored,
        (None, 413) => Insert::Failed(SendResult::TooLarge),
        (Some(VIOLATED_CONSTRAINT), _) => Insert::Violation(response.describe(&text)),
        (Some(UNKNOWN_TABLE | UNKNOWN_DATABASE), _) => retry(
            "the table does not exist; create it as in docs/guides/logs.md, or correct table in [logs.direct]",
            false,
        ),
        (Some(UNKNOWN_USER | WRONG_PASSWORD | REQUIRED_PASSWORD | AUTHENTICATION_FAILED), _)
        | (None, 401) => retry(
            "ClickHouse rejects the user name or the password; correct http_auth in [logs.direct]",
            false,
        ),
        (Some(ACCESS_DENIED), _) => retry("the user needs GRANT INSERT on the table", false),
        _ if text.contains("Unknown field") => retry(
            "the table lacks a column; add it as in docs/guides/logs.md",
            true,
        ),
        _ if text.contains("(at row ") => retry(
            "a column cannot store its value; give it the type in docs/guides/logs.md",
            true,
        ),
        _ => retry("cannot insert into ClickHouse", false),
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn name_of_table_cannot_change_the_query() {
        assert_eq!(quoted_name("a b").as_deref(), Some("`a b`"));
        assert_eq!(quoted_name("my-db.t").as_deref(), Some("`my-db`.`t`"));
        for invalid in ["", "a.", "a.b.c", "a`", "a\\", "\"a\""] {
            assert_eq!(quoted_name(invalid), None, "{invalid}");
        }
    }

    #[test]
    fn settings_in_the_url_take_precedence() {
        let config = toml::from_str("to = \"clickhouse\"").unwrap();
        let url = Url::parse("http://a/b?input_format_skip_unknown_fields=1").unwrap();
        let uri = Table::new(&config, &url).unwrap().uri.to_string();
        let start =
            "http://a/b/?input_format_skip_unknown_fields=1&query=INSERT+INTO+%60nomad_logs%60+";
        assert!(uri.starts_with(start), "{uri}");
        assert_eq!(uri.matches("skip_unknown_fields").count(), 1);
        assert!(Table::new(&config, &Url::parse("http://a?query=x").unwrap()).is_err());
    }

    #[test]
    fn only_small_inserts_are_followed_by_a_pause() {
        assert_eq!(pause_after(500, 1 << 20), INSERT_INTERVAL);
        assert_eq!(pause_after(256 << 10, 1 << 20), Duration::ZERO);
        assert_eq!(pause_after(9_000, 10_000), Duration::ZERO);
    }

    #[test]
    fn error_with_status_200_is_not_an_acknowledgement() {
        let result = |text: &'static str| {
            result(&Response {
                status: 200,
                retry_after: None,
                body: text.into(),
            })
        };
        assert_eq!(result(""), Insert::Stored);
        let late = result("Code: 252. DB::Exception: Too many parts");
        assert!(matches!(late, Insert::Failed(SendResult::Retry(retry)) if !retry.is_refused));
    }
}
