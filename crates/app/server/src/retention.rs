//! Reads how much history is kept from etcd's two flags. Pure.

use std::time::Duration;
use synod_cli::duration::parse_duration;
use synod_mvcc::Retention;

const HOUR_SECONDS: u64 = 60 * 60;

/// Parses `--auto-compaction-mode` and `--auto-compaction-retention`. A retention of 0 keeps all
/// history. Without a unit, a period is a number of hours.
///
/// # Errors
/// Returns a message that names the flag.
pub(crate) fn parse_retention(mode: &str, retention: &str) -> Result<Option<Retention>, String> {
    let text = if retention.is_empty() { "0" } else { retention };
    let number = text.parse::<i64>().ok().filter(|number| *number >= 0);
    match (mode, number) {
        ("periodic" | "revision", Some(0)) => Ok(None),
        ("revision", Some(count)) => Ok(Some(Retention::Revisions(count))),
        ("revision", None) => Err(wrong(&format!(
            "'{text}' is not a number of revisions, which --auto-compaction-mode=revision needs"
        ))),
        ("periodic", Some(hours)) => {
            let period = Duration::from_secs(hours.unsigned_abs().saturating_mul(HOUR_SECONDS));
            Ok(Some(Retention::Period(period)))
        }
        ("periodic", None) => {
            let period = parse_duration(text).map_err(|error| wrong(&error))?;
            Ok(Some(Retention::Period(period)).filter(|_| !period.is_zero()))
        }
        _ => Err(format!(
            "--auto-compaction-mode: unknown auto-compaction-mode \"{mode}\"; use periodic or revision"
        )),
    }
}

/// An error with etcd's words, so that it is found.
fn wrong(reason: &str) -> String {
    format!("--auto-compaction-retention: error parsing CompactionRetention: {reason}")
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_period_has_a_unit_or_is_a_number_of_hours() {
        let minutes = |count: u64| Ok(Some(Retention::Period(Duration::from_secs(60 * count))));
        assert_eq!(parse_retention("periodic", "8"), minutes(480));
        assert_eq!(parse_retention("periodic", "1h30m"), minutes(90));
        assert_eq!(parse_retention("revision", "1000"), Ok(Some(Retention::Revisions(1000))));
        for off in ["0", "0s", ""] {
            assert_eq!(parse_retention("periodic", off), Ok(None));
        }
        assert_eq!(parse_retention("revision", "0"), Ok(None));
    }

    #[test]
    fn what_etcd_refuses_is_refused_in_its_words() {
        for (mode, text) in [("periodic", "1d"), ("periodic", "-1"), ("revision", "5m")] {
            let error = parse_retention(mode, text).unwrap_err();
            assert!(error.contains("error parsing CompactionRetention") && error.contains(text));
        }
        let error = parse_retention("daily", "0").unwrap_err();
        assert!(error.contains("unknown auto-compaction-mode \"daily\""), "{error}");
    }
}
