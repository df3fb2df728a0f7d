//! Responses of Loki's push API.

use crate::direct::http::Response;
use crate::direct::send_result::{SendResult, Unstored, shortened};

pub(super) const PATH: &str = "/loki/api/v1/push";

pub(super) fn result(response: &Response) -> SendResult {
    let text = response.text();
    match response.status {
        200..=299 => SendResult::stored(),
        // The components of Loki also have a size limit for the messages between them. Their error has status 500.
        _ if text.contains("message larger than max") => SendResult::TooLarge,
        400 => loki_result(&text).unwrap_or_else(|| response.refusal()),
        _ => response.refusal(),
    }
}

/// Interprets a response of Loki with status 400. `None` if Loki has stored no line of the request.
///
/// Loki stores the valid lines, and describes the others: `7 errors like: entry for stream '…' has …; 2 errors like: …`, or
/// `total ignored: 7 out of 9`. Versions before 2.9 describe only one of them.
pub(super) fn loki_result(text: &str) -> Option<SendResult> {
    // Versions before 2.9 cannot parse metadata, and name the type in which they found it.
    if text.contains("structured metadata, but this feature is disallowed")
        || text.contains("loghttp.")
    {
        return Some(SendResult::MetadataRefused);
    }
    let number_after = |marker: &str| -> Option<u64> {
        let (_, rest) = text.split_once(marker)?;
        let digits = rest.split(|char: char| !char.is_ascii_digit()).next();
        digits?.parse().ok()
    };
    // The first letter is different in some versions.
    if let Some(max) = number_after("ax entry size '") {
        return Some(SendResult::LinesTooLong(usize::try_from(max).ok()?));
    }
    // The clock of this node is ahead. Loki accepts the lines later.
    let is_about_lines = [
        "for stream",
        "stream '",
        "ignored, reason",
        "parsing labels",
    ]
    .iter()
    .any(|part| text.contains(part));
    if !is_about_lines || text.contains("timestamp too new") {
        return None;
    }
    let numbers = text.match_indices(" errors like: ").filter_map(|(at, _)| {
        let before = &text[..at];
        let digits = before.len()
            - before
                .trim_end_matches(|it: char| it.is_ascii_digit())
                .len();
        before[before.len() - digits..].parse::<u64>().ok()
    });
    let grouped = numbers.fold(0, u64::saturating_add);
    let ignored = number_after("total ignored: ").unwrap_or_default();
    Some(SendResult::Stored(Unstored {
        rejected_unnamed: grouped.max(ignored).max(1),
        reason: shortened(text),
        ..Unstored::default()
    }))
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn loki_counts_lines_that_it_did_not_store() {
        let rejected = |text: &str| match loki_result(text) {
            Some(SendResult::Stored(unstored)) => Some(unstored.rejected_unnamed),
            _ => None,
        };
        // The formats of Loki 3.7, of its ingester, and of Loki 1.6.
        let old = "entry for stream '{job=\"web\"}' has timestamp too old: 2026-01-01T00:00:00Z";
        assert_eq!(rejected(old), Some(1));
        let several =
            format!("7 errors like: {old}; 12 errors like: stream '{{}}' has label name too long");
        assert_eq!(rejected(&several), Some(19));
        let ignored = "entry with timestamp 2026-01-01 ignored, reason: 'entry too far behind',\n\
                       user 'fake', total ignored: 3 out of 20 for stream: {}";
        assert_eq!(rejected(ignored), Some(3));
        // Nothing was stored.
        assert_eq!(rejected("error getting tenant id"), None);
        let new = "entry for stream '{}' has timestamp too new: 2027-01-01T00:00:00Z";
        assert_eq!(rejected(new), None);
    }

    #[test]
    fn loki_names_limit_that_a_request_exceeds() {
        let long = "2 errors like: max entry size '262144' bytes exceeded for stream '{}' while adding an entry";
        assert_eq!(loki_result(long), Some(SendResult::LinesTooLong(262_144)));
        for text in [
            "stream '{}' includes structured metadata, but this feature is disallowed. Please see",
            "loghttp.PushRequest.Streams: []*loghttp.Stream: unmarshalerDecoder: json: cannot unmarshal object",
        ] {
            assert_eq!(loki_result(text), Some(SendResult::MetadataRefused));
        }
    }
}
