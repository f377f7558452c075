//! The table that says which members have which files: the chunks of a file belong to slots, and each row of the table names
//! the members that have a slot. `docs/format/groups.md` has its bytes.
//!
//! # Invariants
//! - Readers use the *holders* of a slot. While a slot moves, it has *targets*, too, and writers send chunks to both.
//! - The targets become the holders only when all of them have everything. So no copy is given up before there is another one.
//! - A change of a row has no effect if the row was changed since it was read.

use crate::record::{read_stores, write_stores};
use crate::records::{PutIfUnchanged, damaged};
use crate::{GroupRecords, REPLICAS};
use bytes::Bytes;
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

/// How many slots move at a time: few enough that most of what the members' disks do is for clients.
pub const SLOTS_MOVING_MAX: usize = SLOTS / 64;

/// Which members have a slot.
#[derive(Clone, PartialEq, Eq, Debug, Default)]
pub struct Slot {
    /// Those that have everything.
    pub holders: BTreeSet<StoreId>,
    /// Those that should have it; none if the slot does not move.
    pub targets: BTreeSet<StoreId>,
    /// The targets that have everything already.
    pub complete: BTreeSet<StoreId>,
}

impl Slot {
    /// Those that must get new chunks.
    pub fn writers_send_to(&self) -> impl Iterator<Item = StoreId> {
        self.holders.union(&self.targets).copied()
    }

    /// Where the slot is, or is going.
    fn destination(&self) -> &BTreeSet<StoreId> {
        if self.targets.is_empty() { &self.holders } else { &self.targets }
    }

    /// The row once the slot should be on other members.
    fn moved_to(&self, targets: BTreeSet<StoreId>) -> Self {
        if targets == self.holders {
            return Self { targets: BTreeSet::new(), complete: BTreeSet::new(), ..self.clone() };
        }
        // A holder has everything.
        let complete =
            targets.intersection(&self.holders).chain(targets.intersection(&self.complete));
        let complete = complete.copied().collect();
        Self { holders: self.holders.clone(), targets, complete }
    }
}

/// See the module's documentation.
#[derive(Clone, PartialEq, Eq, Debug)]
pub struct SlotTable {
    rows: Vec<Slot>,
    /// The revision that wrote each page.
    written: Vec<Revision>,
}

impl SlotTable {
    /// The table as of `meta`, a state of group 0; `None` if there is none yet.
    ///
    /// # Errors
    /// A page is damaged or missing, or the state cannot be read.
    pub fn read(meta: &Reader) -> Result<Option<Self>, ReadError> {
        let found = meta.range(&Range::of(KeyRange::prefix(PREFIX)))?.keys;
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

    /// The command that creates a table of so many slots, unless there is one; `None` if too few members can have them.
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
        let rows: Vec<Slot> = rows.map(|holders| Slot { holders, ..Slot::default() }).collect();
        let none =
            PutIfUnchanged::default().only_if_unchanged(KeyRange::prefix(PREFIX), Revision(0));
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

    /// The slots that are on their way.
    pub fn moving(&self) -> impl Iterator<Item = (usize, &Slot)> {
        self.rows.iter().enumerate().filter(|(_, row)| !row.targets.is_empty())
    }

    /// The command that lets slots begin to move to where they should be; `None` if enough are on their way, or nothing is left
    /// to do.
    #[must_use]
    pub fn next_moves(
        &self,
        records: &GroupRecords,
        members: &BTreeSet<StoreId>,
    ) -> Option<Command> {
        self.next(records, members, &|_| true)
    }

    /// Like [`Self::next_moves`], but only for slots that lack a copy, because a member is gone or away, or there were too few.
    #[must_use]
    pub fn next_repairs(
        &self,
        records: &GroupRecords,
        members: &BTreeSet<StoreId>,
    ) -> Option<Command> {
        let is_there = |it: &&StoreId| members.contains(it) && !records.places().is_away(**it);
        let needed = REPLICAS.min(members.len());
        let lacks = |row: &Slot| row.destination().iter().filter(is_there).count() < needed;
        // A plan takes longer than a look at every row.
        if !self.rows.iter().any(lacks) {
            return None;
        }
        self.next(records, members, &lacks)
    }

    fn next(
        &self,
        records: &GroupRecords,
        members: &BTreeSet<StoreId>,
        may_move: &impl Fn(&Slot) -> bool,
    ) -> Option<Command> {
        let planned = self.planned(records, members)?;
        let moving = self.moving().count();
        let wrong = |(_, (row, planned)): &(usize, (&Slot, BTreeSet<StoreId>))| {
            row.destination() != planned && may_move(row)
        };
        let changes = self.rows.iter().zip(planned).enumerate().filter(wrong);
        // Those that move already may get other targets.
        let (again, new): (Vec<_>, Vec<_>) =
            changes.partition(|(_, (row, _))| !row.targets.is_empty());
        let new = new.into_iter().take(SLOTS_MOVING_MAX.saturating_sub(moving));
        let moved = |(slot, (row, planned)): (usize, (&Slot, _))| (slot, row.moved_to(planned));
        self.change(again.into_iter().chain(new).map(moved).collect())
    }

    /// The command that notes that `store` has everything of a slot that moves to it; `None` if it does not.
    #[must_use]
    pub fn complete(&self, slot: usize, store: StoreId) -> Option<Command> {
        let mut row = self.rows.get(slot)?.clone();
        if !row.targets.contains(&store) || !row.complete.insert(store) {
            return None;
        }
        self.change(BTreeMap::from([(slot, row.arrived())]))
    }

    /// The command that lets all slots arrive that are on their way, because no member has any chunk.
    #[must_use]
    pub fn complete_without_chunks(&self) -> Option<Command> {
        let arrived = |(slot, row): (usize, &Slot)| {
            (slot, Slot { complete: row.targets.clone(), ..row.clone() }.arrived())
        };
        self.change(self.moving().map(arrived).collect())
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

    /// The members that should have each slot; `None` if too few can.
    fn planned(
        &self,
        records: &GroupRecords,
        members: &BTreeSet<StoreId>,
    ) -> Option<Vec<BTreeSet<StoreId>>> {
        let open: Vec<StoreId> =
            members.iter().copied().filter(|store| records.places().is_open(*store)).collect();
        let needed = REPLICAS.min(members.len());
        if open.len() < needed || open.is_empty() {
            return None;
        }
        let row = |row: &Slot| row.destination().iter().map(|store| NodeId(store.0)).collect();
        let rows: Vec<Vec<NodeId>> = self.rows.iter().map(row).collect();
        let old = synod_placement::SlotTable::from_rows(&rows);
        let new = synod_placement::plan(&old, &records.nodes(&open), needed);
        let members = |slot| new.nodes_of(slot).map(|node| StoreId(node.0)).collect();
        Some((0..self.rows.len()).map(members).collect())
    }
}

impl Slot {
    /// The row, in which the targets are the holders if all of them have everything.
    fn arrived(self) -> Self {
        if self.complete.is_superset(&self.targets) {
            return Self { holders: self.targets, ..Self::default() };
        }
        self
    }
}

fn key(page: usize) -> Bytes {
    Bytes::from(format!("{PREFIX}{page:02x}"))
}

fn encode_page(rows: &[Slot]) -> Bytes {
    let mut out = Writer::new();
    out.u8(VERSION);
    for row in rows {
        for stores in [&row.holders, &row.targets, &row.complete] {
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
    let mut stores = || read_stores(&mut fields);
    let mut row = || Ok(Slot { holders: stores()?, targets: stores()?, complete: stores()? });
    (0..PAGE_ROWS).map(|_| row()).collect()
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::records::tests::{Meta, members};
    use crate::{set_away, set_draining};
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

    /// Lets slots move until there is nothing left to do.
    fn settle(meta: &mut Meta, members: &BTreeSet<StoreId>) {
        while let Some(moves) = table(meta).next_moves(&records(meta), members) {
            assert!(meta.apply(&moves));
            assert!(table(meta).moving().count() <= SLOTS_MOVING_MAX);
            assert!(meta.apply(&table(meta).complete_without_chunks().unwrap()));
        }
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
    fn only_slots_that_lack_a_copy_are_repaired() {
        let mut meta = created(2);
        let row = |meta: &Meta, slot| table(meta).slot(slot).destination().clone();
        let first = table(&meta).next_repairs(&records(&meta), &members(4)).unwrap();
        assert!(meta.apply(&first), "there were too few members");
        settle(&mut meta, &members(4));
        assert!(meta.apply(&set_away(StoreId(3), true)));
        let before = table(&meta);
        let repair = table(&meta).next_repairs(&records(&meta), &members(5)).unwrap();
        assert!(meta.apply(&repair));
        for slot in 0..FEW {
            let (old, new) = (before.slot(slot).destination().clone(), row(&meta, slot));
            assert!(old == new || old.contains(&StoreId(3)), "{old:?} became {new:?}");
            assert!(old == new || !new.contains(&StoreId(3)));
        }
        assert!(table(&meta).moving().count() > 0);
    }

    #[test]
    fn a_slot_stays_until_every_target_has_everything() {
        let mut meta = created(3);
        let moves = table(&meta).next_moves(&records(&meta), &members(6)).unwrap();
        assert!(meta.apply(&moves));
        let (slot, row) =
            table(&meta).moving().map(|(slot, row)| (slot, row.clone())).next().unwrap();
        let new: Vec<StoreId> = row.targets.difference(&row.holders).copied().collect();
        for store in &new {
            assert_eq!(table(&meta).slot(slot).holders, members(3));
            let complete = table(&meta).complete(slot, *store).unwrap();
            assert!(meta.apply(&complete) && !meta.apply(&complete));
        }
        assert_eq!(table(&meta).slot(slot).holders, row.targets);
        assert_eq!(table(&meta).complete(slot, new[0]), None);
    }

    /// The bytes of the format's description.
    #[test]
    fn a_page_keeps_its_format() {
        let row = Slot { holders: members(1), targets: members(1), complete: BTreeSet::new() };
        let bytes = encode_page(&vec![row.clone(); PAGE_ROWS]);
        assert_eq!(&bytes[..20], b"\x01\x01\x01\0\0\0\0\0\0\0\x01\x01\0\0\0\0\0\0\0\0");
        assert_eq!(decode_page(bytes), Ok(vec![row; PAGE_ROWS]));
        assert_eq!(key(63), "slots/3f");
    }

    proptest! {
        #[test]
        fn arbitrary_bytes_never_panic(raw: Vec<u8>) {
            let _ = decode_page(Bytes::from(raw));
        }
    }
}
