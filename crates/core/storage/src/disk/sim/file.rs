//! A simulated file: the contents that readers see, and the durable contents.

use super::CrashPolicy;
use crate::SECTOR_BYTES;
use std::collections::BTreeSet;
use std::ops::Range;
use synod_random::SplitMix64;

/// After a random crash, one in this many unsynced sectors after the durable end contains garbage:
/// a file system may extend a file before it writes the data.
const GARBAGE_ONE_IN: u64 = 8;

#[derive(Clone, Debug, Default)]
pub(super) struct SimFile {
    /// The contents that reads return.
    pub(super) visible: Vec<u8>,
    /// The contents that survive a power loss.
    pub(super) durable: Vec<u8>,
    /// Sectors written since the last sync.
    dirty: BTreeSet<u64>,
    /// Whole sectors of `visible` that were punched out, and take no space.
    holes: BTreeSet<u64>,
}

impl SimFile {
    pub(super) fn write(&mut self, offset: usize, bytes: &[u8]) {
        let end = offset + bytes.len();
        if offset > self.visible.len() {
            self.set_length(offset);
        }
        if end > self.visible.len() {
            self.visible.resize(end, 0);
        }
        self.visible[offset..end].copy_from_slice(bytes);
        if !bytes.is_empty() {
            let sectors = sector_of(offset)..=sector_of(end - 1);
            self.holes.retain(|sector| !sectors.contains(sector));
            self.dirty.extend(sectors);
        }
    }

    /// Zeroes a range like a write, so that a power loss may keep any part of it.
    pub(super) fn punch(&mut self, range: Range<usize>) {
        let end = range.end.min(self.visible.len());
        if range.start < end {
            self.write(range.start, &vec![0; end - range.start]);
            self.holes.extend((range.start as u64).div_ceil(SECTOR_BYTES)..sector_of(end));
        }
    }

    pub(super) fn used_bytes(&self) -> u64 {
        self.visible.len() as u64 - self.holes.len() as u64 * SECTOR_BYTES
    }

    /// Forgets the holes that a truncation or a power loss has undone.
    fn check_holes(&mut self) {
        let mut sectors = self.visible.chunks_exact(SECTOR_BYTES as usize).zip(0..);
        self.holes.retain(|hole| {
            let found = sectors.find(|(_, sector)| sector == hole);
            found.is_some_and(|(bytes, _)| bytes == [0; SECTOR_BYTES as usize])
        });
    }

    pub(super) fn set_length(&mut self, length: usize) {
        let old = self.visible.len();
        self.visible.resize(length, 0);
        self.check_holes();
        if length > old {
            // The zeros count as written: the disk may still hold the old contents from before an
            // earlier truncation.
            self.dirty.extend(sector_of(old)..=sector_of(length - 1));
        }
    }

    pub(super) fn sync(&mut self) {
        self.durable = self.keep_all();
        self.dirty.clear();
    }

    /// Fails a sync: some sectors become durable. The others count as clean to the operating
    /// system, and are lost unless they are written again.
    pub(super) fn fail_sync(&mut self, random: &mut SplitMix64) {
        self.durable = self.resolve(CrashPolicy::Random, random);
        self.dirty.clear();
    }

    /// Applies a power loss to unsynced data.
    pub(super) fn crash(&mut self, policy: CrashPolicy, random: &mut SplitMix64) {
        self.durable = self.resolve(policy, random);
        self.visible.clone_from(&self.durable);
        self.check_holes();
        self.dirty.clear();
    }

    fn resolve(&self, policy: CrashPolicy, random: &mut SplitMix64) -> Vec<u8> {
        match policy {
            CrashPolicy::LoseAll => self.durable.clone(),
            CrashPolicy::KeepAll => self.keep_all(),
            CrashPolicy::Random => self.tear(random),
        }
    }

    /// Returns the contents with all dirty sectors written. Sectors that an earlier sync failed to
    /// write are not among them.
    fn keep_all(&self) -> Vec<u8> {
        let mut result = self.durable.clone();
        result.resize(self.visible.len(), 0);
        self.dirty.iter().for_each(|sector| self.keep(*sector, &mut result));
        result
    }

    fn tear(&self, random: &mut SplitMix64) -> Vec<u8> {
        let mut result = self.durable.clone();
        result.resize(self.torn_length(random), 0);
        for sector in &self.dirty {
            let beyond = *sector * SECTOR_BYTES >= self.durable.len() as u64;
            if random.draw() & 1 == 1 {
                self.keep(*sector, &mut result);
            } else if beyond && random.below(GARBAGE_ONE_IN) == 0 {
                fill_with_garbage(*sector, &mut result, random);
            }
        }
        result
    }

    /// Returns the old length, the new one, or one a whole number of sectors in between.
    fn torn_length(&self, random: &mut SplitMix64) -> usize {
        let (old, new) = (self.durable.len(), self.visible.len());
        match random.below(3) {
            0 => old,
            1 => new,
            _ => {
                let (low, high) = (old.min(new) as u64, old.max(new) as u64);
                let sectors = (high - low) / SECTOR_BYTES;
                (low + random.below(sectors + 1) * SECTOR_BYTES) as usize
            }
        }
    }

    /// Copies a visible sector to `result`, as far as both reach.
    fn keep(&self, sector: u64, result: &mut [u8]) {
        let start = (sector * SECTOR_BYTES) as usize;
        let end = (start + SECTOR_BYTES as usize).min(result.len()).min(self.visible.len());
        if start < end {
            result[start..end].copy_from_slice(&self.visible[start..end]);
        }
    }

    pub(super) fn flip_bit(&mut self, offset: usize, bit: u8) {
        for bytes in [&mut self.visible, &mut self.durable] {
            if let Some(byte) = bytes.get_mut(offset) {
                *byte ^= 1 << bit;
            }
        }
    }

    /// Replaces visible and durable bytes, without a write by the process.
    pub(super) fn overwrite(&mut self, offset: usize, bytes: &[u8]) {
        for contents in [&mut self.visible, &mut self.durable] {
            let end = (offset + bytes.len()).min(contents.len());
            if offset < end {
                contents[offset..end].copy_from_slice(&bytes[..end - offset]);
            }
        }
    }

    pub(super) fn cut(&mut self, length: usize) {
        self.visible.truncate(length);
        self.durable.truncate(length);
        self.check_holes();
        self.dirty.retain(|sector| *sector * SECTOR_BYTES < length as u64);
    }
}

fn sector_of(offset: usize) -> u64 {
    offset as u64 / SECTOR_BYTES
}

fn fill_with_garbage(sector: u64, result: &mut [u8], random: &mut SplitMix64) {
    let start = ((sector * SECTOR_BYTES) as usize).min(result.len());
    let end = (start + SECTOR_BYTES as usize).min(result.len());
    result[start..end].iter_mut().for_each(|byte| *byte = random.draw() as u8);
}
