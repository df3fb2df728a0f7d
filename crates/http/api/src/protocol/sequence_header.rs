//! The header with which a publisher numbers its transactions, so that none is lost or published twice.

use http::HeaderMap;
use tidings_api_types::ErrorCode;
use tidings_timeline::SequenceNumber;
use ulid::{ULID_LEN, Ulid};

use crate::error::{ApiError, ApiResult};

/// The publisher's ID, its epoch, and the number of the request's first transaction.
pub(crate) const SEQUENCE_HEADER: &str = "x-tidings-sender";

/// Parses `X-Tidings-Sender: ID EPOCH FIRST`; `None` if the request has no such header.
///
/// # Errors
/// 400 if the header is malformed.
pub(crate) fn parse_sequence_header(headers: &HeaderMap) -> ApiResult<Option<SequenceNumber>> {
    let Some(value) = headers.get(SEQUENCE_HEADER) else {
        return Ok(None);
    };
    let parsed = value.to_str().ok().and_then(parse);
    parsed.map(Some).ok_or_else(|| {
        ApiError::new(ErrorCode::SenderInvalid,
            "X-Tidings-Sender is not ID EPOCH FIRST: use a ULID, the microseconds since 1970 at which the epoch began, and the number of the first transaction, counted from 1",
        )
    })
}

fn parse(text: &str) -> Option<SequenceNumber> {
    let mut parts = text.split(' ');
    let (id, epoch, first) = (parts.next()?, parts.next()?, parts.next()?);
    if parts.next().is_some() || id.len() != ULID_LEN {
        return None;
    }
    let sequence = SequenceNumber {
        publisher: Ulid::from_string(id).ok()?.0,
        epoch: epoch.parse().ok()?,
        number: first.parse().ok()?,
    };
    (sequence.number > 0).then_some(sequence)
}

/// The sequence number of the next transaction.
pub(crate) fn next_number(previous: SequenceNumber) -> SequenceNumber {
    SequenceNumber {
        // After the largest number, the same one repeats and is treated as a duplicate.
        number: previous.number.saturating_add(1),
        ..previous
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn sender_header_has_three_fields() {
        let headers = |text: &str| {
            let mut headers = HeaderMap::new();
            headers.insert(SEQUENCE_HEADER, text.parse().unwrap());
            headers
        };
        let given = parse_sequence_header(&headers("00000000000000000000000007 3 1")).unwrap();
        let expected = SequenceNumber {
            publisher: 7,
            epoch: 3,
            number: 1,
        };
        assert_eq!(given, Some(expected));
        assert_eq!(next_number(expected).number, 2);
        assert_eq!(parse_sequence_header(&HeaderMap::new()).unwrap(), None);
        for wrong in [
            "",
            "00000000000000000000000007",
            "00000000000000000000000007 3",
            "00000000000000000000000007 3 0",
            "00000000000000000000000007 3 -1",
            "00000000000000000000000007 3 1 1",
            "0000000000000000000000000U 3 1",
            "7 3 1",
            "00000000000000000000000007 3 99999999999999999999",
        ] {
            let error = parse_sequence_header(&headers(wrong)).unwrap_err();
            assert_eq!(error.details.code, ErrorCode::SenderInvalid, "{wrong}");
        }
    }
}
