//! Reads snapshots and databases.

use crate::FileError;
use crate::accounts::Accounts;
use crate::admission::Admission;
use crate::bbolt::{Element, Entries, FileReader, Target};
use crate::schema::{
    ALARM, AUTH, AUTH_ENABLED, AUTH_REVISION, CONSISTENT_INDEX, FINISHED_COMPACTION, KEY, LEASE,
    Lease, META, ROLES, RevisionKey, SCHEDULED_COMPACTION, USERS,
};
use bytes::Bytes;
use prost::Message;
use ring::digest::{Context, SHA256, SHA256_OUTPUT_LEN};
use std::io::{Read, Seek, SeekFrom};
use synod_api::authpb::{Role, User};
use synod_api::etcdserverpb::AlarmMember;
use synod_api::mvccpb::KeyValue;

/// Lengths of databases are multiples of this, in bytes. What is left over is the SHA-256 of a
/// snapshot.
const SECTOR_BYTES: u64 = 512;

const HASH_BYTES: u64 = SHA256_OUTPUT_LEN as u64;

/// A change of a key.
#[derive(Clone, PartialEq, Debug)]
pub struct Version {
    /// The revision of the change.
    pub revision: i64,
    /// The number of the change within its revision. Numbers ascend, but may have gaps.
    pub sub_revision: i64,
    /// Whether the key was deleted. Then `key_value` has only the key.
    pub deleted: bool,
    /// The key, its new value and its lease.
    pub key_value: KeyValue,
}

/// An open file of etcd's storage. It is read from where it is needed, not as a whole.
pub struct Database<R> {
    file: FileReader<R>,
}

impl<R: Read + Seek> Database<R> {
    /// Opens a snapshot or a database. Reads a snapshot to its end, to compare its SHA-256.
    ///
    /// The database of an etcd that did not stop cleanly may lack the last acknowledged writes:
    /// [`Member`](crate::Member) has them, too.
    pub fn open(mut input: R) -> Result<Self, FileError> {
        check_hash(&mut input)?;
        Ok(Self { file: FileReader::open(input)? })
    }

    /// All versions of all keys, oldest first: the last one of a key is its newest.
    pub fn versions(
        &mut self,
    ) -> Result<impl Iterator<Item = Result<Version, FileError>>, FileError> {
        Ok(self.values(KEY)?.map(|entry| {
            let (key, value) = entry?;
            let RevisionKey { revision, sub_revision, tombstone } = RevisionKey::decode(&key)?;
            let key_value = KeyValue::decode(value)?;
            Ok(Version { revision, sub_revision, deleted: tombstone, key_value })
        }))
    }

    /// All leases.
    pub fn leases(&mut self) -> Result<impl Iterator<Item = Result<Lease, FileError>>, FileError> {
        Ok(self.values(LEASE)?.map(|entry| Ok(Lease::decode(entry?.1)?)))
    }

    /// The revision at which the history was compacted; `None` if it never was. If etcd was stopped during
    /// a compaction, older versions may be left.
    pub fn compact_revision(&mut self) -> Result<Option<i64>, FileError> {
        let mut newest = None;
        for entry in self.values(META)? {
            let (key, value) = entry?;
            if [FINISHED_COMPACTION, SCHEDULED_COMPACTION].iter().any(|name| key == name.as_bytes())
            {
                newest = newest.max(Some(RevisionKey::decode(&value)?.revision));
            }
        }
        Ok(newest)
    }

    /// The users and roles.
    pub fn accounts(&mut self) -> Result<Accounts, FileError> {
        let users = self.values(USERS)?.map(|entry| Ok(User::decode(entry?.1)?));
        let users = users.collect::<Result<_, FileError>>()?;
        let roles = self.values(ROLES)?.map(|entry| Ok(Role::decode(entry?.1)?));
        let roles = roles.collect::<Result<_, FileError>>()?;
        let (enabled, revision) = (self.has_users()?, self.users_revision()?);
        Ok(Accounts { enabled, revision, users, roles })
    }

    /// The index of the last entry of the log whose effect is here. Entries after it may be, if they
    /// changed no keys.
    pub(crate) fn applied(&mut self) -> Result<u64, FileError> {
        Ok(self.number(META, CONSISTENT_INDEX)?.unwrap_or(0))
    }

    /// What decides which further writes etcd carries out.
    pub(crate) fn admission(&mut self) -> Result<Admission, FileError> {
        let alarm = |entry: Result<(Bytes, Bytes), FileError>| {
            let AlarmMember { member_id, alarm } = AlarmMember::decode(entry?.0)?;
            Ok((member_id, alarm))
        };
        let alarms = self.values(ALARM)?.map(alarm).collect::<Result<_, FileError>>()?;
        let (has_users, users_revision) = (Some(self.has_users()?), self.users_revision()?);
        Ok(Admission { alarms, has_users, users_revision })
    }

    fn has_users(&mut self) -> Result<bool, FileError> {
        Ok(self.value(AUTH, AUTH_ENABLED)?.is_some_and(|value| value[..] == [1]))
    }

    fn users_revision(&mut self) -> Result<u64, FileError> {
        Ok(self.number(AUTH, AUTH_REVISION)?.unwrap_or(0))
    }

    fn number(&mut self, bucket: &str, name: &str) -> Result<Option<u64>, FileError> {
        let bad = |_| FileError::damaged(format!("{name} is no number"));
        let number = |value: Bytes| value[..].try_into().map(u64::from_be_bytes).map_err(bad);
        self.value(bucket, name)?.map(number).transpose()
    }

    fn value(&mut self, bucket: &str, name: &str) -> Result<Option<Bytes>, FileError> {
        for entry in self.values(bucket)? {
            let (key, value) = entry?;
            if key == name.as_bytes() {
                return Ok(Some(value));
            }
        }
        Ok(None)
    }

    fn values(&mut self, bucket: &str) -> Result<Values<'_, R>, FileError> {
        Ok(Values(self.file.bucket(bucket)?))
    }
}

/// The keys and values of a bucket.
struct Values<'a, R>(Entries<'a, R>);

impl<R: Read + Seek> Iterator for Values<'_, R> {
    type Item = Result<(Bytes, Bytes), FileError>;

    fn next(&mut self) -> Option<Self::Item> {
        Some(self.0.next()?.and_then(|Element { key, target }| match target {
            Target::Value(value) => Ok((key, value)),
            _ => Err(FileError::damaged("a bucket has a bucket where etcd has a value")),
        }))
    }
}

/// Compares the SHA-256 at the end of a snapshot. A database has none.
fn check_hash(input: &mut (impl Read + Seek)) -> Result<(), FileError> {
    let length = input.seek(SeekFrom::End(0))?;
    match length % SECTOR_BYTES {
        0 => return Ok(()),
        HASH_BYTES => {}
        _ => return Err(FileError::damaged("its end is missing")),
    }
    input.seek(SeekFrom::Start(0))?;
    let mut left = length - HASH_BYTES;
    let mut hash = Context::new(&SHA256);
    let mut buffer = vec![0; 64 * 1024];
    while left > 0 {
        let part = &mut buffer[..left.min(64 * 1024) as usize];
        input.read_exact(part)?;
        hash.update(part);
        left -= part.len() as u64;
    }
    let mut expected = [0; SHA256_OUTPUT_LEN];
    input.read_exact(&mut expected)?;
    if hash.finish().as_ref() != expected {
        return Err(FileError::damaged("its SHA-256 does not match"));
    }
    Ok(())
}
