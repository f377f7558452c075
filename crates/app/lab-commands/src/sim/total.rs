//! Sums up simulated runs.

use std::collections::BTreeMap;
use std::time::Duration;
use synod_consensus::{CoverageMark, Protocol};
use synod_sim::{Report, SECOND};

/// Number of runs with too few commits that are reported one by one; more would add no information.
const NAMED_INVALID_MAX: u64 = 5;
/// The summary names coverage marks that fewer runs than this reached.
const RARELY_REACHED: u64 = 10;
/// With fewer runs than this, the summary names no marks: many are missed by chance.
const RUNS_TO_REACH_ALL: u64 = 1000;

/// Counters over all runs.
#[derive(Default)]
pub(super) struct Total {
    runs: u64,
    invalid: u64,
    pub(super) broken: u64,
    committed: u64,
    simulated_micros: u64,
    store_micros: u64,
    crashes: u64,
    leaders: u64,
    snapshots: u64,
    transactions: u64,
    changes: u64,
    transfers: u64,
    lease_reads: u64,
    damaged: u64,
    refused: u64,
    file_writes: u64,
    chunks_fetched: u64,
    chunks_freed: u64,
    /// Number of runs of each protocol that reached each coverage mark.
    reached: BTreeMap<(String, CoverageMark), u64>,
}

impl Total {
    /// Counts a run. Prints a violation at once, with the command that repeats the run. Runs with files have no protocol.
    pub(super) fn add(&mut self, report: &Report, protocol: Option<Protocol>, flags: &str) {
        self.count(report);
        if let Some(protocol) = protocol {
            self.count_marks(report, protocol);
        }
        let (seed, stores) = (report.seed, report.stores);
        let consensus = protocol.map_or(String::new(), |it| format!(" --consensus {it}"));
        let again = format!("synod sim{flags}{consensus} --seed {seed}");
        let kind = protocol.map_or("files".to_owned(), |it| it.to_string());
        if let Some(violation) = &report.violation {
            self.broken += 1;
            println!("seed {seed} of {kind} on {stores} stores: {violation}");
            println!("  to repeat: {again}");
        } else if !report.is_valid() {
            self.invalid += 1;
            if self.invalid <= NAMED_INVALID_MAX {
                let committed = report.committed;
                println!("seed {seed} of {kind} committed only {committed} entries: {again}");
            }
        }
    }

    fn count_marks(&mut self, report: &Report, protocol: Protocol) {
        for mark in CoverageMark::ALL.iter().filter(|it| it.is_of(protocol)) {
            let runs = self.reached.entry((protocol.to_string(), *mark)).or_default();
            *runs += u64::from(report.coverage_marks.has(*mark));
        }
    }

    fn count(&mut self, report: &Report) {
        let counters = report.counters;
        self.runs += 1;
        self.committed += report.committed;
        self.simulated_micros += report.simulated.0;
        self.store_micros += report.simulated.0 * report.stores as u64;
        self.crashes += counters.crashes;
        self.leaders += counters.leaders;
        self.snapshots += counters.snapshots;
        self.transactions += counters.transactions;
        self.changes += counters.changes;
        self.transfers += counters.transfers;
        self.lease_reads += counters.lease_reads;
        self.damaged += counters.damaged;
        self.refused += counters.refused;
        self.file_writes += counters.files.writes;
        self.chunks_fetched += counters.files.fetched + counters.files.replaced;
        self.chunks_freed += counters.files.garbage + counters.files.handed_over;
    }

    /// Returns the summary.
    pub(super) fn summary(&self, took: Duration) -> String {
        let hours = self.simulated_micros as f64 / SECOND as f64 / 3600.0;
        let store_hours = self.store_micros as f64 / SECOND as f64 / 3600.0;
        let Self { runs, broken, invalid, committed, crashes, .. } = self;
        format!(
            "{runs} runs in {:.1} s: {broken} violations, {invalid} runs with too few commits to \
             count\n\
             simulated {hours:.2} cluster-hours ({store_hours:.2} store-hours): {committed} entries \
             committed, {crashes} power losses, {}",
            took.as_secs_f64(),
            if self.reached.is_empty() { self.files_text() } else { self.consensus_text() },
        )
    }

    fn files_text(&self) -> String {
        let Self { changes, file_writes, chunks_fetched, chunks_freed, .. } = self;
        format!(
            "{changes} membership changes, {file_writes} writes, {chunks_fetched} chunks fetched, \
             {chunks_freed} chunks freed"
        )
    }

    fn consensus_text(&self) -> String {
        let Self { leaders, snapshots, changes, transfers, lease_reads, damaged, refused, .. } =
            self;
        format!(
            "{leaders} elections, {snapshots} snapshots installed, {changes} membership changes, \
             {transfers} leadership transfers, {lease_reads} lease reads, {damaged} logs damaged, \
             {refused} stores refused to start{}\n{}",
            self.transactions_text(),
            self.coverage_text(),
        )
    }

    fn transactions_text(&self) -> String {
        match self.transactions {
            0 => String::new(),
            some => format!(", {some} transactions over several groups committed"),
        }
    }

    /// Returns how many of the consensus core's coverage marks the runs reached.
    fn coverage_text(&self) -> String {
        let reached = self.reached.values().filter(|runs| **runs > 0).count();
        let text = format!("coverage marks reached: {reached} of {}", self.reached.len());
        if self.runs < RUNS_TO_REACH_ALL {
            return text;
        }
        let rare = self.reached.iter().filter(|(_, runs)| **runs < RARELY_REACHED);
        let named: Vec<String> =
            rare.map(|((protocol, it), runs)| format!("{it:?} of {protocol} ({runs})")).collect();
        match named.as_slice() {
            [] => text,
            named => format!("{text}; in fewer than {RARELY_REACHED} runs: {}", named.join(", ")),
        }
    }
}
