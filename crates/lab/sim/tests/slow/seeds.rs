//! The second half of the search in `common/seed_search.rs`.

use crate::seed_search::{WHOLE, no_promise_breaks};
use synod_consensus::Protocol;

#[test]
fn raft_keeps_its_promises_in_the_second_half() {
    no_promise_breaks(Protocol::Raft, WHOLE);
}

#[test]
fn paxos_keeps_its_promises_in_the_second_half() {
    no_promise_breaks(Protocol::Paxos, WHOLE);
}
