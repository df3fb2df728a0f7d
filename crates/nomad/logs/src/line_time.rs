use std::sync::LazyLock;

use jiff::Timestamp;
use jiff::fmt::strtime::{self, BrokenDownTime};
use jiff::fmt::temporal::DateTimeParser;
use jiff::tz::{Offset, TimeZone};
use regex::bytes::Regex;

/// A time in a line is ignored if it is this much later than the line was written, in nanoseconds. It is in another time
/// zone then, or means something else, and Loki would reject it.
const FUTURE_NANOS_MAX: u64 = 60_000_000_000;

static RFC_3339: LazyLock<Regex> = LazyLock::new(|| {
    let pattern =
        r"(?-u)\d{4}-\d\d-\d\d[T ]\d\d:\d\d:\d\d(?:[.,]\d{1,9})?(?:Z|[+-]\d\d(?::?\d\d)?)?";
    Regex::new(pattern).expect("a valid constant")
});

/// Reads the time that a task has written into a line.
pub(crate) struct LineTime {
    format: Format,
    /// Finds the time, as its first group or as its whole match. `None`: the line begins with the time.
    pattern: Option<Regex>,
}

enum Format {
    Rfc3339,
    /// Seconds since 1970, or a smaller unit.
    Unix,
    Strptime(String),
}

impl LineTime {
    /// The error is a sentence.
    pub(crate) fn new(format: &str, pattern: Option<&str>) -> Result<LineTime, String> {
        let pattern = pattern.map(Regex::new).transpose();
        let pattern = pattern.map_err(|_| "the pattern is not a regular expression".to_owned())?;
        let (format, pattern) = match format {
            "rfc3339" => (Format::Rfc3339, pattern.or_else(|| Some(RFC_3339.clone()))),
            "unix" => (Format::Unix, pattern),
            _ => {
                let example = Timestamp::constant(1_700_000_000, 0).to_zoned(TimeZone::UTC);
                let text = strtime::format(format, &example).unwrap_or_default();
                if parse_strptime(format, text.as_bytes(), 0).is_none() {
                    return Err(format!(
                        "{format:?} is not a format for date and time; expected rfc3339, unix, or one such as \
                         %Y-%m-%d %H:%M:%S"
                    ));
                }
                (Format::Strptime(format.to_owned()), pattern)
            }
        };
        Ok(LineTime { format, pattern })
    }

    /// The time in a line that was written at about `observed`, both in nanoseconds since 1970. `sequence` fills the
    /// digits that the time lacks, so that lines with equal times stay distinct and in order.
    pub(crate) fn find(&self, line: &[u8], observed: u64, sequence: u64) -> Option<u64> {
        let text = match &self.pattern {
            None => line,
            Some(pattern) if pattern.captures_len() > 1 => {
                pattern.captures(line)?.get(1)?.as_bytes()
            }
            Some(pattern) => pattern.find(line)?.as_bytes(),
        };
        let (nanos, fraction_digits) = match &self.format {
            Format::Unix => parse_unix(text)?,
            Format::Rfc3339 => with_precision(parse_rfc3339(text)?, text)?,
            Format::Strptime(format) => {
                let (time, length) = parse_strptime(format, text, observed)?;
                with_precision(time, &text[..length])?
            }
        };
        let resolution = 10_u64.pow(9 - fraction_digits.min(9) as u32);
        let is_possible = nanos <= observed.saturating_add(FUTURE_NANOS_MAX);
        is_possible.then(|| nanos + sequence % resolution)
    }
}

fn leading_digits(text: &[u8]) -> &[u8] {
    &text[..text.iter().take_while(|it| it.is_ascii_digit()).count()]
}

/// The time in nanoseconds, and the number of digits in the fraction of the seconds in its text.
fn with_precision(time: Timestamp, text: &[u8]) -> Option<(u64, usize)> {
    let is_seconds = |it: &[u8]| matches!(it, [b':', _, _, b'.' | b',']);
    let seconds = text.windows(4).position(is_seconds);
    let digits = match (seconds, time.subsec_nanosecond()) {
        (Some(at), _) => leading_digits(&text[at + 4..]).len(),
        (None, 0) => 0,
        (None, _) => 6,
    };
    Some((time.as_nanosecond().try_into().ok()?, digits))
}

fn parse_rfc3339(text: &[u8]) -> Option<Timestamp> {
    let parser = DateTimeParser::new();
    let in_utc = || {
        Offset::UTC
            .to_timestamp(parser.parse_datetime(text).ok()?)
            .ok()
    };
    parser.parse_timestamp(text).ok().or_else(in_utc)
}

/// The first ten digits are the seconds, from 2001 to 2286.
fn parse_unix(text: &[u8]) -> Option<(u64, usize)> {
    let whole = leading_digits(text);
    let fraction = match (whole.len(), &text[whole.len()..]) {
        (10, [b'.', rest @ ..]) => leading_digits(rest),
        (10 | 13 | 16 | 19, _) => &whole[10..],
        _ => return None,
    };
    let digits = whole[..10].iter().chain(fraction).chain(&[b'0'; 9]);
    let add = |number: u64, digit: &u8| number * 10 + u64::from(digit - b'0');
    Some((digits.take(19).fold(0, add), fraction.len()))
}

/// Returns the time and the length of its text. A time without a year is in that of `observed`.
fn parse_strptime(format: &str, text: &[u8], observed: u64) -> Option<(Timestamp, usize)> {
    let (mut time, length) = BrokenDownTime::parse_prefix(format, text).ok()?;
    if let Some(time) = time.timestamp() {
        return Some((time, length));
    }
    if time.year().is_none() {
        let observed = Timestamp::from_nanosecond(observed.into()).ok()?;
        let year = Offset::UTC.to_datetime(observed).year();
        time.set_year(Some(year)).ok()?;
    }
    time.hour()?;
    time.set_offset(time.offset().or(Some(Offset::UTC)));
    Some((time.to_timestamp().ok()?, length))
}

#[cfg(test)]
mod tests {
    use super::*;

    fn find(format: &str, pattern: Option<&str>, line: &str, sequence: u64) -> Option<String> {
        let observed: Timestamp = "2026-03-04T12:00:00Z".parse().unwrap();
        let time = LineTime::new(format, pattern).unwrap();
        let nanos = time.find(line.as_bytes(), observed.as_nanosecond() as u64, sequence)?;
        Some(
            Timestamp::from_nanosecond(nanos.into())
                .unwrap()
                .to_string(),
        )
    }

    #[test]
    fn time_is_found_in_common_formats() {
        for (format, pattern, line) in [
            ("rfc3339", None, r#"{"at":"2026-03-04T11:20:30.5+01:00"}"#),
            ("rfc3339", None, "INFO 2026-03-04 10:20:30,500 started"),
            ("unix", None, "1772619630.5 started"),
            ("unix", Some(r#""ts":(\d+)"#), r#"{"ts":1772619630500}"#),
            ("%b %e %H:%M:%S%.f", None, "Mar  4 10:20:30.5 host started"),
            (
                "%d/%b/%Y:%H:%M:%S%.f %z",
                Some(r"\[(.*?)\]"),
                "::1 - - [04/Mar/2026:05:20:30.5 -0500] GET",
            ),
        ] {
            let found = find(format, pattern, line, 0);
            assert_eq!(found.as_deref(), Some("2026-03-04T10:20:30.5Z"), "{line}");
        }
    }

    #[test]
    fn sequence_fills_only_the_missing_digits() {
        let found = |line| find("rfc3339", None, line, 1_234_567).unwrap();
        assert!(found("2026-03-04T10:20:30Z").ends_with(":30.001234567Z"));
        assert!(found("2026-03-04T10:20:30.000Z").ends_with(":30.000234567Z"));
        assert!(found("2026-03-04T10:20:30.999999999Z").ends_with(":30.999999999Z"));
    }

    #[test]
    fn missing_or_impossible_time_is_ignored() {
        for line in ["no time", "2026-13-04T10:20:30Z", "2026-03-04T13:00:00Z"] {
            assert_eq!(find("rfc3339", None, line, 0), None, "{line}");
        }
        for format in ["iso", "", "%H:%M:%S", "%Y-%m-%d", "%!"] {
            assert!(LineTime::new(format, None).is_err(), "{format}");
        }
    }
}
