//! Time zones. Arrow's have no daylight saving time after 2099, and refuse local times that are skipped or repeated.

use chrono::SecondsFormat;
use datafusion::arrow::datatypes::{DataType, Fields};
use datafusion::common::config::ConfigOptions;
use jiff::Timestamp;
use jiff::tz::{AmbiguousOffset, Offset, TimeZone};

use super::{DAY, Nanos, SECOND, Span, civil};
use crate::error::Error;

/// The calendar repeats after 400 years, and so do the last rules of each zone.
const CYCLE: Nanos = 146_097 * DAY;

/// PostgreSQL's common abbreviations, and their minutes east of Greenwich.
#[rustfmt::skip]
const ABBREVIATIONS: [(&str, i32); 35] = [
    ("ACDT", 630), ("ACST", 570), ("ADT", -180), ("AEDT", 660), ("AEST", 600), ("AKDT", -480), ("AKST", -540),
    ("AST", -240), ("AWST", 480), ("BRT", -180), ("BST", 60), ("CDT", -300), ("CEST", 120), ("CET", 60),
    ("CST", -360), ("EAT", 180), ("EDT", -240), ("EEST", 180), ("EET", 120), ("EST", -300), ("HKT", 480),
    ("HST", -600), ("IST", 120), ("JST", 540), ("MDT", -360), ("MEST", 120), ("MET", 60), ("MST", -420),
    ("NZDT", 780), ("NZST", 720), ("PDT", -420), ("PST", -480), ("SAST", 120), ("WAT", 60), ("WET", 0),
];

/// A zone of the IANA database in the binary, which all nodes share, or a fixed offset.
#[derive(Clone, PartialEq, Eq, Debug)]
pub struct Zone(TimeZone);

impl Zone {
    /// The zone of a session that has set none.
    pub const UTC: Self = Self(TimeZone::UTC);

    /// Takes a name such as `Europe/Berlin`, an offset east of Greenwich such as `+02:00`, or POSIX's `UTC-2` for the same.
    ///
    /// # Errors
    /// There is no such zone.
    pub fn named(name: &str) -> Result<Self, Error> {
        let upper = name.to_ascii_uppercase();
        let offset = match upper.strip_prefix("UTC").or_else(|| upper.strip_prefix("GMT")) {
            Some("") => return Ok(Self::UTC),
            Some(west) => offset_in(west).map(Offset::negate),
            None => offset_in(if upper == "Z" { "+0" } else { name }),
        };
        offset.map(Self::fixed).or_else(|| TimeZone::get(name).ok().map(Self)).ok_or_else(|| {
            Error::invalid(format!("there is no time zone '{name:.60}': use a name such as 'Europe/Berlin', or an offset such as '+02:00'"))
        })
    }

    /// The zone in a timestamp or behind `AT TIME ZONE`. There, unlike in a setting, an abbreviation such as `CET` is a fixed offset.
    pub(crate) fn of_time(name: &str) -> Result<Self, Error> {
        let known = ABBREVIATIONS.iter().find(|(known, _)| known.eq_ignore_ascii_case(name));
        let offset = known.and_then(|(_, minutes)| Offset::from_seconds(minutes * 60).ok());
        offset.map_or_else(|| Self::named(name), |offset| Ok(Self::fixed(offset)))
    }

    pub(crate) fn east_by(span: Span) -> Result<Self, Error> {
        let seconds =
            i32::try_from(span.nanos / SECOND).ok().filter(|_| (span.months, span.days) == (0, 0));
        let offset = seconds.and_then(|seconds| Offset::from_seconds(seconds).ok());
        offset.map(Self::fixed).ok_or_else(|| {
            Error::invalid(
                "there is no time zone with this offset: use an interval of hours and minutes",
            )
        })
    }

    pub(crate) fn of_session(options: &ConfigOptions) -> Result<Self, Error> {
        options.execution.time_zone.as_deref().map_or(Ok(Self::UTC), Self::named)
    }

    pub(super) fn fixed(offset: Offset) -> Self {
        Self(TimeZone::fixed(offset))
    }

    /// Its name as Arrow knows it.
    #[must_use]
    pub fn name(&self) -> String {
        self.0.iana_name().map_or_else(|| self.offset_text(0, true), str::to_owned)
    }

    /// Puts this zone into the types of instants.
    pub(crate) fn label(&self, fields: &Fields) -> Fields {
        let labelled = fields.iter().map(|field| match field.data_type() {
            DataType::Timestamp(unit, Some(_)) => field
                .as_ref()
                .clone()
                .with_data_type(DataType::Timestamp(*unit, Some(self.name().into())))
                .into(),
            _ => field.clone(),
        });
        labelled.collect()
    }

    /// The local time at an instant.
    #[must_use]
    pub fn local(&self, instant: Nanos) -> Nanos {
        if *self == Self::UTC {
            return instant;
        }
        instant + Nanos::from(self.0.to_offset(equivalent(instant)).seconds()) * SECOND
    }

    /// The instant of a local time. Where the clocks change, it is the later of the two candidates.
    pub(crate) fn instant(&self, local: Nanos) -> Nanos {
        if *self == Self::UTC {
            return local;
        }
        let (AmbiguousOffset::Unambiguous { offset }
        | AmbiguousOffset::Gap { before: offset, .. }
        | AmbiguousOffset::Fold { after: offset, .. }) =
            self.0.to_ambiguous_timestamp(Offset::UTC.to_datetime(equivalent(local))).offset();
        local - Nanos::from(offset.seconds()) * SECOND
    }

    /// The offset at an instant, such as `+02`, `+05:30` or `+00:53:28`.
    #[must_use]
    pub fn offset_text(&self, instant: Nanos, always_has_minutes: bool) -> String {
        let text = self.0.to_offset(equivalent(instant)).to_string();
        if always_has_minutes && !text.contains(':') { text + ":00" } else { text }
    }

    /// Such as `CEST`.
    pub(super) fn abbreviation(&self, instant: Nanos) -> String {
        self.0.to_offset_info(equivalent(instant)).abbreviation().to_owned()
    }

    /// An instant in ISO 8601.
    pub(crate) fn text(&self, instant: Nanos) -> Result<String, Error> {
        let local = self.local(instant);
        let text = civil(local)?.and_utc().to_rfc3339_opts(SecondsFormat::AutoSi, true);
        Ok(if local == instant {
            text
        } else {
            text.replace('Z', &self.offset_text(instant, true))
        })
    }
}

/// A time with the same offset that `jiff` can represent. Its range ends a day before the year 9999 does.
fn equivalent(time: Nanos) -> Timestamp {
    let time = if time < 3 * CYCLE { time.max(-CYCLE) } else { 2 * CYCLE + time % CYCLE };
    Timestamp::from_second(time.div_euclid(SECOND) as i64).expect("it lies between 1570 and 3170")
}

fn offset_in(text: &str) -> Option<Offset> {
    let digits = text.strip_prefix(['+', '-'])?;
    let (hours, minutes) = digits
        .split_once(':')
        .or_else(|| digits.split_at_checked(2).filter(|_| digits.len() == 4))
        .unwrap_or((digits, "0"));
    let part = |text: &str, end| text.parse::<u8>().ok().filter(|it| *it < end).map(i32::from);
    let seconds = part(hours, 24)? * 3600 + part(minutes, 60)? * 60;
    Offset::from_seconds(if text.starts_with('-') { -seconds } else { seconds }).ok()
}
