//! Checks reads and comparisons against the keys as the log has them.

use super::log::Log;
use super::{Rule, Violation};
use crate::{Operation, Outcome, Request, Revision, Version};

pub(super) fn check(operation: &Operation, log: &Log) -> Option<Violation> {
    check_read(operation, log).or_else(|| check_comparison(operation, log))
}

fn check_read(operation: &Operation, log: &Log) -> Option<Violation> {
    let Outcome::Read(revision, versions) = &operation.outcome else { return None };
    let expected = operation.request.keys().filter_map(|key| log.version_at(key, *revision));
    let expected: Vec<Version> = expected.copied().collect();
    (*versions != expected).then(|| {
        let (returned, correct) =
            (difference(versions, &expected), difference(&expected, versions));
        Rule::WrongRead.broken(format!(
            "{operation} returned {returned} at revision {revision}, instead of {correct}"
        ))
    })
}

/// Names the first of `versions` that the others lack in this place.
fn difference(versions: &[Version], others: &[Version]) -> String {
    let same = versions.iter().zip(others).take_while(|(one, other)| one == other).count();
    versions.get(same).map_or_else(|| "nothing".to_owned(), Version::to_string)
}

fn check_comparison(operation: &Operation, log: &Log) -> Option<Violation> {
    let Request::CompareAndSwap { key, expected, .. } = operation.request else { return None };
    let (has_written, compared_at): (bool, Revision) = match operation.outcome {
        Outcome::Read(revision, _) => (false, revision),
        Outcome::Written(_) | Outcome::Unknown => {
            (true, log.revision_of(operation)?.saturating_sub(1))
        }
        Outcome::Refused => return None,
    };
    let actual = log.version_at(key, compared_at).map_or(0, |version| version.revision);
    (has_written != (actual == expected)).then(|| {
        let result = if has_written { "succeeded" } else { "failed" };
        Rule::WrongComparison.broken(format!(
            "{operation} expected revision {expected} and {result}, but the key had revision {actual}"
        ))
    })
}
