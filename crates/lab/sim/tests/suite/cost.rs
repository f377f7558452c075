//! Property: a put, a read, a transaction and a lease renewal cost exactly what
//! `docs/internals/costs.md` says, in messages, bytes, syncs, copies and round trips.
//!
//! A change of any cost fails here. If it is intended, update the table: `UPDATE_EXPECT=1 cargo
//! test --release -p synod-sim --test suite cost::`.
#![allow(clippy::unwrap_used, reason = "a test fails where something is not as expected")]
#![allow(clippy::disallowed_methods, reason = "the table is read from its page, and written there")]

use synod_consensus::{ConsensusFault, Protocol};
use synod_sim::InjectedFault;
use synod_sim::cost::{self, Cost, Operation, Receiver};

const PAGE: &str = "../../../docs/internals/costs.md";
/// The tables are between these two lines of the page.
const BEGIN: &str = "<!-- Counted by crates/lab/sim/tests/suite/cost.rs, which says how to write this anew. -->\n\n";
const END: &str = "\n<!-- End of what is counted. -->";

/// Returns the page before the tables, the tables, and the page after them.
fn page() -> [String; 3] {
    let page = std::fs::read_to_string(PAGE).unwrap();
    let (before, rest) = page.split_once(BEGIN).expect("the page says where the tables begin");
    let (tables, after) = rest.split_once(END).expect("the page says where the tables end");
    [before, tables, after].map(str::to_owned)
}

/// Returns the lines in which the counted table differs from the documented one.
fn differences(written: &str, counted: &str) -> String {
    let missing = |from: &str, of: &str, sign: &str| -> String {
        let lines = from.lines().filter(|line| !of.lines().any(|other| other == *line));
        lines.map(|line| format!("{sign} {line}\n")).collect()
    };
    missing(written, counted, "-") + &missing(counted, written, "+")
}

#[test]
fn operations_cost_what_is_written_down() {
    let [before, written, after] = page();
    let counted = cost::tables(InjectedFault::Nothing).unwrap();
    if std::env::var("UPDATE_EXPECT").is_ok() {
        return std::fs::write(PAGE, [&before, BEGIN, &counted, END, &after].concat()).unwrap();
    }
    assert!(
        written == counted,
        "operations cost something else than docs/internals/costs.md says:\n\n{}\n\
         If the change is worth it, write the table anew, and say so in the commit:\n\
         UPDATE_EXPECT=1 cargo test --release -p synod-sim --test suite cost::",
        differences(&written, &counted)
    );
}

/// Returns how much a fault that wastes resources adds to the cost of a put at the leader, in the
/// column that `count` reads.
fn wasted(bug: ConsensusFault, count: fn(&Cost) -> u64) -> [u64; 2] {
    [Protocol::Raft, Protocol::Paxos].map(|protocol| {
        let put = |injected_fault| {
            cost::operation_cost(protocol, Operation::Put, Receiver::Leader, 1, injected_fault)
        };
        let (injected_fault, whole) =
            (put(InjectedFault::Consensus(bug)), put(InjectedFault::Nothing));
        count(&injected_fault.unwrap()) - count(&whole.unwrap())
    })
}

#[test]
fn every_injected_waste_changes_the_table() {
    let whole = cost::tables(InjectedFault::Nothing).unwrap();
    for bug in [
        ConsensusFault::TellCommitAgain,
        ConsensusFault::SyncCommitIndex,
        ConsensusFault::CopyPayloads,
    ] {
        let counted = cost::tables(InjectedFault::Consensus(bug)).unwrap();
        let differences = differences(&whole, &counted);
        assert!(differences.contains("\n+ | put | the leader | 1 |"), "{bug:?}: {differences}");
    }
}

#[test]
fn a_message_too_many_is_counted() {
    let wasted = wasted(ConsensusFault::TellCommitAgain, |cost| cost.messages);
    assert!(wasted.iter().all(|messages| *messages > 0), "{wasted:?}");
}

#[test]
fn a_sync_too_many_is_counted() {
    // One on each store.
    assert_eq!(wasted(ConsensusFault::SyncCommitIndex, |cost| cost.syncs), [3, 3]);
}

#[test]
fn a_copy_too_many_is_counted() {
    // The command: a key of 16 bytes, a value of 256 bytes, and their encoding.
    let wasted = wasted(ConsensusFault::CopyPayloads, |cost| cost.copied_bytes);
    assert!(wasted.iter().all(|bytes| (272..300).contains(bytes)), "{wasted:?}");
}
