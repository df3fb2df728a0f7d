//! Responses of Elasticsearch's `_bulk` API.

use serde::Deserialize;

use crate::direct::http::Response;
use crate::direct::send_result::{SendResult, Unstored, shortened};

pub(super) const PATH: &str = "/_bulk";

pub(super) fn result(response: &Response) -> SendResult {
    match response.status {
        200..=299 => bulk_result(&response.body),
        _ => response.refusal(),
    }
}

/// The error of a line in a response of `_bulk`.
#[derive(Default, Deserialize)]
struct BulkError {
    #[serde(default, rename = "type")]
    kind: String,
    #[serde(default)]
    reason: String,
}

impl BulkError {
    /// Whether the line itself is invalid, so that a retry would not help. Other errors with the same status concern the
    /// index: it is closed, it has an invalid name, or it cannot be created because there are too many shards.
    fn is_of_line(&self, status: u16) -> bool {
        const OF_INDEX: [&str; 3] = [
            "index_closed_exception",
            "invalid_index_name_exception",
            "validation_exception",
        ];
        status == 400
            && !OF_INDEX.contains(&self.kind.as_str())
            && !self.reason.starts_with("Validation Failed")
            && !self.reason.contains("no write index")
    }
}

/// Interprets a response of `_bulk`, which has a status for each line.
fn bulk_result(body: &[u8]) -> SendResult {
    #[derive(Deserialize)]
    struct Bulk {
        #[serde(default)]
        errors: bool,
        #[serde(default)]
        items: Vec<Item>,
    }
    #[derive(Deserialize)]
    struct Item {
        create: ItemResult,
    }
    #[derive(Deserialize)]
    struct ItemResult {
        status: u16,
        #[serde(default)]
        error: serde_json::Value,
    }
    let bulk: Bulk = match serde_json::from_slice(body) {
        Ok(bulk) => bulk,
        Err(error) => {
            return SendResult::unreachable(format!("invalid response of _bulk: {error}"));
        }
    };
    let mut unstored = Unstored::default();
    if !bulk.errors {
        return SendResult::Stored(unstored);
    }
    for (line, Item { create }) in bulk.items.into_iter().enumerate() {
        // 409: a previous request has stored the line.
        if create.status < 300 || create.status == 409 {
            continue;
        }
        unstored.reason = format!(
            "status {}: {}",
            create.status,
            shortened(&create.error.to_string())
        );
        let error: BulkError = serde_json::from_value(create.error).unwrap_or_default();
        match error.is_of_line(create.status) {
            true => unstored.rejected.push(line),
            false => unstored.waiting.push(line),
        }
    }
    SendResult::Stored(unstored)
}

#[cfg(test)]
mod tests {
    use super::*;

    fn bulk(items: &[&str]) -> Unstored {
        let items = items.join(",");
        let response = format!("{{\"errors\":true,\"items\":[{items}]}}");
        match bulk_result(response.as_bytes()) {
            SendResult::Stored(unstored) => unstored,
            other => panic!("{other:?}"),
        }
    }

    #[test]
    fn bulk_line_waits_unless_it_is_stored_or_invalid() {
        let item = |status: u16, kind: &str, reason: &str| {
            let error = serde_json::json!({ "type": kind, "reason": reason });
            serde_json::json!({ "create": { "status": status, "error": error } }).to_string()
        };
        let stored = item(409, "version_conflict_engine_exception", "");
        assert_eq!(bulk(&[&stored]), Unstored::default());
        let invalid = item(400, "document_parsing_exception", "failed to parse field");
        let found = bulk(&[&stored, &invalid]);
        assert_eq!((found.rejected, found.waiting), (vec![1], vec![]));
        let shards = "Validation Failed: 1: this action would add [2] shards";
        for refused in [
            item(403, "cluster_block_exception", "index read-only"),
            item(403, "security_exception", "unauthorized"),
            item(404, "index_not_found_exception", "no such index"),
            item(429, "es_rejected_execution_exception", "busy"),
            item(503, "unavailable_shards_exception", ""),
            item(400, "index_closed_exception", "closed"),
            item(400, "validation_exception", shards),
            item(400, "illegal_argument_exception", shards),
        ] {
            let found = bulk(&[&invalid, &refused, &stored]);
            assert_eq!(
                (found.rejected, found.waiting),
                (vec![0], vec![1]),
                "{refused}"
            );
        }
        assert!(matches!(bulk_result(b"<html>"), SendResult::Retry(_)));
    }
}
