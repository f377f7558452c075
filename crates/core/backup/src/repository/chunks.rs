//! The folder of one cluster, and the reading of its chunks.

use super::key::Unreadable;
use super::store::Pending;
use super::{RecoveryKey, Store};
use crate::chunk::{FILE_DATA_DIRECTORY, hexadecimal};
use crate::files_part::{Extent, SHARED_CHUNK_BYTES};
use crate::{BackupError, ChunkName};
use bytes::Bytes;
use std::collections::{BTreeMap, BTreeSet, VecDeque};
use std::fs::File;
use std::os::unix::fs::FileExt;
use std::sync::{Arc, Mutex, MutexGuard, PoisonError};
use synod_codec::{DecodeError, Reader, Writer};

/// The requests that are open at a time, to hide the latency of a distant store.
pub(super) const REQUESTS_MAX: usize = 16;

/// The size of their chunks above which no further one begins.
pub(super) const REQUEST_BYTES_MAX: u64 = 16 << 20;

/// The part of the free space for temporary files that a restore uses.
const CACHE_SHARE_DIVISOR: u64 = 4;

/// In a store, a chunk's name has the sequence of the attempt that wrote it, and a digest of its content.
impl ChunkName {
    pub(super) fn in_store(sequence: u64, digest: [u8; 24], length: u64) -> Self {
        let id = [&sequence.to_be_bytes()[..], &digest].concat();
        Self::new(FILE_DATA_DIRECTORY, id.try_into().expect("8 and 24 bytes"), length)
    }

    pub(super) fn digest(&self) -> [u8; 24] {
        *self.sha256().last_chunk().expect("a name has 32 bytes")
    }

    /// Whether it can have the bytes of several objects.
    pub(super) fn may_be_shared(&self) -> bool {
        self.length() < 2 * SHARED_CHUNK_BYTES
    }

    pub(super) fn write(&self, out: &mut Writer) {
        out.raw(self.sha256()).varint(self.length());
    }

    pub(super) fn read(input: &mut Reader) -> Result<Self, DecodeError> {
        let id = input.take(32)?.as_ref().try_into().expect("32 bytes were taken");
        Ok(Self::new(FILE_DATA_DIRECTORY, id, input.varint()?))
    }
}

/// The backups of one cluster.
#[derive(Debug)]
pub(super) struct Folder {
    pub(super) store: Store,
    pub(super) key: RecoveryKey,
    pub(super) cluster: u64,
    damaged: Mutex<BTreeSet<ChunkName>>,
    cache: Mutex<Option<Cache>>,
}

/// Small chunks in a temporary file without a name. They were written by time, and a restore reads them by key, so it returns to
/// each many times.
#[derive(Debug)]
struct Cache {
    file: File,
    offsets: BTreeMap<ChunkName, u64>,
    end: u64,
    bytes_max: u64,
}

/// A chunk that is on its way.
pub(super) struct Download(ChunkName, Pending<Option<Bytes>>);

impl Folder {
    pub(super) fn new(store: &Store, key: &RecoveryKey, cluster: u64) -> Arc<Self> {
        Arc::new(Self {
            store: store.clone(),
            key: key.clone(),
            cluster,
            damaged: Mutex::default(),
            cache: Mutex::default(),
        })
    }

    /// Without a temporary file, reads are only slower.
    pub(super) fn begin_caching(&self) {
        *lock(&self.cache) = tempfile::tempfile().ok().map(|file| {
            let free =
                rustix::fs::fstatvfs(&file).map_or(0, |it| it.f_bavail.saturating_mul(it.f_frsize));
            Cache { file, offsets: BTreeMap::new(), end: 0, bytes_max: free / CACHE_SHARE_DIVISOR }
        });
    }

    pub(super) fn chunks_folder(&self) -> String {
        format!("{:016x}/chunks", self.cluster)
    }

    pub(super) fn object_of(&self, id: &[u8; 32]) -> String {
        format!("{}/{}", self.chunks_folder(), hexadecimal(id))
    }

    /// The chunks that were found damaged or missing.
    pub(super) fn damaged(&self) -> MutexGuard<'_, BTreeSet<ChunkName>> {
        lock(&self.damaged)
    }

    pub(super) fn note_damage(&self, chunk: ChunkName, how: &dyn std::fmt::Display) -> BackupError {
        self.damaged().insert(chunk);
        BackupError::Damaged {
            path: self.store.path(&self.object_of(chunk.sha256())),
            how: how.to_string(),
        }
    }

    pub(super) fn request(&self, chunk: ChunkName) -> Download {
        Download(chunk, self.store.get(&self.object_of(chunk.sha256()), chunk.length()))
    }

    pub(super) fn receive(
        &self,
        Download(chunk, response): Download,
    ) -> Result<Bytes, BackupError> {
        let sealed = response.wait()?.ok_or_else(|| self.note_damage(chunk, &"it is missing"))?;
        let content = self.key.open(&self.object_of(chunk.sha256()), sealed.into()).ok();
        let content = content.filter(|it| it.len() as u64 == chunk.length());
        content.map(Bytes::from).ok_or_else(|| self.note_damage(chunk, &"its bytes were changed"))
    }

    /// Decrypts an object that no other one vouches for.
    pub(super) fn open(&self, name: &str, sealed: Bytes) -> Result<Bytes, BackupError> {
        let path = self.store.path(name);
        self.key.open(name, sealed.into()).map(Bytes::from).map_err(|why| match why {
            Unreadable::OtherFormat => BackupError::OtherFormat { path },
            Unreadable::OtherKey(needed) => {
                BackupError::OtherKey { path, needed, given: self.key.id() }
            }
            Unreadable::Changed => {
                BackupError::Damaged { path, how: "its bytes were changed".to_owned() }
            }
        })
    }

    pub(super) fn read_extent(&self, extent: &Extent) -> Result<Bytes, BackupError> {
        if let Some(cached) = lock(&self.cache).as_ref().and_then(|cache| cache.read(extent)) {
            return Ok(cached);
        }
        let content = self.receive_and_cache(self.request(extent.chunk))?;
        Ok(content.slice(extent.offset as usize..).slice(..extent.length as usize))
    }

    /// Reads chunks side by side, and returns those that are damaged or missing.
    pub(super) fn check(
        &self,
        chunks: &mut dyn Iterator<Item = ChunkName>,
    ) -> Result<Vec<(ChunkName, BackupError)>, BackupError> {
        let (mut open, mut damage) = (VecDeque::<Download>::new(), Vec::new());
        loop {
            while open.len() < REQUESTS_MAX
                && open.iter().map(|it| it.0.length()).sum::<u64>() < REQUEST_BYTES_MAX
                && let Some(chunk) = chunks.next()
            {
                open.push_back(self.request(chunk));
            }
            let Some(download) = open.pop_front() else { return Ok(damage) };
            let chunk = download.0;
            damage.extend(
                unless_store_fails(self.receive_and_cache(download))?.err().map(|it| (chunk, it)),
            );
        }
    }

    fn receive_and_cache(&self, download: Download) -> Result<Bytes, BackupError> {
        let (chunk, content) = (download.0, self.receive(download)?);
        if let Some(cache) = lock(&self.cache).as_mut().filter(|_| chunk.may_be_shared()) {
            cache.add(chunk, &content);
        }
        Ok(content)
    }
}

impl Cache {
    fn add(&mut self, chunk: ChunkName, content: &[u8]) {
        if self.end + chunk.length() > self.bytes_max {
            (self.offsets, self.end) = (BTreeMap::new(), 0);
        }
        if self.file.write_all_at(content, self.end).is_ok() {
            self.offsets.insert(chunk, self.end);
            self.end += chunk.length();
        }
    }

    fn read(&self, extent: &Extent) -> Option<Bytes> {
        let (start, mut bytes) =
            (self.offsets.get(&extent.chunk)?, vec![0; extent.length as usize]);
        self.file
            .read_exact_at(&mut bytes, start + u64::from(extent.offset))
            .ok()
            .map(|()| bytes.into())
    }
}

/// Separates damage, after which work can go on, from a store that does not respond.
pub(super) fn unless_store_fails<T>(
    result: Result<T, BackupError>,
) -> Result<Result<T, BackupError>, BackupError> {
    match result {
        Err(error @ BackupError::Store { .. }) => Err(error),
        other => Ok(other),
    }
}

fn lock<T>(mutex: &Mutex<T>) -> MutexGuard<'_, T> {
    mutex.lock().unwrap_or_else(PoisonError::into_inner)
}
