//! The folder of one cluster, and the reading of its chunks.

use super::cache::{Cache, Need};
use super::key::Unreadable;
use super::place::Place;
use super::progress::Counters;
use super::store::Pending;
use super::{RecoveryKey, Store};
use crate::chunk::FILE_DATA_DIRECTORY;
use crate::{BackupError, ChunkName};
use bytes::Bytes;
use parking_lot::{Mutex, MutexGuard};
use std::collections::{BTreeSet, VecDeque};
use std::sync::Arc;
use synod_codec::{DecodeError, Reader, Writer};

/// The requests that are open at a time, to hide the latency of a distant store.
pub(super) const REQUESTS_MAX: usize = 16;

/// The size of their chunks above which no further one begins.
pub(super) const REQUEST_BYTES_MAX: u64 = 16 << 20;

/// In a store, a chunk's name has the sequence of the attempt that wrote it, and a digest of its content.
impl ChunkName {
    pub(super) fn in_store(sequence: u64, digest: [u8; 24], length: u64) -> Self {
        let id = [&sequence.to_be_bytes()[..], &digest].concat();
        Self::new(FILE_DATA_DIRECTORY, id.try_into().expect("8 and 24 bytes"), length)
    }

    pub(super) fn digest(&self) -> [u8; 24] {
        *self.sha256().last_chunk().expect("a name has 32 bytes")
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
    pub(super) place: Place,
    pub(super) key: RecoveryKey,
    pub(super) cluster: u64,
    pub(super) progress: Counters,
    damaged: Mutex<BTreeSet<ChunkName>>,
    cache: Mutex<Option<Cache>>,
}

/// A chunk that is on its way. It has no request if the cache has it.
#[derive(Debug)]
pub(super) struct Download(ChunkName, Option<Pending<Option<Bytes>>>);

impl Folder {
    pub(super) fn new(store: &Store, key: &RecoveryKey, cluster: u64) -> Arc<Self> {
        Self::at(Place::Store(store.clone()), key, cluster)
    }

    pub(super) fn at(place: Place, key: &RecoveryKey, cluster: u64) -> Arc<Self> {
        Arc::new(Self {
            place,
            key: key.clone(),
            cluster,
            progress: Counters::default(),
            damaged: Mutex::default(),
            cache: Mutex::default(),
        })
    }

    pub(super) fn store(&self) -> &Store {
        self.place.store().expect("only the points in a store form a chain")
    }

    pub(super) fn set_cache(&self, cache: Option<Cache>) {
        *self.cache.lock() = cache;
    }

    pub(super) fn with_cache<T>(&self, work: impl FnOnce(&mut Cache) -> T) -> Option<T> {
        self.cache.lock().as_mut().map(work)
    }

    pub(super) fn chunks_folder(&self) -> String {
        format!("{:016x}/chunks", self.cluster)
    }

    pub(super) fn object_of(&self, id: &[u8; 32]) -> String {
        format!("{}/{}", self.chunks_folder(), hex::encode(id))
    }

    /// The chunks that were found damaged or missing.
    pub(super) fn damaged(&self) -> MutexGuard<'_, BTreeSet<ChunkName>> {
        self.damaged.lock()
    }

    pub(super) fn note_damage(&self, chunk: ChunkName, how: &dyn std::fmt::Display) -> BackupError {
        self.damaged().insert(chunk);
        BackupError::Damaged {
            path: self.place.path(&self.object_of(chunk.sha256())),
            how: how.to_string(),
        }
    }

    pub(super) fn request(&self, chunk: ChunkName) -> Download {
        let is_cached = self.with_cache(|cache| cache.has(&chunk)) == Some(true);
        Download(chunk, (!is_cached).then(|| self.get(chunk)))
    }

    fn get(&self, chunk: ChunkName) -> Pending<Option<Bytes>> {
        self.place.get(&self.object_of(chunk.sha256()))
    }

    pub(super) fn receive(&self, download: Download) -> Result<Bytes, BackupError> {
        let chunk = download.0;
        let content = self.receive_uncached(download)?;
        self.with_cache(|cache| cache.add(&chunk, &content, Need::OnlyIfRepeated));
        Ok(content)
    }

    /// Like [`Folder::receive`], but adds nothing to the cache.
    pub(super) fn receive_uncached(
        &self,
        Download(chunk, response): Download,
    ) -> Result<Bytes, BackupError> {
        if response.is_none()
            && let Some(content) = self.with_cache(|cache| cache.read(&chunk, &self.key)).flatten()
        {
            return Ok(content);
        }
        let response = response.unwrap_or_else(|| self.get(chunk));
        let sealed = response.wait()?.ok_or_else(|| self.note_damage(chunk, &"it is missing"))?;
        let name = self.object_of(chunk.sha256());
        let content = self.key.open_exact(&name, sealed.into(), chunk.length() as usize);
        content.map(Bytes::from).map_err(|_| self.note_damage(chunk, &"its bytes were changed"))
    }

    /// Decrypts an object that no other one vouches for.
    pub(super) fn open(&self, name: &str, sealed: Bytes) -> Result<Bytes, BackupError> {
        let path = self.place.path(name);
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
            damage.extend(unless_store_fails(self.receive(download))?.err().map(|it| (chunk, it)));
        }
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
