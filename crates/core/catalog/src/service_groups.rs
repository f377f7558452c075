//! The groups of Synod's own services. Group 0 names the group of each.

use crate::records::damaged;
use crate::{
    GroupRecord, GroupRecords, GroupState, NewGroup, NoNewGroup, PutIfUnchanged, Replicas,
};
use bytes::Bytes;
use std::collections::BTreeSet;
use synod_codec::{DecodeError, Reader as Fields, Writer};
use synod_consensus::{GroupId, StoreId};
use synod_mvcc::{Command, KeyRange, KeyValue, Range, ReadError, Reader, Revision};

/// The format version of a record. Later releases may append fields.
const RECORD_VERSION: u8 = 1;

/// A service with a group of its own, which has a replica on every member.
#[derive(Clone, Copy, PartialEq, Eq, Debug)]
pub enum Service {
    /// The metadata of files.
    Files,
    /// Sagas and the other transactions over services. The first one creates the group.
    Sagas,
    /// Topics, consumer groups and offsets. The first of Kafka's clients creates the group: see [`crate::StreamGroups`].
    Streams,
}

impl Service {
    /// All of them.
    pub const ALL: [Self; 3] = [Self::Files, Self::Sagas, Self::Streams];

    /// The key of the record that names the group.
    fn key(self) -> Bytes {
        match self {
            Self::Files => Bytes::from_static(b"service/files"),
            Self::Sagas => Bytes::from_static(b"service/sagas"),
            Self::Streams => Bytes::from_static(b"service/streams"),
        }
    }

    /// The service's group as of `meta`, a state of group 0; `None` if there is none yet.
    ///
    /// # Errors
    /// A record is damaged, or the state cannot be read.
    pub fn group(self, meta: &Reader) -> Result<Option<GroupId>, ReadError> {
        Ok(self.read(meta)?.0)
    }

    /// The same, with the revision that wrote the record.
    fn read(self, meta: &Reader) -> Result<(Option<GroupId>, Revision), ReadError> {
        let found = meta.range(&Range::of(KeyRange::single(self.key())))?.keys;
        let Some(found) = found.first() else { return Ok((None, Revision(0))) };
        let group = decode(found).map_err(|error| damaged(found, &error))?;
        let exists = GroupRecord::read(meta, group)?
            .is_some_and(|record| record.state != GroupState::Deleted);
        Ok((exists.then_some(group), found.mod_revision))
    }

    /// Decides on the service's group; `None` if there is one. `voting` counts the members that vote, and `reachable` are
    /// those of them that can be reached.
    ///
    /// # Errors
    /// The state cannot be read. See [`NoNewGroup`] for the inner error.
    pub fn create(
        self,
        meta: &Reader,
        voting: usize,
        reachable: &BTreeSet<StoreId>,
    ) -> Result<Option<Result<NewGroup, NoNewGroup>>, ReadError> {
        let (None, written) = self.read(meta)? else { return Ok(None) };
        let new = GroupRecords::read(meta)?.create(Replicas::Everywhere, voting, reachable);
        Ok(Some(new.map(|NewGroup { group, change }| {
            let change = change.only_if_unchanged(KeyRange::single(self.key()), written);
            NewGroup { group, change: change.and_put(self.key(), encode(group)) }
        })))
    }

    /// The command that records a group which `store` has restored from a backup, as the only member of a new cluster. `None` if
    /// the id is taken.
    ///
    /// # Errors
    /// The state cannot be read.
    pub fn restored_on(
        self,
        meta: &Reader,
        store: StoreId,
        group: GroupId,
    ) -> Result<Option<Command>, ReadError> {
        let change = restored(meta, group, GroupRecord::founding([store].into(), None))?;
        Ok(change.map(|change| change.and_put(self.key(), encode(group)).command()))
    }
}

/// Writes `record` as that of a running group; `None` if the id is taken.
pub(crate) fn restored(
    meta: &Reader,
    group: GroupId,
    record: GroupRecord,
) -> Result<Option<PutIfUnchanged>, ReadError> {
    let is_free = group >= GroupId::FIRST_CREATED && GroupRecord::read(meta, group)?.is_none();
    let record = GroupRecord { state: GroupState::Running, ..record };
    Ok(is_free.then(|| PutIfUnchanged::default().and_put(GroupRecord::key(group), record.encode())))
}

fn encode(group: GroupId) -> Bytes {
    let mut out = Writer::new();
    out.u8(RECORD_VERSION).u64(group.0);
    out.into_bytes()
}

fn decode(found: &KeyValue) -> Result<GroupId, DecodeError> {
    let mut fields = Fields::new(found.value.clone());
    match fields.u8()? {
        RECORD_VERSION => fields.u64().map(GroupId),
        other => Err(DecodeError::UnknownTag("version of a service's record", other.into())),
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::records::tests::{Meta, members};

    fn create(meta: &Meta) -> Option<NewGroup> {
        let new = Service::Files.create(&meta.reader(), 3, &members(3)).unwrap();
        new.map(Result::unwrap)
    }

    #[test]
    fn a_service_has_one_group_and_another_one_only_after_that_was_given_up() {
        let mut meta = Meta::new();
        assert_eq!(Service::Files.group(&meta.reader()), Ok(None));
        let (one, same) = (create(&meta).unwrap(), create(&meta).unwrap());
        assert!(meta.apply(&one.change.command()));
        assert!(!meta.apply(&same.change.command()), "another node was faster");
        assert_eq!(Service::Files.group(&meta.reader()), Ok(Some(one.group)));
        assert_eq!(create(&meta), None);
        let records = GroupRecords::read(&meta.reader()).unwrap();
        assert_eq!(records.get(one.group).unwrap().hosts, None, "every member has a replica");
        assert!(meta.apply(&records.delete(one.group).unwrap()));
        let next = create(&meta).unwrap();
        assert!(meta.apply(&next.change.command()));
        assert_eq!(Service::Files.group(&meta.reader()), Ok(Some(next.group)));
    }

    #[test]
    fn a_record_keeps_its_format() {
        let mut meta = Meta::new();
        assert!(meta.apply(&create(&meta).unwrap().change.command()));
        let found = meta.reader().range(&Range::of(KeyRange::prefix("service/"))).unwrap().keys;
        assert_eq!(found[0].key, b"service/files".as_slice());
        assert_eq!(found[0].value, b"\x01\x10\0\0\0\0\0\0\0".as_slice());
    }
}
