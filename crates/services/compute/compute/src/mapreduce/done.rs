//! The totals of a finished job, as `_SUCCESS` in its output stores them.
//!
//! Each line has a name, a space and a value: `job`, `parts`, `records`, `bytes`, and
//! `counter GROUP,NAME,VALUE` for each counter. Hadoop's file is empty; readers only check whether
//! it exists.

use super::counters::parse_counter;
use crate::error::Error;
use crate::wire::{Counter, MapReduceDone};

/// Returns the contents of `_SUCCESS`.
pub(super) fn summary(job: &str, done: &MapReduceDone) -> String {
    let MapReduceDone { parts, records, bytes, counters } = done;
    let line =
        |Counter { group, name, value }: &Counter| format!("counter {group},{name},{value}\n");
    let counters: String = counters.iter().map(line).collect();
    format!("job {job}\nparts {parts}\nrecords {records}\nbytes {bytes}\n{counters}")
}

/// Reads what [`summary`] has written.
pub(super) fn parse_summary(text: &str) -> Result<MapReduceDone, Error> {
    let values = |name: &'static str| {
        text.lines().filter_map(move |line| line.strip_prefix(name)?.strip_prefix(' '))
    };
    let parse = || {
        Some(MapReduceDone {
            parts: values("parts").next()?.parse().ok()?,
            records: values("records").next()?.parse().ok()?,
            bytes: values("bytes").next()?.parse().ok()?,
            counters: values("counter").map(parse_counter).collect::<Option<_>>()?,
        })
    };
    parse().ok_or_else(|| Error::failed("the job is done, but its _SUCCESS was changed since"))
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn totals_come_back_as_they_were() {
        let counter = Counter { group: " a b".into(), name: "parts 7\r".into(), value: -1 };
        let done = MapReduceDone { parts: 1, records: 2, bytes: 3, counters: vec![counter] };
        assert_eq!(parse_summary(&summary("job", &done)), Ok(done));
    }
}
