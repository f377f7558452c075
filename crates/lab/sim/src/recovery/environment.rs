//! Speed of links and disks in a run.
//!
//! Drawn once per run, so that a distribution over runs covers installations from two machines in
//! one rack with fast disks to two sites in one city with slow ones.

use crate::random::Random;

/// One-way delays of links, in microseconds: from one rack to neighbouring sites.
const DELAYS: [u64; 6] = [50, 100, 200, 500, 1_000, 2_000];
/// Duration of a sync, in microseconds: from a good solid-state disk to a busy cloud volume.
const SYNCS: [u64; 6] = [200, 500, 1_000, 2_000, 5_000, 10_000];
/// Bandwidth of links, in bytes per microsecond: 1 to 10 Gbit/s.
const LINK_RATES: [u64; 3] = [125, 312, 1_250];
/// Bandwidth of disks, in bytes per microsecond (or megabytes per second).
const DISK_RATES: [u64; 3] = [150, 400, 1_000];
/// Time between two proposals of the client, in microseconds.
const INTERVALS: [u64; 4] = [2_000, 5_000, 10_000, 20_000];

/// One message in this many is late.
const LATE_ONE_IN: u64 = 500;
/// Maximum additional delay of a late message, in microseconds: about the cost of a lost packet in
/// a rack.
const LATE_MAX: u64 = 5_000;
/// One sync in this many takes ten times as long, because of the disk's own housekeeping.
const SLOW_SYNC_ONE_IN: u64 = 200;
const SLOW_SYNC_TIMES: u64 = 10;

/// Speed of links and disks in a run.
#[derive(Clone, Copy, PartialEq, Eq, Debug)]
pub struct Environment {
    /// Usual delay of a message, in microseconds. It may take up to a quarter longer.
    pub delay: u64,
    /// Usual duration of a sync, in microseconds. It takes half to twice as long.
    pub sync: u64,
    /// Bandwidth of each link, in bytes per microsecond.
    pub link_rate: u64,
    /// Bandwidth of each disk, in bytes per microsecond.
    pub disk_rate: u64,
    /// Time between two proposals, in microseconds.
    pub interval: u64,
}

impl Environment {
    /// Draws the speeds of a run.
    #[must_use]
    pub fn draw(random: &mut Random) -> Self {
        Self {
            delay: *random.pick(&DELAYS),
            sync: *random.pick(&SYNCS),
            link_rate: *random.pick(&LINK_RATES),
            disk_rate: *random.pick(&DISK_RATES),
            interval: *random.pick(&INTERVALS),
        }
    }

    /// Returns the delay of a message after its last byte was sent, in microseconds.
    pub(super) fn message_delay(&self, random: &mut Random) -> u64 {
        let late = if random.one_in(LATE_ONE_IN) { random.below(LATE_MAX) } else { 0 };
        self.delay + random.below(self.delay / 4 + 1) + late
    }

    /// Returns the time it takes to write and sync `bytes` bytes, in microseconds.
    pub(super) fn write(&self, bytes: u64, random: &mut Random) -> u64 {
        let slow = if random.one_in(SLOW_SYNC_ONE_IN) { SLOW_SYNC_TIMES } else { 1 };
        bytes / self.disk_rate + random.between(self.sync / 2, self.sync * 2) * slow
    }
}
