//! The segment files of an engine: how much of each is live, and the holes that wait to be punched.

use super::Fault;
use super::format::{
    FOLDER, HOLE, SEGMENT, behind, decode_numbers, encode_numbers, invalid, numbered_key,
    numbers_in, own_key, path_of,
};
use crate::engine::lsm::damage::Diagnosis;
use crate::{Disk, EngineError, View};
use bytes::Bytes;
use parking_lot::{Mutex, MutexGuard};
use std::collections::{BTreeMap, VecDeque};
use std::io::{self, ErrorKind};
use std::ops::Bound;
use std::path::{Path, PathBuf};
use std::sync::atomic::{AtomicU64, Ordering};
use std::sync::{Arc, Weak};
use synod_codec::Reader;

/// What the tree knows of a segment. One without live bytes has no record, and is deleted.
#[derive(Clone, Copy, Default, Debug)]
pub(super) struct Segment {
    pub(super) length: u64,
    pub(super) live_bytes: u64,
}

impl Segment {
    pub(super) fn record(self) -> Bytes {
        encode_numbers(&[self.length, self.live_bytes])
    }
}

/// What a flush has taken out of the tree.
#[derive(Clone, Default, Debug)]
pub(in super::super) struct Freed {
    /// The length of each hole, by segment and offset. The tree has a record of each until it is punched.
    pub(super) holes: BTreeMap<(u64, u64), u64>,
    pub(super) dead: Vec<u64>,
    pub(super) bytes: u64,
}

#[derive(Default)]
pub(super) struct Ledger {
    pub(super) live: BTreeMap<u64, Segment>,
    /// No record has this number or a higher one. That of an old hole must not meet a new segment.
    pub(super) next_number: u64,
    /// Each waits for the views that hold its token, and for those before it.
    waiting: VecDeque<(Weak<()>, Freed)>,
    /// The records of holes that the next flush removes.
    pub(super) punched: Vec<Bytes>,
}

/// The segments of one engine.
pub(in super::super) struct Segments {
    pub(super) disk: Arc<dyn Disk>,
    directory: PathBuf,
    diagnosis: Arc<Diagnosis>,
    ledger: Mutex<Ledger>,
    /// The size of the extents that are not freed yet.
    pub(super) bytes: AtomicU64,
    pub(super) fault: Option<Fault>,
}

impl Segments {
    /// Reads the records of `tree`, and removes what a crash has left beyond them.
    pub(in super::super) fn open(
        (disk, directory): (Arc<dyn Disk>, &Path),
        tree: &dyn View,
        diagnosis: Arc<Diagnosis>,
        fault: Option<Fault>,
    ) -> Result<Self, EngineError> {
        let (ledger, bytes) = Default::default();
        let segments =
            Self { disk, directory: directory.to_owned(), diagnosis, ledger, bytes, fault };
        let (mut ledger, mut freed) = (Ledger::default(), Freed::default());
        let records =
            (Bound::Included(own_key(SEGMENT, &[])), Bound::Excluded(behind(&own_key(HOLE, &[]))));
        for found in tree.scan(records) {
            let (key, value) = found?;
            let mut read = |value: &mut Reader| {
                if key.starts_with(&own_key(SEGMENT, &[])) {
                    let ([number], [length, live_bytes]) =
                        (numbers_in(&key)?, decode_numbers(value)?);
                    ledger.live.insert(number, Segment { length, live_bytes });
                    return Ok(number);
                }
                let ([number, offset], [length]) = (numbers_in(&key)?, decode_numbers(value)?);
                freed.holes.insert((number, offset), length);
                Ok(number)
            };
            let number: u64 =
                read(&mut Reader::new(value)).map_err(|error| segments.unreadable(error, None))?;
            ledger.next_number = ledger.next_number.max(number + 1);
        }
        segments.bytes.store(ledger.live.values().map(|it| it.live_bytes).sum(), Ordering::Relaxed);
        if fault != Some(Fault::KeepOrphans) {
            segments
                .remove_orphans(&ledger.live)
                .map_err(|error| segments.unreadable(error, None))?;
        }
        ledger.waiting.extend((!freed.holes.is_empty()).then(|| (Weak::new(), freed)));
        *segments.ledger() = ledger;
        Ok(segments)
    }

    /// Flushes append only to the segment with the highest number.
    fn remove_orphans(&self, live: &BTreeMap<u64, Segment>) -> io::Result<()> {
        let names = match self.disk.list(FOLDER) {
            Err(error) if error.kind() == ErrorKind::NotFound && live.is_empty() => return Ok(()),
            names => names?,
        };
        for number in
            names.iter().filter_map(|it| it.parse().ok()).filter(|it| !live.contains_key(it))
        {
            self.disk.remove(&path_of(number))?;
        }
        if let Some((number, segment)) = live.last_key_value() {
            let file = self.disk.open(&path_of(*number))?;
            if file.length()? > segment.length {
                file.set_length(segment.length).and_then(|()| file.sync_data())?;
            }
        }
        self.disk.sync_directory(FOLDER)
    }

    pub(super) fn ledger(&self) -> MutexGuard<'_, Ledger> {
        self.ledger.lock()
    }

    /// Whether the tree has records of extents, segments or holes.
    pub(in super::super) fn are_used(&self) -> bool {
        self.ledger().next_number > 0
    }

    pub(in super::super) fn bytes(&self) -> u64 {
        self.bytes.load(Ordering::Relaxed)
    }

    /// Describes a failure to read, which may show damage.
    pub(super) fn unreadable(&self, error: io::Error, segment: Option<u64>) -> EngineError {
        self.diagnosis.of_blob(
            &error.into(),
            &self.directory.join(segment.map_or(FOLDER.to_owned(), path_of)),
        )
    }

    pub(super) fn unwritable(&self, error: io::Error) -> EngineError {
        self.diagnosis.describe("flushing", &error.into(), None)
    }

    /// Has space freed once no view holds `token`.
    pub(in super::super) fn free_after(&self, token: Weak<()>, freed: Freed) {
        let token = if self.fault == Some(Fault::FreeUnderView) { Weak::new() } else { token };
        self.ledger().waiting.push_back((token, freed));
    }

    /// Frees the space that no view reads any more. Returns whether more waits.
    pub(in super::super) fn free_unused(&self) -> bool {
        loop {
            let next = self.ledger().waiting.pop_front_if(|(token, _)| token.strong_count() == 0);
            let Some((_, freed)) = next else { return !self.ledger().waiting.is_empty() };
            self.free(&freed);
        }
    }

    /// What fails here is done again at the next start.
    pub(super) fn free(&self, Freed { holes, dead, bytes }: &Freed) {
        for of_segment in Vec::from_iter(holes).chunk_by(|one, other| one.0.0 == other.0.0) {
            let punched = self.disk.open(&path_of(of_segment[0].0.0)).and_then(|file| {
                of_segment
                    .iter()
                    .try_for_each(|((_, offset), length)| file.punch(*offset, **length))?;
                file.sync_data()
            });
            if punched.err().is_none_or(|error| error.kind() == ErrorKind::NotFound) {
                self.ledger().punched.extend(
                    of_segment
                        .iter()
                        .map(|((number, offset), _)| numbered_key(HOLE, &[*number, *offset])),
                );
            }
        }
        dead.iter().for_each(|number| _ = self.disk.remove_gradually(&path_of(*number)));
        self.bytes.fetch_sub(*bytes, Ordering::Relaxed);
    }

    /// Notes a segment that is missing or too short as damage. The caller holds a view, which keeps them from being deleted.
    pub(in super::super) fn survey(&self) {
        let live = self.ledger().live.clone();
        for (number, segment) in live {
            match self.disk.open(&path_of(number)).and_then(|file| file.length()) {
                Ok(length) if length >= segment.length => {}
                checked => {
                    _ = self.unreadable(
                        checked.err().unwrap_or(invalid("it has become shorter")),
                        Some(number),
                    )
                }
            }
        }
    }
}
