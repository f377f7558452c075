//! Checks that a watch has every change from its first revision to its last event, once and in order.

use super::log::Log;
use super::{Rule, Violation};
use crate::Watch;

/// Returns the first violation of a watch.
pub(super) fn check(watch: &Watch, log: &Log) -> Option<Violation> {
    check_order(watch).or_else(|| check_gaps(watch, log))
}

fn check_order(watch: &Watch) -> Option<Violation> {
    let mut passed = watch.from - 1;
    for event in &watch.events {
        if event.revision <= passed {
            let evidence = format!("{watch} was past revision {passed} when it sent {event}");
            return Some(Rule::WatchOutOfOrder.broken(evidence));
        }
        passed = event.revision;
    }
    None
}

fn check_gaps(watch: &Watch, log: &Log) -> Option<Violation> {
    let mut pairs = watch.events.iter().zip(log.since(watch.from));
    let (event, skipped) = pairs.find(|(event, change)| event.revision != change.revision)?;
    Some(Rule::WatchGap.broken(format!("{watch} skipped {skipped}, and sent {event}")))
}
