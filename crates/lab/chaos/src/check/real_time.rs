//! Checks that revisions respect real time: a request sees all that was acknowledged before it began.

use super::log::Log;
use super::{Rule, Violation};
use crate::{History, Operation, Outcome, Revision};

/// A request with a response, and its revision.
type Completed<'a> = (&'a Operation, Revision);

pub(super) fn check(history: &History, log: &Log) -> Vec<Violation> {
    let records = records(history, log);
    let check_one = |operation: &Operation| {
        let before = records.partition_point(|(earlier, _)| earlier.ended < operation.began);
        let &(earlier, floor) = records[..before].last()?;
        let (rule, revision) = match operation.outcome {
            Outcome::Read(revision, _) => (revision < floor).then_some((Rule::StaleRead, revision)),
            Outcome::Written(_) | Outcome::Unknown => {
                let revision = log.revision_of(operation)?;
                (revision <= floor).then_some((Rule::ReorderedWrite, revision))
            }
            Outcome::Refused => None,
        }?;
        Some(rule.broken(format!(
            "{operation} has revision {revision}, but began after {earlier} had returned revision {floor}"
        )))
    };
    history.operations.iter().filter_map(check_one).collect()
}

/// Returns the responses that had a higher revision than all before them, by time. The revision of a
/// lost write means nothing.
fn records<'a>(history: &'a History, log: &Log) -> Vec<Completed<'a>> {
    let is_lost = |it: &Operation| it.acknowledged().is_some() && log.revision_of(it).is_none();
    let kept = history.operations.iter().filter(|it| !is_lost(it));
    let mut completed: Vec<Completed<'a>> =
        kept.filter_map(|it| Some((it, it.outcome.revision()?))).collect();
    completed.sort_by_key(|(operation, _)| operation.ended);
    completed.dedup_by(|later, record| later.1 <= record.1);
    completed
}
