//! What a store has yet to look at, and what it found there last. It is only in memory: a walk finds it all again.

use super::follow::Followed;
use crate::limits::{
    EXAMINE_DELAY_MAX, EXAMINE_DELAY_MIN, EXAMINED_PIECES_MAX, QUEUED_PIECES_MAX,
    REPAIR_WARNING_INTERVAL, REPORTED_NAMES_MAX,
};
use crate::status::Problems;
use parking_lot::Mutex;
use std::collections::{BTreeMap, BTreeSet};
use std::fmt;
use std::ops::Bound;
use std::sync::Arc;
use std::time::Duration;
use synod_backoff::Backoff;
use synod_catalog::StoreFacts;
use synod_chunk_store::ChunkName;
use synod_files_rules::{Blob, ChunkId, PieceId, Placement, Span};
use synod_mvcc::Revision;
use tokio::sync::watch;
use tokio::time::Instant;
use tracing::warn;

const BACKOFF: Backoff = Backoff { min: EXAMINE_DELAY_MIN, max: EXAMINE_DELAY_MAX };

/// How long after it had to forget pieces a store walks again. Meanwhile it works off those that it remembers.
const OVERFLOW_WALK_DELAY: Duration = Duration::from_secs(60);

#[derive(Debug, Default)]
pub(crate) struct Backlog {
    inner: Mutex<Inner>,
    /// The last request for a walk that was met, and the version of the rows that this walk went by.
    pub(super) walked: watch::Sender<(u64, Revision)>,
    /// The changes of pieces that it has not been told of yet.
    pub(super) changes: Mutex<Option<Followed>>,
}

#[derive(Debug, Default)]
struct Inner {
    pieces: BTreeMap<PieceId, Queued>,
    by_time: BTreeSet<(Instant, PieceId)>,
    suspects: BTreeSet<ChunkName>,
    /// The unexamined pieces that were committed before this store had their chunks.
    awaited: BTreeSet<PieceId>,
    /// Since when pieces had to be forgotten, and the problems of those.
    overflow: Option<(Instant, Problems)>,
    wanted: Wanted,
    /// The request for a walk without which the store does not know what it lacks.
    required: u64,
    is_walking: bool,
    /// Whether an operator has asked for a walk.
    was_asked: bool,
    last_walk: Option<LastWalk>,
    warned: Option<Instant>,
    summary: Summary,
}

#[derive(Clone, Copy, Debug)]
struct Queued {
    due: Instant,
    delay: Duration,
    /// Counts the hints since it was last examined. One may arrive during an examination.
    hints: u64,
    problems: Problems,
}

/// What the last complete walk went by, and when the next one is due.
#[derive(Clone, Debug)]
pub(super) struct LastWalk {
    pub(super) placement: Arc<Placement>,
    pub(super) next_at: Instant,
}

/// The walk that operators, or lost events, ask for.
#[derive(Clone, Copy, Debug, Default)]
pub(super) struct Wanted {
    /// Counts the requests.
    number: u64,
    pub(super) verifies: bool,
}

/// The backlog's part of [`crate::StoreStatus`].
#[derive(Clone, Copy, Debug, Default)]
pub(crate) struct Summary {
    pub(crate) is_comparing: bool,
    pub(crate) unexamined: u64,
    pub(crate) problems: Problems,
    pub(crate) fetched: u64,
    pub(crate) replaced: u64,
    pub(crate) freed: u64,
    pub(crate) lost_reads: u64,
    pub(crate) walks: u64,
}

impl Backlog {
    /// Has the store look at a piece soon.
    pub(crate) fn hint(&self, id: PieceId) {
        self.inner.lock().hint(id);
    }

    /// Has the store verify a chunk soon. Until then it does not confirm that copy.
    pub(crate) fn suspect(&self, name: ChunkName) {
        let mut inner = self.inner.lock();
        if inner.suspects.len() < QUEUED_PIECES_MAX && inner.suspects.insert(name) {
            inner.hint(ChunkId::from(name).piece);
        }
    }

    /// Notes that chunks of pieces that were just [hinted](Self::hint) at are not here.
    pub(super) fn await_chunks(&self, pieces: Vec<PieceId>) {
        let Inner { pieces: queued, awaited, .. } = &mut *self.inner.lock();
        awaited
            .extend(pieces.into_iter().filter(|id| queued.get(id).is_some_and(|it| it.hints > 0)));
    }

    /// Those of them that it has not examined since.
    pub(super) fn awaited(&self) -> Vec<PieceId> {
        self.inner.lock().awaited.iter().copied().collect()
    }

    /// What the store knows that it lacks, without the [awaited](Self::awaited) pieces.
    pub(crate) fn facts(&self) -> StoreFacts {
        let (walked, rows) = *self.walked.borrow();
        let inner = self.inner.lock();
        let is_unexamined = |name: &&ChunkName| {
            inner.pieces.get(&ChunkId::from(**name).piece).is_some_and(|it| it.hints > 0)
        };
        let suspects = inner.suspects.iter().filter(is_unexamined).count() as u64;
        let Problems { missing, damaged, lost, .. } = inner.summary.problems;
        let knows_all = walked >= inner.required && inner.overflow.is_none();
        StoreFacts {
            examined_rows: if knows_all { rows } else { Revision(0) },
            lacking: (missing + damaged).saturating_sub(lost).max(suspects),
        }
    }

    /// Logs why a repair has failed, unless it has done so recently.
    pub(super) fn warn_of(&self, cause: &dyn fmt::Display) {
        let mut inner = self.inner.lock();
        if inner.warned.is_none_or(|at| at.elapsed() > REPAIR_WARNING_INTERVAL) {
            inner.warned = Some(Instant::now());
            drop(inner);
            warn!("cannot repair missing or damaged copies of chunks yet: {cause}");
        }
    }

    pub(crate) fn is_suspect(&self, name: ChunkName) -> bool {
        self.inner.lock().suspects.contains(&name)
    }

    pub(super) fn clear_suspicion(&self, name: ChunkName) {
        self.inner.lock().suspects.remove(&name);
    }

    /// Asks for a walk that begins after this call. Until its end, the store does not count as complete.
    pub(crate) fn require_walk(&self) {
        self.inner.lock().require_walk();
    }

    /// Asks for a walk that begins after this call, and waits for its end.
    pub(crate) async fn walk(&self, verifies: bool) {
        let number = {
            let mut inner = self.inner.lock();
            inner.was_asked = true;
            inner.want_walk(verifies)
        };
        let _ = self.walked.subscribe().wait_for(|(walked, _)| *walked >= number).await;
    }

    /// Begins a walk if one `is_due` or was asked for.
    pub(super) fn begin_walk(&self, is_due: bool, now: Instant) -> Option<Wanted> {
        let mut inner = self.inner.lock();
        let has_forgotten =
            inner.overflow.is_some_and(|(since, _)| now > since + OVERFLOW_WALK_DELAY);
        if !is_due && !has_forgotten && inner.wanted.number == self.walked.borrow().0 {
            return None;
        }
        if inner.overflow.take().is_some() {
            inner.require_walk();
        }
        inner.is_walking = true;
        inner.summary.walks += 1;
        let wanted = inner.wanted;
        inner.wanted.verifies = false;
        Some(wanted)
    }

    pub(super) fn end_walk(&self, wanted: Wanted, rows: Revision) {
        self.inner.lock().is_walking = false;
        let (met, _) = self.walked.send_replace((wanted.number, rows));
        assert!(wanted.number >= met, "a request for a walk that was met stays met");
    }

    pub(super) fn last_walk(&self) -> Option<LastWalk> {
        self.inner.lock().last_walk.clone()
    }

    pub(super) fn set_last_walk(&self, walk: LastWalk) {
        self.inner.lock().last_walk = Some(walk);
    }

    /// Lets the last walk count for newer rows, which have brought this store no change.
    pub(super) fn carry_over(&self, walk: LastWalk) {
        self.walked.send_modify(|(_, rows)| *rows = walk.placement.version());
        self.set_last_walk(walk);
    }

    /// The walk that the start has required, unless an operator waits for it, too.
    pub(super) fn walk_of_start(&self) -> Option<Wanted> {
        let inner = self.inner.lock();
        (!inner.was_asked).then_some(inner.wanted)
    }

    /// The pieces that are not in order or not examined, if the store knows them all and has no damage.
    pub(super) fn all_that_is_open(&self) -> Option<Vec<PieceId>> {
        let (walked, _) = *self.walked.borrow();
        let inner = self.inner.lock();
        let knows_all = walked >= inner.required && inner.overflow.is_none();
        let has_damage = !inner.suspects.is_empty() || inner.summary.problems.damaged > 0;
        (knows_all && !has_damage).then(|| inner.pieces.keys().copied().collect())
    }

    /// The pieces whose time has come, each with the number of its hints. They stay until they are settled.
    pub(super) fn due(&self, now: Instant) -> Vec<(PieceId, u64)> {
        let inner = self.inner.lock();
        let due = inner.by_time.iter().take_while(|(due, _)| *due <= now).take(EXAMINED_PIECES_MAX);
        due.map(|(_, id)| (*id, inner.pieces[id].hints)).collect()
    }

    /// Records what was found in pieces that were [due](Self::due).
    pub(super) fn settle(&self, examined: &[(PieceId, u64)], found: &BTreeMap<PieceId, Problems>) {
        let mut inner = self.inner.lock();
        for (id, hints) in examined {
            inner.settle(*id, *hints, found.get(id).copied().unwrap_or_default());
        }
    }

    /// Records what a walk has found in the pieces from `first` up to `end`.
    pub(super) fn settle_range(
        &self,
        first: PieceId,
        end: Option<PieceId>,
        mut found: BTreeMap<PieceId, Problems>,
    ) {
        let mut inner = self.inner.lock();
        for (id, _) in inner
            .pieces
            .range((Bound::Included(first), end.map_or(Bound::Unbounded, Bound::Excluded)))
        {
            found.entry(*id).or_default();
        }
        found.into_iter().for_each(|(id, problems)| inner.settle(id, 0, problems));
    }

    /// Whether no chunk of the piece was lost at the last look.
    pub(super) fn is_newly_lost(&self, id: PieceId) -> bool {
        self.inner.lock().pieces.get(&id).is_none_or(|it| it.problems.lost == 0)
    }

    pub(crate) fn lost_blobs(&self) -> Vec<Blob> {
        let inner = self.inner.lock();
        let lost = inner.pieces.iter().filter(|(_, it)| it.problems.lost > 0);
        let blobs: BTreeSet<Blob> = lost.map(|(id, _)| id.blob).collect();
        blobs.into_iter().take(REPORTED_NAMES_MAX).collect()
    }

    pub(crate) fn count_lost_read(&self) {
        self.count(|summary| summary.lost_reads += 1);
    }

    pub(crate) fn count_freed(&self, chunks: u64) {
        self.count(|summary| summary.freed += chunks);
    }

    pub(super) fn count(&self, count: impl FnOnce(&mut Summary)) {
        count(&mut self.inner.lock().summary);
    }

    pub(crate) fn summary(&self) -> Summary {
        let (walked, rows) = *self.walked.borrow();
        let inner = self.inner.lock();
        let has_walked = rows > Revision(0) && walked >= inner.required;
        let forgotten = inner.overflow.map(|(_, problems)| problems);
        Summary {
            is_comparing: inner.is_walking || !has_walked || forgotten.is_some(),
            problems: inner
                .summary
                .problems
                .combine(forgotten.unwrap_or_default(), u64::saturating_add),
            ..inner.summary
        }
    }
}

impl Inner {
    /// Returns the number of the request.
    fn want_walk(&mut self, verifies: bool) -> u64 {
        let Wanted { number, verifies: verified } = self.wanted;
        self.wanted = Wanted { number: number + 1, verifies: verified || verifies };
        self.wanted.number
    }

    fn require_walk(&mut self) {
        self.required = self.want_walk(false);
    }

    fn hint(&mut self, id: PieceId) {
        let due = Instant::now() + EXAMINE_DELAY_MIN;
        let new = Queued { due, delay: EXAMINE_DELAY_MIN, hints: 1, problems: Problems::default() };
        let again = |old: Queued| Queued { due: due.min(old.due), hints: old.hints + 1, ..old };
        let queued = self.remove(id).map_or(new, again);
        self.insert(id, queued);
    }

    fn settle(&mut self, id: PieceId, seen_hints: u64, problems: Problems) {
        let old = self.remove(id);
        let hints = old.map_or(0, |old| old.hints - seen_hints);
        if hints == 0 {
            self.awaited.remove(&id);
        }
        if hints == 0 && problems == Problems::default() {
            let span = Span::of(id);
            // The store does not have these, or has freed them.
            self.suspects.extract_if(span.first..=span.last, |_| true).for_each(drop);
            return;
        }
        let delay =
            old.filter(|_| hints == 0).map_or(BACKOFF.min, |old| BACKOFF.following(old.delay));
        self.insert(id, Queued { due: Instant::now() + delay, delay, hints, problems });
    }

    fn insert(&mut self, id: PieceId, queued: Queued) {
        if self.pieces.len() >= QUEUED_PIECES_MAX {
            let (_, forgotten) =
                self.overflow.get_or_insert_with(|| (Instant::now(), Problems::default()));
            *forgotten = forgotten.combine(queued.problems, u64::saturating_add);
            return;
        }
        self.summary.unexamined += u64::from(queued.hints > 0);
        self.summary.problems = self.summary.problems.combine(queued.problems, u64::saturating_add);
        self.by_time.insert((queued.due, id));
        let known = self.pieces.insert(id, queued);
        assert!(known.is_none(), "the summary counts a piece once");
    }

    fn remove(&mut self, id: PieceId) -> Option<Queued> {
        let queued = self.pieces.remove(&id)?;
        self.summary.unexamined -= u64::from(queued.hints > 0);
        self.summary.problems = self.summary.problems.combine(queued.problems, u64::saturating_sub);
        let was_scheduled = self.by_time.remove(&(queued.due, id));
        assert!(was_scheduled, "every queued piece becomes due");
        Some(queued)
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn later() -> Instant {
        Instant::now() + 2 * OVERFLOW_WALK_DELAY
    }

    fn piece(number: usize) -> PieceId {
        PieceId { blob: Blob((number as u128).to_be_bytes()), part: 1 }
    }

    #[test]
    fn a_hint_during_an_examination_is_not_lost() {
        let backlog = Backlog::default();
        backlog.hint(piece(1));
        let due = backlog.due(later());
        backlog.hint(piece(1));
        backlog.settle(&due, &BTreeMap::new());
        assert_eq!(backlog.summary().unexamined, 1);
        backlog.settle(&backlog.due(later()), &BTreeMap::new());
        assert_eq!((backlog.summary().unexamined, backlog.due(later())), (0, Vec::new()));
    }

    #[test]
    fn forgotten_pieces_are_counted_and_lead_to_another_walk() {
        let backlog = Backlog::default();
        let began = Instant::now();
        let wanted = backlog.begin_walk(true, began).unwrap();
        let missing = Problems { missing: 1, ..Problems::default() };
        backlog.settle_range(
            piece(0),
            None,
            (0..=QUEUED_PIECES_MAX).map(|it| (piece(it), missing)).collect(),
        );
        backlog.end_walk(wanted, Revision(1));
        let summary = backlog.summary();
        assert_eq!(
            (summary.problems.missing, summary.is_comparing),
            (QUEUED_PIECES_MAX as u64 + 1, true)
        );
        assert!(backlog.begin_walk(false, began).is_none());
        assert_eq!(backlog.facts().examined_rows, Revision(0));
        assert!(backlog.begin_walk(false, later()).is_some());
        assert_eq!(backlog.facts().examined_rows, Revision(0), "until this walk ends");
    }

    #[test]
    fn only_a_required_walk_makes_a_store_incomplete() {
        let (backlog, rows) = (Backlog::default(), Revision(4));
        let examined = || backlog.facts().examined_rows;
        backlog.end_walk(backlog.begin_walk(true, later()).unwrap(), rows);
        let periodic = backlog.begin_walk(true, later()).unwrap();
        assert_eq!(examined(), rows);
        backlog.require_walk();
        backlog.end_walk(periodic, rows);
        assert_eq!(examined(), Revision(0), "that walk had begun before");
        backlog.end_walk(backlog.begin_walk(false, later()).unwrap(), rows);
        assert_eq!(examined(), rows);
    }
}
