//! Messages in commits, and change feeds. `transaction_steps.rs` has such commits with a fault at every step.

#![allow(clippy::disallowed_macros, reason = "how much the runs did is worth reading")]

use crate::{budget, seeds_from};
use synod_consensus::Protocol;
use synod_mvcc::KeySpaceFault;
use synod_sim::{InjectedFault, Property, Scenario, SetupFault, run};

fn scenario(seed: u64) -> Scenario {
    let protocol = if seed.is_multiple_of(2) { Protocol::Raft } else { Protocol::Paxos };
    Scenario::with_messages(seed, protocol, if seed % 3 == 2 { 5 } else { 3 })
}

#[test]
fn keys_and_messages_agree_and_feeds_equal_their_history() {
    let (mut orders, mut changes, mut backups, mut seed) = (0, 0, 0, 0);
    while orders < budget(400, 10_000) {
        let report = run(scenario(seed));
        assert_eq!(report.violation, None, "seed {seed}");
        orders += report.counters.streams.orders;
        changes += report.counters.streams.changes;
        backups += report.counters.backups;
        seed += 1;
        assert!(seed < 20 + orders, "{seed} runs have committed only {orders} orders");
    }
    println!("{seed} runs: {orders} orders, {changes} changes in feeds, {backups} backups");
    assert!(changes > 0 && backups > 0);
}

fn violated(
    injected_fault: InjectedFault,
    setup_fault: SetupFault,
    likely: u64,
) -> Option<Property> {
    let caught = |seed| {
        run(Scenario { injected_fault, setup_fault, ..scenario(seed) })
            .violation
            .map(|it| (seed, it.property))
    };
    let (seed, property) = seeds_from(likely, 200).find_map(caught)?;
    println!("{injected_fault:?}, {setup_fault:?}: seed {seed} breaks {property:?}");
    Some(property)
}

#[test]
fn a_second_resolve_that_appends_again_is_caught() {
    assert!(
        violated(
            InjectedFault::KeySpace(KeySpaceFault::AppendAtEveryResolve),
            SetupFault::Nothing,
            0
        )
        .is_some()
    );
}

#[test]
fn reordered_commits_are_caught() {
    assert_eq!(
        violated(InjectedFault::Nothing, SetupFault::AppendWithoutLock, 38),
        Some(Property::StrictSerializability)
    );
}

#[test]
fn an_unchecked_position_is_caught() {
    assert_eq!(
        violated(InjectedFault::Nothing, SetupFault::FollowUnchecked, 0),
        Some(Property::Feeds)
    );
}

#[test]
fn a_gap_that_is_skipped_silently_is_caught() {
    assert_eq!(
        violated(InjectedFault::Nothing, SetupFault::SkipCompacted, 0),
        Some(Property::Feeds)
    );
}
