//! The report for a terminal, and the sentences and tables that the page shares with it.

use super::{Impact, Report, Totals, length, milliseconds};
use crate::{Fault, Topology};
use std::ops::Range;
use std::time::Duration;

/// Rows of cells, the first of which has the headings.
pub(super) type Table = Vec<Vec<String>>;

pub(super) const FAULT_COLUMNS_EXPLAINED: &str = "\
Outage: the longest time without an acknowledged write through any node, until the next fault.
Recovery: from the end of the fault until every node had acknowledged a new write.";

pub(super) const NODES_TITLE: &str = "Median latency before the first fault";

/// Returns the report as lines of text, the verdict last.
#[must_use]
pub fn text(report: &Report) -> String {
    let mut parts = vec![title(report)];
    if !report.faults.is_empty() {
        parts.push(aligned(&fault_table(report, &report.impacts())));
    }
    if !report.history.operations.is_empty() {
        parts.extend((!report.faults.is_empty()).then(|| FAULT_COLUMNS_EXPLAINED.to_owned()));
        parts.push(format!("{NODES_TITLE}:\n{}", aligned(&node_table(report))));
    }
    parts.push(verdict(report).join("\n"));
    parts.join("\n\n") + "\n"
}

pub(super) fn title(report: &Report) -> String {
    let Report { seed, consensus, topology, lasted, .. } = report;
    let zones = match topology.zones {
        1 => String::new(),
        zones => format!(" in {zones} zones (round trip {:?})", topology.zone_round_trip),
    };
    let (nodes, faults) = (count(topology.nodes, "node"), count(report.faults.len(), "fault"));
    format!("Seed {seed}, {consensus}, {nodes}{zones}: {faults} in {}", seconds(*lasted))
}

pub(super) fn fault_table(report: &Report, impacts: &[Impact]) -> Table {
    let row = |((during, fault), impact): (&(Range<Duration>, Fault), &Impact)| {
        let mut row = vec![seconds(during.start), seconds(length(during)), fault.to_string()];
        if let Some(outage) = &impact.outage {
            let recovery = impact.recovery.map_or("incomplete".to_owned(), whole_milliseconds);
            row.extend([whole_milliseconds(length(outage)), recovery, impact.failed.to_string()]);
        }
        row
    };
    let rows: Table = report.faults.iter().zip(impacts).map(row).collect();
    let headings = ["at", "for", "fault", "outage", "recovery", "failed requests"];
    with_headings(&headings[..rows.first().map_or(0, Vec::len)], rows)
}

pub(super) fn node_table(report: &Report) -> Table {
    let latency = |median: Option<Duration>| {
        median.map_or("-".to_owned(), |time| format!("{:.1} ms", milliseconds(time)))
    };
    let row = |node| {
        let [put, read] = report.healthy_medians(node).map(latency);
        vec![
            Topology::node_name(node),
            Topology::zone_name(report.topology.zone_of(node)),
            put,
            read,
        ]
    };
    with_headings(&["node", "zone", "put", "read"], (0..report.topology.nodes).map(row).collect())
}

/// Returns lines with the totals, the violations, and the exit code of the command.
pub(super) fn verdict(report: &Report) -> Vec<String> {
    let Totals { succeeded, refused, unknown, events } = report.totals();
    let has_load = !report.history.operations.is_empty();
    let mut lines = vec![match has_load {
        true => format!(
            "{succeeded} requests succeeded, {refused} were refused, {unknown} have an unknown \
             outcome; watches got {events} events."
        ),
        false => "There was no load, so no requests and no watches were checked.".to_owned(),
    }];
    let shown = report.shown_violations();
    if !shown.is_empty() {
        let first =
            if shown.len() < report.violations.len() { "; the first of each rule" } else { "" };
        lines.push(format!("FAILED: {}{first}:", count(report.violations.len(), "violation")));
        lines.extend(shown.iter().map(|it| format!("  {}: {}", it.rule.name(), it.evidence)));
    } else if has_load {
        lines.push("No violation: the requests are linearizable, and the watches complete.".into());
    }
    let ended =
        |(command, code): &(String, u8)| format!("`{command}` ended with exit code {code}.");
    lines.extend(report.command.iter().map(ended));
    lines
}

fn with_headings(headings: &[&str], mut rows: Table) -> Table {
    rows.insert(0, headings.iter().map(ToString::to_string).collect());
    rows
}

fn aligned(table: &Table) -> String {
    let width = |column: usize| table.iter().map(|row| row[column].len()).max().unwrap_or(0);
    let widths: Vec<usize> = (0..table[0].len()).map(width).collect();
    let line = |row: &Vec<String>| {
        let cells = row.iter().zip(&widths).map(|(cell, width)| format!("  {cell:<width$}"));
        cells.collect::<String>().trim_end().to_owned()
    };
    table.iter().map(line).collect::<Vec<_>>().join("\n")
}

fn count(number: usize, noun: &str) -> String {
    format!("{number} {noun}{}", if number == 1 { "" } else { "s" })
}

fn seconds(time: Duration) -> String {
    format!("{:.1} s", time.as_secs_f64())
}

pub(super) fn whole_milliseconds(time: Duration) -> String {
    format!("{} ms", time.as_millis())
}
