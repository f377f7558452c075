//! Local reads and questions until they have an outcome.
//!
//! Both need a confirmed leader, and both can be repeated: a read changes nothing, and evaluating a
//! question is idempotent. A lost message therefore never ends a request; only its deadline does.
//!
//! # Invariants
//!
//! Until it gets its one outcome, every request is in exactly one place: waiting, in a round, or
//! waiting for the state machine. Rounds that were repeated do not count: they stay only because a late
//! answer is as good as one in time. On a busy cluster, each of them may be late.

use crate::limits::REQUESTS_MAX;
use crate::{Outcome, RefusedReason, RequestId};
use bytes::Bytes;
use std::collections::{BTreeMap, BTreeSet};
use synod_consensus::{Instant, LogIndex};

/// Requests of one kind. `T` is the content of a request, `()` for a read.
#[derive(Clone, Debug)]
pub(crate) struct Requests<T> {
    open: BTreeMap<RequestId, (Instant, T)>,
    deadlines: BTreeSet<(Instant, RequestId)>,
    waiting: BTreeSet<RequestId>,
    /// Rounds under way, by their number in messages to the leader.
    rounds: BTreeMap<u64, Round>,
}

#[derive(Clone, Debug)]
struct Round {
    requests: Vec<RequestId>,
    /// When the round counts as lost; never, if this store's own replica confirms it.
    retry_at: Instant,
    /// Whether it counted as lost, and its requests are in another place.
    is_repeated: bool,
}

impl Round {
    fn new(requests: Vec<RequestId>, retry_at: Instant) -> Self {
        Self { requests, retry_at, is_repeated: false }
    }
}

impl<T: Clone> Requests<T> {
    pub(crate) fn new() -> Self {
        Self {
            open: BTreeMap::new(),
            deadlines: BTreeSet::new(),
            waiting: BTreeSet::new(),
            rounds: BTreeMap::new(),
        }
    }

    /// Accepts a request. Returns false if there are too many.
    pub(crate) fn accept(&mut self, request: RequestId, deadline: Instant, carried: T) -> bool {
        if self.open.len() >= REQUESTS_MAX {
            return false;
        }
        self.open.insert(request, (deadline, carried));
        self.deadlines.insert((deadline, request));
        self.waiting.insert(request);
        true
    }

    pub(crate) fn has_waiting(&self) -> bool {
        !self.waiting.is_empty()
    }

    pub(crate) fn rounds_under_way(&self) -> usize {
        self.rounds.values().filter(|round| !round.is_repeated).count()
    }

    /// Starts one round with all waiting requests.
    pub(crate) fn begin_round(&mut self, number: u64, retry_at: Instant) {
        let requests = std::mem::take(&mut self.waiting).into_iter().collect();
        self.rounds.insert(number, Round::new(requests, retry_at));
    }

    /// Starts a round with one waiting request, and returns its content.
    pub(crate) fn begin_one(&mut self, number: u64, retry_at: Instant) -> Option<T> {
        let request = self.waiting.pop_first()?;
        self.rounds.insert(number, Round::new(vec![request], retry_at));
        self.open.get(&request).map(|(_, carried)| carried.clone())
    }

    /// Ends a round that succeeded. Returns its requests that have no outcome yet.
    pub(crate) fn finish_round(&mut self, number: u64) -> Vec<RequestId> {
        let round = self.rounds.remove(&number);
        let mut requests = round.map(|round| round.requests).unwrap_or_default();
        requests.retain(|request| self.open.contains_key(request));
        for request in &requests {
            self.waiting.remove(request);
        }
        requests
    }

    /// Ends a round that failed; its requests wait again.
    pub(crate) fn fail_round(&mut self, number: u64) {
        let again = self.finish_round(number);
        self.waiting.extend(again);
    }

    /// Delays the repetition of a failed round that would fail again now.
    pub(crate) fn retry_round(&mut self, number: u64, retry_at: Instant) {
        if let Some(round) = self.rounds.get_mut(&number) {
            round.retry_at = retry_at;
        }
    }

    /// Removes a request that got its outcome. Returns false if it had one already.
    pub(crate) fn close(&mut self, request: RequestId) -> bool {
        let Some((deadline, _)) = self.open.remove(&request) else { return false };
        self.deadlines.remove(&(deadline, request));
        self.waiting.remove(&request);
        true
    }

    /// Ends requests whose deadline has passed, and repeats lost rounds.
    pub(crate) fn expire(&mut self, now: Instant, outcomes: &mut Vec<(RequestId, Outcome)>) {
        while let Some((deadline, request)) = self.deadlines.first().copied() {
            if deadline > now {
                break;
            }
            self.close(request);
            outcomes.push((request, Outcome::Refused(RefusedReason::TimedOut)));
        }
        let Self { open, waiting, rounds, .. } = self;
        rounds.retain(|_, round| {
            if !round.is_repeated && round.retry_at <= now {
                round.is_repeated = true;
                round.requests.retain(|request| open.contains_key(request));
                waiting.extend(&round.requests);
            }
            !round.is_repeated || round.requests.iter().any(|request| open.contains_key(request))
        });
    }

    /// Ends all requests because the replica has stopped.
    pub(crate) fn stop(&mut self, outcomes: &mut Vec<(RequestId, Outcome)>) {
        let all: Vec<RequestId> = self.open.keys().copied().collect();
        for request in all {
            self.close(request);
            outcomes.push((request, Outcome::Refused(RefusedReason::Stopped)));
        }
    }

    pub(crate) fn next_timeout(&self) -> Instant {
        let deadline = self.deadlines.first().map_or(Instant::NEVER, |(deadline, _)| *deadline);
        let under_way = self.rounds.values().filter(|round| !round.is_repeated);
        under_way.map(|round| round.retry_at).fold(deadline, Instant::min)
    }
}

/// Confirmed requests that wait until the state machine has applied their index.
#[derive(Clone, Debug, Default)]
pub(crate) struct AppliedWaits<T> {
    by_index: BTreeMap<LogIndex, Vec<T>>,
    /// How many have ever waited.
    added: u64,
}

impl<T> AppliedWaits<T> {
    pub(crate) fn new() -> Self {
        Self { by_index: BTreeMap::new(), added: 0 }
    }

    pub(crate) fn wait(&mut self, index: LogIndex, waiters: impl IntoIterator<Item = T>) {
        let waiting = self.by_index.entry(index).or_default();
        let before = waiting.len();
        waiting.extend(waiters);
        self.added += (waiting.len() - before) as u64;
    }

    /// How many have ever waited, and those that still do, the latest index first.
    pub(crate) fn newest(&self) -> (u64, impl Iterator<Item = &T>) {
        (self.added, self.by_index.values().flatten().rev())
    }

    pub(crate) fn is_empty(&self) -> bool {
        self.by_index.is_empty()
    }

    /// Takes the requests that waited for `applied` or a lower index.
    pub(crate) fn release(&mut self, applied: LogIndex) -> Vec<T> {
        let later = self.by_index.split_off(&applied.next());
        std::mem::replace(&mut self.by_index, later).into_values().flatten().collect()
    }
}

/// A question whose leader is confirmed or being confirmed.
#[derive(Clone, Debug)]
pub(crate) struct Question {
    pub(crate) from: Asker,
    pub(crate) question: Bytes,
    /// When the confirmation was requested.
    pub(crate) asked_at: Instant,
    /// The commit index of the confirmation; zero until then.
    pub(crate) index: LogIndex,
    /// Whether the state machine has got the question before it had applied that index.
    pub(crate) is_early: bool,
}

/// The origin of a question.
#[derive(Clone, Copy, Debug)]
pub(crate) enum Asker {
    /// A local client, in the round with this number.
    Local(u64),
    /// Another store.
    Remote { store: synod_consensus::StoreId, incarnation: u64, sequence: u64 },
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_late_answer_is_as_good_as_one_in_time() {
        let (mut requests, mut outcomes) = (Requests::new(), Vec::new());
        let request = RequestId(1);
        assert!(requests.accept(request, Instant(100), "when?"));
        assert_eq!(requests.begin_one(7, Instant(10)), Some("when?"));
        requests.expire(Instant(10), &mut outcomes);
        assert_eq!(requests.begin_one(8, Instant(20)), Some("when?"));
        assert_eq!(requests.rounds_under_way(), 1);
        assert_eq!(requests.finish_round(7), [request]);
        assert!(requests.close(request));
        assert_eq!(requests.finish_round(8), []);
        requests.expire(Instant(200), &mut outcomes);
        assert!(outcomes.is_empty() && requests.rounds.is_empty());
        assert_eq!(requests.next_timeout(), Instant::NEVER);
    }
}
