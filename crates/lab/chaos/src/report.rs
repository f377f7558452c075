//! Summarizes a run: the outage of each fault, the latency at each node, and the violations. Pure.

mod html;
mod json;
mod plot;
#[cfg(test)]
mod tests;
mod text;

pub use html::html;
pub use json::json;
pub use text::text;

use crate::{Fault, History, Operation, Outcome, Request, Topology, Violation};
use std::collections::BTreeMap;
use std::ops::Range;
use std::time::Duration;

/// The violations of one rule that a report shows. One defect can cause thousands.
const VIOLATIONS_SHOWN_MAX: usize = 5;

/// A finished run.
#[derive(Clone, Debug)]
pub struct Report {
    /// The seed of the faults.
    pub seed: u64,
    /// The name of the consensus protocol.
    pub consensus: String,
    /// The cluster.
    pub topology: Topology,
    /// The time from the start of the load until the last check.
    pub lasted: Duration,
    /// The faults in their order, each with the time from its injection until it was healed.
    pub faults: Vec<(Range<Duration>, Fault)>,
    /// What clients saw; empty in a run without load.
    pub history: History,
    /// The broken guarantees.
    pub violations: Vec<Violation>,
    /// The user's command and its exit code.
    pub command: Option<(String, u8)>,
}

/// What a fault did to clients, until the next fault began.
#[derive(Clone, PartialEq, Eq, Debug)]
struct Impact {
    /// The longest time in which no node acknowledged a write. `None` without load.
    outage: Option<Range<Duration>>,
    /// The time from the healing until every node had acknowledged a new write, if they did.
    recovery: Option<Duration>,
    /// Requests without a result.
    failed: usize,
}

/// The numbers of requests by outcome, and of events.
struct Totals {
    succeeded: usize,
    refused: usize,
    unknown: usize,
    events: usize,
}

impl Report {
    fn impacts(&self) -> Vec<Impact> {
        let mut operations: Vec<&Operation> = self.history.operations.iter().collect();
        operations.sort_by_key(|operation| operation.ended);
        let writes = operations.iter().filter(|it| it.acknowledged().is_some());
        let acknowledgements: Vec<Duration> = writes.map(|it| it.ended).collect();
        let load_ended = operations.last().map(|operation| operation.ended);
        operations.sort_by_key(|operation| operation.began);
        let impact = |(index, (during, _)): (usize, &(Range<Duration>, Fault))| {
            let until = self.faults.get(index + 1).map_or(self.lasted, |(next, _)| next.start);
            let from = |time| operations.partition_point(|it| it.began < time);
            let begun = &operations[from(during.start)..from(until)];
            Impact {
                outage: load_ended
                    .map(|end| outage(&acknowledgements, during.start..until.min(end))),
                recovery: self
                    .recovery(&operations[from(during.end)..from(until)], during.end..until),
                failed: begun.iter().filter(|it| it.outcome.revision().is_none()).count(),
            }
        };
        self.faults.iter().enumerate().map(impact).collect()
    }

    fn recovery(&self, begun: &[&Operation], window: Range<Duration>) -> Option<Duration> {
        let first_write = |node| {
            let writes = begun.iter().filter(|it| it.node == node && it.acknowledged().is_some());
            writes.map(|it| it.ended).min().filter(|ended| *ended <= window.end)
        };
        let firsts: Option<Vec<_>> = (0..self.topology.nodes).map(first_write).collect();
        Some(firsts?.into_iter().max()?.saturating_sub(window.start))
    }

    fn totals(&self) -> Totals {
        let History { operations, watches } = &self.history;
        let count = |outcome| operations.iter().filter(|it| it.outcome == outcome).count();
        let (refused, unknown) = (count(Outcome::Refused), count(Outcome::Unknown));
        let events = watches.iter().map(|watch| watch.events.len()).sum();
        Totals { succeeded: operations.len() - refused - unknown, refused, unknown, events }
    }

    /// Returns the median latencies of successful puts and gets through a node, before the first fault.
    fn healthy_medians(&self, node: usize) -> [Option<Duration>; 2] {
        let until = self.faults.first().map_or(self.lasted, |(during, _)| during.start);
        let median = |is_measured: fn(&Request) -> bool| {
            let operations = self.history.operations.iter();
            let healthy =
                operations.filter(|it| it.ended <= until && it.outcome.revision().is_some());
            let measured = healthy.filter(|it| it.node == node && is_measured(&it.request));
            let mut latencies: Vec<Duration> = measured.map(Operation::latency).collect();
            latencies.sort_unstable();
            latencies.get(latencies.len() / 2).copied()
        };
        [median(|it| matches!(it, Request::Put { .. })), median(|it| it.write().is_none())]
    }

    /// Returns the first violations of each rule.
    fn shown_violations(&self) -> Vec<&Violation> {
        let mut counts = BTreeMap::new();
        let is_among_first = |violation: &&Violation| {
            let count = counts.entry(violation.rule).or_insert(0);
            *count += 1;
            *count <= VIOLATIONS_SHOWN_MAX
        };
        self.violations.iter().filter(is_among_first).collect()
    }
}

/// Returns the longest part of `window` without an acknowledgement.
fn outage(acknowledgements: &[Duration], window: Range<Duration>) -> Range<Duration> {
    let (start, end) = (window.start, window.end.max(window.start));
    let before = |time| acknowledgements.partition_point(|it| *it < time);
    let times = [&[start], &acknowledgements[before(start)..before(end)], &[end]].concat();
    let gaps = times.windows(2).map(|pair| pair[0]..pair[1]);
    gaps.max_by_key(length).expect("there are two times")
}

fn length(times: &Range<Duration>) -> Duration {
    times.end.saturating_sub(times.start)
}

fn milliseconds(time: Duration) -> f64 {
    time.as_micros() as f64 / 1e3
}
