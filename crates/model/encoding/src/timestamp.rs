use std::time::{SystemTime, UNIX_EPOCH};
use std::{fmt, str::FromStr};

use jiff::civil::DateTime;
use jiff::tz::Offset;
use serde::{Deserialize, Deserializer, Serialize, Serializer, de};

/// The text of a time, with zeros in place of its digits.
const TEXT_FORM: &TimeText = b"0000-00-00T00:00:00.000000Z";

/// A time in microseconds since 1970-01-01T00:00:00Z; written as RFC 3339 in UTC with six digits.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, PartialOrd, Ord, Hash)]
pub struct Timestamp(i64);

/// A timestamp as ASCII text.
pub type TimeText = [u8; Timestamp::TEXT_BYTES];

/// The text is not an RFC 3339 time, or the time cannot be written with a four-digit year.
#[derive(Clone, Debug, PartialEq, Eq, thiserror::Error)]
#[error(
    "{text:?} is not an RFC 3339 time between the years 0 and 9999, such as 2026-11-22T07:45:47Z"
)]
pub struct TimestampError {
    /// The rejected text.
    pub text: String,
}

impl Timestamp {
    /// The start of the year 0.
    pub const MIN: Timestamp = Timestamp(-62_167_219_200_000_000);
    /// The end of the year 9999.
    pub const MAX: Timestamp = Timestamp(253_402_207_200_999_999);
    /// How many bytes the text takes.
    pub const TEXT_BYTES: usize = 27;

    /// The time `micros` after the epoch, clamped to the years 0 to 9999.
    pub fn from_unix_micros(micros: i64) -> Timestamp {
        Timestamp(micros).clamp(Timestamp::MIN, Timestamp::MAX)
    }

    /// Microseconds since the epoch.
    pub const fn as_unix_micros(self) -> i64 {
        self.0
    }

    /// Milliseconds since the epoch; 0 for earlier times.
    pub fn as_unix_millis(self) -> u64 {
        u64::try_from(self.0 / 1_000).unwrap_or(0)
    }

    /// Formats the time without allocating, because every event contains one.
    pub fn text(self) -> TimeText {
        let days = self.0.div_euclid(86_400_000_000);
        let mut rest = self.0.rem_euclid(86_400_000_000) as u64;
        let (year, month, day) = civil_from_days(days);
        let mut out = *TEXT_FORM;
        put_digits(&mut out[0..4], year as u64);
        put_digits(&mut out[5..7], month);
        put_digits(&mut out[8..10], day);
        put_digits(&mut out[20..26], rest % 1_000_000);
        rest /= 1_000_000;
        put_digits(&mut out[17..19], rest % 60);
        rest /= 60;
        put_digits(&mut out[14..16], rest % 60);
        put_digits(&mut out[11..13], rest / 60);
        out
    }
}

/// The inverse of [`Timestamp::text`], which is several times as fast as the parser of all forms.
fn parse_own_text(text: &str) -> Option<Timestamp> {
    let text: &TimeText = text.as_bytes().try_into().ok()?;
    let has_form = text.iter().zip(TEXT_FORM).fold(true, |all, (byte, form)| {
        all & (byte.wrapping_sub(*form) <= if *form == b'0' { 9 } else { 0 })
    });
    has_form.then_some(())?;
    let number = |digits: &[u8]| {
        digits
            .iter()
            .fold(0, |sum, it| 10 * sum + i32::from(it - b'0'))
    };
    let two = |at: usize| number(&text[at..at + 2]) as i8;
    let (year, nanos) = (number(&text[..4]) as i16, number(&text[20..26]) * 1_000);
    let time = DateTime::new(year, two(5), two(8), two(11), two(14), two(17), nanos).ok()?;
    Some(Timestamp(
        Offset::UTC.to_timestamp(time).ok()?.as_microsecond(),
    ))
}

/// Writes `value` right-aligned with leading zeros.
fn put_digits(out: &mut [u8], mut value: u64) {
    for digit in out.iter_mut().rev() {
        *digit = b'0' + (value % 10) as u8;
        value /= 10;
    }
}

/// Converts days since the epoch to (year, month, day) in the proleptic Gregorian calendar.
///
/// Years are counted from March, so that the leap day is the last of its year; 400 years are 146,097
/// days.
fn civil_from_days(days: i64) -> (i64, u64, u64) {
    let shifted = days + 719_468; // days since 0000-03-01
    let era = shifted.div_euclid(146_097);
    let day_of_era = shifted.rem_euclid(146_097);
    let year_of_era =
        (day_of_era - day_of_era / 1_460 + day_of_era / 36_524 - day_of_era / 146_096) / 365;
    let day_of_year = day_of_era - (365 * year_of_era + year_of_era / 4 - year_of_era / 100);
    let month_from_march = (5 * day_of_year + 2) / 153;
    let day = day_of_year - (153 * month_from_march + 2) / 5 + 1;
    let month = if month_from_march < 10 {
        month_from_march + 3
    } else {
        month_from_march - 9
    };
    let year = era * 400 + year_of_era + i64::from(month <= 2);
    (year, month as u64, day as u64)
}

impl From<SystemTime> for Timestamp {
    /// A system time before 1970 becomes the epoch.
    fn from(time: SystemTime) -> Timestamp {
        let micros = time
            .duration_since(UNIX_EPOCH)
            .unwrap_or_default()
            .as_micros();
        Timestamp::from_unix_micros(i64::try_from(micros).unwrap_or(i64::MAX))
    }
}

impl fmt::Display for Timestamp {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let text = self.text();
        f.write_str(std::str::from_utf8(&text).expect("digits and separators are ASCII"))
    }
}

impl FromStr for Timestamp {
    type Err = TimestampError;

    fn from_str(text: &str) -> Result<Timestamp, TimestampError> {
        if let Some(time) = parse_own_text(text) {
            return Ok(time);
        }
        let wrong = || TimestampError {
            text: text.chars().take(64).collect(),
        };
        let moment: jiff::Timestamp = text.parse().map_err(|_| wrong())?;
        let micros = Timestamp(moment.as_microsecond());
        if micros < Timestamp::MIN || micros > Timestamp::MAX {
            return Err(wrong());
        }
        Ok(micros)
    }
}

impl Serialize for Timestamp {
    fn serialize<S: Serializer>(&self, serializer: S) -> Result<S::Ok, S::Error> {
        serializer.collect_str(self)
    }
}

impl<'de> Deserialize<'de> for Timestamp {
    fn deserialize<D: Deserializer<'de>>(deserializer: D) -> Result<Timestamp, D::Error> {
        let text = std::borrow::Cow::<str>::deserialize(deserializer)?;
        text.parse().map_err(de::Error::custom)
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use proptest::prelude::*;

    #[test]
    fn text_has_six_digits_and_utc() {
        assert_eq!(
            Timestamp::from_unix_micros(0).to_string(),
            "1970-01-01T00:00:00.000000Z"
        );
        assert_eq!(
            Timestamp::from_unix_micros(1_795_333_547_123_456).to_string(),
            "2026-11-22T07:45:47.123456Z"
        );
        assert_eq!(Timestamp::MIN.to_string(), "0000-01-01T00:00:00.000000Z");
    }

    #[test]
    fn offsets_are_converted_to_utc() {
        let time: Timestamp = "2026-11-22T08:45:47.5+01:00".parse().unwrap();
        assert_eq!(time.to_string(), "2026-11-22T07:45:47.500000Z");
    }

    #[test]
    fn text_that_is_not_rfc_3339_is_rejected() {
        for text in ["", "yesterday", "2026-11-22", "2026-11-22T07:45:47"] {
            assert!(text.parse::<Timestamp>().is_err(), "{text}");
        }
    }

    proptest! {
        #[test]
        fn own_text_is_read_as_by_the_general_parser(
            text in "(0000|1969|202[3-8]|9999)-[01][0-9]-[0-3][0-9][T ][0-2][0-9]:[0-6]0:[0-6][09][.,][0-9]{5}[0-9:/]Z",
        ) {
            let general = text.parse::<jiff::Timestamp>().ok().map(|it| Timestamp(it.as_microsecond()));
            prop_assert_eq!(text.parse().ok(), general);
        }

        #[test]
        fn text_agrees_with_jiff(micros in Timestamp::MIN.0..=Timestamp::MAX.0) {
            let ours = Timestamp::from_unix_micros(micros);
            let theirs = jiff::Timestamp::from_microsecond(micros).unwrap();
            prop_assert_eq!(ours.to_string(), format!("{theirs:.6}"));
            prop_assert_eq!(ours.to_string().parse::<Timestamp>().unwrap(), ours);
        }
    }
}
