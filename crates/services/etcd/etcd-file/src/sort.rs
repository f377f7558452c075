//! Sorts more records than fit in memory: sorts runs of bounded size, writes them to a temporary
//! file, and merges them.

use crate::temporary::TemporaryFile;
use bytes::Bytes;
use std::cmp::Reverse;
use std::collections::BinaryHeap;
use std::fs::File;
use std::io::{self, BufReader, BufWriter, Read, Write};
use std::os::unix::fs::FileExt;
use std::path::Path;
use std::sync::Arc;

/// How many bytes of records a run has. Each snapshot holds two runs in memory: one of keys, one of
/// leases.
const RUN_BYTES: usize = 32 << 20;

/// How many bytes all runs together read ahead while they are merged. With 256 GB of records, 4 KB
/// are left for each.
const READ_AHEAD_BYTES: usize = 32 << 20;

/// Takes records in any order.
pub(crate) struct Sorter {
    run_bytes: usize,
    /// The values of the current run, one after the other.
    values: Vec<u8>,
    /// The records of the current run.
    records: Vec<Record>,
    file: BufWriter<TemporaryFile>,
    written: u64,
    /// Where the finished runs end in the file.
    ends: Vec<u64>,
}

struct Record {
    key: u64,
    /// Where the value begins in the run.
    start: usize,
    length: u32,
}

impl Sorter {
    /// Creates the temporary file in `directory`.
    pub(crate) fn new(directory: &Path) -> io::Result<Self> {
        Self::with_run_bytes(directory, RUN_BYTES)
    }

    fn with_run_bytes(directory: &Path, run_bytes: usize) -> io::Result<Self> {
        Ok(Self {
            run_bytes,
            values: Vec::new(),
            records: Vec::new(),
            file: TemporaryFile::create(directory)?,
            written: 0,
            ends: Vec::new(),
        })
    }

    /// Adds a record. Records with equal keys keep their order.
    pub(crate) fn add(&mut self, key: u64, value: &[u8]) -> io::Result<()> {
        let length = u32::try_from(value.len()).map_err(|_| io::ErrorKind::FileTooLarge)?;
        self.records.push(Record { key, start: self.values.len(), length });
        self.values.extend_from_slice(value);
        if self.values.len() + self.records.len() * size_of::<Record>() >= self.run_bytes {
            self.finish_run()?;
        }
        Ok(())
    }

    fn finish_run(&mut self) -> io::Result<()> {
        self.records.sort_by_key(|record| record.key);
        for Record { key, start, length } in self.records.drain(..) {
            self.file.write_all(&key.to_le_bytes())?;
            self.file.write_all(&length.to_le_bytes())?;
            self.file.write_all(&self.values[start..start + length as usize])?;
            self.written += HEAD_BYTES as u64 + u64::from(length);
        }
        self.values.clear();
        self.ends.push(self.written);
        Ok(())
    }

    /// Returns all records in the order of their keys.
    pub(crate) fn sorted(mut self) -> io::Result<Sorted> {
        self.finish_run()?;
        let file = Arc::new(TemporaryFile::finish(self.file)?);
        let read_ahead = READ_AHEAD_BYTES / self.ends.len();
        let starts = [0].into_iter().chain(self.ends.iter().copied());
        let sections = starts.zip(&self.ends).map(|(at, &end)| {
            let section = Section { file: Arc::clone(&file), at, end };
            BufReader::with_capacity(read_ahead, section)
        });
        let mut sorted = Sorted { runs: sections.collect(), next: BinaryHeap::new() };
        for run in 0..sorted.runs.len() {
            sorted.read_head(run)?;
        }
        Ok(sorted)
    }
}

/// The length of what precedes a value in the file: key and length.
const HEAD_BYTES: usize = 12;

/// A part of the temporary file.
struct Section {
    file: Arc<File>,
    at: u64,
    end: u64,
}

impl Read for Section {
    fn read(&mut self, buffer: &mut [u8]) -> io::Result<usize> {
        let left = usize::try_from(self.end - self.at).unwrap_or(usize::MAX);
        let length = buffer.len().min(left);
        let read = self.file.read_at(&mut buffer[..length], self.at)?;
        self.at += read as u64;
        Ok(read)
    }
}

/// Merges the runs.
pub(crate) struct Sorted {
    runs: Vec<BufReader<Section>>,
    /// For each run that is not at its end: key, run, and length of the next record. Earlier runs
    /// have the earlier of equal keys.
    next: BinaryHeap<Reverse<(u64, usize, u32)>>,
}

impl Sorted {
    /// Reads the key and the length of a run's next record, if there is one.
    fn read_head(&mut self, run: usize) -> io::Result<()> {
        let mut key = [0; 8];
        if self.runs[run].read(&mut key[..1])? == 0 {
            return Ok(());
        }
        let mut length = [0; 4];
        self.runs[run].read_exact(&mut key[1..])?;
        self.runs[run].read_exact(&mut length)?;
        self.next.push(Reverse((u64::from_le_bytes(key), run, u32::from_le_bytes(length))));
        Ok(())
    }

    fn read_value(&mut self, run: usize, length: u32) -> io::Result<Bytes> {
        let mut value = vec![0; length as usize];
        self.runs[run].read_exact(&mut value)?;
        self.read_head(run)?;
        Ok(value.into())
    }
}

impl Iterator for Sorted {
    type Item = io::Result<(u64, Bytes)>;

    fn next(&mut self) -> Option<Self::Item> {
        let Reverse((key, run, length)) = self.next.pop()?;
        Some(self.read_value(run, length).map(|value| (key, value)))
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use proptest::prelude::*;

    proptest! {
        #[test]
        fn many_runs_are_sorted_as_one_list(
            keys in proptest::collection::vec(0..50_u64, 0..300),
            run_bytes in 1..500_usize,
        ) {
            let directory = std::env::temp_dir();
            let mut sorter = Sorter::with_run_bytes(&directory, run_bytes).unwrap();
            let records = keys.iter().enumerate();
            let mut expected: Vec<_> =
                records.map(|(at, &key)| (key, Bytes::from(at.to_string()))).collect();
            for (key, value) in &expected {
                sorter.add(*key, value).unwrap();
            }
            expected.sort_by_key(|(key, _)| *key);
            let sorted: Vec<_> = sorter.sorted().unwrap().map(Result::unwrap).collect();
            prop_assert_eq!(sorted, expected);
        }
    }
}
