//! Opens a store: adds the records that the index lacks, and completes interrupted frees.
//!
//! A record is *confirmed* if a later record or a later segment shows that it was synced. Only
//! unconfirmed records can be torn, so recovery reads only their payloads. It erases the torn ones
//! durably before a later segment can exist, and never appends to an old segment.

use super::ChunkStore;
use crate::error::Failure;
use crate::index::Index;
use crate::record::{Record, RecordHeader};
use crate::scan::{Scan, scan};
use crate::segment::{DIRECTORY, FIRST_OFFSET, HEADER_BYTES, Header, Segment, path_of};
use crate::segments::Segments;
use crate::{StoreFault, StoreOptions};
use std::io;
use std::sync::Arc;
use synod_storage::{Disk, DiskFile, Engine};

impl ChunkStore {
    pub(crate) fn recover(
        disk: Arc<dyn Disk>,
        engine: Arc<dyn Engine>,
        options: StoreOptions,
    ) -> Result<Self, Failure> {
        let (index, segments) = (Arc::new(Index::open(engine)?), Arc::new(Segments::new(disk)));
        let numbers = segments.recover();
        let numbers = numbers.map_err(|error| Failure::of_disk("opening", DIRECTORY, &error))?;
        let covered = index.summary().covered;
        let newest = numbers.last().copied().unwrap_or(0);
        if covered.segment == 0 && newest > 0 {
            tracing::info!(segments = numbers.len(), "rebuilding the index of the chunks");
        }
        let (last_number, marks) = (newest.max(covered.segment), Vec::new());
        let mut store =
            Self { index, segments, options, head: None, last_number, marks, failure: None };
        for number in numbers.into_iter().filter(|number| *number >= covered.segment) {
            let start = if number == covered.segment { covered.offset } else { FIRST_OFFSET };
            store.replay(number, start, number == newest)?;
        }
        store.flush_index()?;
        store.marks = store.index.marks()?;
        store.erase_marked()?;
        Ok(store)
    }

    /// Adds the records of a segment from `start` on to the index.
    fn replay(&self, number: u64, start: u64, is_newest: bool) -> Result<(), Failure> {
        let path = path_of(number);
        let failed = |error| Failure::of_disk("recovering", &path, &error);
        let file = self.segments.open(number).map_err(failed)?;
        let Some(segment) = self.identify(number, &*file)? else {
            tracing::warn!(%path, "ignoring a segment of chunks whose header is damaged; check the disk");
            return Ok(());
        };
        let found = scan(&*file, segment, start..file.length().map_err(failed)?);
        if found.is_incomplete {
            tracing::warn!(%path, "parts of a segment of chunks are unreadable; check the disk");
        }
        let records = if is_newest {
            self.repair_tail(&*file, &found, start).map_err(failed)?
        } else {
            found.headers.iter().map(|header| header.record).collect()
        };
        records.iter().try_for_each(|record| self.adopt(record))?;
        if !found.is_incomplete && self.index.chunks_in(number)? == 0 {
            self.segments.remove(number).map_err(failed)?;
            self.segments.sync_directory().map_err(failed)?;
            self.index.forget(&[], &[number])?;
        }
        self.limit_index_memory()
    }

    /// Finds the salt of a segment in the index, or else in its header.
    fn identify(&self, number: u64, file: &dyn DiskFile) -> Result<Option<Segment>, Failure> {
        let indexed = self.index.segment(number)?.map(|entry| Segment { number, salt: entry.salt });
        match file.read_at(0, HEADER_BYTES).map_or(Header::Damaged, |bytes| Header::decode(&bytes))
        {
            Header::OtherVersion(version) => Err(Failure::of_version(&path_of(number), version)),
            Header::Valid(segment) if segment.number == number => Ok(indexed.or(Some(segment))),
            Header::Valid(_) | Header::Damaged => Ok(indexed),
        }
    }

    /// Makes the complete records of the newest segment durable and returns them. Erases the others.
    fn repair_tail(
        &self,
        file: &dyn DiskFile,
        found: &Scan,
        start: u64,
    ) -> io::Result<Vec<Record>> {
        let confirmed = found.headers.iter().map(|header| header.synced).max().unwrap_or(start);
        let mut records = Vec::new();
        for header in &found.headers {
            if header.record.offset < confirmed || self.repair_record(file, header)? {
                records.push(header.record);
            }
        }
        let end = records.last().map_or(start, Record::end);
        if !found.is_incomplete && end < file.length()? {
            file.set_length(end)?;
        }
        file.sync_data()?;
        Ok(records)
    }

    /// Erases an unconfirmed record if it is torn, and returns whether it is complete.
    fn repair_record(&self, file: &dyn DiskFile, header: &RecordHeader) -> io::Result<bool> {
        if self.injects(StoreFault::TailNotVerified) {
            return Ok(true);
        }
        let payload = header.intact_payload(file);
        match &payload {
            Some(_) if self.injects(StoreFault::TailNotRewritten) => {}
            // After a failed sync, the page cache can show data that it will never write.
            Some(payload) => header.write(file, payload)?,
            None if self.injects(StoreFault::TornRecordKept) => {}
            None => file.punch(header.record.offset, header.record.padded_bytes())?,
        }
        Ok(payload.is_some())
    }

    /// Adds a record to the index, and marks an older copy. There is one if its segment was missing
    /// when it was freed.
    fn adopt(&self, record: &Record) -> Result<(), Failure> {
        if let Some(older) = self.index.find(&record.entry.name)? {
            self.index.mark(&[older])?;
        }
        Ok(self.index.insert(record.segment, &[*record], record.end())?)
    }
}
