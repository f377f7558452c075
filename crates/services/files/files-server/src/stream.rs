//! Stores a file, or an append to one, whose length is not known before its end.
//!
//! # Invariants
//! One entry makes all its pieces visible. Until then their writers keep the chunks, so a stream that breaks off leaves no record.

use crate::limits::{INLINE_BYTES_MAX, PARTS_MAX};
use crate::put::{Put, Written};
use crate::tree::reach;
use crate::{Body, Error, Files, OpenObject, usage};
use bytes::Bytes;
use synod_access::Access;
use synod_files_rules::{
    Action, Cipher, Concatenation, Content, Decision, Encryption, Envelope, Hasher, Name, NewFile,
    Object, PieceId, Refusal, State,
};

/// How often a stream checks the quota of its bucket, in bytes.
const QUOTA_CHECK_BYTES: u64 = 4 << 20;

/// A file that takes its bytes. After an error it must be dropped.
#[derive(Debug)]
pub struct FileStream {
    files: Files,
    access: Access,
    name: Name,
    target: Target,
    cipher: Option<Cipher>,
    /// The next piece.
    next: PieceId,
    /// All bytes, while they are few enough to be stored with the metadata.
    head: Option<Vec<u8>>,
    current: Option<Put<()>>,
    written: Vec<Written<()>>,
    /// The number of the client's bytes so far.
    size: u64,
    /// The size of the files that it replaces.
    freed_bytes: u64,
    /// Set for an append whose bytes are those of these files.
    concatenated: Option<(Concatenation, Vec<Object>)>,
}

#[derive(Debug)]
enum Target {
    New(NewFile, Option<Envelope>),
    /// The file as it was at the start, and its bytes if they have yet to be copied.
    Append(Box<Object>, Option<Box<OpenObject>>),
}

impl Files {
    /// Begins a file. Refuses whatever can be refused before its bytes are read. Unless the file names a parent that must last,
    /// that is its [nearest explicit one](synod_files_rules::State::explicit_parent).
    pub async fn create_file(
        &self,
        access: &Access,
        mut file: NewFile,
    ) -> Result<FileStream, Error> {
        let rights = [file
            .path
            .name()
            .map_or_else(|_| reach(&file.path), |name| Action::PUT_OBJECT.on(&name))];
        let (request, blob) = (self.request(access, &rights)?, self.shared.cluster.new_blob()?);
        let state = request.confirmed_state().await?;
        if file.within.is_none() {
            file.within = state.explicit_parent(&file.path)?;
        }
        let empty = [Content::Inline(Bytes::new(), Hasher::new([]).finish())];
        if let Decision::Propose(entry, _) =
            state.create_file(&file, (blob, &empty), None, self.shared.cluster.now().await?)?
        {
            self.require(access, &entry.rights).await?;
        }
        let name = file.path.name()?;
        let history = state.history(&name).ok();
        let settings = history.as_ref().map(|it| it.settings()).unwrap_or_default();
        let freed_bytes = history.map_or(Ok(0), |history| history.freed_bytes())?;
        let (envelope, cipher) = self.new_envelope(&Encryption::Default, settings).await?.unzip();
        let stream = self.stream(
            access,
            name,
            Target::New(file, envelope),
            cipher,
            PieceId { blob, part: 1 },
        );
        Ok(FileStream { freed_bytes, ..stream })
    }

    /// Begins an append, whose bytes become visible all at once. Refuses whatever can be refused before they are read.
    pub async fn append(&self, access: &Access, name: Name) -> Result<FileStream, Error> {
        let (cluster, rights) = (&self.shared.cluster, vec![Action::PUT_OBJECT.on(&name)]);
        let (request, now) = (self.request(access, &rights)?, cluster.now().await?);
        request.confirmed_state().await?;
        let (object, state) =
            request.check(|state| Ok((state.appendable(&name, now)?, State::clone(state)))).await?;
        let cipher = self.cipher(access, object.properties.envelope.as_ref(), None)?;
        let (next, copied) = if state.is_copied_by_append(&name, &object)? {
            let open =
                OpenObject::new(self, (access, rights), name.clone(), object.clone(), &state)?;
            (PieceId { blob: cluster.new_blob()?, part: 1 }, Some(Box::new(open)))
        } else {
            (PieceId { blob: object.blob, part: object.last_part().saturating_add(1) }, None)
        };
        Ok(self.stream(access, name, Target::Append(Box::new(object), copied), cipher, next))
    }

    fn stream(
        &self,
        access: &Access,
        name: Name,
        target: Target,
        cipher: Option<Cipher>,
        next: PieceId,
    ) -> FileStream {
        let (files, access, head) = (self.clone(), access.clone(), (next.part == 1).then(Vec::new));
        let (current, written) = (None, Vec::new());
        FileStream {
            files,
            access,
            name,
            target,
            cipher,
            next,
            head,
            current,
            written,
            size: 0,
            freed_bytes: 0,
            concatenated: None,
        }
    }
}

impl FileStream {
    /// Makes an append delete the files whose bytes it gets, which frees so many bytes.
    pub(crate) fn taking_up(
        self,
        request: Concatenation,
        sources: Vec<Object>,
        freed_bytes: u64,
    ) -> Self {
        Self { concatenated: Some((request, sources)), freed_bytes, ..self }
    }

    /// Takes the next bytes. Waits while the stores are behind, and fails once the caller's right is withdrawn.
    pub async fn write(&mut self, bytes: &[u8]) -> Result<(), Error> {
        if bytes.is_empty() {
            return Ok(());
        }
        if let Target::Append(_, copied) = &mut self.target
            && let Some(old) = copied.take()
        {
            let mut download = old.read(0..u64::MAX).await?;
            while let Some(data) = download.next().await? {
                self.store(&data).await?;
            }
        }
        let before = self.size;
        self.size += bytes.len() as u64;
        if self.size.div_ceil(QUOTA_CHECK_BYTES) > before.div_ceil(QUOTA_CHECK_BYTES) {
            usage::check_quota(
                &self.files.shared,
                self.name.bucket(),
                self.size.saturating_sub(self.freed_bytes),
            )
            .await?;
        }
        self.store(bytes).await
    }

    async fn store(&mut self, bytes: &[u8]) -> Result<(), Error> {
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
                    None => self.begin_piece(piece_bytes, false).await?,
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

    async fn begin_piece(&mut self, size: u64, is_inline: bool) -> Result<&mut Put<()>, Error> {
        assert!(self.current.is_none(), "a piece is finished before the next one begins");
        if self.next.part > PARTS_MAX {
            return Err(Refusal::StreamTooLong.into());
        }
        let (piece, body) = ((&self.name, self.next), (Body::of(size), is_inline));
        let caller = (&self.access, Action::PUT_OBJECT.on(&self.name));
        let put = self.files.begin_piece(caller, piece, body, self.cipher.clone()).await?;
        self.next.part += 1;
        Ok(self.current.insert(put))
    }

    /// Waits until the bytes are safe, and makes them visible if the path is still free, or the file still as it was.
    pub async fn commit(mut self) -> Result<Object, Error> {
        if let (Target::Append(object, _), 0) = (&self.target, self.size) {
            return Ok((**object).clone());
        }
        if let Some(head) = self.head.take() {
            self.begin_piece(head.len() as u64, true).await?.write(&head).await?;
        }
        let Self { files, access, name, target, next, current, mut written, concatenated, .. } =
            self;
        if let Some(last) = current {
            written.push(last.finish_early().await?);
        }
        let contents: Vec<Content> = written.iter().map(|it| it.content.clone()).collect();
        let (rights, blob, appended) = ([Action::PUT_OBJECT.on(&name)], next.blob, name.clone());
        let _turn = files.shared.key_locks.take_turn(&name).await;
        let decide = move |state: &State, now| match &target {
            Target::New(file, envelope) => {
                state.create_file(file, (blob, &contents), *envelope, now)
            }
            Target::Append(begun, _) => match &concatenated {
                Some((request, sources)) => {
                    state.concat(request, (begun, sources), (blob, &contents), now)
                }
                None => state.append(&appended, begun, (blob, &contents), now),
            },
        };
        files.change(&access, &rights, decide).await
    }
}
