//! Downloaded chunks on a local disk. Chunks were written by time and a restore reads them by key, so it returns to each many
//! times. A restore that was interrupted finds them, too.
//!
//! # Invariants
//! - A chunk of an earlier process is used only if it has its digest. So no file needs a sync.
//! - The cache takes at most half of the room that its disk has above a reserve. Without it, reads are only slower.

use super::RecoveryKey;
use crate::ChunkName;
use crate::chunk::bytes_of;
use crate::files_part::Extent;
use bytes::Bytes;
use std::collections::{BTreeMap, BTreeSet};
use std::fs::{self, File};
use std::os::unix::fs::FileExt;
use std::path::{Path, PathBuf};
use tempfile::TempDir;

type Id = [u8; 32];

/// Whether a restore will read a chunk again.
#[derive(Clone, Copy, PartialEq, Eq, Debug)]
pub(super) enum Need {
    Again,
    /// It is the first to go when room is needed.
    OnlyIfRepeated,
}

#[derive(Clone, Copy, Debug)]
struct Entry {
    bytes: u64,
    is_checked: bool,
}

/// See the module's documentation. Each chunk is a file in plain text.
#[derive(Debug)]
pub(super) struct Cache {
    directory: PathBuf,
    /// Deletes the directory at the end.
    _temporary: Option<TempDir>,
    reserve_bytes: u64,
    entries: BTreeMap<Id, Entry>,
    /// Those with [`Need::OnlyIfRepeated`].
    spare: BTreeSet<Id>,
    bytes: u64,
}

impl Cache {
    pub(super) fn temporary() -> Option<Self> {
        let directory = TempDir::with_prefix("synod-restore-").ok()?;
        let cache = Self::open(directory.path(), 0);
        Some(Self { _temporary: Some(directory), ..cache })
    }

    /// Takes over the chunks that an existing directory has.
    pub(super) fn open(directory: &Path, reserve_bytes: u64) -> Self {
        let mut entries = BTreeMap::new();
        for file in fs::read_dir(directory).into_iter().flatten().flatten() {
            if let Some(id) = file.file_name().to_str().and_then(bytes_of)
                && let Ok(metadata) = file.metadata()
            {
                entries.insert(id, Entry { bytes: metadata.len(), is_checked: false });
            }
        }
        Self {
            directory: directory.to_owned(),
            _temporary: None,
            reserve_bytes,
            spare: entries.keys().copied().collect(),
            bytes: entries.values().map(|entry| entry.bytes).sum(),
            entries,
        }
    }

    fn path(&self, id: &Id) -> PathBuf {
        self.directory.join(hex::encode(id))
    }

    pub(super) fn has(&self, chunk: &ChunkName) -> bool {
        self.entries.contains_key(chunk.sha256())
    }

    pub(super) fn read(&mut self, chunk: &ChunkName, key: &RecoveryKey) -> Option<Bytes> {
        let path = self.path(chunk.sha256());
        let entry = self.entries.get_mut(chunk.sha256())?;
        let content = fs::read(path).ok().filter(|content| {
            content.len() as u64 == chunk.length()
                && (entry.is_checked || key.digest(content) == chunk.digest())
        });
        entry.is_checked = content.is_some();
        if content.is_none() {
            self.remove(chunk.sha256());
        }
        content.map(Bytes::from)
    }

    pub(super) fn read_extent(&self, extent: &Extent) -> Option<Bytes> {
        self.entries.get(extent.chunk.sha256()).filter(|entry| entry.is_checked)?;
        let file = File::open(self.path(extent.chunk.sha256())).ok()?;
        let mut bytes = vec![0; extent.length as usize];
        file.read_exact_at(&mut bytes, extent.offset.into()).ok()?;
        Some(bytes.into())
    }

    /// Keeps a chunk if there is room.
    pub(super) fn add(&mut self, chunk: &ChunkName, content: &[u8], need: Need) {
        let id = chunk.sha256();
        if !self.has(chunk) && self.make_room(chunk.length()) {
            self.entries.insert(*id, Entry { bytes: chunk.length(), is_checked: true });
            self.bytes += chunk.length();
            if fs::write(self.path(id), content).is_err() {
                self.remove(id);
            }
        }
        self.set_need(chunk, need);
    }

    pub(super) fn set_need(&mut self, chunk: &ChunkName, need: Need) {
        if need == Need::OnlyIfRepeated && self.has(chunk) {
            self.spare.insert(*chunk.sha256());
        } else {
            self.spare.remove(chunk.sha256());
        }
    }

    /// Deletes spare chunks until so many bytes fit. Returns whether they do.
    pub(super) fn make_room(&mut self, bytes: u64) -> bool {
        let disk = rustix::fs::statvfs(&self.directory);
        let free_bytes = disk.map_or(0, |disk| disk.f_bavail.saturating_mul(disk.f_frsize));
        let bytes_max = (free_bytes + self.bytes).saturating_sub(self.reserve_bytes) / 2;
        while self.bytes + bytes > bytes_max {
            let Some(id) = self.spare.pop_first() else { return false };
            self.remove(&id);
        }
        true
    }

    pub(super) fn remove(&mut self, id: &Id) {
        let Some(entry) = self.entries.remove(id) else { return };
        self.spare.remove(id);
        self.bytes -= entry.bytes;
        // What remains goes with the directory.
        let _ = fs::remove_file(self.path(id));
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    const KEY: RecoveryKey = RecoveryKey([1; 32]);

    #[test]
    fn a_later_process_uses_only_unchanged_chunks() {
        let directory = TempDir::new().unwrap();
        let [intact, torn] = [b"intact", b"  torn"].map(|content| {
            let chunk = ChunkName::in_store(1, KEY.digest(content), content.len() as u64);
            Cache::open(directory.path(), 0).add(&chunk, content, Need::Again);
            chunk
        });
        let mut cache = Cache::open(directory.path(), 0);
        fs::write(cache.path(torn.sha256()), b"\0\0torn").unwrap();
        assert_eq!(cache.read_extent(&Extent { chunk: torn, offset: 0, length: 2 }), None);
        assert_eq!(cache.read(&torn, &KEY), None);
        assert_eq!(cache.read(&intact, &KEY).unwrap(), "intact");
    }

    #[test]
    fn nothing_is_kept_within_the_reserve() {
        let directory = TempDir::new().unwrap();
        let chunk = ChunkName::in_store(1, KEY.digest(b"bytes"), 5);
        let mut cache = Cache::open(directory.path(), u64::MAX);
        cache.add(&chunk, b"bytes", Need::Again);
        assert!(!cache.has(&chunk));
    }
}
