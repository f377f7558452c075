//! Searches small scopes completely: with all rules enabled, every property holds.

use std::collections::{BTreeMap, BTreeSet};
use synod_model::checker::{End, Outcome};
use synod_model::scopes;

/// More than any small scope has: a scope that grows must be told apart from one that is complete.
const STATES_MAX: usize = 2_000_000;

/// What the models can do: a kind of step that no search takes checks nothing.
const KINDS: [(&str, &[&str]); 5] = [
    (
        "durable",
        &["Append", "Campaign", "Commit", "Crash", "Finish", "Lead", "Propose", "Report", "Vote"],
    ),
    ("raft", &["Append", "Campaign", "Change", "Commit", "Lead", "Leave", "Propose", "Vote"]),
    (
        "paxos",
        &[
            "Accept", "Campaign", "Change", "Choose", "Install", "Lead", "Learn", "Leave",
            "Propose", "Tell",
        ],
    ),
    (
        "2pc",
        &[
            "Commit", "Forget", "GiveUp", "Prepare", "Propose", "Refuse", "Resolve", "Settle",
            "Start",
        ],
    ),
    (
        "3pc",
        &[
            "Accept",
            "Apply",
            "Begin",
            "Delete",
            "Drop",
            "GiveUp",
            "PreCommit",
            "Prepare",
            "Promise",
            "RaiseFloor",
            "Refuse",
            "RemoveVote",
        ],
    ),
];

#[test]
fn every_state_of_the_small_scopes_has_every_property_and_every_kind_of_step_is_taken() {
    let mut taken: BTreeMap<&str, BTreeSet<String>> = BTreeMap::new();
    for scope in scopes::small() {
        let Outcome { states, steps, depth, end, kinds, .. } = scope.search(STATES_MAX);
        println!("{}: {states} states, {steps} steps, depth {depth}", scope.name);
        assert_eq!(end, End::Complete, "{}", scope.name);
        let (model, _) = scope.name.split_once('-').expect("names begin with their model");
        taken.entry(model).or_default().extend(kinds);
    }
    for (model, kinds) in KINDS {
        let taken: Vec<&str> = taken[model].iter().map(String::as_str).collect();
        assert_eq!(taken, kinds, "{model}");
    }
}

#[test]
fn a_search_that_is_cut_says_so() {
    let scope = &scopes::small()[0];
    assert_eq!(scope.search(1000).end, End::LimitReached);
}
