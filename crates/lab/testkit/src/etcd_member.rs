//! Writes the data directory of an etcd member.

use bytes::Bytes;
use prost::Message;
use std::fs;
use std::path::PathBuf;
use synod_api::etcdserverpb as pb;
use synod_codec::extend_checksum;
use synod_etcd_file::{Accounts, Moment, SnapshotWriter, Write};
use tempfile::TempDir;

/// The length of a SHA-256, in bytes.
const HASH_BYTES: usize = 32;

/// How much space is allocated at the end of the last file, in bytes.
const ALLOCATED_BYTES: usize = 2048;

const METADATA: i64 = 1;
const ENTRY: i64 = 2;
const STATE: i64 = 3;
const CHECKSUM: i64 = 4;
const SNAPSHOT: i64 = 5;

#[derive(Clone, PartialEq, prost::Message)]
struct Record {
    #[prost(int64, optional, tag = "1")]
    kind: Option<i64>,
    #[prost(uint32, optional, tag = "2")]
    checksum: Option<u32>,
    #[prost(bytes = "vec", optional, tag = "3")]
    data: Option<Vec<u8>>,
}

#[derive(Clone, PartialEq, prost::Message)]
struct Entry {
    #[prost(int32, tag = "1")]
    kind: i32,
    #[prost(uint64, tag = "2")]
    term: u64,
    #[prost(uint64, tag = "3")]
    index: u64,
    #[prost(bytes = "vec", tag = "4")]
    data: Vec<u8>,
}

#[derive(Clone, PartialEq, prost::Message)]
struct HardState {
    #[prost(uint64, tag = "1")]
    term: u64,
    #[prost(uint64, tag = "3")]
    committed: u64,
}

#[derive(Clone, PartialEq, prost::Message)]
struct Snapshot {
    #[prost(uint64, tag = "1")]
    index: u64,
}

/// A data directory, and the log that is written to it.
pub struct MemberWriter {
    /// The data directory.
    pub directory: TempDir,
    /// The content of the log's current file.
    pub log: Vec<u8>,
    /// The path of the log's current file.
    pub path: PathBuf,
    sequence: u64,
    checksum: u32,
}

impl MemberWriter {
    /// A member whose database ends with the entry `applied`, and whose log begins after `released`.
    pub fn new(applied: u64, released: u64) -> Self {
        let directory = tempfile::tempdir().unwrap();
        for part in ["member/snap", "member/wal"] {
            fs::create_dir_all(directory.path().join(part)).unwrap();
        }
        let (log, path) = (Vec::new(), PathBuf::new());
        let mut member = Self { directory, log, path, sequence: 6, checksum: 77 };
        member.add_database("db", applied);
        member.start_file(released + 1);
        member
    }

    /// Writes a database without keys.
    pub fn add_database(&self, name: &str, applied: u64) {
        let writer = SnapshotWriter::new(self.directory.path()).unwrap();
        let moment = Moment { revision: 1, applied_index: applied, term: 1 };
        let blobs = writer.finish(moment, &Accounts::default(), &|| true).unwrap();
        let mut bytes = blobs.map(|blob| blob.unwrap().bytes).collect::<Vec<_>>().concat();
        bytes.truncate(bytes.len() - HASH_BYTES);
        fs::write(self.directory.path().join("member/snap").join(name), bytes).unwrap();
    }

    /// Ends the current file, and starts one whose first entry has this index.
    pub fn start_file(&mut self, index: u64) {
        if self.sequence > 6 {
            fs::write(&self.path, &self.log).unwrap();
        }
        let name = format!("{:016x}-{index:016x}.wal", self.sequence);
        self.path = self.directory.path().join("member/wal").join(name);
        self.sequence += 1;
        self.log.clear();
        self.add(CHECKSUM, None);
        self.add(METADATA, Some(b"ids".to_vec()));
    }

    fn add(&mut self, kind: i64, data: Option<Vec<u8>>) {
        self.checksum = extend_checksum(self.checksum, data.as_deref().unwrap_or_default());
        let record = Record { kind: Some(kind), checksum: Some(self.checksum), data };
        let mut message = record.encode_to_vec();
        let (length, padding) = (message.len() as u64, message.len().wrapping_neg() % 8);
        let mark = if padding > 0 { (0x80 | padding as u64) << 56 } else { 0 };
        message.resize(message.len() + padding, 0);
        self.log.extend((length | mark).to_le_bytes());
        self.log.extend(message);
    }

    /// Appends a Raft entry of this type.
    pub fn add_entry(&mut self, kind: i32, index: u64, data: Vec<u8>) {
        self.add(ENTRY, Some(Entry { kind, term: 1, index, data }.encode_to_vec()));
    }

    /// Appends an entry with a write.
    pub fn add_write(&mut self, index: u64, write: &Write) {
        let mut data = Vec::new();
        write.encode(&mut data);
        self.add_entry(0, index, data);
    }

    /// Appends a hard state with this commit index.
    pub fn commit(&mut self, committed: u64) {
        self.add(STATE, Some(HardState { term: 1, committed }.encode_to_vec()));
    }

    /// Appends the record of a snapshot at this index.
    pub fn add_snapshot(&mut self, index: u64) {
        self.add(SNAPSHOT, Some(Snapshot { index }.encode_to_vec()));
    }

    /// Writes the last file, with space for more.
    pub fn finish(&self) {
        fs::write(&self.path, [&self.log[..], &[0; ALLOCATED_BYTES]].concat()).unwrap();
    }
}

/// Returns a put of `value` to the key `key`.
pub fn put(value: &str) -> Write {
    let value = Bytes::copy_from_slice(value.as_bytes());
    Write::Put(pb::PutRequest { key: "key".into(), value, ..Default::default() })
}
