//! An explicit-state model checker: breadth-first search over all reachable states, until a
//! property is violated or no new state is left.
//!
//! # Invariants
//! The first violation found is at minimal depth, so its trace is as short as any.
//!
//! States are represented by 64-bit fingerprints with a parent each, as in TLC (Yu, Manolios,
//! Lamport, "Model Checking TLA+ Specifications", 1999). States with equal fingerprints count as
//! the same; with 10^7 states, that happens in one of some 300,000 searches.

use crate::visited::Visited;
use std::collections::VecDeque;
use std::fmt::{Debug, Display};
use std::mem::Discriminant;

/// A transition system.
pub trait Model {
    /// A state. The possible steps depend on nothing else.
    type State: Clone + Debug;
    /// A step, displayed as text in traces.
    type Step: Display + Debug;
    /// Returns the initial state.
    fn initial(&self) -> Self::State;
    /// Appends every step from `state`, with the state that it leads to.
    fn steps(&self, state: &Self::State, out: &mut Vec<(Self::Step, Self::State)>);
    /// Returns a property that `state` violates, if any.
    fn broken(&self, state: &Self::State) -> Option<Property>;
    /// Returns the fingerprint of `state`. States that differ only in the names of stores may share
    /// one.
    fn fingerprint(&self, state: &Self::State) -> u64;
}

/// Returns the state after `prologue`, a list of steps from `state`. Panics if a step is
/// impossible.
pub fn replay<M: Model>(model: &M, state: M::State, prologue: &[M::Step]) -> M::State
where
    M::Step: PartialEq,
{
    prologue.iter().fold(state, |state, wanted| {
        let mut steps = Vec::new();
        model.steps(&state, &mut steps);
        let taken = steps.into_iter().find(|(step, _)| step == wanted);
        taken.unwrap_or_else(|| panic!("no such step: {wanted}")).1
    })
}

/// A property that must hold in every state.
#[derive(Clone, Copy, PartialEq, Eq, Debug)]
pub enum Property {
    /// At most one value is ever chosen at a position. This implies that chosen values are never
    /// lost: the model remembers them even if all stores forget them.
    Agreement,
    /// The leader of a ballot has every entry that was chosen under earlier ballots.
    LeaderCompleteness,
    /// A ballot has at most one leader.
    ElectionSafety,
    /// Every prefix of a log equals the log of the leader under whose ballot its last entry was
    /// accepted.
    OneLeadersLog,
    /// Entries that a store considers chosen are chosen.
    CommittedIsChosen,
    /// Promises and the positions known to be chosen never decrease.
    Monotonic,
    /// Everything that a store asserts in a message or a count is on its disk.
    AssertedIsDurable,
    /// A commit takes effect in all of its groups that were not deleted, or in none.
    Atomicity,
    /// What a coordinator may tell its client is what its groups do.
    TrueResponse,
}

/// The reason why a search ended.
#[derive(Clone, PartialEq, Eq, Debug)]
pub enum End {
    /// Every reachable state was visited.
    Complete,
    /// The maximum number of states was reached.
    LimitReached,
    /// A property is violated.
    Broken {
        /// The first property that the state violates.
        property: Property,
        /// The steps to the state, as text.
        trace: Vec<String>,
        /// The state that violates the property.
        state: String,
    },
}

/// The result of a search.
#[derive(Clone, PartialEq, Eq, Debug)]
pub struct Outcome {
    /// The number of distinct states.
    pub states: usize,
    /// The number of steps tried.
    pub steps: u64,
    /// The maximum distance from the initial state. All states closer than this were visited.
    pub depth: usize,
    /// The kinds of steps that changed a state, in the order of discovery.
    pub kinds: Vec<String>,
    /// The number of states at each distance.
    pub by_depth: Vec<usize>,
    /// The reason why the search ended.
    pub end: End,
}

impl Outcome {
    /// Returns the violated property and the length of the trace to it.
    #[must_use]
    pub fn broken(&self) -> Option<(Property, usize)> {
        match &self.end {
            End::Broken { property, trace, .. } => Some((*property, trace.len())),
            End::Complete | End::LimitReached => None,
        }
    }
}

/// Searches until every state was visited, a property is violated, or `states_max` states were
/// found.
pub fn search<M: Model>(model: &M, states_max: usize) -> Outcome {
    let mut search = Search {
        model,
        visited: Visited::new(),
        steps: 0,
        kinds: Vec::new(),
        by_depth: Vec::new(),
        steps_buffer: Vec::new(),
    };
    let end = search.run(states_max);
    Outcome {
        states: search.visited.len(),
        steps: search.steps,
        depth: search.by_depth.len() - 1,
        kinds: search.kinds.into_iter().map(|(_, name)| name).collect(),
        by_depth: search.by_depth,
        end,
    }
}

/// The states to expand next. They are stored in blocks, so that memory is freed during the
/// expansion.
struct Frontier<S> {
    blocks: VecDeque<Vec<(u32, S)>>,
    length: usize,
}

/// The number of states in a block: larger than what an allocator caches, much smaller than a whole
/// frontier.
const BLOCK_STATES: usize = 4096;

impl<S> Default for Frontier<S> {
    fn default() -> Self {
        Self { blocks: VecDeque::new(), length: 0 }
    }
}

impl<S> Frontier<S> {
    fn push(&mut self, index: u32, state: S) {
        if self.length.is_multiple_of(BLOCK_STATES) {
            self.blocks.push_back(Vec::with_capacity(BLOCK_STATES));
        }
        self.blocks.back_mut().expect("a block was added").push((index, state));
        self.length += 1;
    }
}

struct Search<'a, M: Model> {
    model: &'a M,
    visited: Visited,
    steps: u64,
    kinds: Vec<(Discriminant<M::Step>, String)>,
    by_depth: Vec<usize>,
    /// A reused buffer for the steps of one state.
    steps_buffer: Vec<(M::Step, M::State)>,
}

impl<M: Model> Search<'_, M> {
    fn run(&mut self, states_max: usize) -> End {
        let initial = self.model.initial();
        let root = self.visited.insert(self.model.fingerprint(&initial), None);
        let mut frontier = Frontier::default();
        frontier.push(root.expect("nothing was visited"), initial);
        while frontier.length > 0 {
            self.by_depth.push(frontier.length);
            let mut next = Frontier::default();
            for (index, state) in frontier.blocks.into_iter().flatten() {
                if let Some(property) = self.model.broken(&state) {
                    return self.trace_to(index, property);
                }
                if self.visited.len() >= states_max {
                    return End::LimitReached;
                }
                self.expand(index, &state, &mut next);
            }
            frontier = next;
        }
        End::Complete
    }

    fn expand(&mut self, index: u32, state: &M::State, next: &mut Frontier<M::State>) {
        let mut steps = std::mem::take(&mut self.steps_buffer);
        self.model.steps(state, &mut steps);
        self.steps += steps.len() as u64;
        let before = self.model.fingerprint(state);
        for (step, state) in steps.drain(..) {
            let fingerprint = self.model.fingerprint(&state);
            if fingerprint != before {
                self.record_kind(&step);
            }
            if let Some(found) = self.visited.insert(fingerprint, Some(index)) {
                next.push(found, state);
            }
        }
        self.steps_buffer = steps;
    }

    fn record_kind(&mut self, step: &M::Step) {
        let kind = std::mem::discriminant(step);
        if self.kinds.iter().all(|(known, _)| *known != kind) {
            let text = format!("{step:?}");
            let name = text.split('(').next().expect("a split has a first part");
            self.kinds.push((kind, name.to_string()));
        }
    }

    /// Replays the path to the state `index`, to collect the text of each step.
    fn trace_to(&self, index: u32, property: Property) -> End {
        let mut state = self.model.initial();
        let mut trace = Vec::new();
        for fingerprint in self.visited.path_to(index).into_iter().skip(1) {
            let mut steps = Vec::new();
            self.model.steps(&state, &mut steps);
            let taken = steps.into_iter().find(|(_, it)| self.model.fingerprint(it) == fingerprint);
            let (step, after) = taken.expect("a state was reached by a step");
            trace.push(step.to_string());
            state = after;
        }
        End::Broken { property, trace, state: format!("{state:?}") }
    }
}
