//! A session lives for its whole timeout, and its client has time to find a node with a leader.

use crate::rig::{Node, TIMEOUT, create, get};
use std::time::Duration;
use synod_zookeeper_rules::wire::Request;
use synod_zookeeper_rules::{Options, Step};

#[test]
fn a_request_long_after_the_last_renewal_waits_for_the_next() {
    let mut node = Node::new();
    let mut ann = node.client(1);
    for (request, step) in [(Request::Ping, Step::Wait), (get("/", false), Step::Renew)] {
        node.seconds += 3;
        ann.send(&mut node, &request);
        assert_eq!(ann.advance(&mut node), step);
        assert!(ann.heard().is_empty());
        node.renew();
        assert_eq!((ann.advance(&mut node), ann.heard().len()), (Step::Listen, 1));
    }
}

#[test]
fn a_late_write_does_not_join_the_batch_of_an_early_one() {
    let mut node = Node::new();
    let mut ann = node.client(1);
    ann.send(&mut node, &create("/early"));
    node.seconds += 3;
    ann.send(&mut node, &create("/late"));
    assert!(matches!(ann.advance(&mut node), Step::Propose(_)));
    assert_eq!(ann.apply(&mut node), Step::Renew);
    assert_eq!(ann.heard(), ["answer 1"]);
}

#[test]
fn a_connection_lasts_for_the_timeout_and_ends_before_its_session() {
    let mut node = Node::new();
    let mut ann = node.client(1);
    node.seconds += TIMEOUT.as_secs();
    node.close_overdue();
    assert!(!ann.is_closed());
    ann.send(&mut node, &get("/", false));
    // No renewal succeeds.
    node.seconds += 2;
    assert_eq!(ann.advance(&mut node), Step::End);
    assert!(ann.heard().is_empty() && ann.is_closed());
}

#[test]
fn an_election_disconnects_nobody_but_a_lost_majority_does() {
    let (mut node, options) = (Node::new(), Options::default());
    assert!(!node.observe_leader(false, &options), "it has never had a leader");
    assert!(node.observe_leader(true, &options));
    let ann = node.client(1);
    for (seconds, is_known) in [(60, false), (3, false), (0, true), (1, false), (3, false)] {
        node.seconds += seconds;
        assert!(node.observe_leader(is_known, &options) && !ann.is_closed());
    }
    node.seconds += 1;
    assert!(!node.observe_leader(false, &options) && ann.is_closed());
}

#[test]
fn a_short_session_does_not_wait_for_a_slow_election() {
    let mut node = Node::new();
    let options = Options { leaderless_max: Duration::from_secs(60), ..Options::default() };
    let ann = node.client(1);
    node.observe_leader(true, &options);
    node.observe_leader(false, &options);
    node.seconds += TIMEOUT.as_secs() / 3 + 1;
    assert!(node.observe_leader(false, &options) && ann.is_closed());
}
