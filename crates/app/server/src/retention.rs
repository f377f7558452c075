//! Reads how much history is kept from etcd's two flags. Pure.

use std::time::Duration;
use synod_cli::duration::parse_duration;
use synod_mvcc::Retention;

const HOUR_SECONDS: u64 = 60 * 60;

/// etcd's words for a wrong retention, so that the error is found.
const OF_ETCD: &str = "error parsing CompactionRetention";

/// The unit of `--auto-compaction-retention`.
#[derive(Clone, Copy, PartialEq, Eq, Debug, Default)]
pub(crate) enum Mode {
    #[default]
    Periodic,
    Revision,
}

/// The value of `--auto-compaction-retention`. 0 keeps all history.
#[derive(Clone, Copy, PartialEq, Eq, Debug)]
pub(crate) enum Amount {
    /// Revisions or hours, depending on the mode.
    Number(i64),
    Period(Duration),
}

pub(crate) fn parse_mode(text: &str) -> Result<Mode, String> {
    match text {
        "periodic" => Ok(Mode::Periodic),
        "revision" => Ok(Mode::Revision),
        _ => Err(format!("unknown auto-compaction-mode \"{text}\"; use periodic or revision")),
    }
}

pub(crate) fn parse_amount(text: &str) -> Result<Amount, String> {
    match text.parse() {
        Ok(number @ 0..) => Ok(Amount::Number(number)),
        _ if text.is_empty() => Ok(Amount::Number(0)),
        _ => {
            parse_duration(text).map(Amount::Period).map_err(|error| format!("{OF_ETCD}: {error}"))
        }
    }
}

/// `None` keeps all history.
///
/// # Errors
/// The amount does not fit the mode.
pub(crate) fn of(mode: Mode, amount: Amount) -> Result<Option<Retention>, String> {
    match (mode, amount) {
        (_, Amount::Number(0)) | (Mode::Periodic, Amount::Period(Duration::ZERO)) => Ok(None),
        (Mode::Revision, Amount::Number(count)) => Ok(Some(Retention::Revisions(count))),
        (Mode::Revision, Amount::Period(_)) => Err(format!(
            "--auto-compaction-retention: {OF_ETCD}: it is not a number of revisions, which \
             --auto-compaction-mode=revision needs"
        )),
        (Mode::Periodic, Amount::Number(hours)) => {
            let period = Duration::from_secs(hours.unsigned_abs().saturating_mul(HOUR_SECONDS));
            Ok(Some(Retention::Period(period)))
        }
        (Mode::Periodic, Amount::Period(period)) => Ok(Some(Retention::Period(period))),
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn parse_retention(mode: &str, amount: &str) -> Result<Option<Retention>, String> {
        of(parse_mode(mode)?, parse_amount(amount)?)
    }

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
            assert!(error.contains("error parsing CompactionRetention"), "{error}");
        }
        let error = parse_retention("daily", "0").unwrap_err();
        assert!(error.contains("unknown auto-compaction-mode \"daily\""), "{error}");
    }
}
