//! Disk faults: disks that are slow, stalled or full for a while, and damaged logs.
//!
//! Damage affects only what later durable data covers, so that the log must detect it. Damage to
//! the last batch cannot be distinguished from a torn write (`docs/reference/fault-model.md`), so it is not
//! injected. The undamaged stores always include a quorum.

use crate::network::StoreIndex;
use crate::schedule::Event;
use crate::sim::Sim;
use crate::store::LOG_DIRECTORY;
use crate::time::{MILLISECOND, Micros, SECOND};
use crate::violation::Violation;

/// Factor by which syncs of a slow disk take longer.
pub(crate) const SLOW_TIMES: u64 = 10;
/// Maximum number of bytes that a full disk still accepts.
const SPACE_BYTES_MAX: u64 = 4_096;
/// File extension of log segments.
const SUFFIX: &str = ".log";
/// Sector size of disks, in bytes.
const SECTOR: u64 = 512;

impl Sim {
    /// Slows a disk down for a while.
    pub(crate) fn slow_disk(&mut self, place: StoreIndex) {
        let lasts = self.operator.between(200 * MILLISECOND, 2 * SECOND);
        self.counters.disk_faults += 1;
        self.stores[place].disk_state.slow_until = self.now.plus(lasts);
    }

    /// Stalls a disk for a while: no sync ends.
    pub(crate) fn stall_disk(&mut self, place: StoreIndex) {
        let timeout = self.scenario.election_timeout.as_micros() as u64;
        let lasts = self.operator.between(timeout / 2, 6 * timeout);
        self.counters.disk_faults += 1;
        self.stores[place].disk_state.stalled_until = self.now.plus(lasts);
    }

    /// Leaves a disk almost without free space, until [`Event::MakeSpace`].
    pub(crate) fn fill_disk(&mut self, place: StoreIndex) {
        let store = &self.stores[place];
        let space = self.operator.below(SPACE_BYTES_MAX);
        store.disk.set_capacity_bytes(Some(store.disk.used_bytes() + space));
        let lasts = self.operator.between(300 * MILLISECOND, 2 * SECOND);
        self.counters.disk_faults += 1;
        self.schedule.add(self.now.plus(lasts), Event::MakeSpace(place));
    }

    /// Returns the factor by which a sync takes longer.
    pub(crate) fn slowness(&self, place: StoreIndex) -> u64 {
        if self.stores[place].disk_state.slow_until > self.now { SLOW_TIMES } else { 1 }
    }

    /// Ends the temporary faults of a disk. A store with a damaged log restarts, and detects the
    /// damage.
    pub(crate) fn mend_disk(&mut self, place: StoreIndex) -> Result<(), Violation> {
        let store = &mut self.stores[place];
        store.disk.set_capacity_bytes(None);
        store.disk_state.slow_until = Micros(0);
        if store.disk_state.is_damaged { self.crash(place) } else { Ok(()) }
    }

    /// Damages the log of a store, if every group keeps a quorum without the store.
    pub(crate) fn damage_disk(&mut self, place: StoreIndex) -> Result<(), Violation> {
        let mut gone = self.lost();
        let known = !gone.insert(self.stores[place].id);
        let survives =
            |it: &crate::reference_log::ReferenceLog| it.membership_tracker.survives_without(&gone);
        if known || !self.reference_logs.values().all(survives) {
            return Ok(());
        }
        let Some((path, end, whole)) = self.confirmed_file(place) else { return Ok(()) };
        let (kind, offset) = (self.operator.below(4), self.operator.below(end));
        let sector = offset / SECTOR * SECTOR;
        let from = self.operator.below(end) / SECTOR * SECTOR;
        let disk = &self.stores[place].disk;
        let done = match kind {
            0 if whole => disk.lose_file(&path),
            1 => disk.lose_write(&path, sector, SECTOR),
            2 => disk.misdirect(&path, from, sector, SECTOR),
            _ => disk.flip_bit(&path, offset, (offset % 8) as u8),
        };
        done.map_err(|error| self.broken(error.to_string()))?;
        self.counters.damaged += 1;
        self.stores[place].disk_state.is_damaged = true;
        // The damage is usually detected at the next start, now or later.
        if self.operator.one_in(2) { self.crash(place) } else { Ok(()) }
    }

    /// Picks a log file to damage. Returns its path, the length within which damage is detectable,
    /// and whether that is the whole file.
    fn confirmed_file(&mut self, place: StoreIndex) -> Option<(String, u64, bool)> {
        let store = &self.stores[place];
        let files = store.disk.files(LOG_DIRECTORY);
        let mut files: Vec<_> =
            files.into_iter().filter(|(path, _)| path.ends_with(SUFFIX)).collect();
        let (newest, length) = files.pop()?;
        let confirmed = store.disk_state.confirmed;
        let mut targets: Vec<_> =
            files.into_iter().map(|(path, length)| (path, length, true)).collect();
        if newest.ends_with(&format!("{:020}{SUFFIX}", confirmed.segment)) {
            targets.push((newest, confirmed.offset.min(length), false));
        }
        // A partly covered sector could be damaged beyond its covered part, too.
        targets
            .iter_mut()
            .for_each(|(_, end, whole)| *end -= if *whole { 0 } else { *end % SECTOR });
        targets.retain(|(_, end, _)| *end > 0);
        (!targets.is_empty()).then(|| self.operator.pick(&targets).clone())
    }
}
