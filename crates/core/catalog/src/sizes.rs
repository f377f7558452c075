//! How much data each group has, roughly, for members that do not host it. Its leader notes that in group 0, under
//! `size/GROUP`. `docs/format/groups.md` has the bytes.

use crate::records::{PutIfUnchanged, damaged};
use bytes::Bytes;
use std::collections::BTreeMap;
use synod_codec::{Reader as Fields, Writer};
use synod_consensus::GroupId;
use synod_mvcc::{Command, KeyRange, KeyValue, Range, ReadError, Reader};

/// The prefix of a record's key, which the group's id follows.
const PREFIX: &str = "size/";

/// Smaller differences are not noted, in bytes: they move in a moment.
const NOTED_BYTES_MIN: u64 = 1 << 20;

/// The noted size of each group in bytes, as of `meta`, a state of group 0.
///
/// # Errors
/// A record is damaged, or the state cannot be read.
pub fn group_sizes(meta: &Reader) -> Result<BTreeMap<GroupId, u64>, ReadError> {
    let found = meta.range(&Range::of(KeyRange::prefix(PREFIX)))?.keys;
    let size = |found: KeyValue| {
        let digits = std::str::from_utf8(&found.key[PREFIX.len()..]).unwrap_or_default();
        let group = u64::from_str_radix(digits, 16).map_err(|error| damaged(&found, &error))?;
        let size = Fields::new(found.value.clone()).varint();
        Ok((GroupId(group), size.map_err(|error| damaged(&found, &error))?))
    };
    found.into_iter().map(size).collect()
}

/// The noted size of one group.
///
/// # Errors
/// See [`group_sizes`].
pub fn group_size(meta: &Reader, group: GroupId) -> Result<u64, ReadError> {
    let found = meta.range(&Range::of(KeyRange::single(key(group))))?.keys;
    let size = found.first().map(|found| {
        Fields::new(found.value.clone()).varint().map_err(|error| damaged(found, &error))
    });
    size.transpose().map(Option::unwrap_or_default)
}

pub(crate) fn key(group: GroupId) -> Bytes {
    Bytes::from(format!("{PREFIX}{:016x}", group.0))
}

/// The command that notes the size of a group; `None` if `noted` is close enough. So a group that grows without end is noted
/// ever more rarely.
#[must_use]
pub fn note_size(group: GroupId, noted: u64, bytes: u64) -> Option<Command> {
    if bytes.abs_diff(noted) <= NOTED_BYTES_MIN + noted / 4 {
        return None;
    }
    let mut value = Writer::new();
    value.varint(bytes);
    Some(PutIfUnchanged::default().and_put(key(group), value.into_bytes()).command())
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::records::tests::Meta;

    #[test]
    fn a_size_is_noted_when_it_has_changed_much() {
        let mut meta = Meta::new();
        let (group, mut notes) = (GroupId(17), 0);
        for bytes in (0..=100u64).map(|it| it << 24) {
            let noted = group_size(&meta.reader(), group).unwrap();
            assert_eq!(
                group_sizes(&meta.reader()).unwrap().get(&group).copied(),
                Some(noted).filter(|_| notes > 0)
            );
            if let Some(note) = note_size(group, noted, bytes) {
                assert!(meta.apply(&note));
                notes += 1;
            }
        }
        assert!((5..30).contains(&notes), "{notes}");
        let noted = group_sizes(&meta.reader()).unwrap()[&group];
        assert!(noted.abs_diff(100 << 24) <= 30 << 24);
        assert!(note_size(group, noted, 0).is_some());
    }
}
