//! Writes the buckets, objects and definitions of a backup, with ordinary puts and uploads.
//!
//! # Invariants
//! - No object is replaced.
//! - The restore of a whole backup is pending before it writes anything.
//! - The recorded position is behind a record only once that one and all before it were dealt with.

use crate::cluster::confirm;
use crate::files::writing;
use crate::limits::{
    RESTORE_BUFFERED_BYTES_MAX, RESTORE_CHECKPOINT_BYTES, RESTORE_CHECKPOINT_RECORDS,
    RESTORE_PUTS_MAX,
};
use crate::{Body, Error, Files, Put};
use bytes::{Bytes, BytesMut};
use synod_access::{Access, Failure};
use synod_auth::Need;
use synod_catalog::{is_restore_pending, set_restore_pending};
use synod_files_rules::{
    Blob, CompletedPart, Completion, Conditions, Name, Object, Original, Progress, PutOptions,
    Refusal, Saved,
};
use tokio::sync::mpsc::Receiver;
use tokio::task::JoinSet;

/// What a restore reads: records in ascending order of their keys, each object followed by its bytes.
#[derive(Clone, PartialEq, Eq, Debug)]
pub enum RestoreItem {
    /// The key and value of a [`Saved`].
    Record(Bytes, Bytes),
    /// The next bytes of the last object.
    Data(Bytes),
}

/// What a restore has done.
#[derive(Clone, Copy, PartialEq, Eq, Debug, Default)]
pub struct Restored {
    /// The number of objects that it has created.
    pub objects: u64,
    /// Their size in bytes.
    pub bytes: u64,
    /// The number of objects that existed, or that clients had deleted.
    pub skipped: u64,
}

/// A restore that waits for its items.
#[derive(Debug)]
pub struct Restore {
    target: Target,
    /// The backup and its progress at the start, if that is recorded.
    tracked: Option<(u64, Progress)>,
    position: Bytes,
    /// The puts of small objects. Each returns the size of its object, unless it was skipped.
    puts: JoinSet<Result<Option<u64>, Error>>,
    restored: Restored,
}

#[derive(Clone, Debug)]
struct Target {
    files: Files,
    access: Access,
}

/// The bytes of one object.
struct Source<'a> {
    items: Option<&'a mut Receiver<RestoreItem>>,
    buffer: Bytes,
    /// The number of bytes that were not taken yet.
    rest: u64,
}

impl Files {
    /// Begins or continues a restore. With the id of a backup, the cluster records its progress, and what clients have deleted
    /// since it first began stays deleted, and the restore is pending until [`Files::end_restore`]. Without one, every absent
    /// object is created. For administrators.
    pub async fn begin_restore(
        &self,
        access: &Access,
        backup: Option<u64>,
    ) -> Result<Restore, Error> {
        access.require_root().await?;
        let target = Target { files: self.clone(), access: access.clone() };
        let mut tracked = None;
        if let Some(backup) = backup {
            self.ready()?;
            self.set_restore_pending(true).await?;
            target.record_position(backup, &Bytes::new()).await?;
            tracked = self
                .shared
                .cluster
                .confirmed_state()
                .await?
                .progress(backup)?
                .map(|it| (backup, it));
        }
        let position = tracked.as_ref().map(|(_, it)| it.position.clone()).unwrap_or_default();
        Ok(Restore {
            target,
            tracked,
            position,
            puts: JoinSet::new(),
            restored: Restored::default(),
        })
    }

    /// Records that the cluster waits for no more files of a backup, and returns whether it did. The items of a restore also
    /// end if their reader fails, so only that knows when to call this. For administrators.
    pub async fn end_restore(&self, access: &Access) -> Result<bool, Error> {
        access.require_root().await?;
        self.set_restore_pending(false).await
    }

    /// Whether the cluster waits for the files of a backup, as far as this node knows.
    pub fn is_restore_pending(&self) -> Result<bool, Error> {
        Ok(is_restore_pending(&self.shared.cluster.meta_state()?)?)
    }

    /// Returns whether it was pending before.
    async fn set_restore_pending(&self, is_pending: bool) -> Result<bool, Error> {
        let meta = &self.shared.cluster.meta;
        confirm(meta).await?;
        let was_pending = self.is_restore_pending()?;
        if was_pending != is_pending {
            meta.propose(&set_restore_pending(is_pending)).await.map_err(
                |failure| match failure {
                    Failure::Unknown(_) => Error::Unknown,
                    failure => failure.into(),
                },
            )?;
        }
        Ok(was_pending)
    }
}

impl Restore {
    /// The key behind which the items must begin.
    #[must_use]
    pub fn position(&self) -> Bytes {
        self.position.clone()
    }

    /// Writes all items. What it has written before an error stays.
    pub async fn run(mut self, mut items: Receiver<RestoreItem>) -> Result<Restored, Error> {
        let (mut records, mut bytes) = (0, 0);
        while let Some(item) = items.recv().await {
            let RestoreItem::Record(key, value) = item else { return Err(malformed()) };
            let saved = Saved::decode(&key, value).ok().filter(|_| key > self.position);
            bytes += self.restore(saved.ok_or_else(malformed)?, &mut items).await?;
            (self.position, records) = (key, records + 1);
            if records >= RESTORE_CHECKPOINT_RECORDS || bytes >= RESTORE_CHECKPOINT_BYTES {
                self.checkpoint().await?;
                (records, bytes) = (0, 0);
            }
        }
        self.checkpoint().await?;
        Ok(self.restored)
    }

    /// Deals with one record, and returns the number of bytes that followed it.
    async fn restore(
        &mut self,
        saved: Saved,
        items: &mut Receiver<RestoreItem>,
    ) -> Result<u64, Error> {
        let is_wanted = match &self.tracked {
            Some((_, progress)) => {
                !self.target.files.shared.cluster.state()?.has_changed(&saved, progress.begun)?
            }
            None => true,
        };
        let (name, object) = match saved {
            Saved::Object(name, object) => (name, object),
            Saved::Bucket(bucket, cors) if is_wanted => {
                let request = self.target.files.request(&self.target.access, &[Need::Root])?;
                request
                    .write(|state, now| state.restore_bucket(&bucket, cors.as_ref(), now))
                    .await?;
                return Ok(0);
            }
            Saved::Definition(definition) if is_wanted => {
                let request = self.target.files.request(&self.target.access, &[Need::Root])?;
                request.write(|state, _| state.restore_definition(&definition)).await?;
                return Ok(0);
            }
            Saved::Bucket(..) | Saved::Definition(_) => return Ok(0),
        };
        let size = object.size;
        let mut source = Source { items: Some(items), buffer: Bytes::new(), rest: size };
        if !is_wanted {
            self.count(None);
        } else if size <= RESTORE_BUFFERED_BYTES_MAX {
            let (mut buffered, target) = (source.buffered().await?, self.target.clone());
            self.wait_for_puts(RESTORE_PUTS_MAX - 1).await?;
            self.puts.spawn(async move { target.create(name, object, &mut buffered).await });
        } else {
            let created = self.target.create(name, object, &mut source).await?;
            self.count(created);
        }
        while source.rest > 0 {
            source.next(u64::MAX).await?;
        }
        Ok(size)
    }

    fn count(&mut self, created: Option<u64>) {
        self.restored.objects += u64::from(created.is_some());
        self.restored.skipped += u64::from(created.is_none());
        self.restored.bytes += created.unwrap_or(0);
    }

    async fn wait_for_puts(&mut self, running_max: usize) -> Result<(), Error> {
        while self.puts.len() > running_max {
            let ended = self.puts.join_next().await.expect("a put is running");
            self.count(ended.map_err(|error| Error::Internal(format!("a put ended: {error}")))??);
        }
        Ok(())
    }

    async fn checkpoint(&mut self) -> Result<(), Error> {
        self.wait_for_puts(0).await?;
        match &self.tracked {
            Some((backup, _)) => self.target.record_position(*backup, &self.position).await,
            None => Ok(()),
        }
    }
}

impl Target {
    async fn record_position(&self, backup: u64, position: &Bytes) -> Result<(), Error> {
        let request = self.files.request(&self.access, &[Need::Root])?;
        request.write(|state, _| state.advance_restore(backup, position)).await
    }

    /// Creates an object and returns its size; `None` if it exists, or if its bucket was deleted.
    async fn create(
        &self,
        name: Name,
        object: Object,
        source: &mut Source<'_>,
    ) -> Result<Option<u64>, Error> {
        let Object { modified_ms, crc64, .. } = object;
        let options = PutOptions {
            headers: object.headers.clone(),
            conditions: Conditions::absent(),
            checksum: None,
            original: Some(Original { modified_ms, crc64, checksum: object.checksum.clone() }),
        };
        let created = match object.etag.parts {
            0 => self.put(name, options, source).await,
            _ => self.upload(&name, &object, options, source).await,
        };
        match created {
            Err(Error::Refused(Refusal::PreconditionFailed | Refusal::NoSuchBucket)) => Ok(None),
            created => created.map(|object| Some(object.size)),
        }
    }

    async fn put(
        &self,
        name: Name,
        options: PutOptions,
        source: &mut Source<'_>,
    ) -> Result<Object, Error> {
        let size = source.rest;
        let mut put = self.files.begin_put(&self.access, name, options, body(size)).await?;
        source.copy_to(&mut put, size).await?;
        put.finish().await?.commit().await
    }

    /// Uploads the same parts again, which gives the same ETag.
    async fn upload(
        &self,
        name: &Name,
        object: &Object,
        options: PutOptions,
        source: &mut Source<'_>,
    ) -> Result<Object, Error> {
        let (Self { files, access }, needs) = (self, [writing(name)]);
        files.request(access, &needs)?.check(|state| state.check_put(name, &options)).await?;
        let checksum = object.checksum.as_ref().map(|(it, kind)| (it.algorithm, *kind));
        let PutOptions { headers, conditions, original, .. } = options;
        let upload = files.create_upload(access, name, headers, checksum).await?;
        let completing = async {
            let parts = self.put_parts(name, upload, object, source).await?;
            let completion = Completion { parts, conditions, original, ..Completion::default() };
            files.complete_upload(access, name, upload, &completion).await
        };
        let completed = completing.await;
        if completed.is_err() {
            // If this fails too, the upload stays until an operator aborts it.
            let _ = files.abort_upload(access, name, upload).await;
        }
        completed
    }

    async fn put_parts(
        &self,
        name: &Name,
        upload: Blob,
        object: &Object,
        source: &mut Source<'_>,
    ) -> Result<Vec<CompletedPart>, Error> {
        let (Self { files, access }, mut parts) = (self, Vec::new());
        for (id, bytes) in object.pieces() {
            let size = bytes.end - bytes.start;
            let mut put =
                files.begin_part(access, name.clone(), (upload, id.part), body(size)).await?;
            source.copy_to(&mut put, size).await?;
            let etag = put.finish().await?.commit().await?.etag().to_string();
            parts.push(CompletedPart { number: id.part, etag, checksums: Vec::new() });
        }
        Ok(parts)
    }
}

impl Source<'_> {
    /// Takes the next bytes, at most `bytes_max`. Some must be left.
    async fn next(&mut self, bytes_max: u64) -> Result<Bytes, Error> {
        if let (true, Some(items)) = (self.buffer.is_empty(), &mut self.items)
            && let Some(RestoreItem::Data(data)) = items.recv().await
        {
            self.buffer = data;
        }
        if !(1..=self.rest).contains(&(self.buffer.len() as u64)) {
            return Err(malformed());
        }
        let length = (self.buffer.len() as u64).min(bytes_max);
        self.rest -= length;
        Ok(self.buffer.split_to(length as usize))
    }

    async fn copy_to<T>(&mut self, put: &mut Put<T>, mut size: u64) -> Result<(), Error> {
        while size > 0 {
            let bytes = self.next(size).await?;
            put.write(&bytes).await?;
            size -= bytes.len() as u64;
        }
        Ok(())
    }

    /// Takes all bytes into memory.
    async fn buffered(&mut self) -> Result<Source<'static>, Error> {
        let (rest, mut buffer) = (self.rest, BytesMut::new());
        while self.rest > 0 {
            buffer.extend_from_slice(&self.next(u64::MAX).await?);
        }
        Ok(Source { items: None, buffer: buffer.freeze(), rest })
    }
}

fn body(size: u64) -> Body {
    Body { size, algorithms: Vec::new() }
}

fn malformed() -> Error {
    let text =
        "the files of the backup arrived incomplete, or in a form that this release cannot read";
    Error::Internal(text.to_owned())
}
