//! Names backups so that the order of the names is the order of the backups, whatever the clocks showed. Every release
//! lists, chooses and removes backups by that order.

use crate::time::utc;
use jiff::Timestamp;

/// The length of the time that a name begins with.
const TIME_BYTES: usize = "2026-12-21T00-07-33Z".len();

/// Numbers within one second have two digits, so that they sort as text.
const NUMBER_MAX: u32 = 99;

/// The last of the sorted names that begins with a time. People may give copies of a manifest any other name.
pub(crate) fn newest(names: &[String]) -> Option<&str> {
    names.iter().map(String::as_str).rfind(|name| seconds_in(name).is_some())
}

/// The name for a backup that begins at `time`, such as `2026-12-21T00:07:33Z`, after the backup `newest`.
///
/// If `newest` has a later time, one of the two clocks was wrong. The name then has the second after that time, followed by
/// its own time for people who look for a day.
pub(crate) fn after(newest: Option<&str>, time: &str) -> String {
    let (own, newest) = (time.replace(':', "-"), newest.unwrap_or_default());
    let numbered = (2..=NUMBER_MAX).map(|number| format!("{own}-{number:02}"));
    let mut names = std::iter::once(own.clone()).chain(numbered);
    names.find(|name| name.as_str() > newest).unwrap_or_else(|| {
        let next = utc(seconds_in(newest).unwrap_or(0) + 1).replace(':', "-");
        // Time ends with the year 9999.
        let next = if next.as_str() > newest { &next } else { newest };
        format!("{next}_made_{own}")
    })
}

fn seconds_in(name: &str) -> Option<u64> {
    let (date, time) = name.get(..TIME_BYTES)?.split_once('T')?;
    let time: Timestamp = format!("{date}T{}", time.replace('-', ":")).parse().ok()?;
    time.as_second().try_into().ok()
}

#[cfg(test)]
mod tests {
    use super::*;
    use proptest::prelude::*;

    #[test]
    fn a_name_is_its_time_unless_that_is_out_of_order() {
        for (newest, expected) in [
            (None, "2026-12-21T00-07-33Z"),
            (Some("2026-12-21T00-07-32Z-02"), "2026-12-21T00-07-33Z"),
            (Some("2026-12-21T00-07-33Z"), "2026-12-21T00-07-33Z-02"),
            (Some("2026-12-21T00-07-33Z-99"), "2026-12-21T00-07-34Z_made_2026-12-21T00-07-33Z"),
            (Some("2027-01-31T23-59-59Z"), "2027-02-01T00-00-00Z_made_2026-12-21T00-07-33Z"),
        ] {
            assert_eq!(after(newest, "2026-12-21T00:07:33Z"), expected);
        }
        let names = ["2026-12-21T00-07-33Z", "before the upgrade of the cluster"].map(String::from);
        assert_eq!(newest(&names), Some("2026-12-21T00-07-33Z"));
    }

    proptest! {
        #[test]
        fn names_ascend_whatever_the_clock_does(times in prop::collection::vec(prop_oneof![0..4u64, any::<u64>()], 1..20)) {
            let mut last: Option<String> = None;
            for seconds in times {
                let name = Some(after(last.as_deref(), &utc(seconds)));
                prop_assert!(name > last);
                last = name;
            }
        }
    }
}
