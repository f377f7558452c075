//! Property: locks keep their guarantees, whatever the seed draws: clients claim, wait, hold, write
//! the guarded key, release, pause for longer than their sessions last, and die. More runs: `synod
//! sim --locks`.
#![allow(clippy::disallowed_macros, reason = "what many runs came to is worth reading")]

use crate::budget;
use synod_consensus::Protocol;
use synod_sim::{Scenario, run};

fn no_promise_breaks(protocol: Protocol) {
    let seeds = budget(25, 100);
    let (mut grants, mut writes, mut fenced, mut jeopardies, mut deaths) = (0, 0, 0, 0, 0);
    for seed in 0..seeds {
        let report = run(Scenario::locking(seed, protocol, Scenario::stores_of(seed)));
        if let Some(violation) = report.violation {
            panic!("{violation}\nagain: synod sim --locks --consensus {protocol} --seed {seed}");
        }
        let counters = report.counters;
        grants += counters.grants;
        writes += counters.guarded_writes;
        fenced += counters.fenced_writes;
        jeopardies += counters.jeopardies;
        deaths += counters.lock_client_deaths;
    }
    println!(
        "{protocol}: {grants} grants, {writes} writes, {fenced} refused, {jeopardies} times in jeopardy, {deaths} deaths"
    );
    assert!(grants > 8 * seeds && writes > 5 * seeds, "clients of locks got little done");
    assert!(fenced > 0 && jeopardies > 0 && deaths > 0, "nothing went wrong for them");
}

#[test]
fn raft_keeps_its_promises_of_locks() {
    no_promise_breaks(Protocol::Raft);
}

#[test]
fn paxos_keeps_its_promises_of_locks() {
    no_promise_breaks(Protocol::Paxos);
}

#[test]
fn the_same_seed_twice_gives_the_same_trace() {
    for protocol in [Protocol::Raft, Protocol::Paxos] {
        for seed in 2_000..2_003 {
            let first = run(Scenario::locking(seed, protocol, 3));
            let second = run(Scenario::locking(seed, protocol, 3));
            assert_eq!(first, second, "seed {seed} of {protocol}");
        }
    }
}
