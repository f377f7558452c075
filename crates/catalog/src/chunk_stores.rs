//! What group 0 knows of the members' stores of chunks. `docs/format/groups.md` has the bytes.
//!
//! # Invariants
//! - A member writes its [`StoreNote`] before it accepts its first chunk. One without a note has nothing to hand over.
//! - A member accepts no chunk while its note has a [`HandOver`].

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

fn find(meta: &Reader, key: Bytes) -> Result<Option<KeyValue>, ReadError> {
    Ok(meta.range(&Range::of(KeyRange::single(key)))?.keys.pop())
}

#[cfg(test)]
mod tests {
    use super::*;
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

    #[test]
    fn a_note_keeps_its_format() {
        let hand_over = HandOver { unconfirmed: 7, rows: Revision(5), members: members(1) };
        let note = StoreNote { fetched_rows: Revision(3), hand_over: Some(hand_over) };
        assert_eq!(note.encode(), b"\x01\x06\x01\x07\x0a\x01\x01\0\0\0\0\0\0\0".as_slice());
    }
}
