//! Tables over many runs, as the documentation shows them.

use super::distribution::Distribution;
use super::failure::{Failure, Operation, Topology};
use super::trial::{Outage, Trial};
use std::fmt::Write;
use std::ops::Range;
use synod_consensus::{ConsensusFault, Protocol};

/// Both protocols, in the order of the tables.
pub const PROTOCOLS: [Protocol; 2] = [Protocol::Raft, Protocol::Paxos];

/// Summary of many runs of one kind.
#[derive(Clone, Debug)]
pub struct Summary {
    /// From the failure to the first response.
    pub answered: Distribution,
    /// The longest time without a response.
    pub longest: Distribution,
    /// The longest time without a commit.
    pub longest_uncommitted: Distribution,
    /// Number of times that a store became leader, times 1,000.
    pub elections: Distribution,
    /// Number of runs in which the group never served again.
    pub stalled: usize,
}

impl Summary {
    /// Runs `trial` once for each seed.
    pub fn of(seeds: Range<u64>, trial: impl Fn(u64) -> Trial) -> Self {
        let pauses: Vec<Outage> = seeds.map(|seed| trial(seed).run()).collect();
        let unit_micros =
            u64::try_from(Trial::election_timeout().as_micros()).expect("it is short");
        let of = |wait: fn(&Outage) -> u64| Distribution::of(pauses.iter().map(wait), unit_micros);
        Self {
            answered: of(|pause| pause.answered),
            longest: of(|pause| pause.longest),
            longest_uncommitted: of(|pause| pause.longest_uncommitted),
            elections: Distribution::of(pauses.iter().map(|pause| pause.elections), 1),
            stalled: pauses.iter().filter(|pause| pause.stalled).count(),
        }
    }
}

const HEADS: &str = "p1 | p10 | p50 | p90 | p99 | longest";

/// Returns a table of failed leaders, and histograms of its first two rows.
#[must_use]
pub fn losses(seeds: &Range<u64>) -> String {
    let mut table =
        format!("| the leader | stores | protocol | {HEADS} |\n|{}\n", "---|".repeat(9));
    let mut bars = String::new();
    for (failure, name) in [
        (Failure::Crash, "loses its power"),
        (Failure::CutOff, "is cut off"),
        (Failure::StalledDisk, "has a disk that stalls"),
    ] {
        for (stores, protocol) in [3, 5, 7].iter().flat_map(|it| PROTOCOLS.map(|by| (*it, by))) {
            let runs =
                Summary::of(seeds.clone(), |seed| Trial::new(protocol, stores, failure, seed));
            let row = runs.answered.row().join(" | ");
            write_line(&mut table, &format!("| {name} | {stores} | {protocol} | {row} |"));
            if failure == Failure::Crash && stores == 3 {
                let title = format!("\nThe leader {name}, {stores} stores, {protocol}:\n");
                bars += &format!("{title}\n{}", runs.answered.histogram());
            }
        }
    }
    table + &bars
}

/// Returns a table of leaders that lose power in front of a long tail.
#[must_use]
pub fn tails(seeds: &Range<u64>) -> String {
    let mut table = format!("| tail, MiB | stores | protocol | {HEADS} |\n|{}\n", "---|".repeat(9));
    for (mebibytes, stores) in [1_u64, 8, 32].iter().flat_map(|it| [3, 7].map(|by| (*it, by))) {
        for protocol in PROTOCOLS {
            let failure = Failure::CrashBehindTail(mebibytes << 20);
            let runs =
                Summary::of(seeds.clone(), |seed| Trial::new(protocol, stores, failure, seed));
            let row = runs.answered.row().join(" | ");
            write_line(&mut table, &format!("| {mebibytes} | {stores} | {protocol} | {row} |"));
        }
    }
    table
}

/// Returns a table of topologies, with both protocols side by side.
#[must_use]
pub fn topologies(seeds: &Range<u64>) -> String {
    let mut table = String::from(
        "| links | stores | Raft: p50 | p99 | longest | new leaders | never served again \
         | Multi-Paxos: p50 | p99 | longest | new leaders | never served again |\n",
    );
    write_line(&mut table, &format!("|{}", "---|".repeat(12)));
    for (topology, stores) in topologies_with_sizes() {
        let cells =
            PROTOCOLS.map(|protocol| cells(&topology_runs(seeds, protocol, topology, stores)));
        write_line(&mut table, &format!("| {topology} | {stores} | {} |", cells.join(" | ")));
    }
    table
}

/// Returns a table of operators' actions: the longest pause, in milliseconds.
#[must_use]
pub fn operations(seeds: &Range<u64>) -> String {
    let mut table = String::from(
        "| asked of the leader | stores | Raft: p50, ms | p99 | longest \
         | Multi-Paxos: p50, ms | p99 | longest |\n",
    );
    write_line(&mut table, &format!("|{}", "---|".repeat(8)));
    for (operation, stores) in Operation::ALL.iter().flat_map(|it| [3, 5].map(|by| (*it, by))) {
        let cells = PROTOCOLS.map(|protocol| {
            let failure = Failure::Operation(operation);
            let trial = |seed| Trial::new(protocol, stores, failure, seed);
            let pauses: Vec<u64> = seeds.clone().map(|seed| trial(seed).run().longest).collect();
            let [_, _, p50, _, p99, longest] = Distribution::of(pauses, 1_000).row();
            format!("{p50} | {p99} | {longest}")
        });
        write_line(&mut table, &format!("| {operation} | {stores} | {} |", cells.join(" | ")));
    }
    table
}

/// Returns every topology with the numbers of stores that it applies to.
pub fn topologies_with_sizes() -> impl Iterator<Item = (Topology, usize)> {
    let all = Topology::ALL.iter().flat_map(|topology| [3, 5].map(|stores| (*topology, stores)));
    all.filter(|(topology, stores)| *stores >= topology.stores_min())
}

/// Runs one topology.
#[must_use]
pub fn topology_runs(
    seeds: &Range<u64>,
    protocol: Protocol,
    topology: Topology,
    stores: usize,
) -> Summary {
    with_fault(seeds, protocol, topology, stores, None)
}

/// Runs one topology with an injected fault that disables a rule.
#[must_use]
pub fn with_fault(
    seeds: &Range<u64>,
    protocol: Protocol,
    topology: Topology,
    stores: usize,
    injected_fault: Option<ConsensusFault>,
) -> Summary {
    let failure = Failure::Links(topology);
    let trial = |seed| Trial { injected_fault, ..Trial::new(protocol, stores, failure, seed) };
    Summary::of(seeds.clone(), trial)
}

/// Returns a table of the rules that the topologies need: a leader without a quorum steps down, and
/// a leader that is heard is not deposed.
#[must_use]
pub fn rules(seeds: &Range<u64>) -> String {
    let mut table = String::from(
        "| links | stores | without | Raft: p50 | p99 | longest | new leaders | never served again \
         | Multi-Paxos: p50 | p99 | longest | new leaders | never served again |\n",
    );
    write_line(&mut table, &format!("|{}", "---|".repeat(13)));
    for (topology, stores) in topologies_with_sizes() {
        for (fault, name) in [
            (ConsensusFault::LeadWithoutQuorum, "check-quorum"),
            (ConsensusFault::SupportDespiteLeader, "protection of a leader that is heard"),
        ] {
            let runs = |protocol| with_fault(seeds, protocol, topology, stores, Some(fault));
            let cells = PROTOCOLS.map(|protocol| cells(&runs(protocol)));
            let line = format!("| {topology} | {stores} | {name} | {} |", cells.join(" | "));
            write_line(&mut table, &line);
        }
    }
    table
}

fn cells(runs: &Summary) -> String {
    let [_, _, p50, _, p99, longest] = runs.longest.row();
    let leaders = runs.elections.percentile(50) / 1_000;
    format!("{p50} | {p99} | {longest} | {leaders} | {}", runs.stalled)
}

fn write_line(text: &mut String, line: &str) {
    writeln!(text, "{line}").expect("a string takes everything");
}
