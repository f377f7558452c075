//! How far a feed has come in one data group. `docs/format/streams.md` has the bytes.

use bytes::Bytes;
use synod_codec::{DecodeError, Reader as Fields, Writer};
use synod_consensus::GroupId;
use synod_kafka_rules::feed::{Feed, Start};
use synod_kafka_rules::topics::Topic;
use synod_mvcc::{Command, Cursor, Delete, KeyRange, Range, ReadError, Reader, Revision};
use synod_partitions::TopicId;

const PREFIX: &[u8] = b"f/";

const RECORD_VERSION: u8 = 1;

/// How far a feed has come in one data group.
#[derive(Clone, PartialEq, Eq, Debug)]
pub struct Position {
    /// The [`Start::epoch`] that it continues.
    pub(crate) epoch: u64,
    /// The next change.
    pub(crate) next: Cursor,
    /// During the snapshot, the key at which that continues.
    pub(crate) snapshot: Option<Bytes>,
    /// A checksum of the source's first change in the revision before `next`; 0 if that was not known. A forced recovery of the source
    /// can give the same revisions to other changes.
    pub(crate) checksum: u32,
    /// Before the snapshot of a new start: the partition and the offset from which the topic may still have keys that the source lacks.
    pub(crate) sweep: Option<(u32, i64)>,
}

impl Position {
    /// The key that stores it in each data group of the topic.
    #[must_use]
    pub fn key(topic: &Topic, source: GroupId) -> Bytes {
        let source =
            topic.feed.as_ref().and_then(|it| it.table.as_ref()).map(|_| source.0.to_be_bytes());
        [PREFIX, source.as_slice().as_flattened(), &topic.id.0].concat().into()
    }

    /// The commands that remove the positions of deleted topics from a data group. `exists` must be newer than the state.
    ///
    /// # Errors
    /// The state cannot be read.
    pub fn removals(
        data: &Reader,
        exists: impl Fn(TopicId) -> bool,
    ) -> Result<Vec<Command>, ReadError> {
        let keys = data
            .range_stale(&Range::of(KeyRange::prefix(PREFIX)))?
            .keys
            .into_iter()
            .map(|it| it.key);
        let unused = keys.filter(|key| key.last_chunk().is_some_and(|id| !exists(TopicId(*id))));
        Ok(unused
            .map(|key| {
                Command::Delete(Delete { range: KeyRange::single(key), want_previous: false })
            })
            .collect())
    }

    pub(crate) fn at(feed: &Feed, source: GroupId) -> Self {
        let start =
            match feed.table.as_ref().map(|it| it.revisions.iter().find(|it| it.0 == source)) {
                None => feed.start,
                Some(Some(&(_, revision))) => Start { revision, ..feed.start },
                Some(None) => Start { revision: Revision(0), has_snapshot: false, ..feed.start },
            };
        Self {
            epoch: start.epoch,
            next: Cursor::at(start.revision),
            snapshot: start.has_snapshot.then(Bytes::new),
            checksum: 0,
            sweep: (start.has_snapshot && start.epoch > 0).then_some((0, 0)),
        }
    }

    /// The source may be compacted at this revision, but not at a later one.
    #[must_use]
    pub fn revision(&self) -> Revision {
        Revision(self.next.revision.0 - 1)
    }

    /// `false` for a group that had no part in a table when its feed started, until a follower has looked at it.
    #[must_use]
    pub fn has_begun(&self) -> bool {
        self.next.revision > Revision(0)
    }

    /// Whether the snapshot is incomplete.
    #[must_use]
    pub fn is_in_snapshot(&self) -> bool {
        self.snapshot.is_some()
    }

    pub(crate) fn encode(&self) -> Bytes {
        let mut out = Writer::new();
        out.u8(RECORD_VERSION)
            .varint(self.epoch)
            .signed(self.next.revision.0)
            .u32(self.next.sub_revision);
        out.u32(self.checksum).bool(self.snapshot.is_some());
        self.snapshot.iter().for_each(|key| _ = out.bytes(key));
        if let Some((partition, offset)) = self.sweep {
            out.u32(partition).signed(offset);
        }
        out.into_bytes()
    }

    pub(crate) fn decode(value: Bytes) -> Result<Self, DecodeError> {
        let mut input = Fields::new(value);
        if input.u8()? != RECORD_VERSION {
            return Err(DecodeError::Invalid("the position of a feed is of a later release"));
        }
        Ok(Self {
            epoch: input.varint()?,
            next: Cursor { revision: Revision(input.signed()?), sub_revision: input.u32()? },
            checksum: input.u32()?,
            snapshot: input.bool()?.then(|| input.bytes()).transpose()?,
            sweep: if input.remaining() > 0 { Some((input.u32()?, input.signed()?)) } else { None },
        })
    }
}
