//! The transactions that have ended, but whose markers a data group has yet to write.

use crate::limits::PARTITIONS_MAX;
use crate::service_keys::{RECORD_VERSION, decode, delete_unchanged, get, page, put};
use bytes::Bytes;
use synod_codec::Writer;
use synod_consensus::GroupId;
use synod_mvcc::{Command, KeyRange, KeyValue, Marker, ReadError, Reader, Revision, TxnOperation};

const PREFIX: &str = "w/";

/// The endings that one entry takes.
const ENDINGS_MAX: u64 = 1024;

/// What one data group has to write for one transaction.
#[derive(Clone, PartialEq, Eq, Debug)]
pub struct Ending {
    /// The transactional id.
    pub name: String,
    /// The data group.
    pub group: GroupId,
    /// The outcome, and the partitions in that group.
    pub marker: Marker,
    /// When the transaction began, in milliseconds since 1970.
    pub began_ms: i64,
    pub(super) revision: Revision,
}

/// A producer uses the same key again, so that a group's leader passes few deleted ones.
fn key(group: GroupId, producer: i64) -> Bytes {
    [PREFIX.as_bytes(), &group.0.to_be_bytes(), &producer.to_be_bytes()].concat().into()
}

impl Ending {
    /// All that are unfinished in a state of the service group.
    ///
    /// # Errors
    /// The state cannot be read.
    pub fn all(state: &Reader) -> Result<Vec<Self>, ReadError> {
        page(state, KeyRange::prefix(PREFIX), 0)?.iter().map(Self::decode).collect()
    }

    /// Those of one group, as many as one entry takes.
    ///
    /// # Errors
    /// The state cannot be read.
    pub fn next_in(state: &Reader, group: GroupId) -> Result<Vec<Self>, ReadError> {
        let range = KeyRange::below(&key(group, 0)[..PREFIX.len() + 8]);
        let (mut endings, mut partitions) = (Vec::new(), 0);
        for found in page(state, range, ENDINGS_MAX)? {
            let ending = Self::decode(&found)?;
            partitions += ending.marker.partitions.len();
            endings.push(ending);
            if partitions >= PARTITIONS_MAX {
                break;
            }
        }
        Ok(endings)
    }

    /// Those of these groups and producers that are unfinished.
    pub(super) fn among(state: &Reader, keys: &[(GroupId, i64)]) -> Result<Vec<Self>, ReadError> {
        let found = keys
            .iter()
            .filter_map(|(group, producer)| get(state, key(*group, *producer)).transpose());
        found.map(|it| Self::decode(&it?)).collect()
    }

    /// The command that says that their markers are written. It spares the endings of later transactions.
    #[must_use]
    pub fn finish(endings: &[Self]) -> Command {
        delete_unchanged(endings.iter().map(|it| (key(it.group, it.marker.producer), it.revision)))
    }

    pub(super) fn store(&self) -> TxnOperation {
        let mut out = Writer::new();
        self.marker.write(
            out.u8(RECORD_VERSION).string(&self.name).varint(self.group.0).signed(self.began_ms),
        );
        put(key(self.group, self.marker.producer), out.into_bytes())
    }

    fn decode(found: &KeyValue) -> Result<Self, ReadError> {
        decode(found, |input| {
            let (name, group, began_ms) =
                (input.string()?, GroupId(input.varint()?), input.signed()?);
            Ok(Self {
                name,
                group,
                marker: Marker::read(input)?,
                began_ms,
                revision: found.mod_revision,
            })
        })
    }
}
