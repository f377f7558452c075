//! How far a feed has come in one data group. `docs/format/streams.md` has the bytes.

use bytes::Bytes;
use synod_codec::{DecodeError, Reader as Fields, Writer};
use synod_kafka_rules::feed::Start;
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
}

impl Position {
    /// The key that stores it in each data group of the topic.
    #[must_use]
    pub fn key(topic: TopicId) -> Bytes {
        [PREFIX, &topic.0].concat().into()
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

    pub(crate) fn at(start: Start) -> Self {
        Self {
            epoch: start.epoch,
            next: Cursor::at(start.revision),
            snapshot: start.has_snapshot.then(Bytes::new),
            checksum: 0,
        }
    }

    /// The source may be compacted at this revision, but not at a later one.
    #[must_use]
    pub fn revision(&self) -> Revision {
        Revision(self.next.revision.0 - 1)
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
        })
    }
}
