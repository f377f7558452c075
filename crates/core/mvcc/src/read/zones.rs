//! A zone map of the events of large revisions: the range of the keys in each run of [`ZONE_EVENTS`] events.
//!
//! A deletion of millions of keys is one revision, which every watch has to pass. The first one reads its events, and the others
//! skip the zones that have none of their keys. Stored events never change, so all readers of a key space share the map.

use super::{Cursor, Reader};
use crate::layout::EventRecord;
use crate::{Fatal, KeyRange};
use bytes::Bytes;
use parking_lot::{Mutex, MutexGuard};
use std::collections::BTreeMap;
use std::ops::Bound;

/// The events of one zone. Reading them takes about a millisecond.
pub(super) const ZONE_EVENTS: u32 = 1024;

/// The memory of the map, in bytes: the zones of ten million events with keys of ordinary length.
const ZONE_MAP_BYTES_MAX: usize = 2 << 20;

/// What a zone takes beside its two keys, in bytes.
const ZONE_OVERHEAD_BYTES: usize = 128;

/// The zones that were read, by their first events. Those of the oldest revisions are dropped first.
#[derive(Debug, Default)]
pub(crate) struct ZoneMap(Mutex<Zones>);

#[derive(Debug, Default)]
struct Zones {
    by_start: BTreeMap<Cursor, Zone>,
    bytes: usize,
}

#[derive(Clone, Debug)]
struct Zone {
    least_key: Bytes,
    greatest_key: Bytes,
}

/// What a zone is to a reader of some range.
#[derive(Clone, Copy, PartialEq, Eq, Debug)]
pub(super) enum ZoneVerdict {
    /// It may have keys of the range, or its revision has ended before it.
    Read,
    /// It has none. Finding that out took as long as reading so many events.
    Skip { examined: usize },
}

impl Zone {
    fn bytes(&self) -> usize {
        ZONE_OVERHEAD_BYTES + self.least_key.len() + self.greatest_key.len()
    }

    fn overlaps(&self, range: &KeyRange) -> bool {
        let later_start = range.start.as_ref().max(&self.least_key);
        range.contains(later_start) && later_start <= self.greatest_key.as_ref()
    }
}

impl ZoneMap {
    fn lock(&self) -> MutexGuard<'_, Zones> {
        self.0.lock()
    }

    fn insert(&self, start: Cursor, zone: Zone) {
        let mut zones = self.lock();
        zones.bytes += zone.bytes();
        if let Some(replaced) = zones.by_start.insert(start, zone) {
            zones.bytes -= replaced.bytes();
        }
        while zones.bytes > ZONE_MAP_BYTES_MAX {
            let (_, oldest) = zones.by_start.pop_first().expect("only zones take bytes");
            zones.bytes -= oldest.bytes();
        }
    }
}

impl Reader {
    /// Judges the zone that begins at `start`, in a revision that this reader has.
    pub(super) fn judge_zone(&self, start: Cursor, range: &KeyRange) -> Result<ZoneVerdict, Fatal> {
        assert!(start.revision <= self.revision(), "only a complete revision has zones");
        let verdict = |zone: &Zone, examined| match zone.overlaps(range) {
            true => ZoneVerdict::Read,
            false => ZoneVerdict::Skip { examined },
        };
        let map = &self.recent().zones;
        if let Some(zone) = map.lock().by_start.get(&start) {
            return Ok(verdict(zone, 1));
        }
        let Some(zone) = self.read_zone(start)? else { return Ok(ZoneVerdict::Read) };
        let verdict = verdict(&zone, ZONE_EVENTS as usize);
        map.insert(start, zone);
        Ok(verdict)
    }

    fn read_zone(&self, start: Cursor) -> Result<Option<Zone>, Fatal> {
        let first = Bound::Included(self.layout().event(start.revision, start.sub_revision));
        let end = Bound::Excluded(self.layout().event(start.revision.next(), 0));
        let mut bounds: Option<(Bytes, Bytes)> = None;
        for found in self.view().scan((first, end)).take(ZONE_EVENTS as usize) {
            let key = EventRecord::decode(found?.1)?.key;
            bounds = Some(match bounds {
                None => (key.clone(), key),
                Some((least, greatest)) => (least.min(key.clone()), greatest.max(key)),
            });
        }
        // The keys share their allocations with the engine's blocks.
        Ok(bounds.map(|(least, greatest)| Zone {
            least_key: Bytes::copy_from_slice(&least),
            greatest_key: Bytes::copy_from_slice(&greatest),
        }))
    }
}
