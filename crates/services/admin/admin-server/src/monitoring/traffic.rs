//! Adds up the members' histograms of requests, and estimates percentiles from the sums.

use super::reports::{Step, Traffic};
use crate::time::now_milliseconds;
use std::collections::BTreeMap;
use synod_api::synod::monitoring::v1 as pb;
use synod_frontend::{DURATION_BOUNDS, Metrics, TRAFFIC_STEP, TrafficStep};

/// This member's traffic, without the running step, whose rate would be too low.
pub(super) fn report(metrics: &Metrics) -> Traffic {
    let step = |TrafficStep { protocol, time_seconds, failures, counts }| Step {
        protocol: protocol.to_owned(),
        time_seconds,
        failures,
        counts,
    };
    let now_seconds = now_milliseconds() / 1000;
    let complete = metrics.traffic().into_iter().filter(|step| step.time_seconds <= now_seconds);
    Traffic {
        bounds_microseconds: DURATION_BOUNDS.iter().map(|it| it.as_micros() as u64).collect(),
        steps: complete.map(step).collect(),
    }
}

/// Merges the reports of named members. One with other `bounds`, as a later release may have, counts as silent.
pub(super) fn merge(
    bounds: &[u64],
    reports: Vec<(String, Option<Traffic>)>,
) -> pb::TrafficResponse {
    let mut sums: BTreeMap<String, BTreeMap<u64, Step>> = BTreeMap::new();
    let mut silent = Vec::new();
    for (name, report) in reports {
        let Some(report) = report.filter(|it| it.bounds_microseconds == bounds) else {
            silent.push(name);
            continue;
        };
        for Step { protocol, time_seconds, failures, counts } in report.steps {
            let empty =
                || Step { time_seconds, counts: vec![0; bounds.len() + 1], ..Step::default() };
            let sum = sums.entry(protocol).or_default().entry(time_seconds).or_insert_with(empty);
            sum.failures = sum.failures.saturating_add(failures);
            for (sum, count) in sum.counts.iter_mut().zip(counts) {
                *sum = sum.saturating_add(count);
            }
        }
    }
    let protocol = |(protocol, steps): (String, BTreeMap<u64, Step>)| {
        let points = steps.values().map(|step| point(bounds, step)).filter(|it| it.requests > 0);
        pb::ProtocolTraffic { protocol, points: points.collect() }
    };
    let protocols = sums.into_iter().map(protocol).filter(|it| !it.points.is_empty()).collect();
    pb::TrafficResponse {
        header: None,
        step_seconds: TRAFFIC_STEP.as_secs() as u32,
        protocols,
        silent,
    }
}

fn point(bounds: &[u64], step: &Step) -> pb::TrafficPoint {
    let requests = step.counts.iter().copied().fold(0, u64::saturating_add);
    let percentile = |share: f64| duration_at(bounds, &step.counts, share * requests as f64);
    pb::TrafficPoint {
        time_seconds: step.time_seconds,
        requests,
        failures: step.failures,
        p50_microseconds: percentile(0.5),
        p99_microseconds: percentile(0.99),
    }
}

/// The duration of the request at `rank`, by linear interpolation within its bucket. Beyond the last bound, it is that bound.
fn duration_at(bounds: &[u64], counts: &[u64], mut rank: f64) -> u64 {
    let mut lower = 0;
    for (&upper, &count) in bounds.iter().zip(counts) {
        if count > 0 && rank <= count as f64 {
            return lower + ((upper - lower) as f64 * rank / count as f64).round() as u64;
        }
        (lower, rank) = (upper, rank - count as f64);
    }
    lower
}

#[cfg(test)]
mod tests {
    use super::*;

    const BOUNDS: [u64; 2] = [100, 1100];

    fn member(name: &str, bounds: &[u64], steps: &[(u64, [u64; 3])]) -> (String, Option<Traffic>) {
        let step = |&(time_seconds, counts): &(u64, [u64; 3])| Step {
            protocol: "etcd".into(),
            time_seconds,
            failures: 1,
            counts: counts.into(),
        };
        let steps = steps.iter().map(step).collect();
        (name.into(), Some(Traffic { bounds_microseconds: bounds.into(), steps }))
    }

    #[test]
    fn percentiles_are_those_of_all_members_requests_together() {
        let reports = vec![
            member("n1", &BOUNDS, &[(20, [80, 0, 0]), (30, [0, 0, 0])]),
            member("n2", &BOUNDS, &[(10, [0, 0, 4]), (20, [0, 20, 0])]),
            member("later", &[1, 2], &[(20, [5, 5, 5])]),
            ("down".into(), None),
        ];
        let merged = merge(&BOUNDS, reports);
        let values = |it: &pb::TrafficPoint| {
            [it.time_seconds, it.requests, it.failures, it.p50_microseconds, it.p99_microseconds]
        };
        let points: Vec<_> = merged.protocols[0].points.iter().map(values).collect();
        assert_eq!(points, [[10, 4, 1, 1100, 1100], [20, 100, 2, 63, 1050]]);
        assert_eq!(merged.silent, ["later", "down"]);
    }
}
