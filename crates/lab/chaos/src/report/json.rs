//! The report for programs.

use super::{Impact, Report, Totals, length, milliseconds};
use crate::{Fault, Topology, Violation};
use serde_json::{Value, json};
use std::ops::Range;
use std::time::Duration;

/// Returns the report as one JSON object. `docs/guides/chaos.md` lists its fields.
#[must_use]
pub fn json(report: &Report) -> Value {
    let Totals { succeeded, refused, unknown, events } = report.totals();
    let violation = |it: &Violation| json!({ "rule": it.rule.name(), "evidence": it.evidence });
    json!({
        "seed": report.seed,
        "consensus": report.consensus,
        "zone_round_trip_ms": milliseconds(report.topology.zone_round_trip),
        "lasted_ms": milliseconds(report.lasted),
        "nodes": (0..report.topology.nodes).map(|it| node(report, it)).collect::<Value>(),
        "faults": report.faults.iter().zip(report.impacts()).map(fault).collect::<Value>(),
        "requests": { "succeeded": succeeded, "refused": refused, "unknown": unknown },
        "watch_events": events,
        "violation_count": report.violations.len(),
        "violations": report.shown_violations().into_iter().map(violation).collect::<Value>(),
        "command_exit_code": report.command.as_ref().map(|(_, code)| code),
    })
}

fn node(report: &Report, node: usize) -> Value {
    let [put, read] = report.healthy_medians(node).map(|median| median.map(milliseconds));
    let zone = Topology::zone_name(report.topology.zone_of(node));
    json!({ "name": Topology::node_name(node), "zone": zone, "put_p50_ms": put, "read_p50_ms": read })
}

fn fault(((during, fault), impact): (&(Range<Duration>, Fault), Impact)) -> Value {
    json!({
        "kind": fault.kind.name(),
        "nodes": fault.nodes.iter().copied().map(Topology::node_name).collect::<Value>(),
        "leader": fault.leader.map(Topology::node_name),
        "zone": fault.zone.map(Topology::zone_name),
        "delay_ms": fault.delay.map(milliseconds),
        "at_ms": milliseconds(during.start),
        "lasted_ms": milliseconds(length(during)),
        "outage_ms": impact.outage.as_ref().map(length).map(milliseconds),
        "recovery_ms": impact.recovery.map(milliseconds),
        "failed_requests": impact.failed,
    })
}
