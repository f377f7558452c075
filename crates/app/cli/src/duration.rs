//! Durations as etcd's flags have them: `10m`, `1h30m`, `1.5s`, `500ms`. Pure.
//!
//! `jiff` refuses some that Go reads, such as `.5s`, `1.5h30m` and `30m1h`.

use std::time::Duration;

const UNITS: [(&str, f64); 7] = [
    ("ns", 1e-9),
    ("us", 1e-6),
    ("µs", 1e-6),
    ("ms", 1e-3),
    ("s", 1.0),
    ("m", 60.0),
    ("h", 3600.0),
];

/// Parses a duration: numbers with units, or 0.
///
/// # Errors
/// Returns a message that shows the format.
pub fn parse_duration(text: &str) -> Result<Duration, String> {
    let wrong =
        || format!("'{text}' is not a duration: write a number and a unit, such as 30s or 10m");
    if text == "0" {
        return Ok(Duration::ZERO);
    }
    let mut rest = text;
    let mut seconds = 0.0;
    while !rest.is_empty() {
        let is_number = |letter: char| letter.is_ascii_digit() || letter == '.';
        let (number, after) =
            rest.split_at(rest.find(|letter: char| !is_number(letter)).ok_or_else(wrong)?);
        let (unit, next) = after.split_at(after.find(is_number).unwrap_or(after.len()));
        let (_, unit_seconds) = UNITS.iter().find(|(name, _)| *name == unit).ok_or_else(wrong)?;
        seconds += number.parse::<f64>().map_err(|_| wrong())? * unit_seconds;
        rest = next;
    }
    Duration::try_from_secs_f64(seconds).ok().filter(|_| !text.is_empty()).ok_or_else(wrong)
}

/// Like [`parse_duration`], but it may begin with days, as in `30d` or `1d12h`.
pub fn parse_days(text: &str) -> Result<Duration, String> {
    let Some((days, rest)) = text.split_once('d') else { return parse_duration(text) };
    let hours = days
        .parse::<f64>()
        .ok()
        .and_then(|days| parse_duration(&format!("{}h{rest}", days * 24.0)).ok());
    hours.map_or_else(|| parse_duration(text), Ok)
}

/// Parses a positive number of seconds, without a unit.
pub fn seconds(text: &str) -> Result<Duration, String> {
    let seconds: f64 = text.parse().map_err(|_| format!("`{text}` is not a number of seconds"))?;
    match Duration::try_from_secs_f64(seconds) {
        Ok(duration) if !duration.is_zero() => Ok(duration),
        _ => Err(format!("`{text}` is not a positive number of seconds")),
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn durations_have_units() {
        let cases = [
            ("10m", 600_000),
            ("1h30m", 5_400_000),
            ("1.5s", 1500),
            ("500ms", 500),
            ("0", 0),
            (".5s", 500),
            ("1.5h30m", 7_200_000),
            ("30m1h", 5_400_000),
        ];
        for (text, milliseconds) in cases {
            assert_eq!(parse_duration(text), Ok(Duration::from_millis(milliseconds)), "{text}");
        }
        for text in ["", "10", "m", "-1s", "1d", "1.2.3s"] {
            assert!(parse_duration(text).is_err(), "{text}");
        }
    }
}
