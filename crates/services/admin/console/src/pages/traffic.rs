//! The rate and the latency of requests over time.

use crate::plot::{Plot, SPAN_SECONDS};
use crate::text;
use crate::view::{Cell, Section};
use std::collections::BTreeMap;
use synod_api::synod::monitoring::v1::{ProtocolTraffic, TrafficPoint, TrafficResponse};

/// A protocol keeps its colour whichever others have requests.
pub(super) const STYLES: [&str; 7] =
    ["etcd", "zookeeper", "s3", "webhdfs", "kafka", "dynamodb", "sagas"];

pub(super) fn fill(section: Section, traffic: &TrafficResponse, now_seconds: u64) -> Section {
    let step = u64::from(traffic.step_seconds).max(1);
    let times =
        || traffic.protocols.iter().flat_map(|it| &it.points).map(|point| point.time_seconds);
    // Members may not have closed the step that has just ended.
    let ended = now_seconds / step * step;
    let last = if times().any(|time| time == ended) { ended } else { ended.saturating_sub(step) };
    let span = times().min().map_or(0, |oldest| last.saturating_sub(oldest));
    let span = span.clamp(*SPAN_SECONDS.start(), *SPAN_SECONDS.end());
    let first = last.saturating_sub(span / step * step);
    let plot = |title, value: &dyn Fn(Option<&TrafficPoint>) -> Option<f64>, label| {
        let series = traffic.protocols.iter().map(|ProtocolTraffic { protocol, points }| {
            let points: BTreeMap<_, _> = points.iter().map(|it| (it.time_seconds, it)).collect();
            let values =
                (first..=last).step_by(step as usize).map(|time| value(points.get(&time).copied()));
            let style = STYLES.iter().position(|it| it == protocol).unwrap_or(STYLES.len());
            (protocol.clone(), style, values.collect())
        });
        Plot::new(title, (first, last), series.collect(), label)
    };
    let per_second = |count: u64| count as f64 / step as f64;
    let rows = traffic.protocols.iter().map(|it| {
        let point = it.points.iter().find(|point| point.time_seconds == last);
        let rate = |count: Option<u64>| Cell::rate(per_second(count.unwrap_or(0)));
        vec![
            Cell::plain(&it.protocol),
            rate(point.map(|it| it.requests)),
            rate(point.map(|it| it.failures)),
            point.map(|it| Cell::latency(it.p50_microseconds)).unwrap_or_default(),
            point.map(|it| Cell::latency(it.p99_microseconds)).unwrap_or_default(),
        ]
    });
    let columns = &["Protocol", "Requests per second", "Failures per second", "Median", "p99"];
    let section = section.without(&traffic.silent).table(
        columns,
        rows,
        "There was no request in the last hour.",
    );
    if traffic.protocols.is_empty() {
        return section;
    }
    section
        .plot(plot(
            "Requests per second",
            &|it| Some(per_second(it.map_or(0, |it| it.requests))),
            text::rate,
        ))
        .plot(plot("Latency, p99", &|it| it.map(|it| it.p99_microseconds as f64), |it| {
            text::latency(it as u64)
        }))
}
