//! The validity period of a certificate, to report its end before a handshake fails.

use jiff::Timestamp;
use std::time::Duration;
use x509_parser::prelude::X509Certificate;

/// A validity period, in seconds since 1970-01-01 (UTC).
#[derive(Clone, Copy, PartialEq, Eq, Debug)]
pub(crate) struct Dates {
    pub(crate) not_before: i64,
    pub(crate) not_after: i64,
}

impl Dates {
    pub(crate) fn of(certificate: &X509Certificate<'_>) -> Self {
        let validity = certificate.validity();
        Self {
            not_before: validity.not_before.timestamp(),
            not_after: validity.not_after.timestamp(),
        }
    }

    /// Returns the time until expiry, as of `now` in seconds since 1970.
    pub(crate) fn left(&self, now: i64) -> Duration {
        Duration::from_secs(u64::try_from(self.not_after.saturating_sub(now)).unwrap_or(0))
    }
}

/// Returns the current time in seconds since 1970.
pub(crate) fn now() -> i64 {
    synod_clock::machine_time().as_secs().cast_signed()
}

/// Formats a time as `year-month-day`, UTC. `jiff` ends a day before the last one of X.509.
pub(crate) fn day(seconds: i64) -> String {
    Timestamp::from_second(seconds).unwrap_or(Timestamp::MAX).strftime("%F").to_string()
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::certificate::parse;
    use rcgen::{CertificateParams, KeyPair, date_time_ymd};

    #[test]
    fn the_dates_of_a_certificate_are_read() {
        let mut params = CertificateParams::new(vec!["a".to_owned()]).unwrap();
        params.not_before = date_time_ymd(1999, 2, 28);
        params.not_after = date_time_ymd(2052, 3, 1);
        let certificate = params.self_signed(&KeyPair::generate().unwrap()).unwrap();
        let dates = Dates::of(&parse(certificate.der()).unwrap());
        assert_eq!(
            (day(dates.not_before), day(dates.not_after)),
            ("1999-02-28".into(), "2052-03-01".into())
        );
        assert_eq!(dates.left(dates.not_after - 5), Duration::from_secs(5));
        assert_eq!(dates.left(dates.not_after + 5), Duration::ZERO);
    }

    /// RFC 5280, section 4.1.2.5, has this date for a certificate without an end.
    #[test]
    fn the_last_second_of_9999_has_a_day() {
        assert!(day(253_402_300_799).starts_with("9999-12-3"));
    }
}
