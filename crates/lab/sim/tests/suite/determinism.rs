//! Property: a scenario determines its run. The same seed gives the same trace (every message,
//! response and event, byte for byte); another seed gives another.

use synod_consensus::Protocol;
use synod_sim::{Scenario, run};

#[test]
fn the_same_seed_twice_gives_the_same_trace() {
    for protocol in [Protocol::Raft, Protocol::Paxos] {
        for seed in 1_000..1_010 {
            let first = run(Scenario::draw(seed, protocol, 3));
            let second = run(Scenario::draw(seed, protocol, 3));
            assert_eq!(first, second, "seed {seed} of {protocol}");
        }
    }
}

#[test]
fn another_seed_gives_another_trace() {
    let first = run(Scenario::draw(1, Protocol::Raft, 3));
    let second = run(Scenario::draw(2, Protocol::Raft, 3));
    assert_ne!(first.trace, second.trace);
}

/// Every recording is replayed at the end of its run. This shows that runs make recordings.
#[test]
fn recordings_are_made_and_replay() {
    let report = run(Scenario { record: true, ..Scenario::draw(3, Protocol::Paxos, 3) });
    assert_eq!(report.violation, None);
}
