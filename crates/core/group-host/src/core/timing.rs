//! Notes on the [timelines](crate::timeline) of requests what the core does with them: with one lock and one reading of the clock
//! for each batch.

use crate::core_group::CoreGroup;
use crate::requests::Requests;
use std::time::Instant;
use synod_group::{Committed, RequestId};

/// Notes that a group gets these requests.
pub(super) fn note_taken(requests: &Requests, taken: impl Iterator<Item = RequestId>) {
    requests
        .note(taken.map(|request| (request, ())), |timeline, (), now| timeline.taken = Some(now));
}

impl CoreGroup {
    /// Notes that committed entries wait for the state machine to make room.
    pub(super) fn note_blocked(&mut self) {
        self.times.committed(self.recorded.group().replica().applicable(), Instant::now());
    }

    /// Notes that these entries go to the state machine.
    pub(super) fn note_committed(&mut self, requests: &Requests, committed: &[Committed]) {
        let own = committed.iter().filter_map(|it| Some((it.request?, it.entry.index)));
        requests.note(own, |timeline, index, now| {
            let (decided, log) = self.times.of(index, now);
            (timeline.decided, timeline.log) = (Some(decided), log);
        });
        committed.last().into_iter().for_each(|last| self.times.forget(last.entry.index));
    }

    /// Notes which reads were confirmed in this turn, and now wait for the state machine.
    pub(super) fn note_confirmed(&mut self, requests: &Requests) {
        let (confirmed, waiting) = self.recorded.group().confirmed_reads();
        let new = confirmed - std::mem::replace(&mut self.confirmed_reads, confirmed);
        let reads = (0..new).zip(waiting).map(|(_, request)| (request, ()));
        requests.note(reads, |timeline, (), now| {
            timeline.decided.get_or_insert(now);
        });
    }
}
