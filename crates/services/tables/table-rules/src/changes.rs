//! The history of a table in one of its groups, for change feeds.
//!
//! Only changes of items that the group owned at the time count. So the copy of a move, and its deletion afterwards, are none.

use crate::layout::{self, EXPIRY_MARK, OWNERSHIP, PROGRESS};
use crate::moves::Progress;
use crate::table::Ownership;
use crate::{Hashes, Result, Table};
use bytes::Bytes;
use synod_consensus::GroupId;
use synod_items::codec::Field;
use synod_mvcc::{Cursor, EventAndPrevious, KeyRange, Range, Reader, Revision};

/// A table in a state of one group.
#[derive(Clone, Copy, Debug)]
pub struct History<'a> {
    /// The state.
    pub state: &'a Reader,
    /// The group.
    pub group: GroupId,
    /// The id of the table.
    pub table: u64,
}

/// A change of the ownership record that a reader has passed.
#[derive(Clone, Copy, Debug)]
pub struct Boundary {
    /// If the group has received items: their former group, and a revision of it that includes their last change there.
    pub received: Option<(GroupId, Revision)>,
}

impl History<'_> {
    fn record<T: Field>(self, kind: u8, at: Revision) -> Result<Option<T>> {
        let range = Range {
            revision: Some(at),
            ..Range::of(KeyRange::single(layout::key(kind, self.table)))
        };
        Ok(self.state.range_stale(&range)?.keys.pop().map(|it| T::decode(it.value)).transpose()?)
    }

    /// The table as of a revision; `None` if the group had no part in it.
    pub fn table_at(self, revision: Revision) -> Result<Option<Table>> {
        Ok(self.record::<Ownership>(OWNERSHIP, revision)?.map(|it| it.table))
    }

    /// The revision at which the group got a part in the table, if it has one now or in its history.
    pub fn beginning(self) -> Result<Option<Revision>> {
        let key = layout::key(OWNERSHIP, self.table);
        Ok(match self.state.get_and_cache(key.clone())? {
            Some(record) => Some(record.create_revision),
            None => self
                .state
                .first_change_after(&key, self.state.compact_revision().max(Revision(0)))?
                .map(|it| it.revision()),
        })
    }

    /// Whether the time to live has made the deletions of a revision.
    pub fn is_expiry(self, revision: Revision) -> Result<bool> {
        let mark = KeyRange::single(layout::key(EXPIRY_MARK, 0));
        let range = Range { revision: Some(revision), ..Range::of(mark) };
        Ok(self.state.range_stale(&range)?.keys.iter().any(|mark| mark.mod_revision == revision))
    }

    /// Whether the item that is stored under `key` belongs to the group.
    #[must_use]
    pub fn owns(self, table: &Table, key: &Bytes) -> bool {
        table.owner(key) == self.group
    }

    /// The next events of items, owned or not, up to the next change of the ownership record. Advances the cursor.
    pub fn read(
        self,
        cursor: &mut Cursor,
        bytes_max: usize,
    ) -> Result<(Vec<EventAndPrevious>, Option<Boundary>)> {
        let change = self.state.first_change_after(
            &layout::key(OWNERSHIP, self.table),
            Revision(cursor.revision.0 - 1),
        )?;
        let mut events;
        (events, *cursor) = self.state.events_in(
            layout::items(self.table, Hashes::ALL).into(),
            *cursor,
            (true, bytes_max),
        )?;
        let Some(at) = change.map(|it| it.revision()).filter(|at| *at <= cursor.revision) else {
            return Ok((events, None));
        };
        // No entry changes both the record and items.
        events.retain(|(event, _)| event.revision() < at);
        *cursor = Cursor::at(at.next());
        let (before, after) = (Revision(at.0 - 1), self.table_at(at)?);
        let moved = self.table_at(before)?.and_then(|it| it.moving);
        let moved = moved.filter(|it| {
            it.target == self.group
                && after.is_some_and(|table| table.shard(it.hashes.first).group == self.group)
        });
        let received = moved
            .zip(self.record::<Progress>(PROGRESS, before)?)
            .map(|(it, progress)| (it.source, Revision(progress.revision.0 - 1)));
        Ok((events, Some(Boundary { received })))
    }
}
