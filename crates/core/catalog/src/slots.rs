//! The table that says which members have which files: the chunks of a file belong to slots, and each row of the table names
//! the members that have a slot. `docs/format/groups.md` has its bytes.
//!
//! A row moves in one step. Its new holders then fetch what they lack, and a former holder keeps its chunks until all holders
//! have confirmed them. The stores see to that; the table only says where chunks belong.
//!
//! # Invariants
//! - A change of a row has no effect if the row was changed since it was read.
//! - A repair changes only rows of the wrong length or with a removed member, and all of them at once: writers need full rows.
//! - A plan moves at most [`SLOTS_MOVING_MAX`] rows at a time. Without a plan, rows that are whole move only while there are no chunks.

use crate::GroupRecords;
use crate::record::{read_stores, write_stores};
use crate::records::{PutIfUnchanged, damaged};
use bytes::Bytes;
use std::cmp::Reverse;
use std::collections::{BTreeMap, BTreeSet};
use synod_codec::{DecodeError, Reader as Fields, Writer};
use synod_consensus::StoreId;
use synod_mvcc::{Command, KeyRange, KeyValue, Range, ReadError, Reader, Revision};
use synod_placement::NodeId;

/// The number of slots of a cluster: with a hundred members, each has more than a hundred, so their shares differ by less than 1%.
pub const SLOTS: usize = 4096;

/// The prefix of a page's key, which its number follows as two hexadecimal digits.
const PREFIX: &str = "slots/";

/// How many rows are stored together: a change writes about 2 KiB.
const PAGE_ROWS: usize = 64;

/// The format version of a page. Later releases may append fields.
const VERSION: u8 = 1;

/// How many slots move at a time. Each round costs the members concerned a walk of all their chunks; their own limits pace the copying.
pub const SLOTS_MOVING_MAX: usize = SLOTS / 8;

/// Which members have a slot.
#[derive(Clone, PartialEq, Eq, Debug, Default)]
pub struct Slot {
    /// Those that should have its chunks. Members that were removed do not count.
    pub holders: BTreeSet<StoreId>,
}

/// See the module's documentation.
#[derive(Clone, PartialEq, Eq, Debug)]
pub struct SlotTable {
    rows: Vec<Slot>,
    /// The revision that wrote each page.
    written: Vec<Revision>,
}

impl SlotTable {
    /// The keys of all pages.
    pub(crate) fn pages() -> KeyRange {
        KeyRange::prefix(PREFIX)
    }

    /// The table as of `meta`, a state of group 0; `None` if there is none yet.
    ///
    /// # Errors
    /// A page is damaged or missing, or the state cannot be read.
    pub fn read(meta: &Reader) -> Result<Option<Self>, ReadError> {
        let found = meta.range(&Range::of(Self::pages()))?.keys;
        if found.is_empty() {
            return Ok(None);
        }
        if let Some((_, other)) = found.iter().enumerate().find(|(at, found)| found.key != key(*at))
        {
            return Err(damaged(other, &"another page is missing"));
        }
        let page = |found: &KeyValue| {
            decode_page(found.value.clone()).map_err(|error| damaged(found, &error))
        };
        let rows = found.iter().map(page).collect::<Result<Vec<_>, ReadError>>()?.concat();
        Ok(Some(Self { rows, written: found.iter().map(|found| found.mod_revision).collect() }))
    }

    /// The [newest version](Self::newest_version) of the table in `meta`, if there is one. It tells whether a table that was read before
    /// is still current, and decodes no row.
    ///
    /// # Errors
    /// The state cannot be read.
    pub fn read_version(meta: &Reader) -> Result<Option<Revision>, ReadError> {
        let pages = meta.range(&Range { keys_only: true, ..Range::of(Self::pages()) })?.keys;
        Ok(pages.iter().map(|page| page.mod_revision).max())
    }

    /// The command that creates a table of so many slots, unless there is one; `None` without members.
    ///
    /// # Panics
    /// If they do not fill pages of 64.
    #[must_use]
    pub fn create(
        records: &GroupRecords,
        members: &BTreeSet<StoreId>,
        slots: usize,
    ) -> Option<Command> {
        assert!(slots.is_multiple_of(PAGE_ROWS), "pages are full");
        let empty = Self { rows: vec![Slot::default(); slots], written: Vec::new() };
        let rows = empty.planned(records, members)?.into_iter();
        let rows: Vec<Slot> = rows.map(|holders| Slot { holders }).collect();
        let none = PutIfUnchanged::default().only_if_unchanged(Self::pages(), Revision(0));
        let put = |change: PutIfUnchanged, (page, rows): (usize, &[Slot])| {
            change.and_put(key(page), encode_page(rows))
        };
        Some(rows.chunks(PAGE_ROWS).enumerate().fold(none, put).command())
    }

    /// The revision that wrote a slot's row, or another one beside it.
    ///
    /// # Panics
    /// If there is no such slot.
    #[must_use]
    pub fn version(&self, slot: usize) -> Revision {
        self.written[slot / PAGE_ROWS]
    }

    /// The revision of the last change of any row.
    #[must_use]
    pub fn newest_version(&self) -> Revision {
        self.written.iter().copied().max().unwrap_or_default()
    }

    /// The number of slots.
    #[must_use]
    pub fn slots(&self) -> usize {
        self.rows.len()
    }

    /// A row.
    ///
    /// # Panics
    /// If there is no such slot.
    #[must_use]
    pub fn slot(&self, slot: usize) -> &Slot {
        &self.rows[slot]
    }

    /// The command that moves the next slots to where they should be; `None` if nothing is left to do, or too few members
    /// are open. The members should [have fetched](crate::have_fetched) the last ones first.
    #[must_use]
    pub fn next_moves(
        &self,
        records: &GroupRecords,
        members: &BTreeSet<StoreId>,
    ) -> Option<Command> {
        self.change(self.moves(records, members).take(SLOTS_MOVING_MAX).collect())
    }

    /// The command that moves all slots at once if an open member has none. It is for a cluster that has no chunks yet, in which
    /// that costs nothing.
    #[must_use]
    pub fn include_new_members(
        &self,
        records: &GroupRecords,
        members: &BTreeSet<StoreId>,
    ) -> Option<Command> {
        self.without_slots(records, members).next()?;
        self.change(self.moves(records, members).collect())
    }

    /// The open members that no row names, so that they store no files.
    pub fn without_slots(
        &self,
        records: &GroupRecords,
        members: &BTreeSet<StoreId>,
    ) -> impl Iterator<Item = StoreId> {
        let has_none = |store: &StoreId| !self.rows.iter().any(|row| row.holders.contains(store));
        open_members(records, members).into_iter().filter(has_none)
    }

    /// The slots that a plan has yet to move, with their new rows; none while too few members are open.
    pub fn moves(
        &self,
        records: &GroupRecords,
        members: &BTreeSet<StoreId>,
    ) -> impl Iterator<Item = (usize, Slot)> {
        let has_space = open_members(records, members).len() >= row_length(records, members);
        has_space.then(|| self.misplaced(records, members)).flatten().into_iter().flatten()
    }

    /// The command that moves all slots that lack a holder, because a member is gone or away, or there were too few, and those
    /// with more holders than the cluster has copies; `None` if there is no such slot, or no better place for it.
    #[must_use]
    pub fn next_repairs(
        &self,
        records: &GroupRecords,
        members: &BTreeSet<StoreId>,
    ) -> Option<Command> {
        let is_there = |it: &StoreId| members.contains(it) && !records.places().is_away(*it);
        let needed = row_length(records, members);
        let is_wrong =
            |row: &Slot| row.holders.len() != needed || !row.holders.iter().all(is_there);
        // A plan takes longer than a look at every row.
        if !self.rows.iter().any(is_wrong) {
            return None;
        }
        let misplaced = self.misplaced(records, members)?;
        self.change(misplaced.filter(|(slot, _)| is_wrong(&self.rows[*slot])).collect())
    }

    /// The slots that should be on other members, with their new rows; `None` without members.
    fn misplaced(
        &self,
        records: &GroupRecords,
        members: &BTreeSet<StoreId>,
    ) -> Option<impl Iterator<Item = (usize, Slot)>> {
        let planned = self.planned(records, members)?.into_iter().map(|holders| Slot { holders });
        Some(planned.enumerate().filter(|(slot, row)| *row != self.rows[*slot]))
    }

    /// The command that replaces rows, unless their pages were written since.
    fn change(&self, rows: BTreeMap<usize, Slot>) -> Option<Command> {
        let pages: BTreeSet<usize> = rows.keys().map(|slot| slot / PAGE_ROWS).collect();
        let put = |change: PutIfUnchanged, page: usize| {
            let slots = page * PAGE_ROWS..(page + 1) * PAGE_ROWS;
            let row = |slot| rows.get(&slot).unwrap_or(&self.rows[slot]).clone();
            let new: Vec<Slot> = slots.map(row).collect();
            let same = KeyRange::single(key(page));
            change.only_if_unchanged(same, self.written[page]).and_put(key(page), encode_page(&new))
        };
        let change = pages.iter().copied().fold(PutIfUnchanged::default(), put);
        (!pages.is_empty()).then(|| change.command())
    }

    /// The members that should have each slot; `None` if there are none.
    fn planned(
        &self,
        records: &GroupRecords,
        members: &BTreeSet<StoreId>,
    ) -> Option<Vec<BTreeSet<StoreId>>> {
        if members.is_empty() {
            return None;
        }
        let (open, needed) = (open_members(records, members), row_length(records, members));
        if open.len() < needed {
            return Some(vec![self.best_available(records, members); self.rows.len()]);
        }
        let row = |(slot, row): (usize, &Slot)| {
            let mut nodes = Vec::from_iter(row.holders.iter().map(|store| NodeId(store.0)));
            // The planner keeps the start of a long row. If that always had the lowest ids, their chunks would have to move.
            if nodes.len() > records.places().copies().count() {
                nodes.rotate_left(slot % row.holders.len());
            }
            nodes
        };
        let rows: Vec<Vec<NodeId>> = self.rows.iter().enumerate().map(row).collect();
        let old = synod_placement::SlotTable::from_rows(&rows);
        let new = synod_placement::plan(&old, &records.nodes(&open), needed);
        let members = |slot| new.nodes_of(slot).map(|node| StoreId(node.0)).collect();
        Some((0..self.rows.len()).map(members).collect())
    }

    /// The holders of every row while too few members are open. Writers and leaving members need full rows, so the others fill
    /// them up: those that are away last, and first those that have most already.
    fn best_available(
        &self,
        records: &GroupRecords,
        members: &BTreeSet<StoreId>,
    ) -> BTreeSet<StoreId> {
        let places = records.places();
        let held = |store| self.rows.iter().filter(|row| row.holders.contains(&store)).count();
        let mut ranked = Vec::from_iter(members.iter().copied());
        ranked.sort_by_cached_key(|it| {
            (!places.is_open(*it), places.is_away(*it), Reverse(held(*it)))
        });
        ranked.into_iter().take(row_length(records, members)).collect()
    }
}

fn row_length(records: &GroupRecords, members: &BTreeSet<StoreId>) -> usize {
    records.places().copies().among(members.len())
}

fn open_members(records: &GroupRecords, members: &BTreeSet<StoreId>) -> Vec<StoreId> {
    members.iter().copied().filter(|store| records.places().is_open(*store)).collect()
}

fn key(page: usize) -> Bytes {
    Bytes::from(format!("{PREFIX}{page:02x}"))
}

fn encode_page(rows: &[Slot]) -> Bytes {
    let mut out = Writer::new();
    out.u8(VERSION);
    for row in rows {
        for stores in [&row.holders, &BTreeSet::new(), &BTreeSet::new()] {
            write_stores(&mut out, stores);
        }
    }
    out.into_bytes()
}

fn decode_page(bytes: Bytes) -> Result<Vec<Slot>, DecodeError> {
    let mut fields = Fields::new(bytes);
    match fields.u8()? {
        VERSION => {}
        other => return Err(DecodeError::UnknownTag("version of the slot table", other.into())),
    }
    (0..PAGE_ROWS).map(|_| decode_row(&mut fields)).collect()
}

/// Older releases move a row in two steps, and name its targets in between. A cluster with such a member has no chunks, so
/// the row counts as moved.
fn decode_row(fields: &mut Fields) -> Result<Slot, DecodeError> {
    let (holders, targets) = (read_stores(fields)?, read_stores(fields)?);
    let _complete = read_stores(fields)?;
    Ok(Slot { holders: if targets.is_empty() { holders } else { targets } })
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::records::tests::{Meta, members};
    use crate::{Copies, set_away, set_draining};
    use proptest::prelude::*;

    fn table(meta: &Meta) -> SlotTable {
        SlotTable::read(&meta.reader()).unwrap().unwrap()
    }

    fn records(meta: &Meta) -> GroupRecords {
        GroupRecords::read(&meta.reader()).unwrap()
    }

    /// Enough for the rules, and planned quickly.
    const FEW: usize = 256;

    fn created(count: u64) -> Meta {
        let mut meta = Meta::new();
        assert_eq!(SlotTable::read(&meta.reader()), Ok(None));
        let create = SlotTable::create(&records(&meta), &members(count), FEW).unwrap();
        assert!(meta.apply(&create) && !meta.apply(&create), "there is one table");
        meta
    }

    fn held(meta: &Meta, store: u64) -> usize {
        table(meta).rows.iter().filter(|row| row.holders.contains(&StoreId(store))).count()
    }

    /// Applies a change, and returns the slots that it has moved.
    fn moved_by(meta: &mut Meta, change: &Command) -> Vec<usize> {
        let before = table(meta);
        assert!(meta.apply(change) && !meta.apply(change), "the rows have changed since");
        let after = table(meta);
        (0..FEW).filter(|slot| before.slot(*slot) != after.slot(*slot)).collect()
    }

    /// Lets slots move until there is nothing left to do.
    fn settle(meta: &mut Meta, members: &BTreeSet<StoreId>) {
        while let Some(moves) = table(meta).next_moves(&records(meta), members) {
            assert!(moved_by(meta, &moves).len() <= SLOTS_MOVING_MAX);
        }
    }

    fn repair(meta: &mut Meta, members: &BTreeSet<StoreId>) -> Vec<usize> {
        let repairs = table(meta).next_repairs(&records(meta), members).unwrap();
        let moved = moved_by(meta, &repairs);
        assert_eq!(table(meta).next_repairs(&records(meta), members), None, "one step suffices");
        moved
    }

    #[test]
    fn slots_follow_the_members() {
        let mut meta = created(3);
        assert!((1..=3).all(|store| held(&meta, store) == FEW));
        settle(&mut meta, &members(4));
        assert!((1..=4).all(|store| held(&meta, store) == FEW * 3 / 4));
        assert!(meta.apply(&set_draining(StoreId(2), true)));
        assert_eq!(table(&meta).next_repairs(&records(&meta), &members(4)), None);
        settle(&mut meta, &members(4));
        assert_eq!(held(&meta, 2), 0);
        assert!(meta.apply(&set_away(StoreId(3), true)));
        assert_eq!(table(&meta).next_moves(&records(&meta), &members(4)), None, "too few are left");
    }

    #[test]
    fn new_members_can_get_their_share_in_one_step() {
        let mut meta = created(3);
        let include = |meta: &Meta| table(meta).include_new_members(&records(meta), &members(5));
        let change = include(&meta).unwrap();
        moved_by(&mut meta, &change);
        assert!((1..=5).all(|store| held(&meta, store).abs_diff(FEW * 3 / 5) <= 1));
        assert_eq!(include(&meta), None);
    }

    #[test]
    fn only_slots_that_lack_a_holder_are_repaired_and_all_at_once() {
        let mut meta = created(2);
        assert_eq!(repair(&mut meta, &members(4)).len(), FEW, "there were too few members");
        assert!(meta.apply(&set_away(StoreId(3), true)));
        let before = table(&meta);
        let lacking = (0..FEW).filter(|slot| before.slot(*slot).holders.contains(&StoreId(3)));
        assert_eq!(repair(&mut meta, &members(5)), lacking.collect::<Vec<_>>());
        assert_eq!(held(&meta, 3), 0);
    }

    #[test]
    fn rows_follow_a_cluster_that_shrinks_to_one_member_and_grows_again() {
        let mut meta = created(5);
        for stores in [&[2][..], &[2, 6], &[2, 6, 7]] {
            let holders: BTreeSet<StoreId> = stores.iter().copied().map(StoreId).collect();
            repair(&mut meta, &holders);
            assert!(table(&meta).rows.iter().all(|row| row.holders == holders), "{stores:?}");
        }
    }

    #[test]
    fn rows_follow_the_copies_and_few_chunks_move_in_vain() {
        for count in 5..=9 {
            let mut meta = created(count);
            for (copies, added) in [(Copies::Five, 2 * FEW), (Copies::Three, 0)] {
                let before = table(&meta).rows;
                assert!(meta.apply(&copies.command()));
                repair(&mut meta, &members(count));
                let (after, share) = (table(&meta).rows, FEW * copies.count() / count as usize);
                assert!(after.iter().all(|row| row.holders.len() == copies.count()));
                assert!((1..=count).all(|store| held(&meta, store).abs_diff(share) <= 1));
                let new =
                    after.iter().zip(&before).flat_map(|(new, old)| &new.holders - &old.holders);
                assert!(new.count() <= added + FEW / 8, "{count} members, {copies:?}");
            }
        }
    }

    #[test]
    fn members_that_drain_fill_the_rows_if_too_few_others_are_open() {
        let mut meta = created(5);
        for store in [3, 4] {
            assert!(meta.apply(&set_draining(StoreId(store), true)));
        }
        assert!(meta.apply(&set_away(StoreId(3), true)));
        repair(&mut meta, &members(4));
        assert_eq!([1, 2, 3, 4, 5].map(|store| held(&meta, store)), [FEW, FEW, 0, FEW, 0]);

        let mut new = Meta::new();
        assert!(new.apply(&set_draining(StoreId(3), true)));
        assert!(new.apply(&SlotTable::create(&records(&new), &members(3), FEW).unwrap()));
        assert_eq!(held(&new, 3), FEW);
    }

    /// The bytes of the format's description.
    #[test]
    fn a_page_keeps_its_format() {
        let rows = vec![Slot { holders: members(1) }; PAGE_ROWS];
        let row = b"\x01\x01\0\0\0\0\0\0\0\0\0";
        assert_eq!(encode_page(&rows), [vec![VERSION], row.repeat(PAGE_ROWS)].concat());
        assert_eq!(decode_page(encode_page(&rows)), Ok(rows));
        assert_eq!(key(63), "slots/3f");
    }

    #[test]
    fn a_row_between_the_two_steps_of_an_older_release_counts_as_moved() {
        let from_2_to_1 = b"\x01\x02\0\0\0\0\0\0\0\x01\x01\0\0\0\0\0\0\0\0";
        let page = [vec![VERSION], from_2_to_1.repeat(PAGE_ROWS)].concat();
        assert_eq!(decode_page(page.into()), Ok(vec![Slot { holders: members(1) }; PAGE_ROWS]));
    }

    proptest! {
        #[test]
        fn arbitrary_bytes_never_panic(raw: Vec<u8>) {
            let _ = decode_page(Bytes::from(raw));
        }
    }
}
