//! Writes chunks side by side, each content once.

use super::chunks::{Folder, REQUEST_BYTES_MAX, REQUESTS_MAX};
use super::link::ChunkId;
use super::references::sequence_in;
use super::store::Pending;
use crate::chunk::bytes_of;
use crate::{BackupError, ChunkName};
use std::collections::{BTreeMap, VecDeque};
use std::sync::Arc;

/// The chunks of the next point. It outlives an attempt that fails, so the next one does not upload them again.
pub(super) struct Uploads {
    pub(super) folder: Arc<Folder>,
    pub(super) sequence: u64,
    /// The chunks that the point may refer to, by their digests.
    pub(super) known: BTreeMap<[u8; 24], ChunkName>,
    /// The sequences of further chunks that it may refer to, by their digests. Their lengths are unknown.
    pub(super) found: BTreeMap<[u8; 24], u64>,
    /// What the store has taken in this attempt.
    pub(super) written_bytes: u64,
    open: VecDeque<(ChunkName, u64, Pending<()>)>,
}

impl Uploads {
    /// Finds the chunks that were stored after the newest point. No pruning deletes them before there is a newer one.
    pub(super) fn open(
        folder: Arc<Folder>,
        sequence: u64,
        newest: u64,
    ) -> Result<Self, BackupError> {
        let mut ids = folder.store().list(
            &folder.chunks_folder(),
            &format!("{newest:016x}g"),
            |name, _| bytes_of(name.rsplit('/').next()?),
        )?;
        ids.retain(|id| (newest + 1..sequence).contains(&sequence_in(id)));
        Ok(Self::reusing(folder, sequence, &ids))
    }

    /// Stores no content again that one of these chunks has.
    pub(super) fn reusing(folder: Arc<Folder>, sequence: u64, ids: &[ChunkId]) -> Self {
        let entry =
            |id: &ChunkId| (*id.last_chunk().expect("a name has 32 bytes"), sequence_in(id));
        Self {
            folder,
            sequence,
            known: BTreeMap::new(),
            found: ids.iter().map(entry).collect(),
            written_bytes: 0,
            open: VecDeque::new(),
        }
    }

    pub(super) fn begin_attempt(&mut self) {
        self.sequence += 1;
        self.written_bytes = 0;
        self.open.clear();
    }

    /// The chunk exists once [`Uploads::finish`] has succeeded.
    pub(super) fn store(&mut self, content: &[u8]) -> Result<ChunkName, BackupError> {
        let digest = self.folder.key.digest(content);
        let open = || self.open.iter().map(|it| &it.0).find(|it| it.digest() == digest);
        if let Some(known) = self.known.get(&digest).or_else(open) {
            return Ok(*known);
        }
        if let Some(sequence) = self.found.get(&digest) {
            return Ok(ChunkName::in_store(*sequence, digest, content.len() as u64));
        }
        while self.open.len() >= REQUESTS_MAX
            || self.open.iter().map(|it| it.1).sum::<u64>() >= REQUEST_BYTES_MAX
        {
            self.await_oldest()?;
        }
        let chunk = ChunkName::in_store(self.sequence, digest, content.len() as u64);
        let name = self.folder.object_of(chunk.sha256());
        let sealed = self.folder.key.seal(&name, content);
        self.open.push_back((chunk, sealed.len() as u64, self.folder.place.put(&name, sealed)));
        Ok(chunk)
    }

    pub(super) fn finish(&mut self) -> Result<(), BackupError> {
        (0..self.open.len()).try_for_each(|_| self.await_oldest())
    }

    fn await_oldest(&mut self) -> Result<(), BackupError> {
        let (chunk, bytes, response) = self.open.pop_front().expect("a request is open");
        response.wait()?;
        self.known.insert(chunk.digest(), chunk);
        self.written_bytes += bytes;
        Ok(())
    }
}
