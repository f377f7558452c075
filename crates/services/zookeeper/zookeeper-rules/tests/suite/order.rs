//! Answers and events come in the order of what they show.

use crate::rig::{Node, create, get, set};
use synod_mvcc::{Command, LeaseId};
use synod_zookeeper_rules::Step;

#[test]
fn an_event_comes_between_the_answers_where_it_belongs() {
    let mut node = Node::new();
    let (mut ann, mut bob) = (node.client(1), node.client(2));
    for path in ["/a", "/b"] {
        ann.ask(&mut node, &create(path));
    }
    ann.ask(&mut node, &get("/a", true));
    assert_eq!(ann.heard(), ["answer 1", "answer 2", "answer 3"]);
    // Bob's write is applied while that of Ann is on its way.
    ann.send(&mut node, &set("/b"));
    assert!(matches!(ann.advance(&mut node), Step::Propose(_)));
    bob.ask(&mut node, &set("/a"));
    assert!(ann.heard().is_empty(), "the event waits for the answer before it, if there is one");
    ann.apply(&mut node);
    assert_eq!(ann.heard(), ["DataChanged /a", "answer 4"]);
}

#[test]
fn a_watch_sees_the_writes_of_its_own_client_in_their_place() {
    let mut node = Node::new();
    let mut ann = node.client(1);
    ann.ask(&mut node, &create("/a"));
    ann.ask(&mut node, &get("/a", true));
    ann.heard();
    for request in [create("/b"), get("/a", false), set("/a"), get("/a", false), create("/a")] {
        ann.send(&mut node, &request);
    }
    // One entry has them all.
    assert!(matches!(ann.advance(&mut node), Step::Propose(_)));
    assert_eq!(ann.apply(&mut node), Step::Listen);
    let expected =
        ["answer 3", "answer 4", "DataChanged /a", "answer 5", "answer 6", "answer 7: -110"];
    assert_eq!(ann.heard(), expected);
}

#[test]
fn a_watch_misses_nothing_that_happens_while_it_is_set() {
    let mut node = Node::new();
    let (mut ann, mut bob) = (node.client(1), node.client(2));
    for path in ["/a", "/b"] {
        bob.ask(&mut node, &create(path));
    }
    for path in ["/a", "/b"] {
        ann.send(&mut node, &get(path, true));
    }
    // Ann's requests are answered from this state, whatever the others do meanwhile.
    let reader = ann.begin(&node);
    for path in ["/b", "/a", "/a"] {
        bob.ask(&mut node, &set(path));
    }
    assert!(ann.heard().is_empty());
    assert_eq!(ann.advance_from(&node, &reader), Step::Listen);
    assert_eq!(ann.heard(), ["answer 1", "answer 2", "DataChanged /b", "DataChanged /a"]);
    // Both watches have fired.
    bob.ask(&mut node, &set("/b"));
    assert!(ann.heard().is_empty());
}

#[test]
fn a_batch_that_is_proposed_again_has_the_same_answers() {
    let mut node = Node::new();
    let mut ann = node.client(1);
    ann.send(&mut node, &create("/a"));
    assert!(matches!(ann.advance(&mut node), Step::Propose(_)));
    // The first copy is applied, but its outcome gets lost.
    node.apply(&ann.command());
    assert!(matches!(ann.advance(&mut node), Step::Propose(_)));
    assert_eq!(ann.apply(&mut node), Step::Listen);
    assert_eq!(ann.heard(), ["answer 1"]);
}

#[test]
fn a_forbidden_write_does_not_take_others_along() {
    let mut node = Node::new();
    let mut ann = node.client(1);
    for path in ["/a", "/forbidden", "/b"] {
        ann.send(&mut node, &create(path));
    }
    assert!(matches!(ann.advance(&mut node), Step::Propose(_)));
    // Rights are decided for the whole batch.
    assert!(matches!(ann.refuse(&mut node), Step::Propose(_)));
    assert!(matches!(ann.apply(&mut node), Step::Propose(_)));
    assert!(matches!(ann.refuse(&mut node), Step::Propose(_)));
    assert_eq!(ann.apply(&mut node), Step::Listen);
    assert_eq!(ann.heard(), ["answer 1", "answer 2: -102", "answer 3"]);
}

#[test]
fn the_end_of_a_session_is_that_of_its_connection() {
    let mut node = Node::new();
    let ann = node.client(1);
    node.apply(&Command::LeaseRevoke { lease: LeaseId(1) });
    assert!(ann.is_closed());
}

#[test]
fn clients_of_a_state_that_was_replaced_connect_again() {
    let mut node = Node::new();
    let mut ann = node.client(1);
    ann.ask(&mut node, &get("/", true));
    // A snapshot has what this node has missed, but not what happened.
    let mut other = Node::new();
    let mut bob = other.client(2);
    for number in 0..5 {
        bob.ask(&mut other, &create(&format!("/{number}")));
    }
    node.replace_state(&other);
    assert!(ann.is_closed());
}
