//! Runs of sorted changes, and tables: runs that lie over each other, as in an LSM tree.

use super::chunks::{Download, Folder};
use super::uploads::Uploads;
use crate::boundary::ends_chunk;
use crate::{BackupError, ChunkName, FileRecord, Record};
use bytes::Bytes;
use std::collections::{BTreeSet, VecDeque};
use std::mem::take;
use std::sync::Arc;
use synod_codec::{DecodeError, Reader, Writer};
use synod_mvcc::{DeltaPiece, RecordChange};

/// So many runs of one level are merged into one of the next. A day of points then leaves at most 28, and rewrites a change thrice.
const MERGED_RUNS: usize = 8;

/// The chunks of one run that are requested before they are read, to hide the latency of the store. Each has about 1 MiB.
const CHUNKS_AHEAD_MAX: usize = 8;

/// The level of a run with all records of its table.
const BASE_LEVEL: u8 = u8::MAX;

/// Changes below this size never cause a new base, which would cost more requests than it saves.
const CHANGES_BYTES_MIN: u64 = 4 << 20;

/// A base is renewed after a day for each of these, so that deleted data leaves the backups, and large tables are read seldom.
const BASE_BYTES_PER_DAY: u64 = 256 << 20;
const BASE_DAYS_MAX: u64 = 30;
pub(super) const DAY_MS: u64 = 24 * 3600 * 1000;

/// Changes in ascending order of their keys.
#[derive(Clone, Copy, PartialEq, Eq, Debug)]
pub(super) struct Run {
    level: u8,
    bytes: u64,
    /// Whether `root` lists its chunks. Otherwise it is the only one.
    has_list: bool,
    pub(super) root: ChunkName,
}

/// Records, as runs from the oldest to the newest.
#[derive(Clone, PartialEq, Eq, Debug)]
pub(super) struct Table {
    pub(super) runs: Vec<Run>,
    pub(super) based_ms: u64,
}

impl Table {
    pub(super) fn of(base: Option<Run>, based_ms: u64) -> Self {
        Self {
            runs: base.map(|run| Run { level: BASE_LEVEL, ..run }).into_iter().collect(),
            based_ms,
        }
    }

    pub(super) fn bytes(&self) -> u64 {
        self.runs.iter().map(|run| run.bytes).sum()
    }

    /// Whether its changes have half the size of its base. So the cost of bases grows with the changes.
    pub(super) fn is_outgrown(&self) -> bool {
        let base =
            self.runs.first().filter(|run| run.level == BASE_LEVEL).map_or(0, |run| run.bytes);
        self.bytes() - base > CHANGES_BYTES_MIN.max(base / 2)
    }

    pub(super) fn is_old(&self, now_ms: u64) -> bool {
        now_ms.abs_diff(self.based_ms)
            >= DAY_MS * (self.bytes() / BASE_BYTES_PER_DAY).clamp(1, BASE_DAYS_MAX)
    }

    pub(super) fn add(
        &mut self,
        run: Option<Run>,
        uploads: &mut Uploads,
    ) -> Result<(), BackupError> {
        self.runs.extend(run);
        while let Some(&newest) = self.runs.last_chunk::<MERGED_RUNS>()
            && newest.iter().all(|run| run.level == newest[0].level)
        {
            uploads.finish()?;
            let (mut changes, mut merged) =
                (Overlay::of(&uploads.folder, &newest)?, RunWriter::default());
            while let Some((key, value)) = changes.next_change()? {
                merged.add(uploads, key, value.as_deref())?;
            }
            self.runs.truncate(self.runs.len() - MERGED_RUNS);
            self.runs.extend(
                merged.finish(uploads)?.map(|run| Run { level: newest[0].level + 1, ..run }),
            );
        }
        Ok(())
    }

    pub(super) fn write(&self, out: &mut Writer) {
        out.varint(self.based_ms).varint(self.runs.len() as u64);
        for Run { level, bytes, has_list, root } in &self.runs {
            root.write(out.u8(*level).varint(*bytes).bool(*has_list));
        }
    }

    pub(super) fn read(input: &mut Reader) -> Result<Self, DecodeError> {
        let based_ms = input.varint()?;
        let runs = (0..input.count("runs")?).map(|_| {
            Ok(Run {
                level: input.u8()?,
                bytes: input.varint()?,
                has_list: input.bool()?,
                root: ChunkName::read(input)?,
            })
        });
        Ok(Self { based_ms, runs: runs.collect::<Result<_, DecodeError>>()? })
    }
}

impl Run {
    /// Its own chunks. With `is_index`, also those that its records refer to.
    pub(super) fn chunks(
        self,
        folder: &Arc<Folder>,
        is_index: bool,
    ) -> Result<BTreeSet<ChunkName>, BackupError> {
        let mut chunks = BTreeSet::from([self.root]);
        if self.has_list || is_index {
            let overlay = Overlay::of(folder, &[self])?;
            chunks.extend(overlay.runs[0].chunks.iter().map(|it| it.1));
            for record in is_index.then(|| overlay.index()).into_iter().flatten() {
                chunks.extend(record?.extents().iter().map(|it| it.chunk));
            }
        }
        Ok(chunks)
    }
}

/// Writes a run.
#[derive(Default)]
pub(super) struct RunWriter {
    content: Writer,
    last_key: Option<Bytes>,
    list: Writer,
    chunks: Vec<ChunkName>,
}

impl RunWriter {
    pub(super) fn add(
        &mut self,
        uploads: &mut Uploads,
        key: Bytes,
        value: Option<&[u8]>,
    ) -> Result<(), BackupError> {
        if self.last_key.as_ref().is_some_and(|last| *last >= key) {
            return Err(BackupError::OutOfOrder);
        }
        let before = self.content.len();
        DeltaPiece::write_change(&mut self.content, &key, value);
        let ends =
            ends_chunk(&key, (self.content.len() - before) as u64, self.content.len() as u64);
        self.last_key = Some(key);
        if ends { self.end_chunk(uploads) } else { Ok(()) }
    }

    /// `None` if it has no change.
    pub(super) fn finish(mut self, uploads: &mut Uploads) -> Result<Option<Run>, BackupError> {
        if !self.content.is_empty() {
            self.end_chunk(uploads)?;
        }
        let root = match self.chunks[..] {
            [] => return Ok(None),
            [only] => only,
            _ => uploads.store(self.list.as_slice())?,
        };
        Ok(Some(Run {
            level: 0,
            bytes: self.chunks.iter().map(ChunkName::length).sum(),
            has_list: self.chunks.len() > 1,
            root,
        }))
    }

    fn end_chunk(&mut self, uploads: &mut Uploads) -> Result<(), BackupError> {
        let chunk = uploads.store(take(&mut self.content).as_slice())?;
        chunk.write(self.list.bytes(self.last_key.as_deref().unwrap_or_default()));
        self.chunks.push(chunk);
        Ok(())
    }
}

/// What is left to read of a run.
#[derive(Default)]
struct RunReader {
    changes: VecDeque<RecordChange>,
    /// Each with its last key.
    chunks: VecDeque<(Bytes, ChunkName)>,
    /// The first of them, as far as they were requested.
    ahead: VecDeque<Download>,
}

impl RunReader {
    /// Passes over lower keys, and reads no chunk that has only those.
    fn seek(&mut self, folder: &Folder, key: &[u8]) -> Result<(), BackupError> {
        loop {
            while self.changes.pop_front_if(|it| *it.0 < *key).is_some() {}
            let Some((last, chunk)) = self.chunks.pop_front_if(|_| self.changes.is_empty()) else {
                return Ok(());
            };
            let ahead = self.ahead.pop_front();
            if *last >= *key {
                let download = ahead.unwrap_or_else(|| folder.request(chunk));
                // A reader that seeks may pass over the next chunks.
                let ahead_max = if key.is_empty() { CHUNKS_AHEAD_MAX } else { 1 };
                let next = self.chunks.iter().take(ahead_max).skip(self.ahead.len());
                self.ahead.extend(next.map(|(_, chunk)| folder.request(*chunk)));
                self.changes = decode_all(folder.receive(download)?, DeltaPiece::read_change)
                    .map_err(|it| folder.note_damage(chunk, &it))?;
            }
        }
    }
}

pub(super) fn decode_all<T>(
    content: Bytes,
    read: fn(&mut Reader) -> Result<T, DecodeError>,
) -> Result<VecDeque<T>, DecodeError> {
    let mut input = Reader::new(content);
    std::iter::from_fn(|| (input.remaining() > 0).then(|| read(&mut input))).collect()
}

/// The records of several runs in ascending order. Of changes with one key, that of the last run counts. Ends after an error.
pub(super) struct Overlay {
    folder: Arc<Folder>,
    runs: Vec<RunReader>,
}

impl Overlay {
    pub(super) fn of(folder: &Arc<Folder>, runs: &[Run]) -> Result<Self, BackupError> {
        let roots: Vec<_> = runs.iter().map(|run| (run, folder.request(run.root))).collect();
        let open = |(run, root): (&Run, _)| {
            let (content, mut reader) = (folder.receive(root)?, RunReader::default());
            let decoded = if run.has_list {
                decode_all(content, |input| Ok((input.bytes()?, ChunkName::read(input)?)))
                    .map(|it| reader.chunks = it)
            } else {
                decode_all(content, DeltaPiece::read_change).map(|it| reader.changes = it)
            };
            decoded.map(|()| reader).map_err(|error| folder.note_damage(run.root, &error))
        };
        Ok(Self {
            folder: Arc::clone(folder),
            runs: roots.into_iter().map(open).collect::<Result<_, _>>()?,
        })
    }

    /// Passes over lower keys, and returns the next change without taking it.
    pub(super) fn seek(&mut self, key: &[u8]) -> Result<Option<RecordChange>, BackupError> {
        self.runs
            .iter_mut()
            .try_for_each(|run| run.seek(&self.folder, key))
            .inspect_err(|_| self.runs.clear())?;
        Ok(self
            .runs
            .iter()
            .rev()
            .filter_map(|run| run.changes.front())
            .min_by_key(|it| &it.0)
            .cloned())
    }

    fn next_change(&mut self) -> Result<Option<RecordChange>, BackupError> {
        let Some(next) = self.seek(&[])? else { return Ok(None) };
        for run in &mut self.runs {
            run.changes.pop_front_if(|it| it.0 == next.0);
        }
        Ok(Some(next))
    }

    /// The records of a table that says where the bytes of objects or messages are.
    pub(super) fn index(self) -> impl Iterator<Item = Result<FileRecord, BackupError>> {
        self.map(|record| Ok(FileRecord::decode(record?)?))
    }
}

impl Iterator for Overlay {
    type Item = Result<Record, BackupError>;

    fn next(&mut self) -> Option<Self::Item> {
        loop {
            match self.next_change().transpose()? {
                Ok((_, None)) => {}
                Ok((key, Some(value))) => return Some(Ok((key, value))),
                Err(error) => return Some(Err(error)),
            }
        }
    }
}
