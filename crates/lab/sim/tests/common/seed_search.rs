//! Property: all guarantees hold, whatever the seed draws: 1,000 seeds of each protocol in a whole
//! search, on three to seven stores, half of them with an operator who changes memberships and
//! leaders. Few runs commit too little to count, and a whole search reaches every coverage mark of
//! the core that is not rare.
//!
//! Each protocol's seeds are split in two, of which the slow set has the second half. More seeds, or a single one:
//! `synod sim --help`.
#![allow(clippy::disallowed_macros, reason = "what many runs came to is worth reading")]

use crate::budget;
use synod_consensus::{CoverageMark, CoverageMarks, Protocol};
use synod_sim::{Scenario, run};

/// Maximum percentage of runs that commit too little to be meaningful.
const INVALID_PERCENT_MAX: u64 = 5;

/// Coverage marks that are too rare to require in 500 runs: a snapshot that ends within the
/// receiver's log, a log that phase 1 finds to be truncated, a restarted follower that knows less
/// than it acknowledged. `synod sim --minutes` prints how many runs reached them.
const RARE: &[CoverageMark] = &[
    CoverageMark::SnapshotOverLongerLog,
    CoverageMark::SnapshotNotNeeded,
    CoverageMark::OwnLogCutByPhase1,
    CoverageMark::FollowerForgot,
];

/// Number of seeds of each half in a whole search. Shorter searches need not reach every coverage
/// mark.
pub(crate) const WHOLE: u64 = 500;

pub(crate) fn no_promise_breaks(protocol: Protocol, first: u64) {
    let count = budget(60, WHOLE);
    let (mut invalid, mut reached, mut micros) = (0, CoverageMarks::default(), 0);
    for seed in first..first + count {
        let report = run(Scenario::draw_any(seed, protocol));
        if let Some(violation) = report.violation {
            panic!("{violation}\nagain: synod sim --consensus {protocol} --seed {seed}");
        }
        invalid += u64::from(!report.is_valid());
        reached = reached.and(report.coverage_marks);
        micros += report.simulated.0;
    }
    println!("{protocol}: {count} runs, {invalid} invalid, {} s simulated", micros / 1_000_000);
    assert!(invalid * 100 <= count * INVALID_PERCENT_MAX, "{invalid} runs committed too little");
    if count < WHOLE {
        return;
    }
    let missed =
        |it: &&CoverageMark| it.is_of(protocol) && !RARE.contains(it) && !reached.has(**it);
    let missed: Vec<&CoverageMark> = CoverageMark::ALL.iter().filter(missed).collect();
    assert!(missed.is_empty(), "no seed of {protocol} reached {missed:?}");
}
