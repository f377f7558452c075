//! The units of `date_trunc` and of intervals.

use super::{DAY, Nanos, SECOND};

/// A unit of time, by what it is a multiple of.
#[derive(Clone, Copy, PartialEq, Eq, Debug)]
pub(crate) enum Unit {
    Nanos(Nanos),
    Days(i32),
    Months(i32),
}

/// Each unit with the names that PostgreSQL has for it, and those of nanoseconds.
const NAMES: [(Unit, &[&str]); 14] = [
    (Unit::Nanos(1), &["nanosecond", "nanoseconds"]),
    (
        Unit::Nanos(1_000),
        &["microsecond", "microseconds", "us", "usec", "usecs", "usecond", "useconds"],
    ),
    (
        Unit::Nanos(1_000_000),
        &["millisecond", "milliseconds", "ms", "msec", "msecs", "msecond", "mseconds"],
    ),
    (Unit::SECOND, &["second", "seconds", "s", "sec", "secs"]),
    (Unit::MINUTE, &["minute", "minutes", "m", "min", "mins"]),
    (Unit::HOUR, &["hour", "hours", "h", "hr", "hrs"]),
    (Unit::DAY, &["day", "days", "d"]),
    (Unit::WEEK, &["week", "weeks", "w"]),
    (Unit::MONTH, &["month", "months", "mon", "mons"]),
    (Unit::Months(3), &["quarter", "quarters", "qtr"]),
    (Unit::YEAR, &["year", "years", "y", "yr", "yrs"]),
    (Unit::Months(120), &["decade", "decades", "dec", "decs"]),
    (Unit::Months(1_200), &["century", "centuries", "c", "cent"]),
    (Unit::Months(12_000), &["millennium", "millenniums", "millennia", "mil", "mils"]),
];

impl Unit {
    pub(crate) const SECOND: Self = Self::Nanos(SECOND);
    pub(crate) const MINUTE: Self = Self::Nanos(60 * SECOND);
    pub(crate) const HOUR: Self = Self::Nanos(DAY / 24);
    pub(crate) const DAY: Self = Self::Days(1);
    pub(crate) const WEEK: Self = Self::Days(7);
    pub(crate) const MONTH: Self = Self::Months(1);
    pub(crate) const YEAR: Self = Self::Months(12);

    pub(crate) fn named(name: &str) -> Option<Self> {
        let is_name = |known: &&str| known.eq_ignore_ascii_case(name);
        NAMES.iter().find(|(_, names)| names.iter().any(is_name)).map(|(unit, _)| *unit)
    }
}
