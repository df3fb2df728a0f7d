const NANOS_PER_SECOND: u128 = 1_000_000_000;

/// Formats the times of lines as RFC 3339. Most lines are in the same second as the previous one, so it keeps the text
/// of that second.
#[derive(Debug, Default)]
pub(crate) struct TimeText {
    /// The start of the second, in nanoseconds since 1970.
    second: u128,
    /// Its text up to the decimal point. Empty before the first time.
    prefix: String,
}

impl TimeText {
    /// Appends a time in nanoseconds since 1970, such as `2026-01-02T03:04:05.000000006Z`.
    pub(crate) fn push(&mut self, out: &mut Vec<u8>, nanos: u128) {
        if self.prefix.is_empty() || nanos.wrapping_sub(self.second) >= NANOS_PER_SECOND {
            let seconds = i64::try_from(nanos / NANOS_PER_SECOND).unwrap_or_default();
            let time = jiff::Timestamp::from_second(seconds).unwrap_or_default();
            self.second = nanos - nanos % NANOS_PER_SECOND;
            self.prefix = time.to_string().replace('Z', ".");
        }
        let mut fraction = (nanos - self.second) as u32;
        let mut digits = *b"000000000Z";
        for digit in digits[..9].iter_mut().rev() {
            *digit += (fraction % 10) as u8;
            fraction /= 10;
        }
        out.extend_from_slice(self.prefix.as_bytes());
        out.extend_from_slice(&digits);
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn text_parses_as_the_same_time_in_any_order() {
        let mut text = TimeText::default();
        let second = 1_800_000_000 * NANOS_PER_SECOND;
        for nanos in [0, second + 7, second + 999_999_999, second, second - 1, 5] {
            let mut out = Vec::new();
            text.push(&mut out, nanos);
            let time: jiff::Timestamp = String::from_utf8(out).unwrap().parse().unwrap();
            assert_eq!(time.as_nanosecond(), nanos as i128);
        }
    }
}
