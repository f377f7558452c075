//! The synced watches of a stream: new revisions are looked up once for all of them.
//!
//! # Invariants
//! Up to `through`, every member was sent everything that it wants, or has matches waiting. Matches
//! are positions in a shared batch, not copies.

use super::range_index::RangeIndex;
use crate::read::{Collector, Cursor, EventFilter, EventsRead, ReadBudget, kind_of};
use crate::ring::{KnownEvent, RevisionEvents};
use crate::{Fatal, KeyRange, Reader, Revision};
use std::collections::{BTreeMap, VecDeque};
use std::sync::Arc;

/// An index of the watches by the keys that they want.
#[derive(Debug, Default)]
struct Interest {
    ranges: RangeIndex<i64>,
    filters: BTreeMap<i64, EventFilter>,
}

impl Interest {
    fn is_empty(&self) -> bool {
        self.filters.is_empty()
    }

    fn add(&mut self, id: i64, filter: &EventFilter) {
        self.ranges.add(id, &filter.range);
        self.filters.insert(id, filter.clone());
    }

    fn remove(&mut self, id: i64, range: &KeyRange) {
        self.ranges.remove(id, range);
        self.filters.remove(&id);
    }

    fn ids(&self) -> Vec<i64> {
        self.filters.keys().copied().collect()
    }

    /// All watches that want the event.
    fn of<'a>(&'a self, known: &'a KnownEvent) -> impl Iterator<Item = i64> + 'a {
        let (kind, key) = (kind_of(&known.event), known.event.key());
        self.ranges.containing(key).filter(move |id| self.filters[id].wants(kind, key))
    }
}

/// The position of an event in the batch.
#[derive(Clone, Copy, Debug)]
struct Match {
    revision: usize,
    event: usize,
}

/// The synced watches, and the events that they have yet to take.
#[derive(Debug)]
pub(super) struct SyncedWatches {
    through: Revision,
    interest: Interest,
    batch: Vec<Arc<RevisionEvents>>,
    matches: BTreeMap<i64, VecDeque<Match>>,
}

/// The result of [`SyncedWatches::advance`].
#[derive(Clone, PartialEq, Eq, Debug)]
pub(super) enum Advance {
    /// There are no newer revisions.
    UpToDate,
    /// Newer revisions were looked at; there may be matches.
    Prepared,
    /// The next revisions are no longer in memory: these members must read the event index on their
    /// own, from the cursor on.
    FellBehind(Vec<i64>, Cursor),
}

impl SyncedWatches {
    pub(super) fn new() -> Self {
        let (batch, matches) = (Vec::new(), BTreeMap::new());
        Self { through: Revision(0), interest: Interest::default(), batch, matches }
    }

    /// The revision up to which events were matched for every member.
    pub(super) fn through(&self) -> Revision {
        self.through
    }

    pub(super) fn add(&mut self, id: i64, filter: &EventFilter) {
        self.interest.add(id, filter);
    }

    pub(super) fn remove(&mut self, id: i64, range: &KeyRange) {
        self.interest.remove(id, range);
        self.matches.remove(&id);
    }

    /// Passes over revisions that have no event for any member.
    pub(super) fn skip_through(&mut self, revision: Revision) {
        assert!(self.matches.is_empty(), "only an idle stream skips revisions");
        self.through = self.through.max(revision);
    }

    /// A member with matches to take.
    pub(super) fn next_match(&self) -> Option<i64> {
        self.matches.keys().next().copied()
    }

    /// Looks at newer revisions. All matches of the previous ones must have been taken.
    pub(super) fn advance(&mut self, reader: &Reader, limits: AdvanceLimits) -> Advance {
        assert!(self.matches.is_empty(), "all matches are taken before the next advance");
        self.batch.clear();
        if reader.revision() <= self.through {
            return Advance::UpToDate;
        }
        if self.interest.is_empty() {
            self.through = reader.revision();
            return Advance::UpToDate;
        }
        let next = self.through.next();
        match reader.recent().get(next, reader.revision(), limits.revisions_max) {
            Some(kept) => {
                self.prepare(kept, limits.matches_max);
                Advance::Prepared
            }
            None => Advance::FellBehind(self.dissolve(reader.revision()), Cursor::at(next)),
        }
    }

    /// Finds the members that want each event, for whole revisions, up to about `matches_max`
    /// matches.
    fn prepare(&mut self, kept: Vec<Arc<RevisionEvents>>, matches_max: usize) {
        let mut count = 0;
        for events in kept {
            if count >= matches_max {
                break;
            }
            let revision = self.batch.len();
            for (event, known) in events.events.iter().enumerate() {
                for id in self.interest.of(known) {
                    self.matches.entry(id).or_default().push_back(Match { revision, event });
                    count += 1;
                }
            }
            self.through = events.revision;
            self.batch.push(events);
        }
    }

    fn dissolve(&mut self, through: Revision) -> Vec<i64> {
        let ids = self.interest.ids();
        self.interest = Interest::default();
        self.through = through;
        ids
    }

    /// Takes one message's worth of a member's matches.
    pub(super) fn take(
        &mut self,
        id: i64,
        filter: &EventFilter,
        budget: ReadBudget,
    ) -> Result<EventsRead, Fatal> {
        let mut collector = Collector::new(filter, budget);
        let mut matches = self.matches.remove(&id).unwrap_or_default();
        for next in &matches {
            let known = &self.batch[next.revision].events[next.event];
            if !collector.offer_known(self.cursor(*next), known)? {
                break;
            }
        }
        let read = collector.finish();
        if let Some(stopped_at) = read.stopped_at {
            matches.retain(|next| self.cursor(*next) >= stopped_at);
            self.matches.insert(id, matches);
        }
        Ok(read)
    }

    fn cursor(&self, place: Match) -> Cursor {
        let revision = self.batch[place.revision].revision;
        let sub_revision = u32::try_from(place.event).expect("sub-revisions fit in 32 bits");
        Cursor { revision, sub_revision }
    }
}

/// The limits of one advance.
#[derive(Clone, Copy, Debug)]
pub(super) struct AdvanceLimits {
    pub(super) revisions_max: usize,
    pub(super) matches_max: usize,
}
