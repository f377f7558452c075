//! Property: all guarantees hold when hardly any entries stay in memory. Followers that lag, and
//! candidates in phase 1, are served from logs on disk: late, and sometimes not at all.

use synod_consensus::Protocol;
use synod_sim::{Scenario, run};

/// These runs take about ten seconds on one core. Each reads from disk more than once on average.
const SEEDS: u64 = 40;

fn no_promise_breaks(protocol: Protocol) {
    let mut reads = 0;
    for seed in 0..SEEDS {
        let report = run(Scenario {
            log_memory_bytes_max: [0, 500, 5_000][seed as usize % 3],
            trailing_bytes: 20_000,
            ..Scenario::draw_any(seed, protocol)
        });
        if let Some(violation) = report.violation {
            panic!("{protocol}, seed {seed}: {violation}");
        }
        reads += report.counters.log_reads;
    }
    assert!(reads > SEEDS, "{protocol}: only {reads} reads");
}

#[test]
fn raft_keeps_its_promises_with_its_log_on_disk() {
    no_promise_breaks(Protocol::Raft);
}

#[test]
fn paxos_keeps_its_promises_with_its_log_on_disk() {
    no_promise_breaks(Protocol::Paxos);
}
