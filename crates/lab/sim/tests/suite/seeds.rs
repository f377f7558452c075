//! The first half of the search in `common/seed_search.rs`.

use crate::seed_search::no_promise_breaks;
use synod_consensus::Protocol;

#[test]
fn raft_keeps_its_promises_in_the_first_half() {
    no_promise_breaks(Protocol::Raft, 0);
}

#[test]
fn paxos_keeps_its_promises_in_the_first_half() {
    no_promise_breaks(Protocol::Paxos, 0);
}
