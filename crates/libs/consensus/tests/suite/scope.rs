//! Property: nothing that the network, the disks and the clocks can do to a small group breaks
//! safety, in whatever order. The tests visit every state of small scopes, with the real replicas.
//!
//! - `SYNOD_SCOPE=large` also searches larger scopes.
//! - `SYNOD_SCOPE=scripts` prints the path to each injected fault in reach as a script.
//! - `SYNOD_SCOPE=bugs` looks for every injected fault in every scope.
//!
//! `docs/internals/verification.md` says how far searches got.

#![allow(clippy::disallowed_types, reason = "maps that are asked and never walked through")]
#![allow(clippy::disallowed_methods, reason = "how far to search is for the caller to say")]
#![allow(clippy::disallowed_macros, reason = "how far a search got is for the caller to see")]

mod check;
mod disk;
mod engine;
mod facts;
mod faults;
mod initial_state;
mod intern;
mod path;
mod scopes;
mod search;
mod setup;
mod step;
mod store;
mod world;

use crate::script;
use scopes::{Scope, Want};
use synod_consensus::{ConsensusFault, Protocol};

/// No scope that is to be searched whole has more states; some seconds for the largest.
const STATES_MAX: usize = 200_000;
/// So many states of a scope that has no end are visited whenever tests run.
const FIRST_STATES: usize = 40_000;
/// So many of a large one, unless `SYNOD_STATES` says another number: they take about two gigabytes.
const LARGE_STATES_MAX: usize = 20_000_000;

const BOTH: [Protocol; 2] = [Protocol::Raft, Protocol::Paxos];

fn asked_for(what: &str) -> bool {
    std::env::var_os("SYNOD_SCOPE").is_some_and(|it| it == what)
}

fn holds(scope: &Scope, states_max: usize) {
    let report = scope.search(states_max);
    let (protocol, name) = (scope.setup.protocol, scope.name);
    eprintln!("{protocol}: {name}: {report}");
    if let Some(found) = &report.found {
        panic!("{protocol}, {name}: {}\n\n{}", found.why, report.script);
    }
    let whole = scope.want == Want::Everything;
    assert!(
        report.complete || !whole,
        "{protocol}, {name}: there is more than {states_max} states"
    );
}

#[test]
fn no_state_of_a_small_scope_of_raft_is_unsafe() {
    small_ones_hold(Protocol::Raft);
}

#[test]
fn no_state_of_a_small_scope_of_paxos_is_unsafe() {
    small_ones_hold(Protocol::Paxos);
}

fn small_ones_hold(protocol: Protocol) {
    for scope in scopes::all(protocol) {
        let whole = scope.want == Want::Everything || asked_for("large");
        holds(&scope, if whole { STATES_MAX } else { FIRST_STATES });
    }
}

fn large_ones_hold(protocol: Protocol) {
    let asked = std::env::var("SYNOD_STATES").ok();
    let states_max = asked.map_or(LARGE_STATES_MAX, |it| it.parse().expect("it is a number"));
    for scope in scopes::large(protocol).into_iter().filter(|_| asked_for("large")) {
        holds(&scope, states_max);
    }
}

#[test]
fn no_state_of_a_large_scope_of_raft_is_unsafe_if_asked_for() {
    large_ones_hold(Protocol::Raft);
}

#[test]
fn no_state_of_a_large_scope_of_paxos_is_unsafe_if_asked_for() {
    large_ones_hold(Protocol::Paxos);
}

#[test]
fn every_injected_fault_in_reach_is_found() {
    for (bug, protocol, scope, states_max) in faults::in_reach() {
        let report = scope(protocol).with_fault(bug).search(states_max);
        let found = report.found.as_ref();
        let found = found.unwrap_or_else(|| panic!("{protocol} {bug:?} is not found: {report}"));
        let (states, steps) = (report.states, found.path.len());
        eprintln!("{protocol} {bug:?}: {states} states, {steps} steps: {}", found.why);
        if asked_for("scripts") {
            eprintln!("{}", report.script);
        }
    }
}

#[test]
fn a_way_that_is_found_is_a_script_that_shows_it_and_only_with_the_bug() {
    for protocol in BOTH {
        let bug = ConsensusFault::ReadWithoutQuorum;
        let text = scopes::reads(protocol).with_fault(bug).search(STATES_MAX).script;
        assert!(text.contains("\nviolation: read 1 sees 1, but 2 was committed"), "{text}");
        let ran = script::run("found", &text).expect("it is well formed");
        assert_eq!(ran.differences, Vec::<String>::new());
        let whole = script::run("found", &text.replace(&format!(" bug={bug:?}"), ""));
        assert!(!whole.expect("it is well formed").rewritten.contains("violation"), "{text}");
    }
}

/// Looks for every injected fault, or the one that `SYNOD_BUG` names, in every scope. Use it after
/// adding one.
#[test]
fn bugs_are_sought_everywhere_if_asked_for() {
    let wanted = std::env::var("SYNOD_BUG").unwrap_or_default();
    let named = |bug: &&ConsensusFault| asked_for("bugs") || format!("{bug:?}") == wanted;
    for bug in ConsensusFault::ALL.iter().filter(named) {
        for scope in BOTH.into_iter().flat_map(scopes::all) {
            let (protocol, name) = (scope.setup.protocol, scope.name);
            let report = scope.with_fault(*bug).search(STATES_MAX);
            if let Some(found) = &report.found {
                let (states, why) = (report.states, &found.why);
                eprintln!("{protocol} {bug:?}: {name}: {states} states: {why}");
            }
        }
    }
}
