//! Breadth-first search that visits every state once and remembers the path to it.

use super::check::Broken;
use super::engine::Engine;
use super::intern::Mixer;
use super::step::{Next, Step, place};
use super::world::World;
use std::fmt;
use std::hash::{Hash, Hasher};

/// Every state that was seen, in the order in which it was: a table of numbers with open addressing,
/// since a state is small and there are millions.
struct Seen {
    worlds: Vec<World>,
    /// From which state each was reached first.
    parents: Vec<u32>,
    table: Vec<u32>,
}

/// No state: an empty place in the table.
const NONE: u32 = u32::MAX;

impl Seen {
    fn new() -> Self {
        Self { worlds: Vec::new(), parents: Vec::new(), table: vec![NONE; 1 << 12] }
    }

    fn slot(&self, world: &World) -> usize {
        let mut hasher = Mixer::default();
        world.hash(&mut hasher);
        let mask = self.table.len() - 1;
        let mut at = (hasher.finish() >> 20) as usize & mask;
        while self.table[at] != NONE && self.worlds[self.table[at] as usize] != *world {
            at = (at + 1) & mask;
        }
        at
    }

    /// Whether the state is new.
    fn insert(&mut self, world: World, parent: u32) -> bool {
        let slot = self.slot(&world);
        if self.table[slot] != NONE {
            return false;
        }
        self.table[slot] = u32::try_from(self.worlds.len()).expect("they fit in memory");
        self.worlds.push(world);
        self.parents.push(parent);
        if self.worlds.len() * 2 > self.table.len() {
            self.grow();
        }
        true
    }

    fn grow(&mut self) {
        self.table = vec![NONE; self.table.len() * 2];
        for number in 0..self.worlds.len() {
            let slot = self.slot(&self.worlds[number]);
            self.table[slot] = number as u32;
        }
    }
}

/// A rule that was broken, and the shortest way there.
pub(crate) struct Found {
    pub(crate) path: Vec<Step>,
    pub(crate) why: String,
}

/// What a search saw.
#[derive(Default)]
pub(crate) struct Report {
    pub(crate) states: usize,
    pub(crate) transitions: u64,
    /// Steps from the beginning to the farthest states that were entered.
    pub(crate) depth: usize,
    /// Whether nothing was left to visit.
    pub(crate) complete: bool,
    pub(crate) stores: usize,
    pub(crate) messages: usize,
    pub(crate) inboxes: usize,
    pub(crate) found: Option<Found>,
    /// The commands that lead to the initial state.
    pub(crate) told: Vec<String>,
    /// The way there as a script.
    pub(crate) script: String,
}

impl Report {
    /// A rule was broken before the search began.
    pub(crate) fn of_initial_state(why: String) -> Self {
        Self { found: Some(Found { path: Vec::new(), why }), ..Self::default() }
    }
}

impl fmt::Display for Report {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let how = match (&self.found, self.complete) {
            (Some(_), _) => "broken",
            (None, true) => "complete",
            (None, false) => "cut off",
        };
        write!(
            f,
            "{how}: {} states, {} transitions, depth {}; {} states of stores, {} messages, {} inboxes",
            self.states, self.transitions, self.depth, self.stores, self.messages, self.inboxes
        )
    }
}

/// Visits everything that can be reached from `start`, or the first `states_max` states.
pub(crate) fn search(engine: &mut Engine, start: World, states_max: usize) -> Report {
    let mut seen = Seen::new();
    seen.insert(start, NONE);
    let mut report = Report::default();
    let (mut at, mut level_end) = (0, 1);
    let mut successors: Vec<Next> = Vec::new();
    while report.found.is_none() && at < seen.worlds.len() && seen.worlds.len() < states_max {
        if at == level_end {
            report.depth += 1;
            level_end = seen.worlds.len();
        }
        let world = seen.worlds[at];
        world.successors(engine, &mut successors);
        report.transitions += successors.len() as u64;
        for (step, next, broken) in successors.drain(..) {
            let checked = broken.and_then(|()| enter(engine, &mut seen, at, step, next));
            if let Err(why) = checked {
                let mut path = path_to(engine, &seen, at as u32);
                path.push(step);
                report.found = Some(Found { path, why });
                break;
            }
        }
        at += 1;
    }
    report.complete = at == seen.worlds.len() && report.found.is_none();
    report.states = seen.worlds.len();
    report.stores = engine.stores.len();
    report.messages = engine.messages.len();
    report.inboxes = engine.inboxes.len();
    report
}

/// Enters a state, and checks it if it is new.
fn enter(engine: &Engine, seen: &mut Seen, from: usize, step: Step, next: World) -> Broken {
    if seen.insert(next, from as u32) {
        return place(step).map_or(Ok(()), |place| next.check(engine, place));
    }
    Ok(())
}

/// The steps from the start to a state, found again by taking every step from each of its parents.
fn path_to(engine: &mut Engine, seen: &Seen, state: u32) -> Vec<Step> {
    let mut path = Vec::new();
    let mut at = state;
    let mut successors = Vec::new();
    while seen.parents[at as usize] != NONE {
        let (parent, world) = (seen.parents[at as usize], seen.worlds[at as usize]);
        seen.worlds[parent as usize].successors(engine, &mut successors);
        let step = successors.iter().find(|(_, next, _)| *next == world);
        path.push(step.expect("it was reached from there").0);
        at = parent;
    }
    path.reverse();
    path
}
