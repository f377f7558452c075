//! The records in group 0 about the cluster's newest backups. `docs/format/backup.md` has the bytes.
//!
//! They inform operators. No backup or restore depends on them.

use crate::PutIfUnchanged;
use crate::records::damaged;
use bytes::Bytes;
use std::cmp::Reverse;
use synod_codec::{DecodeError, Reader as Fields, Writer};
use synod_mvcc::{Command, KeyRange, Range, ReadError, Reader, Revision};

const PREFIX: &str = "backup/";

/// The format version of a record. Later releases may append fields.
const RECORD_VERSION: u8 = 1;

/// How many records group 0 keeps: three months of daily backups. Every scrape of the metrics reads them.
pub const BACKUP_RECORDS_MAX: usize = 100;

/// A backup that was complete and verified.
#[derive(Clone, PartialEq, Eq, Debug, Default)]
pub struct BackupRecord {
    /// Its name in its directory.
    pub name: String,
    /// [`BackupRecord::CLUSTER`], or `key space NAME`.
    pub origin: String,
    /// When it was recorded, since 1970.
    pub time_milliseconds: u64,
    /// Its size.
    pub bytes: u64,
    /// Its directory, on the machine that made it.
    pub directory: String,
}

impl BackupRecord {
    /// The origin of a backup of the whole cluster.
    pub const CLUSTER: &str = "cluster";

    /// The name of the key space, if the backup has only one.
    #[must_use]
    pub fn key_space(&self) -> Option<&str> {
        self.origin.strip_prefix("key space ")
    }

    /// Whether the cluster has made it by its schedule.
    #[must_use]
    pub fn is_scheduled(&self) -> bool {
        self.directory.starts_with("s3://")
    }

    fn encode(&self) -> Bytes {
        let mut out = Writer::new();
        out.u8(RECORD_VERSION).u64(self.time_milliseconds).u64(self.bytes);
        out.string(&self.name).string(&self.origin).string(&self.directory);
        out.into_bytes()
    }

    fn decode(bytes: Bytes) -> Result<Self, DecodeError> {
        let mut fields = Fields::new(bytes);
        match fields.u8()? {
            RECORD_VERSION => Ok(Self {
                time_milliseconds: fields.u64()?,
                bytes: fields.u64()?,
                name: fields.string()?,
                origin: fields.string()?,
                directory: fields.string()?,
            }),
            other => Err(DecodeError::UnknownTag("version of a backup's record", other.into())),
        }
    }
}

/// All records, as of one state of group 0.
#[derive(Clone, PartialEq, Eq, Debug)]
pub struct BackupRecords {
    /// With their keys, the newest first. The order is that of the log, so clocks do not change it.
    records: Vec<(Bytes, BackupRecord)>,
    revision: Revision,
}

impl BackupRecords {
    /// Reads them from `meta`, a state of group 0.
    ///
    /// # Errors
    /// A record is damaged, or the state cannot be read.
    pub fn read(meta: &Reader) -> Result<Self, ReadError> {
        let mut found = meta.range(&Range::of(KeyRange::prefix(PREFIX)))?.keys;
        found.sort_by_key(|found| Reverse(found.mod_revision));
        let records = found.iter().map(|found| match BackupRecord::decode(found.value.clone()) {
            Ok(record) => Ok((found.key.clone(), record)),
            Err(error) => Err(damaged(found, &error)),
        });
        Ok(Self { records: records.collect::<Result<_, _>>()?, revision: meta.revision() })
    }

    /// The newest first.
    pub fn iter(&self) -> impl Iterator<Item = &BackupRecord> {
        self.records.iter().map(|(_, record)| record)
    }

    /// The command that adds a record, unless another one was written since these were read. `None` for a retry: the backup
    /// has a record.
    #[must_use]
    pub fn add(&self, new: &BackupRecord) -> Option<Command> {
        let time_milliseconds = new.time_milliseconds;
        if self.iter().any(|old| BackupRecord { time_milliseconds, ..old.clone() } == *new) {
            return None;
        }
        // Scheduled backups are so frequent that they would displace all others.
        let replaced = self
            .records
            .iter()
            .find(|(_, old)| new.is_scheduled() && old.directory == new.directory);
        let key = replaced.map_or_else(|| self.next_key(), |(key, _)| key.clone());
        let change = PutIfUnchanged::default()
            .only_if_unchanged(KeyRange::prefix(PREFIX), self.revision)
            .and_put(key, new.encode());
        Some(change.command())
    }

    /// An unused key, or else that of the oldest record of the origin that has the most. So frequent backups of one key space
    /// do not displace the last one of the cluster.
    fn next_key(&self) -> Bytes {
        if self.records.len() < BACKUP_RECORDS_MAX {
            return format!("{PREFIX}{:04}", self.records.len()).into();
        }
        let rank = |(_, record): &&(Bytes, BackupRecord)| {
            let count = self.iter().filter(|other| other.origin == record.origin).count();
            (count, record.origin != BackupRecord::CLUSTER)
        };
        // Of equal ones, this is the last.
        self.records.iter().max_by_key(rank).expect("there are records").0.clone()
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::records::tests::Meta;

    fn record(origin: &str, number: usize) -> BackupRecord {
        BackupRecord { name: number.to_string(), origin: origin.into(), ..BackupRecord::default() }
    }

    fn read(meta: &Meta) -> BackupRecords {
        BackupRecords::read(&meta.reader()).unwrap()
    }

    fn add(meta: &mut Meta, record: &BackupRecord) {
        assert!(meta.apply(&read(meta).add(record).unwrap()));
    }

    #[test]
    fn the_newest_records_stay_and_so_does_the_last_one_of_the_cluster() {
        let origins: [fn(usize) -> String; 2] =
            [|_| "key space a".to_owned(), |number| format!("key space a{number}")];
        for origin in origins {
            let mut meta = Meta::new();
            add(&mut meta, &record("cluster", 0));
            let later: Vec<_> =
                (1..2 * BACKUP_RECORDS_MAX).map(|number| record(&origin(number), number)).collect();
            later.iter().for_each(|record| add(&mut meta, record));
            let newest = later.into_iter().rev().take(BACKUP_RECORDS_MAX - 1);
            let expected: Vec<_> = newest.chain([record("cluster", 0)]).collect();
            assert_eq!(read(&meta).iter().cloned().collect::<Vec<_>>(), expected);
        }
    }

    #[test]
    fn neither_a_retry_nor_a_concurrent_record_replaces_one() {
        let mut meta = Meta::new();
        let late = read(&meta).add(&record("cluster", 2)).unwrap();
        add(&mut meta, &record("cluster", 1));
        assert!(!meta.apply(&late));
        let retry = BackupRecord { time_milliseconds: 5, ..record("cluster", 1) };
        assert_eq!(read(&meta).add(&retry), None);
    }

    #[test]
    fn a_record_keeps_its_format() {
        let mut meta = Meta::new();
        let (time_milliseconds, bytes, directory) = (2, 3, "/b".to_owned());
        let record = BackupRecord { time_milliseconds, bytes, directory, ..record("cluster", 7) };
        add(&mut meta, &record);
        let found = meta.reader().range(&Range::of(KeyRange::prefix(PREFIX))).unwrap().keys;
        let value = b"\x01\x02\0\0\0\0\0\0\0\x03\0\0\0\0\0\0\0\x017\x07cluster\x02/b";
        assert_eq!((&*found[0].key, &*found[0].value), (&b"backup/0000"[..], &value[..]));
        assert_eq!(BackupRecord::decode([value, &b"later"[..]].concat().into()), Ok(record));
    }
}
