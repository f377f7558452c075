//! Writes snapshots.

use crate::accounts::Accounts;
use crate::bbolt::FileWriter;
use crate::schema::{
    AUTH, AUTH_ENABLED, AUTH_REVISION, BUCKETS, CONSISTENT_INDEX, FINISHED_COMPACTION, KEY, LEASE,
    Lease, META, ROLES, RevisionKey, SCHEDULED_COMPACTION, TERM, USERS,
};
use crate::sort::{Sorted, Sorter};
use crate::temporary::TemporaryFile;
use bytes::Bytes;
use prost::Message;
use ring::digest::{Context, SHA256};
use std::fs::File;
use std::io::{self, Read, Seek, SeekFrom};
use std::path::{Path, PathBuf};
use synod_api::authpb::{Role, User};
use synod_api::mvccpb::KeyValue;

/// How many bytes of a snapshot are read at a time. etcd's value; clients expect small messages.
const BLOB_BYTES: u64 = 32 * 1024;

/// The moment that a snapshot shows.
#[derive(Clone, Copy, PartialEq, Eq, Debug)]
pub struct Moment {
    /// The newest revision.
    pub revision: i64,
    /// The index of the last applied entry of the log.
    pub applied_index: u64,
    /// The term of that entry, or a later one. etcd 3.6 refuses 0.
    pub term: u64,
}

/// Collects the keys and leases of a snapshot.
///
/// They go to temporary files, which need about the size of the keys and values, and twice that
/// while the snapshot is written. It fails with [`io::ErrorKind::StorageFull`] before the disk is
/// full.
pub struct SnapshotWriter {
    directory: PathBuf,
    keys: Sorter,
    leases: Sorter,
}

impl SnapshotWriter {
    /// Starts a snapshot, with its temporary files in `directory`.
    pub fn new(directory: &Path) -> io::Result<Self> {
        let (keys, leases) = (Sorter::new(directory)?, Sorter::new(directory)?);
        Ok(Self { directory: directory.to_owned(), keys, leases })
    }

    /// Adds the newest version of a key. Each key may be added once, in any order.
    pub fn add_key(&mut self, kv: &KeyValue) -> io::Result<()> {
        self.keys.add(kv.mod_revision.cast_unsigned(), &kv.encode_to_vec())
    }

    /// Adds a lease. Each lease may be added once, in any order.
    pub fn add_lease(&mut self, lease: &Lease) -> io::Result<()> {
        self.leases.add(lease.id.cast_unsigned(), &lease.encode_to_vec())
    }

    /// Writes the snapshot, with users and roles in the order of their names. Ends with [`io::ErrorKind::Interrupted`] as soon as `is_wanted`, which is
    /// called for every key, returns `false`.
    pub fn finish(
        self,
        moment: Moment,
        accounts: &Accounts,
        is_wanted: &dyn Fn() -> bool,
    ) -> io::Result<Snapshot> {
        let mut file = FileWriter::new(TemporaryFile::create(&self.directory)?)?;
        let mut keys = key_entries(self.keys.sorted()?, is_wanted);
        let mut leases = lease_entries(self.leases.sorted()?);
        for name in BUCKETS {
            match name {
                KEY => file.add_bucket(name, keys.by_ref())?,
                LEASE => file.add_bucket(name, leases.by_ref())?,
                AUTH => file.add_bucket(name, auth_entries(accounts))?,
                USERS => {
                    let entry = |user: &User| Ok((user.name.clone(), user.encode_to_vec().into()));
                    file.add_bucket(name, accounts.users.iter().map(entry))?;
                }
                ROLES => {
                    let entry = |role: &Role| Ok((role.name.clone(), role.encode_to_vec().into()));
                    file.add_bucket(name, accounts.roles.iter().map(entry))?;
                }
                META => file.add_bucket(name, meta_entries(moment))?,
                _ => file.add_bucket(name, [])?,
            }
        }
        let (file, remaining_bytes) = file.finish()?;
        let mut file = TemporaryFile::finish(file)?;
        file.seek(SeekFrom::Start(0))?;
        Ok(Snapshot { file, remaining_bytes, hash: Some(Context::new(&SHA256)) })
    }
}

/// The entries of the bucket `key`: numbers the keys of each revision.
fn key_entries(
    keys: Sorted,
    is_wanted: &dyn Fn() -> bool,
) -> impl Iterator<Item = io::Result<(Bytes, Bytes)>> {
    let mut next = RevisionKey::put(0, 0);
    keys.map(move |key| {
        let (revision, value) = key?;
        if !is_wanted() {
            return Err(io::ErrorKind::Interrupted.into());
        }
        if next.revision != revision.cast_signed() {
            next = RevisionKey::put(revision.cast_signed(), 0);
        }
        let entry = (next.encode(), value);
        next.sub_revision += 1;
        Ok(entry)
    })
}

/// The entries of the bucket `lease`.
fn lease_entries(leases: Sorted) -> impl Iterator<Item = io::Result<(Bytes, Bytes)>> {
    leases.map(|lease| lease.map(|(id, value)| (number(id), value)))
}

/// The entries of the bucket `auth`, in order; none if there was never a user.
fn auth_entries(accounts: &Accounts) -> Vec<io::Result<(Bytes, Bytes)>> {
    if *accounts == Accounts::default() {
        return Vec::new();
    }
    let enabled = Bytes::copy_from_slice(&[accounts.enabled.into()]);
    [(AUTH_ENABLED, enabled), (AUTH_REVISION, number(accounts.revision))]
        .map(|(key, value)| Ok((Bytes::from_static(key.as_bytes()), value)))
        .into()
}

/// The entries of the bucket `meta`, in order.
fn meta_entries(moment: Moment) -> [io::Result<(Bytes, Bytes)>; 4] {
    let compacted = RevisionKey::put(moment.revision, 0).encode();
    [
        (CONSISTENT_INDEX, number(moment.applied_index)),
        (FINISHED_COMPACTION, compacted.clone()),
        (SCHEDULED_COMPACTION, compacted),
        (TERM, number(moment.term)),
    ]
    .map(|(key, value)| Ok((Bytes::from_static(key.as_bytes()), value)))
}

fn number(value: u64) -> Bytes {
    Bytes::copy_from_slice(&value.to_be_bytes())
}

/// A finished snapshot: its bytes in parts. The last part is the SHA-256 of the others. The file goes
/// with this value.
pub struct Snapshot {
    file: File,
    remaining_bytes: u64,
    /// Of what was read; `None` once it was returned.
    hash: Option<Context>,
}

/// A part of a snapshot.
#[derive(Clone, PartialEq, Eq, Debug)]
pub struct Blob {
    /// The bytes.
    pub bytes: Bytes,
    /// The length of what follows, in bytes, without the SHA-256.
    pub remaining_bytes: u64,
}

impl Snapshot {
    fn read(&mut self) -> io::Result<Blob> {
        let mut bytes = vec![0; self.remaining_bytes.min(BLOB_BYTES) as usize];
        self.file.read_exact(&mut bytes)?;
        self.remaining_bytes -= bytes.len() as u64;
        if let Some(hash) = &mut self.hash {
            hash.update(&bytes);
        }
        Ok(Blob { bytes: bytes.into(), remaining_bytes: self.remaining_bytes })
    }
}

impl Iterator for Snapshot {
    type Item = io::Result<Blob>;

    fn next(&mut self) -> Option<Self::Item> {
        if self.remaining_bytes > 0 {
            return Some(self.read());
        }
        let hash = self.hash.take()?.finish();
        Some(Ok(Blob { bytes: Bytes::copy_from_slice(hash.as_ref()), remaining_bytes: 0 }))
    }
}
