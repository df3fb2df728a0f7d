//! Durations and sizes: one number with one unit.
//!
//! Durations: `250ms`, `30s`, `5m`, `12h`, `7d`. Sizes: `512B`, `64KiB`, `64MiB`, `2GiB`, `1TiB`.
//! Values are written in the largest unit that divides them evenly, and can be parsed again.

use std::time::Duration;

/// A kibibyte, in bytes.
pub const KIB: u64 = 1 << 10;
/// A mebibyte, in bytes.
pub const MIB: u64 = 1 << 20;
/// A gibibyte, in bytes.
pub const GIB: u64 = 1 << 30;
/// A tebibyte, in bytes.
pub const TIB: u64 = 1 << 40;
/// One second.
pub const SECOND: Duration = Duration::from_secs(1);
/// One hour.
pub const HOUR: Duration = Duration::from_secs(3600);
/// 24 hours.
pub const DAY: Duration = Duration::from_secs(24 * 3600);
/// 365 days.
pub const YEAR: Duration = Duration::from_secs(365 * 24 * 3600);

/// Units of durations with their length in milliseconds, largest first.
const DURATION_UNITS: &[(&str, u64)] = &[
    ("d", 24 * 3600 * 1000),
    ("h", 3600 * 1000),
    ("m", 60 * 1000),
    ("s", 1000),
    ("ms", 1),
];

/// Units of sizes in bytes, largest first.
const SIZE_UNITS: &[(&str, u64)] = &[
    ("TiB", TIB),
    ("GiB", GIB),
    ("MiB", MIB),
    ("KiB", KIB),
    ("B", 1),
];

/// Parses a duration. The error says what is wrong and what is expected.
pub(crate) fn parse_duration(text: &str) -> Result<Duration, String> {
    let (number, unit) = split(text);
    let expected =
        "write a number and a unit, such as \"250ms\", \"30s\", \"5m\", \"12h\" or \"7d\"";
    let Some((_, millis)) = DURATION_UNITS.iter().find(|(name, _)| *name == unit) else {
        return Err(if unit.is_empty() && !number.is_empty() {
            format!("\"{text}\" has no unit: {expected}")
        } else {
            format!("\"{text}\" is not a duration: {expected}")
        });
    };
    let number: u64 = number
        .parse()
        .map_err(|_| format!("\"{text}\" is not a duration: {expected}"))?;
    number
        .checked_mul(*millis)
        .map(Duration::from_millis)
        .ok_or_else(|| format!("\"{text}\" is too long"))
}

/// Parses a size in bytes. The error says what is wrong and what is expected.
pub(crate) fn parse_size(text: &str) -> Result<u64, String> {
    let (number, unit) = split(text);
    let expected =
        "write bytes as a number, or a number and a unit, such as \"64KiB\", \"64MiB\" or \"2GiB\"";
    let bytes = match SIZE_UNITS.iter().find(|(name, _)| *name == unit) {
        Some((_, bytes)) => *bytes,
        None if unit.is_empty() && !number.is_empty() => 1,
        None => {
            // "MB" means 10^6 to some programs and 2^20 to others, so it is rejected with a suggestion.
            let near = SIZE_UNITS
                .iter()
                .find(|(name, _)| {
                    name.replace('i', "").eq_ignore_ascii_case(unit) && unit.len() > 1
                })
                .or_else(|| {
                    SIZE_UNITS.iter().find(|(name, _)| {
                        name.eq_ignore_ascii_case(unit)
                            || (unit.len() == 1 && name[..1].eq_ignore_ascii_case(unit))
                    })
                });
            return Err(match near {
                Some((name, _)) if !number.is_empty() => {
                    format!("\"{text}\" is not a size: write \"{number}{name}\"")
                }
                _ => format!("\"{text}\" is not a size: {expected}"),
            });
        }
    };
    let number: u64 = number
        .parse()
        .map_err(|_| format!("\"{text}\" is not a size: {expected}"))?;
    number
        .checked_mul(bytes)
        .ok_or_else(|| format!("\"{text}\" is too large"))
}

/// Writes a duration so that [`parse_duration`] accepts it.
pub(crate) fn format_duration(duration: Duration) -> String {
    let millis = u64::try_from(duration.as_millis()).unwrap_or(u64::MAX);
    format_number(millis, DURATION_UNITS, "0s")
}

/// Writes a size so that [`parse_size`] accepts it.
pub(crate) fn format_size(bytes: u64) -> String {
    format_number(bytes, SIZE_UNITS, "0B")
}

fn format_number(number: u64, units: &[(&str, u64)], zero: &str) -> String {
    if number == 0 {
        return zero.to_owned();
    }
    for (name, one) in units {
        if number.is_multiple_of(*one) {
            return format!("{}{name}", number / one);
        }
    }
    unreachable!("the last unit is 1")
}

/// Splits the text into its leading digits and its unit, without the white space around them.
fn split(text: &str) -> (&str, &str) {
    let text = text.trim();
    let end = text
        .find(|c: char| !c.is_ascii_digit())
        .unwrap_or(text.len());
    (&text[..end], text[end..].trim_start())
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn durations_are_written_as_parsed() {
        for (text, millis) in [
            ("250ms", 250),
            ("30s", 30_000),
            ("90s", 90_000),
            ("5m", 300_000),
            ("12h", 43_200_000),
            ("7d", 604_800_000),
        ] {
            let parsed = parse_duration(text).expect(text);
            assert_eq!(parsed, Duration::from_millis(millis));
            assert_eq!(format_duration(parsed), text);
        }
        assert_eq!(format_duration(Duration::ZERO), "0s");
        assert_eq!(parse_duration(" 30 s "), Ok(Duration::from_secs(30)));
    }

    #[test]
    fn sizes_are_written_as_parsed() {
        for (text, bytes) in [
            ("512B", 512),
            ("64KiB", 65_536),
            ("64MiB", 64 << 20),
            ("2GiB", 2 << 30),
            ("1TiB", 1 << 40),
        ] {
            assert_eq!(parse_size(text), Ok(bytes));
            assert_eq!(format_size(bytes), text);
        }
        assert_eq!(parse_size("4096"), Ok(4096));
        assert_eq!(format_size(4097), "4097B");
    }

    #[test]
    fn errors_suggest_valid_values() {
        let error = |result: Result<u64, String>| result.expect_err("invalid");
        assert_eq!(
            error(parse_size("64MB")),
            "\"64MB\" is not a size: write \"64MiB\""
        );
        assert_eq!(
            error(parse_size("64m")),
            "\"64m\" is not a size: write \"64MiB\""
        );
        assert!(error(parse_size("many")).contains("write bytes as a number"));
        assert!(error(parse_size("-1")).contains("is not a size"));
        assert!(error(parse_size("99999999TiB")).contains("is too large"));
        let error = |text| parse_duration(text).expect_err("invalid");
        assert!(error("30").starts_with("\"30\" has no unit: write"));
        assert!(error("30 parsecs").contains("is not a duration"));
        assert!(error("").contains("is not a duration"));
        assert!(error("1.5h").contains("is not a duration"));
        assert!(error("999999999999999999d").contains("is too long"));
    }
}
