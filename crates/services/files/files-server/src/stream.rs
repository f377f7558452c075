//! Stores a file whose length is not known before its end.
//!
//! # Invariants
//! One entry makes the file and all its pieces visible. Until then their writers keep the chunks, so a stream that breaks off
//! leaves no record.

use crate::files::writing;
use crate::limits::{INLINE_BYTES_MAX, PARTS_MAX};
use crate::put::{Put, Written};
use crate::tree::{needs_of, reach};
use crate::{Error, Files};
use bytes::Bytes;
use synod_access::Access;
use synod_auth::Need;
use synod_files_rules::{Blob, Content, Decision, Hasher, NewFile, Object, PieceId, Refusal};

/// A file that takes its bytes. After an error it must be dropped.
#[derive(Debug)]
pub struct FileStream {
    files: Files,
    access: Access,
    file: NewFile,
    blob: Blob,
    /// All bytes, while they are few enough to be stored with the metadata.
    head: Option<Vec<u8>>,
    current: Option<Put<()>>,
    written: Vec<Written<()>>,
}

fn needs(file: &NewFile) -> [Need; 1] {
    [file.path.name().map_or_else(|_| reach(&file.path), |name| writing(&name))]
}

impl Files {
    /// Begins a file. Refuses whatever can be refused before its bytes are read. Unless the file names a parent that must last,
    /// that is its [nearest explicit one](synod_files_rules::State::explicit_parent).
    pub async fn create_file(
        &self,
        access: &Access,
        mut file: NewFile,
    ) -> Result<FileStream, Error> {
        let (blob, needs) = (self.shared.cluster.new_blob()?, needs(&file));
        let state = self.request(access, &needs)?.confirmed_state().await?;
        if file.within.is_none() {
            file.within = state.explicit_parent(&file.path)?;
        }
        let empty = [Content::Inline(Bytes::new(), Hasher::new([]).finish())];
        if let Decision::Propose(entry, _) =
            state.create_file(&file, (blob, &empty), self.shared.cluster.now().await?)?
        {
            self.request(access, &needs_of(&entry, &needs))?.require_rights().await?;
        }
        let (files, access) = (self.clone(), access.clone());
        Ok(FileStream {
            files,
            access,
            file,
            blob,
            head: Some(Vec::new()),
            current: None,
            written: Vec::new(),
        })
    }
}

impl FileStream {
    /// Takes the next bytes. Waits while the stores are behind, and fails once the caller's right is withdrawn.
    pub async fn write(&mut self, bytes: &[u8]) -> Result<(), Error> {
        if let Some(head) =
            self.head.as_mut().filter(|it| it.len() + bytes.len() <= INLINE_BYTES_MAX)
        {
            head.extend_from_slice(bytes);
            return Ok(());
        }
        let piece_bytes = self.files.shared.options.stream_piece_bytes;
        let head = self.head.take().unwrap_or_default();
        for mut bytes in [&head[..], bytes] {
            while !bytes.is_empty() {
                let put = match &mut self.current {
                    Some(put) => put,
                    None => self.begin_piece(piece_bytes).await?,
                };
                let taken;
                (taken, bytes) = bytes
                    .split_at(bytes.len().min(usize::try_from(put.rest()).unwrap_or(usize::MAX)));
                put.write(taken).await?;
                if let Some(full) = self.current.take_if(|it| it.rest() == 0) {
                    self.written.push(full.finish().await?);
                }
            }
        }
        Ok(())
    }

    async fn begin_piece(&mut self, size: u64) -> Result<&mut Put<()>, Error> {
        let part = u16::try_from(self.written.len() + 1).ok().filter(|it| *it <= PARTS_MAX);
        let id = PieceId { blob: self.blob, part: part.ok_or(Refusal::StreamTooLong)? };
        let put = self.files.begin_piece(&self.access, self.file.path.name()?, id, size).await?;
        Ok(self.current.insert(put))
    }

    /// Waits until the bytes are safe, and makes the file visible if its path is still free.
    pub async fn commit(mut self) -> Result<Object, Error> {
        if let Some(head) = self.head.take() {
            self.begin_piece(head.len() as u64).await?.write(&head).await?;
        }
        let Self { files, access, file, blob, current, mut written, .. } = self;
        if let Some(last) = current {
            written.push(last.finish_early().await?);
        }
        let contents: Vec<Content> = written.iter().map(|it| it.content.clone()).collect();
        let (name, needs) = (file.path.name()?, needs(&file));
        let _turn = files.shared.key_locks.take_turn(&name).await;
        files
            .change(&access, &needs, move |state, now| {
                state.create_file(&file, (blob, &contents), now)
            })
            .await
    }
}
