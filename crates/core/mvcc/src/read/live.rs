//! Iterates over the keys that exist at a revision.

use crate::layout::{Layout, VersionRecord, last_of_stem};
use crate::{Fatal, KEY_BYTES_MAX, KeyRange, KeyValue, Revision};
use bytes::Bytes;
use std::ops::Bound;
use synod_storage::{Direction, EngineError, KeyBounds, ScanWithRemoved, View};

/// A key value that was found but not decoded yet.
pub(crate) struct LiveRecord {
    stem: Bytes,
    revision: Revision,
    record: VersionRecord,
}

impl LiveRecord {
    pub(crate) fn key_value(&self) -> Result<KeyValue, Fatal> {
        self.record.key_value(Layout::user_key_of_stem(&self.stem)?, self.revision)
    }
}

/// After this many unwanted versions of one key, seek past them instead of stepping: a seek costs
/// about as much as a dozen steps.
pub(super) const STEPS_BEFORE_SEEK: u32 = 16;

/// Neighbouring keys tend to have similar histories. So after a key with many old versions, this many keys seek at their first
/// one. If they have few, that about doubles the cost of the first key.
const EAGER_SEEKS: u32 = 3;

/// The keys of a range that exist at a revision, in order.
pub(crate) struct LiveKeys<'a> {
    view: &'a dyn View,
    layout: &'a Layout,
    /// `None` until the first record is needed.
    scan: Option<ScanWithRemoved<'a>>,
    scan_end: Bound<Bytes>,
    /// The end of the part that is being read.
    end: Bound<Bytes>,
    /// A record behind that end.
    held: Option<Record>,
    at: Revision,
    /// The last key whose version at `at` was found. Its older versions are skipped.
    decided: Bytes,
    steps: u32,
    eager_seeks: u32,
}

/// What the engine returns for a key. A version that garbage collection has removed has no value.
type Record = Result<(Bytes, Option<Bytes>), EngineError>;

impl<'a> LiveKeys<'a> {
    /// Reads nothing until [`LiveKeys::go_on_with`] names a part of the range.
    pub(crate) fn new(
        view: &'a dyn View,
        layout: &'a Layout,
        range: &KeyRange,
        at: Revision,
    ) -> LiveKeys<'a> {
        let (start, scan_end) = layout.versions_of(range);
        let (scan, end, held) = (None, start, None);
        Self {
            view,
            layout,
            scan,
            scan_end,
            end,
            held,
            at,
            decided: Bytes::new(),
            steps: 0,
            eager_seeks: 0,
        }
    }

    /// Continues with a part of the range that is behind all earlier ones. Steps over a few records
    /// in between, and seeks past more.
    pub(crate) fn go_on_with(&mut self, part: &KeyRange) {
        let (start, end) = self.layout.versions_of(part);
        self.end = end;
        for _ in 0..STEPS_BEFORE_SEEK {
            let Some(scan) = &mut self.scan else { break };
            match self.held.take().or_else(|| scan.next()) {
                Some(Ok((key, _))) if is_before(&key, &start) => {}
                found => {
                    self.held = found;
                    return;
                }
            }
        }
        self.seek(start);
    }

    fn seek(&mut self, target: Bound<Bytes>) {
        let bounds = (target, self.scan_end.clone());
        self.scan = Some(self.view.scan_with_removed(bounds, Direction::Ascending));
    }

    /// The next record of the part that is being read.
    fn record(&mut self) -> Option<Record> {
        let found = self.held.take().or_else(|| self.scan.as_mut()?.next())?;
        match &found {
            Ok((key, _)) if is_behind(key, &self.end) => {
                self.held = Some(found);
                None
            }
            _ => Some(found),
        }
    }

    /// Counts a skipped version, and seeks to `target` after too many of them.
    fn pass_over(&mut self, target: impl FnOnce() -> Bound<Bytes>) {
        self.steps += 1;
        if self.steps > STEPS_BEFORE_SEEK || self.eager_seeks > 0 {
            (self.steps, self.eager_seeks) =
                (0, self.eager_seeks.checked_sub(1).unwrap_or(EAGER_SEEKS));
            self.seek(target());
        }
    }

    /// The record, if it is its key's version at the revision and not a tombstone.
    fn visit(&mut self, key: &Bytes, value: Option<Bytes>) -> Result<Option<LiveRecord>, Fatal> {
        let (stem, revision) = Layout::split_version(key)?;
        if stem == self.decided {
            self.pass_over(|| Bound::Excluded(last_of_stem(&stem)));
            return Ok(None);
        }
        if revision > self.at {
            let at = self.at;
            self.pass_over(|| Layout::versions_up_to(&stem, at).0);
            return Ok(None);
        }
        self.steps = 0;
        // A removed version says nothing about the older ones.
        let Some(value) = value else { return Ok(None) };
        self.decided = stem.clone();
        let record = VersionRecord::new(value)?;
        Ok((!record.is_tombstone()).then_some(LiveRecord { stem, revision, record }))
    }
}

impl Iterator for LiveKeys<'_> {
    type Item = Result<LiveRecord, Fatal>;

    fn next(&mut self) -> Option<Self::Item> {
        loop {
            let found = match self.record()? {
                Ok((key, value)) => self.visit(&key, value),
                Err(error) => Err(error.into()),
            };
            if let Some(found) = found.transpose() {
                return Some(found);
            }
        }
    }
}

/// Whether a key lies before a start bound.
fn is_before(key: &Bytes, start: &Bound<Bytes>) -> bool {
    match start {
        Bound::Included(start) => key < start,
        Bound::Excluded(start) => key <= start,
        Bound::Unbounded => false,
    }
}

/// Whether a key lies behind an end bound.
fn is_behind(key: &Bytes, end: &Bound<Bytes>) -> bool {
    match end {
        Bound::Included(end) => key > end,
        Bound::Excluded(end) => key >= end,
        Bound::Unbounded => false,
    }
}

/// The value of one key at a revision.
pub(crate) fn newest_at(
    view: &dyn View,
    layout: &Layout,
    key: &[u8],
    at: Revision,
) -> Result<Option<KeyValue>, Fatal> {
    if key.len() > KEY_BYTES_MAX {
        return Ok(None);
    }
    let stem = layout.stem(key);
    let bounds: KeyBounds = Layout::versions_up_to(&stem, at);
    let Some(found) = view.scan(bounds).next() else { return Ok(None) };
    let (found_key, value) = found?;
    let record = VersionRecord::new(value)?;
    if record.is_tombstone() {
        return Ok(None);
    }
    let (stem, revision) = Layout::split_version(&found_key)?;
    record.key_value(Layout::user_key_of_stem(&stem)?, revision).map(Some)
}

/// The value that a put has given a key at a revision. Unlike [`newest_at`] this is a point lookup, so the filters of the
/// engine's files save the searches in all but one of them.
pub(crate) fn written_at(
    view: &dyn View,
    layout: &Layout,
    key: &Bytes,
    written: Revision,
) -> Result<Option<KeyValue>, Fatal> {
    let Some(record) = view.get(&layout.version(key, written))? else { return Ok(None) };
    VersionRecord::new(record)?.key_value(key.clone(), written).map(Some)
}
