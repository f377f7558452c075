//! What group 0 knows of the members' stores of chunks. `docs/format/groups.md` has the bytes.
//!
//! # Invariants
//! - A member writes its [`StoreNote`] before it accepts its first chunk. One without a note has nothing to hand over.
//! - A member accepts no chunk while its note has a [`HandOver`].
//! - A member that can be reached is removed only if it has no note, or has handed everything over according to the rows and
//!   members of the moment of its removal.

use crate::SlotTable;
use crate::record::{read_stores, write_stores};
use crate::records::{PutIfUnchanged, damaged};
use bytes::Bytes;
use std::collections::BTreeSet;
use synod_codec::{DecodeError, Reader as Fields, Writer};
use synod_consensus::StoreId;
use synod_mvcc::{Command, KeyRange, KeyValue, Range, ReadError, Reader, Revision};

/// The prefixes of keys, which a store id follows as 16 hexadecimal digits.
const NOTES: &str = "chunks/";
const LEAVING: &str = "leaving/";

/// The format version of a note. Later releases may append fields.
const VERSION: u8 = 1;

/// What a member says of its store. Only that member writes it.
#[derive(Clone, PartialEq, Eq, Debug, Default)]
pub struct StoreNote {
    /// The [newest change](crate::SlotTable::newest_version) of the slot table for which it has fetched every chunk that
    /// it could get.
    pub fetched_rows: Revision,
    /// Set while the member is asked to leave.
    pub hand_over: Option<HandOver>,
}

/// How much of a leaving member's chunks the other members have.
#[derive(Clone, PartialEq, Eq, Debug, Default)]
pub struct HandOver {
    /// The number of its chunks that too few others have confirmed. It may leave with none.
    pub unconfirmed: u64,
    /// The newest change of the slot table that it went by.
    pub rows: Revision,
    /// The members that it went by: those with a name, itself included.
    pub members: BTreeSet<StoreId>,
}

impl StoreNote {
    /// The key of a member's note.
    #[must_use]
    pub fn key(store: StoreId) -> Bytes {
        Bytes::from(format!("{NOTES}{:016x}", store.0))
    }

    /// A member's note as of `meta`, a state of group 0, with the revision that wrote it.
    ///
    /// # Errors
    /// The note is damaged, or the state cannot be read.
    pub fn read(meta: &Reader, store: StoreId) -> Result<Option<(Self, Revision)>, ReadError> {
        let Some(found) = find(meta, Self::key(store))? else { return Ok(None) };
        let note = Self::decode(found.value.clone()).map_err(|error| damaged(&found, &error))?;
        Ok(Some((note, found.mod_revision)))
    }

    /// The command that writes this note, unless another one was written after `seen`.
    #[must_use]
    pub fn write(&self, store: StoreId, seen: Revision) -> Command {
        let same = KeyRange::single(Self::key(store));
        PutIfUnchanged::default()
            .only_if_unchanged(same, seen)
            .and_put(Self::key(store), self.encode())
            .command()
    }

    fn encode(&self) -> Bytes {
        let mut out = Writer::new();
        out.u8(VERSION).signed(self.fetched_rows.0).bool(self.hand_over.is_some());
        if let Some(HandOver { unconfirmed, rows, members }) = &self.hand_over {
            out.varint(*unconfirmed).signed(rows.0);
            write_stores(&mut out, members);
        }
        out.into_bytes()
    }

    fn decode(bytes: Bytes) -> Result<Self, DecodeError> {
        let mut fields = Fields::new(bytes);
        match fields.u8()? {
            VERSION => {}
            other => {
                return Err(DecodeError::UnknownTag("version of a store's note", other.into()));
            }
        }
        let fetched_rows = Revision(fields.signed()?);
        if !fields.bool()? {
            return Ok(Self { fetched_rows, hand_over: None });
        }
        let (unconfirmed, rows) = (fields.varint()?, Revision(fields.signed()?));
        let hand_over = HandOver { unconfirmed, rows, members: read_stores(&mut fields)? };
        Ok(Self { fetched_rows, hand_over: Some(hand_over) })
    }
}

/// The key that asks a member to hand over its chunks.
#[must_use]
pub fn leaving_key(store: StoreId) -> Bytes {
    Bytes::from(format!("{LEAVING}{:016x}", store.0))
}

/// The revision of the last request that a member hand over its chunks; `None` if it is not asked to.
///
/// # Errors
/// The state cannot be read.
pub fn asked_to_leave(meta: &Reader, store: StoreId) -> Result<Option<Revision>, ReadError> {
    Ok(find(meta, leaving_key(store))?.map(|found| found.mod_revision))
}

/// The command that asks a member to hand over its chunks, or renews the request.
#[must_use]
pub fn ask_to_leave(store: StoreId) -> Command {
    PutIfUnchanged::default().and_put(leaving_key(store), Bytes::new()).command()
}

/// The command that withdraws the request, unless it was renewed after `seen`.
#[must_use]
pub fn stay(store: StoreId, seen: Revision) -> Command {
    let same = KeyRange::single(leaving_key(store));
    PutIfUnchanged::default().only_if_unchanged(same, seen).and_delete(leaving_key(store)).command()
}

/// Whether each of `members` has fetched the chunks of its rows in `table`, or has no chunks.
///
/// # Errors
/// A note is damaged, or the state cannot be read.
pub fn have_fetched(
    meta: &Reader,
    table: &SlotTable,
    members: &BTreeSet<StoreId>,
) -> Result<bool, ReadError> {
    for store in members {
        let note = StoreNote::read(meta, *store)?;
        if note.is_some_and(|(note, _)| note.fetched_rows < table.newest_version()) {
            return Ok(false);
        }
    }
    Ok(true)
}

/// Whether a member may be removed, as far as its chunks are concerned.
#[derive(Clone, PartialEq, Eq, Debug)]
pub enum Leaving {
    /// It may, by this change, which holds only while its note and the slot table stay as they are. The caller adds the same
    /// condition for the members.
    Allowed(PutIfUnchanged),
    /// It has not compared its chunks according to the present rows and members yet.
    Comparing,
    /// Too few others have confirmed this many of its chunks.
    Unconfirmed(u64),
}

impl Leaving {
    /// Decides as of `meta`, a state of group 0, in which `members` are those with a name.
    ///
    /// # Errors
    /// A record is damaged, or the state cannot be read.
    pub fn of(
        meta: &Reader,
        store: StoreId,
        members: &BTreeSet<StoreId>,
    ) -> Result<Self, ReadError> {
        let same_note = |written| {
            let change = forget_store(PutIfUnchanged::default(), store);
            change.only_if_unchanged(KeyRange::single(StoreNote::key(store)), written)
        };
        let Some((note, written)) = StoreNote::read(meta, store)? else {
            return Ok(Self::Allowed(same_note(Revision(0))));
        };
        let rows = SlotTable::read_version(meta)?.unwrap_or(Revision(0));
        Ok(match note.hand_over.filter(|it| it.rows == rows && it.members == *members) {
            None => Self::Comparing,
            Some(HandOver { unconfirmed: 0, .. }) => {
                Self::Allowed(same_note(written).only_if_unchanged(SlotTable::pages(), rows))
            }
            Some(HandOver { unconfirmed, .. }) => Self::Unconfirmed(unconfirmed),
        })
    }
}

/// The keys of a member's note and of the request that it leave, which its removal deletes.
#[must_use]
pub fn store_keys(store: StoreId) -> [Bytes; 2] {
    [StoreNote::key(store), leaving_key(store)]
}

/// Adds the deletion of [`store_keys`] to the removal of a member.
#[must_use]
pub fn forget_store(removal: PutIfUnchanged, store: StoreId) -> PutIfUnchanged {
    store_keys(store).into_iter().fold(removal, PutIfUnchanged::and_delete)
}

/// Whether any member has ever accepted a chunk, and was not removed since.
///
/// # Errors
/// The state cannot be read.
pub fn has_store_notes(meta: &Reader) -> Result<bool, ReadError> {
    Ok(!meta.range(&Range::of(KeyRange::prefix(NOTES)))?.keys.is_empty())
}

fn find(meta: &Reader, key: Bytes) -> Result<Option<KeyValue>, ReadError> {
    Ok(meta.range(&Range::of(KeyRange::single(key)))?.keys.pop())
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::GroupRecords;
    use crate::records::tests::{Meta, members};

    const STORE: StoreId = StoreId(2);

    #[test]
    fn a_late_note_does_not_replace_a_newer_one() {
        let mut meta = Meta::new();
        let hand_over = HandOver { unconfirmed: 0, rows: Revision(5), members: members(3) };
        let late = StoreNote { fetched_rows: Revision(5), hand_over: Some(hand_over) };
        assert!(meta.apply(&StoreNote::default().write(STORE, Revision(0))));
        assert!(!meta.apply(&late.write(STORE, Revision(0))));
        let (_, seen) = StoreNote::read(&meta.reader(), STORE).unwrap().unwrap();
        assert!(meta.apply(&late.write(STORE, seen)));
        assert_eq!(StoreNote::read(&meta.reader(), STORE).unwrap().unwrap().0, late);
    }

    #[test]
    fn a_renewed_request_to_leave_is_not_withdrawn() {
        let mut meta = Meta::new();
        meta.apply(&ask_to_leave(STORE));
        let seen = asked_to_leave(&meta.reader(), STORE).unwrap().unwrap();
        meta.apply(&ask_to_leave(STORE));
        assert!(!meta.apply(&stay(STORE, seen)));
        assert!(meta.apply(&stay(STORE, seen.next())));
        assert_eq!(asked_to_leave(&meta.reader(), STORE), Ok(None));
    }

    fn table(meta: &Meta) -> SlotTable {
        SlotTable::read(&meta.reader()).unwrap().unwrap()
    }

    /// Three members, and their table.
    fn cluster() -> Meta {
        let mut meta = Meta::new();
        assert!(meta.apply(&SlotTable::create(&GroupRecords::default(), &members(3), 64).unwrap()));
        meta
    }

    fn move_rows(meta: &mut Meta) {
        assert!(
            meta.apply(&table(meta).next_moves(&GroupRecords::default(), &members(4)).unwrap())
        );
    }

    /// Writes a note that is up to date.
    fn note(meta: &mut Meta, unconfirmed: Option<u64>) {
        let rows = table(meta).newest_version();
        let hand_over =
            unconfirmed.map(|unconfirmed| HandOver { unconfirmed, rows, members: members(3) });
        let seen = meta.reader().revision();
        assert!(meta.apply(&StoreNote { fetched_rows: rows, hand_over }.write(STORE, seen)));
    }

    fn leaving(meta: &Meta, count: u64) -> Leaving {
        Leaving::of(&meta.reader(), STORE, &members(count)).unwrap()
    }

    fn removal(meta: &Meta) -> Command {
        match leaving(meta, 3) {
            Leaving::Allowed(removal) => removal.command(),
            other => panic!("{other:?}"),
        }
    }

    #[test]
    fn only_members_with_a_note_have_to_fetch() {
        let mut meta = cluster();
        let fetched = |meta: &Meta, count| {
            have_fetched(&meta.reader(), &table(meta), &members(count)).unwrap()
        };
        assert!(fetched(&meta, 3));
        note(&mut meta, None);
        assert!(fetched(&meta, 3));
        move_rows(&mut meta);
        assert!(!fetched(&meta, 3) && fetched(&meta, 1));
        note(&mut meta, None);
        assert!(fetched(&meta, 3));
    }

    #[test]
    fn a_hand_over_counts_only_for_the_present_rows_and_members() {
        let mut meta = cluster();
        note(&mut meta, None);
        assert_eq!(leaving(&meta, 3), Leaving::Comparing);
        note(&mut meta, Some(7));
        assert_eq!(leaving(&meta, 3), Leaving::Unconfirmed(7));
        note(&mut meta, Some(0));
        assert!(matches!(leaving(&meta, 3), Leaving::Allowed(_)));
        assert_eq!(
            [leaving(&meta, 2), leaving(&meta, 4)],
            [Leaving::Comparing, Leaving::Comparing]
        );
        move_rows(&mut meta);
        assert_eq!(leaving(&meta, 3), Leaving::Comparing);
    }

    #[test]
    fn a_removal_holds_only_while_note_and_rows_are_unchanged() {
        let mut meta = cluster();
        let without_note = removal(&meta);
        note(&mut meta, Some(0));
        assert!(!meta.apply(&without_note), "it has got its first chunk");
        let withdrawn = removal(&meta);
        note(&mut meta, None);
        assert!(!meta.apply(&withdrawn), "it accepts chunks again");
        note(&mut meta, Some(0));
        let old_rows = removal(&meta);
        move_rows(&mut meta);
        assert!(!meta.apply(&old_rows));
        note(&mut meta, Some(0));
        meta.apply(&ask_to_leave(STORE));
        assert_eq!(has_store_notes(&meta.reader()), Ok(true));
        assert!(meta.apply(&removal(&meta)));
        assert_eq!(has_store_notes(&meta.reader()), Ok(false));
        assert_eq!(asked_to_leave(&meta.reader(), STORE), Ok(None));
    }

    #[test]
    fn a_note_keeps_its_format() {
        let hand_over = HandOver { unconfirmed: 7, rows: Revision(5), members: members(1) };
        let note = StoreNote { fetched_rows: Revision(3), hand_over: Some(hand_over) };
        assert_eq!(note.encode(), b"\x01\x06\x01\x07\x0a\x01\x01\0\0\0\0\0\0\0".as_slice());
    }
}
