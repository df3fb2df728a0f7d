//! Parses durations on the command line, such as `30s` and `3d`.

/// Parses a duration into milliseconds.
pub fn parse_millis(text: &str) -> Result<u64, &'static str> {
    let digits = text.trim_end_matches(|c: char| c.is_ascii_alphabetic());
    let (number, unit) = (digits.parse::<u64>(), &text[digits.len()..]);
    let factor = match unit {
        "ms" => 1,
        "s" => 1_000,
        "m" => 60_000,
        "h" => 3_600_000,
        "d" => 86_400_000,
        _ => return Err("write a number and its unit, such as 500ms, 30s, 5m, 12h or 3d"),
    };
    let millis = number.ok().and_then(|number| number.checked_mul(factor));
    millis.ok_or("invalid duration: write a number and its unit, such as 30s")
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn durations_need_a_unit() {
        assert_eq!(parse_millis("500ms"), Ok(500));
        assert_eq!(parse_millis("3d"), Ok(259_200_000));
        for wrong in ["3", "s", "-1s", "99999999999999999d", "1 s"] {
            assert!(parse_millis(wrong).is_err(), "{wrong}");
        }
    }
}
