//! Names, values, sizes and times as text for people.

use crate::limits::{BINARY_BYTES_MAX, CELL_CHARS_MAX, TEXT_BYTES_MAX};
use jiff::civil::DateTime;
use jiff::tz::Offset;
use jiff::{SignedDuration, Timestamp};
use std::fmt::Write;
use synod_text::is_hidden;

fn pieces(bytes: &[u8]) -> impl Iterator<Item = String> {
    let character = |it: char| match is_hidden(it) || it == '\\' {
        true => it.escape_default().collect(),
        false => it.to_string(),
    };
    bytes.utf8_chunks().flat_map(move |chunk| {
        let invalid = chunk.invalid().iter().map(|byte| format!("\\x{byte:02x}"));
        chunk.valid().chars().map(character).chain(invalid)
    })
}

/// Bytes on one line. Different bytes give different texts.
pub(crate) fn readable(bytes: &[u8]) -> String {
    pieces(bytes).collect()
}

/// The beginning of [`readable`], with the length if there is more.
pub(crate) fn shortened(bytes: &[u8]) -> String {
    beginning(bytes, bytes.len() as u64)
}

/// Like [`shortened`], for the first `bytes` of something that has `size` bytes.
pub(crate) fn beginning(bytes: &[u8], size: u64) -> String {
    // No character has more than four bytes.
    let mut pieces = pieces(&bytes[..bytes.len().min(4 * (CELL_CHARS_MAX + 1))]);
    let text: String = pieces.by_ref().take(CELL_CHARS_MAX).collect();
    let is_cut = pieces.next().is_some() || (bytes.len() as u64) < size;
    if is_cut { format!("{text}… ({} bytes)", count(size)) } else { text }
}

/// The beginning of a value or a file.
#[derive(Debug, PartialEq, Eq)]
pub(crate) struct Excerpt {
    /// The text itself, or groups of hexadecimal digits.
    pub(crate) text: String,
    /// What it is, and how much of it is shown.
    pub(crate) note: String,
}

/// Shows `beginning`, the first bytes of `size`.
pub(crate) fn excerpt(beginning: &[u8], size: u64) -> Excerpt {
    let head = &beginning[..beginning.len().min(TEXT_BYTES_MAX)];
    let text = match std::str::from_utf8(head) {
        // Only the cut has broken a character.
        Err(error) if error.error_len().is_none() && (head.len() as u64) < size => {
            std::str::from_utf8(&head[..error.valid_up_to()]).ok()
        }
        decoded => decoded.ok(),
    };
    let is_layout = |it: char| matches!(it, '\n' | '\r' | '\t');
    let (kind, shown, text) =
        match text.filter(|text| text.chars().all(|it| is_layout(it) || !it.is_control())) {
            Some(text) => {
                let show = |it: char| match is_hidden(it) && !is_layout(it) {
                    true => it.escape_default().collect(),
                    false => it.to_string(),
                };
                ("Text", text.len(), text.chars().map(show).collect())
            }
            None => {
                let head = &head[..head.len().min(BINARY_BYTES_MAX)];
                (
                    "Binary data",
                    head.len(),
                    head.chunks(2).map(hex::encode).collect::<Vec<_>>().join(" "),
                )
            }
        };
    let mut note = format!("{kind}, {}.", self::size(size));
    if (shown as u64) < size {
        let shown = self::size(shown as u64);
        let _ = write!(note, " These are the first {shown}; the command fetches all of it.");
    }
    Excerpt { text, note }
}

/// A number with commas between thousands.
pub(crate) fn count(number: u64) -> String {
    match number {
        ..1_000 => number.to_string(),
        _ => format!("{},{:03}", count(number / 1_000), number % 1_000),
    }
}

/// A number per second, with a decimal if it is small.
pub(crate) fn rate(per_second: f64) -> String {
    match per_second {
        _ if per_second >= 10.0 || per_second.fract() == 0.0 => count(per_second.round() as u64),
        ..0.05 => "< 0.1".to_owned(),
        _ => format!("{per_second:.1}"),
    }
}

pub(crate) fn capitalized(text: &str) -> String {
    let mut characters = text.chars();
    characters.next().into_iter().flat_map(char::to_uppercase).chain(characters).collect()
}

pub(crate) fn size(bytes: u64) -> String {
    let units = ["KiB", "MiB", "GiB", "TiB", "PiB", "EiB"];
    match bytes.checked_ilog(1024).unwrap_or(0) {
        0 if bytes == 1 => "1 byte".to_owned(),
        0 => format!("{} bytes", count(bytes)),
        power => {
            let amount = bytes as f64 / 1024_u64.pow(power) as f64;
            format!("{amount:.1} {}", units[power as usize - 1])
        }
    }
}

pub(crate) fn latency(microseconds: u64) -> String {
    match microseconds {
        ..1_000 => format!("{microseconds} µs"),
        1_000..1_000_000 => format!("{:.1} ms", microseconds as f64 / 1e3),
        _ => format!("{:.2} s", microseconds as f64 / 1e6),
    }
}

pub(crate) fn duration(seconds: u64) -> String {
    match seconds {
        ..120 => format!("{seconds} s"),
        120..7_200 => format!("{} min", seconds / 60),
        7_200..172_800 => format!("{} h", seconds / 3_600),
        _ => format!("{} days", seconds / 86_400),
    }
}

pub(crate) fn cpu_time(milliseconds: u64) -> String {
    match milliseconds / 1_000 {
        ..120 => format!("{:.1} s", milliseconds as f64 / 1e3),
        seconds => duration(seconds),
    }
}

/// Reads a time as the pages show it, a time with its zone, or how long ago it was. Returns milliseconds since 1970.
pub(crate) fn parse_time(text: &str, now_ms: u64) -> Option<u64> {
    if let Ok(ago) = text.parse::<SignedDuration>() {
        return Some(now_ms.saturating_sub(ago.as_millis().try_into().ok()?));
    }
    let in_utc = || {
        let time: DateTime = text.trim_end_matches("UTC").trim_end().parse().ok()?;
        Offset::UTC.to_timestamp(time).ok()
    };
    let time = text.parse::<Timestamp>().ok().or_else(in_utc)?;
    Some(time.as_millisecond().try_into().unwrap_or(0))
}

fn formatted(milliseconds: u64, format: &str) -> String {
    let time = i64::try_from(milliseconds).ok().and_then(|it| Timestamp::from_millisecond(it).ok());
    time.unwrap_or(Timestamp::MAX).strftime(format).to_string()
}

pub(crate) fn time(milliseconds: u64) -> String {
    formatted(milliseconds, "%F %T UTC")
}

pub(crate) fn time_of_day(milliseconds: u64) -> String {
    formatted(milliseconds, "%H:%M UTC")
}

/// This machine's clock, in milliseconds since 1970.
pub(crate) fn now() -> u64 {
    synod_clock::machine_time_ms()
}

#[cfg(test)]
mod tests {
    use super::*;
    use proptest::prelude::*;

    #[test]
    fn what_cannot_be_seen_is_escaped() {
        assert_eq!(readable("é e\u{301} 日本 <b>'\"".as_bytes()), "é e\u{301} 日本 <b>'\"");
        assert_eq!(readable("a\u{202e}b\u{200b}\n\\".as_bytes()), r"a\u{202e}b\u{200b}\n\\");
        assert_eq!(readable("a\u{3164}\u{fe0f}".as_bytes()), r"a\u{3164}\u{fe0f}");
        assert_eq!(readable(b"\xff\0"), r"\xff\u{0}");
    }

    #[test]
    fn a_long_name_says_how_long_it_is() {
        let whole = "😀".repeat(CELL_CHARS_MAX);
        assert_eq!(shortened(whole.as_bytes()), whole);
        assert_eq!(shortened("😀".repeat(2_500).as_bytes()), format!("{whole}… (10,000 bytes)"));
    }

    #[test]
    fn a_large_value_shows_its_size_and_its_beginning() {
        let cut = excerpt("€".repeat(10_000).as_bytes(), 100 << 20);
        assert!(cut.note.starts_with("Text, 100.0 MiB. These are the first 16.0 KiB"), "{cut:?}");
        assert_eq!(cut.text, "€".repeat(TEXT_BYTES_MAX / 3));
        let binary = Excerpt { text: "00ff 41".into(), note: "Binary data, 3 bytes.".into() };
        assert_eq!(excerpt(b"\0\xffA", 3), binary);
        assert_eq!(excerpt(&"€".as_bytes()[..2], 2).text, "e282");
    }

    proptest! {
        #[test]
        fn any_bytes_and_numbers_can_be_shown(bytes: Vec<u8>, number: u64) {
            prop_assert!(!readable(&bytes).chars().any(is_hidden));
            prop_assert!(!excerpt(&bytes, number).text.contains('\0'));
            prop_assert!(!size(number).is_empty() && time(number).ends_with("UTC"));
        }
    }
}
