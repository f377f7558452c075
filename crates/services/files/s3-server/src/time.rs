//! Times in headers and in XML.

use crate::error::{Error, Result};
use jiff::Timestamp;
use jiff::fmt::rfc2822::DateTimeParser;
use std::time::{Duration, UNIX_EPOCH};

fn timestamp(time_ms: u64) -> Timestamp {
    i64::try_from(time_ms)
        .ok()
        .and_then(|ms| Timestamp::from_millisecond(ms).ok())
        .unwrap_or(Timestamp::MAX)
}

/// ISO 8601 with milliseconds.
pub(crate) fn xml_time(time_ms: u64) -> String {
    format!("{:.3}", timestamp(time_ms))
}

/// Like [`xml_time`], but rounded down to the second, so that it equals what [`http_time`] shows. Clients compare the two.
pub(crate) fn xml_second(time_ms: u64) -> String {
    xml_time(time_ms - time_ms % 1000)
}

/// Parses ISO 8601 with a zone, to milliseconds since 1970.
pub(crate) fn parse_xml_time(name: &str, text: &str) -> Result<u64> {
    let time = text
        .trim()
        .parse::<Timestamp>()
        .map_err(|_| Error::invalid(name, text, "a time such as 2026-01-31T00:00:00Z"))?;
    Ok(time.as_millisecond().try_into().unwrap_or(0))
}

/// The format of RFC 9110, section 5.6.7.
pub(crate) fn http_time(time_ms: u64) -> String {
    httpdate::fmt_http_date(
        UNIX_EPOCH + Duration::from_secs(timestamp(time_ms).as_second().unsigned_abs()),
    )
}

/// Also accepts RFC 2822's format: some clients send a numeric zone, or a day with one digit.
pub(crate) fn parse_http_time(text: &str) -> Option<Timestamp> {
    let strict = httpdate::parse_http_date(text).ok().and_then(|time| time.try_into().ok());
    strict.or_else(|| DateTimeParser::new().parse_timestamp(text).ok())
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn times_have_the_formats_that_clients_parse() {
        assert_eq!(xml_time(86_400_000), "1970-01-02T00:00:00.000Z");
        assert_eq!(xml_second(86_400_999), "1970-01-02T00:00:00.000Z");
        assert_eq!(http_time(86_400_999), "Fri, 02 Jan 1970 00:00:00 GMT");
        for text in ["Fri, 02 Jan 1970 00:00:00 GMT", "Fri, 2 Jan 1970 01:00:00 +0100"] {
            assert_eq!(parse_http_time(text).unwrap().as_second(), 86_400);
        }
        assert!(http_time(u64::MAX).contains("9999"));
    }
}
