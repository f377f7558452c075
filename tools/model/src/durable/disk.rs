//! Disk writes, the messages sent on their completion, and crashes.
//!
//! # Invariants
//! A disk holds the effect of a prefix of the writes.

use super::state::{Assertion, Broken, Image, Role, State, Store, Write};
use super::{Durable, Rule, Step};

impl Durable {
    pub(super) fn disk_steps(&self, state: &State, store: usize, out: &mut Vec<(Step, State)>) {
        let number = store + 1;
        let it = &state.stores[store];
        let (finished, queued) = (usize::from(it.finished), usize::from(it.queued));
        let next_only = self.obeys(Rule::WritesInOrder);
        let places = finished..if next_only { queued.min(finished + 1) } else { queued };
        for place in places {
            out.push((Step::Finish(number, place + 1), self.finish(state, store, place)));
        }
        let early = !self.obeys(Rule::ReportAfterWrite) && queued > 0;
        if finished > 0 || early {
            out.push((Step::Report(number), self.report(state, store)));
        }
        if state.crashes < self.crashes {
            out.push((Step::Crash(number), crash(state, store)));
        }
    }

    /// Queues a write of the store's current memory, with the message to send on completion.
    pub(super) fn queue_write(
        &self,
        state: &mut State,
        store: usize,
        touched: u8,
        asserts: Assertion,
    ) {
        let it = &mut state.stores[store];
        let image = it.memory;
        it.queue[usize::from(it.queued)] = Write { image, touched, asserts };
        it.queued += 1;
        let early = match asserts {
            Assertion::Nothing => false,
            Assertion::Asks | Assertion::Votes => !self.obeys(Rule::VoteAfterWrite),
            Assertion::Has(_) => !self.obeys(Rule::AcknowledgeAfterWrite),
        };
        if early {
            send(state, store, image, asserts);
        }
    }

    /// Returns whether a store may queue another write.
    pub(super) fn has_space(&self, store: &Store) -> bool {
        usize::from(store.queued) < self.queue
    }

    /// Completes a write on disk, and sends its message.
    fn finish(&self, state: &State, store: usize, place: usize) -> State {
        let mut next = *state;
        let it = &mut next.stores[store];
        let write = it.queue[place];
        // With writes out of order, an overtaken write completes later and overwrites the newer
        // one.
        it.queue.copy_within(usize::from(it.finished)..place, usize::from(it.finished) + 1);
        it.queue[usize::from(it.finished)] = write;
        it.finished += 1;
        let back = write.image.term < it.disk.term;
        it.disk = write.image;
        if back {
            next.broken = Some(Broken::Monotonic);
        }
        send(&mut next, store, write.image, write.asserts);
        next
    }

    /// Reports the completion of the oldest write to the store.
    fn report(&self, state: &State, store: usize) -> State {
        let mut next = *state;
        let it = &mut next.stores[store];
        if !self.obeys(Rule::OldReportsExpire) {
            it.reported = it.reported.max(it.queue[0].image.length);
        }
        it.queue.copy_within(1.., 0);
        it.queue[usize::from(it.queued) - 1..].fill(Write::default());
        (it.queued, it.finished) = (it.queued - 1, it.finished.saturating_sub(1));
        next
    }

    /// Returns the last position that a store may count as durable: the one before any position
    /// changed by an unreported write.
    pub(super) fn durable(&self, store: &Store) -> usize {
        if !self.obeys(Rule::CountDurable) {
            return usize::from(store.memory.length);
        }
        if !self.obeys(Rule::OldReportsExpire) {
            return usize::from(store.reported.min(store.memory.length));
        }
        let touched = store.queue.iter().map(|write| write.touched).filter(|it| *it > 0);
        usize::from(touched.map(|it| it - 1).fold(store.memory.length, u8::min))
    }
}

/// Sends a message. It can be delivered any number of times from now on.
fn send(state: &mut State, store: usize, image: Image, asserts: Assertion) {
    if image.term == 0 {
        return;
    }
    let term = state.term_mut(usize::from(image.term));
    match asserts {
        Assertion::Nothing => {}
        Assertion::Asks => {
            let end = image.at(usize::from(image.length));
            term.asked[store] = (end + 1, image.length + 1);
            term.votes[store] = image.vote;
        }
        Assertion::Votes => term.votes[store] = image.vote,
        Assertion::Has(position) => term.has[store] = term.has[store].max(position),
    }
}

fn crash(state: &State, store: usize) -> State {
    let mut next = *state;
    let disk = state.stores[store].disk;
    next.stores[store] = Store { memory: disk, disk, role: Role::Follower, ..Store::default() };
    next.crashes += 1;
    next
}
