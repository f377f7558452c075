//! The part of a flush that writes and discards extents. It yields the changes that the flush makes to the tree for that.

use super::format::{
    EXTENT, Extent, FOLDER, HOLE, OWN, SEGMENT, behind, encode_numbers, numbered_key, own_key,
    path_of, series_of,
};
use super::reading::entries_from;
use super::segments::Segment;
use super::{Fault, Freed, Segments};
use crate::{DiskFile, EngineError, KeyBounds, View, WriteBatch};
use bytes::Bytes;
use std::collections::BTreeMap;
use std::ops::{Bound, Range};
use std::sync::Arc;
use std::sync::atomic::Ordering;

/// A series is sealed once it has this much. So padding takes 3% at most on average, and 10,000 tails 640 MiB.
const SEALED_BYTES_MIN: usize = 64 << 10;

/// An extent ends after this size. A read takes its whole index, and space is freed by extents.
const EXTENT_BYTES: usize = 512 << 10;

/// A segment takes no further extent after this size: 4,096 files for a TiB.
const SEGMENT_BYTES: u64 = 256 << 20;

/// What one flush reads of tails. The other series wait for the next one.
const READ_BYTES_MAX: usize = 64 << 20;

/// A longer tail is from before the engine had extents, and is left to the conversion.
const TAIL_BYTES_MAX: usize = 1 << 20;

/// What one step of the conversion reads.
const CONVERTED_BYTES_MAX: usize = 32 << 20;

/// The extents that one flush discards: 3 to 25 GB.
const DISCARDS_MAX: usize = 50_000;

/// What a flush writes for a key, in place of what the memtable has.
#[derive(Clone, Debug)]
pub(in super::super) enum Change {
    /// Nothing: the key is in an extent, and in no table.
    Skip,
    Remove,
    Put(Bytes),
}

/// The part of a series' tail that the tree's files have behind its last extent.
struct Tail {
    first: Bytes,
    /// Removals are not subtracted.
    bytes: usize,
}

/// A key of a tail.
struct Loose {
    value: Bytes,
    is_in_files: bool,
}

type Run = BTreeMap<Bytes, Loose>;

fn size((key, loose): (&Bytes, &Loose)) -> usize {
    key.len() + loose.value.len()
}

/// What flushes remember from one to the next.
pub(in super::super) struct Sealer {
    /// By series. One that is missing is not known yet.
    tails: BTreeMap<Bytes, Tail>,
    /// The conversion has sealed the long tails below this key; `None` once it has all.
    converted: Option<Bytes>,
    pub(super) segment_bytes: u64,
}

impl Default for Sealer {
    fn default() -> Self {
        Self { tails: BTreeMap::new(), converted: Some(Bytes::new()), segment_bytes: SEGMENT_BYTES }
    }
}

/// The work of one flush.
pub(in super::super) struct Sealing<'a> {
    sealer: &'a mut Sealer,
    segments: &'a Segments,
    /// The tree's files before the flush.
    files: &'a dyn View,
    pace: &'a mut dyn FnMut(usize),
    changes: BTreeMap<Bytes, Change>,
    /// The segments that it has changed.
    changed: BTreeMap<u64, Segment>,
    /// The segment that it appends to.
    output: Option<(u64, Arc<dyn DiskFile>)>,
    freed: Freed,
    /// How much more of tails it may read.
    budget_bytes: usize,
    /// The size of the extents that it has written.
    pub(in super::super) written_bytes: u64,
}

impl Sealer {
    /// At most `space_bytes` of the tree's files are copied to extents.
    pub(in super::super) fn begin<'a>(
        &'a mut self,
        (segments, files): (&'a Segments, &'a dyn View),
        space_bytes: u64,
        pace: &'a mut dyn FnMut(usize),
    ) -> Sealing<'a> {
        let changes = std::mem::take(&mut segments.ledger().punched)
            .into_iter()
            .map(|key| (key, Change::Remove))
            .collect();
        let (changed, output, freed, written_bytes) = Default::default();
        let budget_bytes = space_bytes.min(READ_BYTES_MAX as u64) as usize;
        Sealing {
            sealer: self,
            segments,
            files,
            pace,
            changes,
            changed,
            output,
            freed,
            budget_bytes,
            written_bytes,
        }
    }

    /// Moves the conversion to the next key of a series in `files`. Returns whether there is one.
    pub(in super::super) fn has_unconverted(
        &mut self,
        files: &dyn View,
    ) -> Result<bool, EngineError> {
        while let Some(from) = self.converted.take() {
            let rest = (Bound::Included(from), Bound::Excluded(Bytes::from_static(&OWN)));
            let Some(key) = files.scan_keys(rest).next().transpose()? else { break };
            if series_of(&key).is_some() {
                self.converted = Some(key);
                return Ok(true);
            }
            let first_series = [key.get(..8).unwrap_or(&key), &OWN].concat();
            self.converted = Some(first_series.max([&key[..], &[0]].concat()).into());
        }
        Ok(false)
    }
}

impl Sealing<'_> {
    /// Drops the extents that end within each range. Returns the ranges that are left for the next flush.
    pub(in super::super) fn discard(
        &mut self,
        mut ranges: Vec<Range<Bytes>>,
    ) -> Result<Vec<Range<Bytes>>, EngineError> {
        let mut count = 0;
        while let Some(Range { start, end }) = ranges.pop() {
            if series_of(&start) != series_of(&end) {
                self.sealer
                    .tails
                    .extract_if(start.clone()..end.clone(), |_, _| true)
                    .for_each(drop);
            }
            for entry in self.files.scan((
                Bound::Included(own_key(EXTENT, &start)),
                Bound::Excluded(own_key(EXTENT, &end)),
            )) {
                let extent = self.segments.extent(entry)?;
                if count == DISCARDS_MAX {
                    ranges.push(extent.last..end);
                    return Ok(ranges);
                }
                // Ranges may overlap.
                if self.changes.insert(extent.entry().0, Change::Remove).is_none() {
                    self.segment(extent.segment).live_bytes -= extent.bytes;
                    self.freed.holes.insert((extent.segment, extent.offset), extent.bytes);
                    self.freed.bytes += extent.bytes;
                    count += 1;
                }
            }
        }
        Ok(ranges)
    }

    /// Seals the series that have enough, given all changes of the memtable in ascending order.
    pub(in super::super) fn seal(
        &mut self,
        fresh: impl Iterator<Item = (Bytes, Option<Bytes>)>,
    ) -> Result<(), EngineError> {
        let mut fresh = fresh.filter(|(key, _)| series_of(key).is_some()).peekable();
        while let Some(series) =
            fresh.peek().and_then(|(key, _)| series_of(key).map(Bytes::copy_from_slice))
        {
            let changes =
                std::iter::from_fn(|| fresh.next_if(|(key, _)| key.starts_with(&series))).collect();
            self.seal_series(series, changes)?;
        }
        Ok(())
    }

    fn seal_series(
        &mut self,
        series: Bytes,
        fresh: BTreeMap<Bytes, Option<Bytes>>,
    ) -> Result<(), EngineError> {
        let added =
            fresh.iter().filter_map(|(key, value)| Some((key, key.len() + value.as_ref()?.len())));
        let Some((first, _)) = added.clone().next() else { return Ok(()) };
        let added_bytes: usize = added.map(|(_, bytes)| bytes).sum();
        let tail = self.sealer.tails.get_mut(&series);
        let must_wait = self.budget_bytes == 0 && added_bytes < SEALED_BYTES_MIN;
        let from = match tail {
            Some(tail) if must_wait || tail.bytes + added_bytes < SEALED_BYTES_MIN => {
                if tail.bytes == 0 {
                    tail.first = Bytes::copy_from_slice(first);
                }
                tail.bytes += added_bytes;
                return Ok(());
            }
            None if must_wait => return Ok(()),
            Some(tail) => (tail.bytes > 0).then(|| tail.first.clone()),
            None => Some(series.clone()),
        };
        let mut run = Run::new();
        if let Some(from) = from.filter(|_| self.budget_bytes > 0) {
            let (old, is_whole) = self.read_tail(from..behind(&series), TAIL_BYTES_MAX)?;
            run = if is_whole { old } else { run };
        }
        for (key, value) in fresh {
            let is_in_files = run.remove(&key).is_some();
            run.extend(value.map(|value| (key, Loose { value, is_in_files })));
        }
        let left = self.seal_run(&run)?;
        self.sealer.tails.insert(series, left);
        Ok(())
    }

    /// Seals the next long tails that the tree's files have. The memtable must be flushed.
    pub(in super::super) fn convert(&mut self) -> Result<(), EngineError> {
        self.budget_bytes = self.budget_bytes.min(CONVERTED_BYTES_MAX);
        while self.budget_bytes > 0 && self.sealer.has_unconverted(self.files)? {
            let from = self.sealer.converted.clone().unwrap_or_default();
            let end = behind(series_of(&from).expect("the conversion is at a series"));
            let (run, is_whole) =
                self.read_tail(from..end.clone(), self.budget_bytes.max(TAIL_BYTES_MAX))?;
            self.seal_run(&run)?;
            let next = run
                .keys()
                .next_back()
                .filter(|_| !is_whole)
                .map(|last| [last, &[0][..]].concat().into());
            self.sealer.converted = next.or(Some(end));
        }
        Ok(())
    }

    /// Reads keys from the tree's files until it has `bytes_max`. Also returns whether those are all.
    fn read_tail(
        &mut self,
        keys: Range<Bytes>,
        bytes_max: usize,
    ) -> Result<(Run, bool), EngineError> {
        let (mut run, mut bytes) = (Run::new(), 0);
        for found in self.files.scan((Bound::Included(keys.start), Bound::Excluded(keys.end))) {
            let (key, value) = found?;
            bytes += key.len() + value.len();
            self.budget_bytes = self.budget_bytes.saturating_sub(key.len() + value.len());
            run.insert(key, Loose { value, is_in_files: true });
            if bytes >= bytes_max {
                return Ok((run, false));
            }
        }
        Ok((run, true))
    }

    /// Seals what lies between the extents of one series, where that is enough. Returns what is left behind the last one.
    fn seal_run(&mut self, run: &Run) -> Result<Tail, EngineError> {
        let mut rest = &Vec::from_iter(run)[..];
        while let [(first, _), ..] = rest {
            let next = self.extent_from(first)?;
            let before =
                rest.partition_point(|(key, _)| next.as_ref().is_none_or(|it| **key < it.first));
            let (mut loose, mut left_bytes) =
                (&rest[..before], rest[..before].iter().copied().map(size).sum::<usize>());
            while left_bytes >= SEALED_BYTES_MIN {
                // No rest is left that would be too small.
                let mut bytes = 0;
                let fits = |it: &&(&Bytes, &Loose)| {
                    let fits = bytes < EXTENT_BYTES || left_bytes - bytes < SEALED_BYTES_MIN;
                    bytes += if fits { size(**it) } else { 0 };
                    fits
                };
                let count = loose.iter().take_while(fits).count();
                self.write(&loose[..count]).map_err(|error| self.segments.unwritable(error))?;
                (loose, left_bytes) = (&loose[count..], left_bytes - bytes);
            }
            let Some(next) = next else {
                // A copy, so that it holds no block of the memtable.
                let first =
                    loose.first().map(|(key, _)| Bytes::copy_from_slice(key)).unwrap_or_default();
                return Ok(Tail { first, bytes: left_bytes });
            };
            rest = &rest[rest.partition_point(|(key, _)| **key <= next.last)..];
        }
        Ok(Tail { first: Bytes::new(), bytes: 0 })
    }

    /// The first extent of a key's series that ends at or after it, and that this flush does not discard.
    fn extent_from(&self, key: &Bytes) -> Result<Option<Extent>, EngineError> {
        let mut entries = self
            .files
            .scan(entries_from(&(Bound::Included(key.clone()), Bound::Included(key.clone()))));
        let kept =
            entries.find(|it| !it.as_ref().is_ok_and(|(key, _)| self.changes.contains_key(key)));
        kept.map(|entry| self.segments.extent(entry)).transpose()
    }

    fn segment(&mut self, number: u64) -> &mut Segment {
        self.changed.entry(number).or_insert_with(|| {
            self.segments.ledger().live.get(&number).copied().unwrap_or_default()
        })
    }

    fn write(&mut self, loose: &[(&Bytes, &Loose)]) -> std::io::Result<()> {
        let (number, file) = self.output()?;
        let items = Vec::from_iter(loose.iter().map(|(key, it)| (*key, &it.value)));
        let (extent, bytes) = Extent::pack(&items, number, self.segment(number).length);
        file.write_at(extent.offset, &bytes)?;
        (self.pace)(bytes.len());
        let segment = self.segment(number);
        (segment.length, segment.live_bytes) =
            (segment.length + extent.bytes, segment.live_bytes + extent.bytes);
        self.written_bytes += extent.bytes;
        let gone = |(key, it): &(&Bytes, &Loose)| {
            ((*key).clone(), if it.is_in_files { Change::Remove } else { Change::Skip })
        };
        let (key, value) = extent.entry();
        self.changes.extend(loose.iter().map(gone).chain([(key, Change::Put(value))]));
        Ok(())
    }

    /// The segment for the next extent.
    fn output(&mut self) -> std::io::Result<(u64, Arc<dyn DiskFile>)> {
        let (disk, bytes_max) = (&self.segments.disk, self.sealer.segment_bytes);
        let last = self
            .output
            .as_ref()
            .map(|it| it.0)
            .or_else(|| self.segments.ledger().live.keys().next_back().copied());
        let last = last.filter(|it| self.segment(*it).length < bytes_max);
        let output = match (last, &self.output) {
            (Some(_), Some(output)) => output.clone(),
            (Some(number), None) => (number, disk.open(&path_of(number))?),
            (None, _) => {
                self.sync()?;
                let number = self.segments.ledger().next_number;
                self.segments.ledger().next_number += 1;
                disk.create_directory(FOLDER)?;
                let file = disk.create(&path_of(number))?;
                disk.sync_directory(FOLDER)?;
                (number, file)
            }
        };
        Ok(self.output.insert(output).clone())
    }

    fn sync(&self) -> std::io::Result<()> {
        let output =
            self.output.as_ref().filter(|_| self.segments.fault != Some(Fault::EntryBeforeSync));
        output.map_or(Ok(()), |(_, file)| file.sync_data())
    }

    /// Makes its extents durable. Returns the changes for the tree, and what can be freed once those are durable.
    pub(in super::super) fn finish(
        mut self,
    ) -> Result<(BTreeMap<Bytes, Change>, Option<Freed>), EngineError> {
        if self.segments.fault == Some(Fault::FreeBeforeFlush) {
            self.segments.free(&Freed { bytes: 0, ..self.freed.clone() });
        }
        self.sync().map_err(|error| self.segments.unwritable(error))?;
        let mut ledger = self.segments.ledger();
        for (number, segment) in self.changed {
            let is_live = segment.live_bytes > 0;
            self.changes.insert(
                numbered_key(SEGMENT, &[number]),
                if is_live { Change::Put(segment.record()) } else { Change::Remove },
            );
            if is_live {
                ledger.live.insert(number, segment);
            } else {
                ledger.live.remove(&number);
                self.freed.dead.push(number);
            }
        }
        let mut joined = BTreeMap::<(u64, u64), u64>::new();
        for ((number, offset), length) in
            self.freed.holes.into_iter().filter(|(at, _)| ledger.live.contains_key(&at.0))
        {
            match joined
                .last_entry()
                .filter(|last| (last.key().0, last.key().1 + last.get()) == (number, offset))
            {
                Some(mut last) => *last.get_mut() += length,
                None => _ = joined.insert((number, offset), length),
            }
        }
        let record = |((number, offset), length): (&(u64, u64), &u64)| {
            (numbered_key(HOLE, &[*number, *offset]), Change::Put(encode_numbers(&[*length])))
        };
        self.changes.extend(joined.iter().map(record));
        self.segments.bytes.fetch_add(self.written_bytes, Ordering::Relaxed);
        Ok((self.changes, Some(Freed { holes: joined, ..self.freed }).filter(|it| it.bytes > 0)))
    }
}

impl Segments {
    /// Puts the keys below `bounds` back into the tail, if they share an extent with keys within.
    pub(in super::super) fn unseal_below(
        &self,
        files: &dyn View,
        bounds: &KeyBounds,
    ) -> Result<WriteBatch, EngineError> {
        let Some(entry) = files.scan(entries_from(bounds)).next() else {
            return Ok(WriteBatch::default());
        };
        let lower = self.read(&self.extent(entry)?, &(Bound::Unbounded, Bound::Unbounded), true);
        let is_below = |key: &Bytes| {
            !std::ops::RangeBounds::contains(&(bounds.0.clone(), Bound::Unbounded), key)
        };
        let lower = lower.filter(|it| it.as_ref().map_or(true, |(key, _)| is_below(key)));
        let changes =
            lower.map(|it| it.map(|(key, value)| (key, Some(value)))).collect::<Result<_, _>>()?;
        Ok(WriteBatch { changes, coalesced: Vec::new() })
    }
}

/// The ranges that wait for a flush to discard their extents, one for each series in which they begin.
#[derive(Default)]
pub(in super::super) struct Discards(BTreeMap<Bytes, Range<Bytes>>);

impl Discards {
    /// Returns whether the range can have extents. It is joined with an earlier one, since all between them is garbage.
    pub(in super::super) fn add(&mut self, bounds: KeyBounds) -> bool {
        let (start, end) = match bounds {
            (Bound::Included(start) | Bound::Excluded(start), Bound::Excluded(end)) => (start, end),
            (Bound::Included(start) | Bound::Excluded(start), Bound::Included(last)) => {
                (start, [&last[..], &[0]].concat().into())
            }
            _ => return false,
        };
        let Some(series) = series_of(&start).filter(|_| start < end) else { return false };
        let start = Bytes::copy_from_slice(&start);
        let known =
            self.0.entry(Bytes::copy_from_slice(series)).or_insert(start.clone()..end.clone());
        *known = known.start.clone().min(start)..known.end.clone().max(end);
        true
    }

    pub(in super::super) fn is_empty(&self) -> bool {
        self.0.is_empty()
    }

    pub(in super::super) fn take(&mut self) -> Vec<Range<Bytes>> {
        std::mem::take(&mut self.0).into_values().collect()
    }
}
