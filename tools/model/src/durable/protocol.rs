//! Election and log replication on top of the contract, as in section 5 of the Raft paper.
//!
//! # Invariants
//! The protocol never reads a disk.

use super::state::{Assertion, Broken, Role, State};
use super::{Durable, Step};

impl Durable {
    pub(super) fn protocol_steps(
        &self,
        state: &State,
        store: usize,
        term: usize,
        out: &mut Vec<(Step, State)>,
    ) {
        let mut add = |step: Step, next: Option<State>| out.extend(next.map(|it| (step, it)));
        let number = store + 1;
        if !self.has_space(&state.stores[store]) {
            add(Step::Lead(number, term), self.lead(state, store, term));
        } else {
            add(Step::Campaign(number, term), self.campaign(state, store, term));
            for other in 0..self.stores {
                let voted = self.vote(state, store, other, term);
                add(Step::Vote(number, other + 1, term), voted);
            }
            add(Step::Lead(number, term), self.lead(state, store, term));
            for behind in 0..usize::from(state.term(term).sent.length) {
                let taken = self.append(state, store, term, behind);
                add(Step::Append(number, term, behind), taken);
            }
            add(Step::Propose(term), self.propose(state, store, term));
        }
        for position in 1..=self.positions {
            add(Step::Commit(term, position), self.commit(state, store, term, position));
        }
    }

    fn campaign(&self, state: &State, store: usize, term: usize) -> Option<State> {
        let allowed = self.candidates.as_ref().is_none_or(|it| it[term - 1] == store);
        if !allowed || usize::from(state.stores[store].memory.term) >= term {
            return None;
        }
        let mut next = *state;
        next.enter(store, term);
        let it = &mut next.stores[store];
        (it.memory.vote, it.role) = (store as u8 + 1, Role::Candidate);
        self.queue_write(&mut next, store, 0, Assertion::Asks);
        Some(next)
    }

    fn vote(&self, state: &State, store: usize, other: usize, term: usize) -> Option<State> {
        let memory = &state.stores[store].memory;
        let asked = state.term(term).asked[other];
        let known = usize::from(memory.term);
        let free = known < term || known == term && memory.vote == 0;
        let end = (memory.at(usize::from(memory.length)) + 1, memory.length + 1);
        if store == other || asked.1 == 0 || !free || asked < end {
            return None;
        }
        let mut next = *state;
        if known < term {
            next.enter(store, term);
        }
        next.stores[store].memory.vote = other as u8 + 1;
        self.queue_write(&mut next, store, 0, Assertion::Votes);
        Some(next)
    }

    /// A candidate counts the votes it received. Its own counts since its requests were sent.
    fn lead(&self, state: &State, store: usize, term: usize) -> Option<State> {
        let (it, number) = (&state.stores[store], store as u8 + 1);
        let votes = state.term(term).votes.iter().filter(|vote| **vote == number).count();
        let candidate = it.role == Role::Candidate && usize::from(it.memory.term) == term;
        if !candidate || votes * 2 <= self.stores {
            return None;
        }
        let mut next = *state;
        next.stores[store].role = Role::Leader;
        let log = it.memory;
        if state.term(term).owner > 0 {
            next.broken = Some(Broken::ElectionSafety);
        }
        let lacks = |position: usize| {
            let lowest = usize::from(state.chosen_in[position - 1]);
            lowest > 0 && lowest < term && log.at(position) != state.chosen[position - 1]
        };
        if (1..=self.positions).any(lacks) {
            next.broken = Some(Broken::LeaderCompleteness);
        }
        let entry = next.term_mut(term);
        entry.owner = number;
        entry.sent = super::Image { term: 0, vote: 0, ..log };
        Some(next)
    }

    /// A leader appends an entry. It is sent to the others and to its own disk at the same time.
    fn propose(&self, state: &State, store: usize, term: usize) -> Option<State> {
        let it = &state.stores[store];
        let leads = it.role == Role::Leader && usize::from(it.memory.term) == term;
        let position = usize::from(it.memory.length) + 1;
        if !leads || position > self.positions {
            return None;
        }
        let mut next = *state;
        next.stores[store].memory.put(position, term as u8);
        next.term_mut(term).sent.put(position, term as u8);
        self.queue_write(&mut next, store, position as u8, Assertion::Nothing);
        Some(next)
    }

    fn append(&self, state: &State, store: usize, term: usize, behind: usize) -> Option<State> {
        let it = &state.stores[store];
        let (memory, sent) = (&it.memory, &state.term(term).sent);
        let agrees = behind <= usize::from(memory.length) && memory.at(behind) == sent.at(behind);
        let is_leader = usize::from(state.term(term).owner) == store + 1;
        if is_leader || usize::from(memory.term) > term || !agrees {
            return None;
        }
        let position = behind + 1;
        let same = memory.at(position) == sent.at(position);
        if same && self.has_acknowledged(state, store, term, position) {
            return None;
        }
        let mut next = *state;
        if usize::from(memory.term) < term {
            next.enter(store, term);
        }
        let entry = sent.at(position);
        let it = &mut next.stores[store];
        it.role = Role::Follower;
        if !same {
            it.memory.put(position, entry);
        }
        let touched = if same { 0 } else { position as u8 };
        self.queue_write(&mut next, store, touched, Assertion::Has(position as u8));
        Some(next)
    }

    /// Returns whether a store has acknowledged `position`, or has queued the acknowledgement.
    fn has_acknowledged(&self, state: &State, store: usize, term: usize, position: usize) -> bool {
        let it = &state.stores[store];
        let position = position as u8;
        let about = it.queue.iter().any(|write| {
            usize::from(write.image.term) == term
                && matches!(write.asserts, Assertion::Has(to) if to >= position)
        });
        about || state.term(term).has[store] >= position
    }

    /// A leader commits a position of its own term, counting acknowledgements, and itself if it is
    /// durable.
    fn commit(&self, state: &State, store: usize, term: usize, position: usize) -> Option<State> {
        let it = &state.stores[store];
        let leads = it.role == Role::Leader && usize::from(it.memory.term) == term;
        let own = usize::from(it.memory.at(position)) == term;
        let entry = state.term(term);
        if !leads || !own || usize::from(entry.committed) >= position {
            return None;
        }
        let others = entry.has.iter().filter(|has| usize::from(**has) >= position).count();
        let itself = usize::from(self.durable(it) >= position);
        if (others + itself) * 2 <= self.stores {
            return None;
        }
        let mut next = *state;
        next.term_mut(term).committed = position as u8;
        for chosen in 1..=position {
            next.choose(chosen, it.memory.at(chosen), term);
        }
        Some(next)
    }
}
