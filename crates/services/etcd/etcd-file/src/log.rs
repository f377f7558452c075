//! Reads etcd's write-ahead log, a directory of files.
//!
//! A name has the number of the file and the index of its first entry: `SEQUENCE-INDEX.wal`, both with 16
//! hexadecimal digits. A file is a sequence of records; zeros after them are space for more.
//!
//! | part of a record | bytes |
//! |---|---|
//! | length of the message, and of the padding | 7 + 1, little-endian |
//! | message: kind (field 1), checksum (2), data (3) | variable |
//! | padding with zeros, to a multiple of 8 | 0 to 7 |
//!
//! | kind | data |
//! |---|---|
//! | 1 | ids of the member and the cluster |
//! | 2 | `raftpb.Entry`. It replaces all entries with its index or a higher one |
//! | 3 | `raftpb.HardState` |
//! | 4 | none: the first record of each file |
//! | 5 | `walpb.Snapshot`: all entries up to its index are in a database |
//!
//! The checksum is the CRC-32C of the data of all records so far, also of those in earlier files.

mod files;
mod record;

use crate::FileError;
use bytes::Bytes;
use files::{LogFile, files_from};
use prost::Message;
use record::{Record, Records, Span};
use std::io::BufReader;
use std::os::unix::fs::FileExt;
use std::path::Path;
use std::sync::Arc;

const ENTRY: i64 = 2;
const STATE: i64 = 3;
const SNAPSHOT: i64 = 5;

/// An entry of the log.
#[derive(Clone, PartialEq, Eq, prost::Message)]
pub(crate) struct Entry {
    /// 0 for a request. Others change the members.
    #[prost(int32, tag = "1")]
    pub(crate) kind: i32,
    #[prost(uint64, tag = "3")]
    pub(crate) index: u64,
    #[prost(bytes = "bytes", tag = "4")]
    pub(crate) data: Bytes,
}

#[derive(Clone, PartialEq, Eq, prost::Message)]
struct HardState {
    #[prost(uint64, tag = "3")]
    committed: u64,
}

#[derive(Clone, PartialEq, Eq, prost::Message)]
struct Snapshot {
    #[prost(uint64, tag = "1")]
    index: u64,
}

/// A log that was read to its end.
#[derive(Clone)]
pub(crate) struct Log {
    files: Arc<[LogFile]>,
    contents: Contents,
}

impl Log {
    /// Reads the files in `directory` that may have entries after `applied`.
    pub(crate) fn open(directory: &Path, applied: u64) -> Result<Self, FileError> {
        let files = files_from(directory, applied)?;
        let mut contents = Contents { first: files[0].first_index, ..Contents::default() };
        let mut checksum = None;
        for (number, LogFile { path, file, .. }) in files.iter().enumerate() {
            let is_last = number + 1 == files.len();
            let length = file.metadata()?.len();
            let mut records = Records::new(BufReader::new(file), (path, length), checksum, is_last);
            while let Some((span, record)) = records.next()? {
                let added = contents.add((number, span), record);
                added.map_err(|error| records.damaged(&error.to_string()))?;
            }
            checksum = records.checksum();
        }
        Ok(Self { files: files.into(), contents })
    }

    /// The index of the last entry in the newest snapshot.
    pub(crate) fn newest_snapshot(&self) -> Option<u64> {
        let Contents { snapshots, committed, .. } = &self.contents;
        snapshots.iter().copied().filter(|index| index <= committed).max()
    }

    /// The entries after `applied`, in order.
    pub(crate) fn entries_after(
        self,
        applied: u64,
    ) -> Result<impl Iterator<Item = Result<Entry, FileError>>, FileError> {
        let Self { files, contents: Contents { first, entries, .. } } = self;
        let Some(known) = applied.saturating_add(1).checked_sub(first) else {
            return Err(FileError::IncompleteLog { applied, first });
        };
        let entries = entries.into_iter().skip(known as usize);
        Ok(entries.map(move |(number, span)| read_entry(&files[number], span)))
    }
}

fn read_entry(LogFile { path, file, .. }: &LogFile, span: Span) -> Result<Entry, FileError> {
    let mut message = vec![0; span.length as usize];
    file.read_exact_at(&mut message, span.start)?;
    let record = Record::decode(Bytes::from(message));
    let entry = record.and_then(|record| Entry::decode(record.data));
    entry.map_err(|error| FileError::damaged_log(path, span.start, &error.to_string()))
}

/// What a log has. The entries stay in the files.
#[derive(Clone, Default)]
struct Contents {
    /// The index of the first of `entries`.
    first: u64,
    /// The number of the file of each entry, and the place in it.
    entries: Vec<(usize, Span)>,
    committed: u64,
    snapshots: Vec<u64>,
}

impl Contents {
    fn add(&mut self, place: (usize, Span), record: Record) -> Result<(), prost::DecodeError> {
        match record.kind {
            ENTRY => self.add_entry(Entry::decode(record.data)?.index, place),
            STATE => self.committed = HardState::decode(record.data)?.committed,
            SNAPSHOT => self.snapshots.push(Snapshot::decode(record.data)?.index),
            _ => {}
        }
        Ok(())
    }

    /// The indexes have a gap where the member received a snapshot. What is before it is not needed.
    fn add_entry(&mut self, index: u64, place: (usize, Span)) {
        match index.checked_sub(self.first) {
            Some(kept) if kept <= self.entries.len() as u64 => self.entries.truncate(kept as usize),
            _ => {
                self.first = index;
                self.entries.clear();
            }
        }
        self.entries.push(place);
    }
}
