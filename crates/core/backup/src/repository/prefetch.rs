//! Reads the bytes of objects or messages in a known order. Each chunk is downloaded once, ahead of its first use.

use super::cache::Need;
use super::chunks::{Download, Folder};
use crate::files_part::Extent;
use crate::{BackupError, ChunkName};
use bytes::Bytes;
use std::collections::{BTreeMap, VecDeque};
use std::sync::Arc;

/// The requests that are open at a time. Backups at short intervals leave many small chunks.
const AHEAD_REQUESTS_MAX: usize = 64;

/// The size of their chunks above which no further one begins: 600 MB/s from a store that is 50 ms away.
const AHEAD_BYTES_MAX: u64 = 32 << 20;

/// What a restore that was interrupted reads again.
#[derive(Clone, Copy, PartialEq, Eq, Debug)]
pub(super) enum Repeats {
    Everything,
    Nothing,
}

/// See the module's documentation. It takes about 150 bytes of memory for each chunk.
#[derive(Debug)]
pub(crate) struct Prefetcher {
    folder: Arc<Folder>,
    repeats: Repeats,
    /// The chunks that were not requested yet, by their first use.
    upcoming: VecDeque<ChunkName>,
    /// How many extents of each chunk are left to read.
    uses: BTreeMap<ChunkName, u64>,
    open: BTreeMap<ChunkName, Download>,
    open_bytes: u64,
    /// The chunk that was received last. Neighbours often share it.
    last: Option<(ChunkName, Bytes)>,
}

impl Prefetcher {
    pub(super) fn new(folder: &Arc<Folder>, repeats: Repeats) -> Self {
        Self {
            folder: Arc::clone(folder),
            repeats,
            upcoming: VecDeque::new(),
            uses: BTreeMap::new(),
            open: BTreeMap::new(),
            open_bytes: 0,
            last: None,
        }
    }

    /// Announces the next extents that will be read.
    pub(crate) fn plan(&mut self, extents: &[Extent]) {
        for extent in extents {
            let uses = self.uses.entry(extent.chunk).or_default();
            if *uses == 0 {
                self.upcoming.push_back(extent.chunk);
            }
            *uses += 1;
        }
    }

    /// An extent that was not announced is only slower.
    pub(crate) fn read(&mut self, extent: &Extent) -> Result<Bytes, BackupError> {
        self.request_ahead();
        let bytes = self.bytes_of(extent)?;
        self.folder.progress.add_done(bytes.len() as u64);
        let uses = self.uses.entry(extent.chunk).or_insert(1);
        *uses -= 1;
        if *uses == 0 {
            self.uses.remove(&extent.chunk);
            self.folder.with_cache(|cache| match self.repeats {
                Repeats::Everything => cache.set_need(&extent.chunk, Need::OnlyIfRepeated),
                Repeats::Nothing => cache.remove(extent.chunk.sha256()),
            });
        }
        Ok(bytes)
    }

    fn request_ahead(&mut self) {
        while self.open.len() < AHEAD_REQUESTS_MAX
            && self.open_bytes < AHEAD_BYTES_MAX
            && let Some(chunk) = self.upcoming.pop_front()
        {
            self.open_bytes += chunk.length();
            self.open.insert(chunk, self.folder.request(chunk));
        }
    }

    fn bytes_of(&mut self, extent: &Extent) -> Result<Bytes, BackupError> {
        let chunk = extent.chunk;
        let part = |content: &Bytes| {
            content.slice(extent.offset as usize..).slice(..extent.length as usize)
        };
        if let Some((_, content)) = self.last.as_ref().filter(|(last, _)| *last == chunk) {
            return Ok(part(content));
        }
        let download = match self.open.remove(&chunk) {
            Some(download) => {
                self.open_bytes -= chunk.length();
                download
            }
            None => match self.folder.with_cache(|cache| cache.read_extent(extent)).flatten() {
                Some(bytes) => return Ok(bytes),
                None => self.folder.request(chunk),
            },
        };
        let content = self.folder.receive_uncached(download)?;
        let is_read_again = self.repeats == Repeats::Everything || self.uses.get(&chunk) > Some(&1);
        self.folder.with_cache(|cache| match is_read_again {
            true => cache.add(&chunk, &content, Need::Again),
            // The restored data needs ever more of the disk.
            false => _ = cache.make_room(0),
        });
        let bytes = part(&content);
        self.last = Some((chunk, content));
        Ok(bytes)
    }
}
