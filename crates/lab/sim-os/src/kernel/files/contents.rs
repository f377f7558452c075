//! The bytes of a file, in the page cache and on disk.

use std::collections::BTreeMap;
use std::ops::Range;
use std::sync::{Arc, LazyLock};

pub(crate) const PAGE_BYTES: u64 = 4096;

/// A disk writes so many bytes atomically.
const SECTOR_BYTES: usize = 512;

type Page = Arc<[u8; PAGE_BYTES as usize]>;

/// Logs fill their segments with zeros in advance. Such pages take space on the disk, but no memory here.
static ZEROS: LazyLock<Page> = LazyLock::new(|| Arc::new([0; PAGE_BYTES as usize]));

#[derive(Clone, Default)]
pub(crate) struct Contents {
    /// By number. Holes are missing, and the bytes after `length` are zero.
    pages: BTreeMap<u64, Page>,
    length: u64,
    durable_length: u64,
    /// The pages that differ on disk.
    unsynced: BTreeMap<u64, OnDisk>,
}

#[derive(Clone)]
struct OnDisk {
    page: Option<Page>,
    /// Whether the next sync writes the page. Linux marks it as clean when a sync fails.
    is_dirty: bool,
}

/// Splits a range of bytes into the numbers of its pages, each with the range within it.
fn pieces(range: Range<u64>) -> impl Iterator<Item = (u64, Range<usize>)> {
    let numbers = range.start / PAGE_BYTES..range.end.div_ceil(PAGE_BYTES);
    let piece = move |number: u64| {
        let within = |offset: u64| offset.saturating_sub(number * PAGE_BYTES).min(PAGE_BYTES);
        (number, within(range.start) as usize..within(range.end) as usize)
    };
    numbers.map(piece).filter(|(_, within)| !within.is_empty())
}

impl Contents {
    pub(crate) fn length(&self) -> u64 {
        self.length
    }

    pub(crate) fn used_bytes(&self) -> u64 {
        self.pages.len() as u64 * PAGE_BYTES
    }

    pub(super) fn read(&self, at: u64, buffer: &mut [u8]) -> usize {
        let end = self.length.min(at + buffer.len() as u64);
        let mut read = 0;
        for (number, within) in pieces(at..end) {
            let bytes = &self.pages.get(&number).unwrap_or(&ZEROS)[within];
            buffer[read..read + bytes.len()].copy_from_slice(bytes);
            read += bytes.len();
        }
        read
    }

    fn mark_dirty(&mut self, number: u64) {
        let on_disk = || OnDisk { page: self.pages.get(&number).cloned(), is_dirty: true };
        self.unsynced.entry(number).or_insert_with(on_disk).is_dirty = true;
    }

    fn overwrite(&mut self, number: u64, within: Range<usize>, bytes: &[u8]) {
        self.mark_dirty(number);
        let page = self.pages.entry(number).or_insert_with(|| Arc::clone(&ZEROS));
        if page[within.clone()] != *bytes {
            Arc::make_mut(page)[within].copy_from_slice(bytes);
        }
    }

    /// Returns how many bytes it wrote before it would have needed more than `free_pages`.
    pub(super) fn write(&mut self, at: u64, bytes: &[u8], mut free_pages: u64) -> usize {
        let mut written = 0;
        for (number, within) in pieces(at..at + bytes.len() as u64) {
            if !self.pages.contains_key(&number) {
                let Some(left) = free_pages.checked_sub(1) else { break };
                free_pages = left;
            }
            let piece = &bytes[written..written + within.len()];
            self.overwrite(number, within, piece);
            written += piece.len();
            self.length = self.length.max(at + written as u64);
        }
        written
    }

    pub(super) fn punch(&mut self, range: Range<u64>) {
        let end = range.end.min(self.length.next_multiple_of(PAGE_BYTES));
        for (number, within) in pieces(range.start..end) {
            if !self.pages.contains_key(&number) {
                continue;
            }
            if within.len() < PAGE_BYTES as usize {
                self.overwrite(number, within.clone(), &ZEROS[within]);
            } else {
                self.mark_dirty(number);
                self.pages.remove(&number);
            }
        }
    }

    pub(super) fn set_length(&mut self, length: u64) {
        self.punch(length..u64::MAX);
        self.length = length;
    }

    pub(super) fn sync(&mut self) {
        self.unsynced.retain(|_, on_disk| !on_disk.is_dirty);
        self.durable_length = self.length;
    }

    pub(super) fn fail_sync(&mut self) {
        self.unsynced.values_mut().for_each(|on_disk| on_disk.is_dirty = false);
    }

    /// Asks `keeps` whether the length and each dirty sector have reached the disk.
    pub(super) fn cut_power(&mut self, keeps: &mut dyn FnMut() -> bool) {
        let longer = self.length.max(self.durable_length);
        let is_resized = self.length != self.durable_length && keeps();
        let length = if is_resized { self.length } else { self.durable_length };
        for (number, on_disk) in std::mem::take(&mut self.unsynced) {
            let cached = self.pages.remove(&number);
            let mut page = on_disk.page;
            for start in (0..PAGE_BYTES as usize).step_by(SECTOR_BYTES) {
                // A truncation frees blocks together with the change of the length.
                let is_truncated = number * PAGE_BYTES + (start + SECTOR_BYTES) as u64
                    > self.length
                    && self.length < length;
                if on_disk.is_dirty && !is_truncated && keeps() {
                    let sector = start..start + SECTOR_BYTES;
                    let page = Arc::make_mut(page.get_or_insert_with(|| Arc::clone(&ZEROS)));
                    page[sector.clone()]
                        .copy_from_slice(&cached.as_ref().unwrap_or(&ZEROS)[sector]);
                }
            }
            self.pages.extend(page.map(|page| (number, page)));
        }
        self.length = longer;
        self.set_length(length);
        self.sync();
    }
}
