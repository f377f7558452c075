//! Writes the buckets, objects and definitions of a backup. Encrypted bytes stay as they are.
//!
//! # Invariants
//! - No version is replaced.
//! - A version shares only bytes that the same run has written. Those of a version that it has found may be lost.
//! - The restore of a whole backup is pending before it writes anything.
//! - The recorded position is behind a record only once that one and all before it were dealt with.

mod owners;
mod part_checksums;

use crate::cluster::confirm;
use crate::limits::{
    RESTORE_BUFFERED_BYTES_MAX, RESTORE_CHECKPOINT_BYTES, RESTORE_CHECKPOINT_RECORDS,
    RESTORE_PUTS_MAX,
};
use crate::shared::blocking;
use crate::{Body, Error, Files, Put, usage};
use bytes::{Bytes, BytesMut};
use owners::Owners;
use part_checksums::PartChecksums;
use std::collections::BTreeSet;
use synod_access::{Access, Failure};
use synod_catalog::{is_restore_pending, set_restore_pending};
use synod_files_rules::{
    Action, Blob, BlobOwner, Checksum, ChecksumType, Content, Decision, Digests, Encryption, Name,
    Now, Object, Piece, PieceId, Progress, Refusal, RestoreScope, Saved, State, Survey,
};
use synod_mvcc::Revision;
use tokio::sync::mpsc::Receiver;
use tokio::sync::oneshot;
use tokio::task::JoinSet;

/// The progress of this backup, which does not exist, says that a restore has begun in a cluster that waited for none.
const UNAWAITED: u64 = 0;

/// What a restore reads: records in ascending order of their keys, each object followed by its stored bytes.
#[derive(Debug)]
pub enum RestoreItem {
    /// The key and value of a [`Saved`].
    Record(Bytes, Bytes),
    /// Like a record, for an object that may share the bytes of an earlier one. Its bytes follow only if the answer is `true`.
    Offer(Bytes, Bytes, oneshot::Sender<bool>),
    /// The next bytes of the last object.
    Data(Bytes),
}

/// See [`RestoreScope`].
#[derive(Clone, Copy, PartialEq, Eq, Debug)]
pub enum RestoreKind {
    /// All of the backup with this id. The cluster records the progress, what clients have deleted since the first beginning stays
    /// deleted, and the restore is pending until [`Files::end_restore`].
    Whole(u64),
    /// Every absent object is created.
    Part,
    /// Every absent object is created as a copy.
    Copies,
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
    /// The name of the last record, if that was an old version or a delete marker, and whether it was a head.
    last_versioned: Option<(Name, bool)>,
    /// The puts of small objects.
    puts: JoinSet<Result<Outcome, Error>>,
    /// The saved blobs that those write.
    running: BTreeSet<Blob>,
    /// Whether the cluster has a bucket with versions, without which no blob is shared; `None` before the first object.
    has_versions: Option<bool>,
    owners: Owners,
    restored: Restored,
}

/// An object, old version or delete marker of the backup.
#[derive(Debug)]
struct SavedVersion {
    key: Bytes,
    name: Name,
    object: Object,
}

/// What became of a saved version.
#[derive(Debug)]
struct Outcome {
    saved_blob: Blob,
    /// Its size, unless it was skipped.
    created_bytes: Option<u64>,
    /// The version that was created.
    owner: Option<BlobOwner>,
}

impl Outcome {
    fn of(saved: &SavedVersion, created: Result<Option<Object>, Error>) -> Result<Self, Error> {
        let created = match created {
            Err(Error::Refused(Refusal::NoSuchBucket)) => None,
            created => created?,
        };
        Ok(Self {
            saved_blob: saved.object.blob,
            created_bytes: created.as_ref().map(|version| version.size),
            owner: created.map(|version| BlobOwner::of(&saved.name, &version)),
        })
    }
}

#[derive(Clone, Debug)]
struct Target {
    files: Files,
    access: Access,
    /// The revision at which the restore first began, if that is recorded.
    begun: Option<Revision>,
    scope: RestoreScope,
    /// Whether the cluster was restored without its files, and still waits for them.
    awaits_files: bool,
}

/// The bytes of one object.
struct Source<'a> {
    items: Option<&'a mut Receiver<RestoreItem>>,
    buffer: Bytes,
    /// The number of bytes that were not taken yet.
    rest: u64,
}

impl Files {
    /// Compares records of a backup with the cluster. Refuses a part that the policy or the quota of its bucket would refuse, if the
    /// records before these add `added_bytes`. For administrators.
    pub async fn survey_restore(
        &self,
        access: &Access,
        records: Vec<Saved>,
        scope: RestoreScope,
        added_bytes: u64,
    ) -> Result<Survey, Error> {
        let state = self.request(access, &[Action::ROOT.anywhere()])?.confirmed_state().await?;
        let now = self.shared.cluster.now().await?;
        if records.iter().any(Saved::has_settings_of_version_6) {
            self.require_policy_elements()?;
        }
        let bucket = records.iter().find_map(|record| match record {
            Saved::Object(name, _) if scope != RestoreScope::Whole => {
                Some(name.bucket().to_owned())
            }
            _ => None,
        });
        let mut survey = blocking(move || state.survey(&records, scope, now)).await?;
        survey.added_bytes = survey.added_bytes.saturating_add(added_bytes);
        if let Some(bucket) = bucket {
            self.require(access, &survey.rights).await?;
            usage::check_quota(&self.shared, &bucket, survey.added_bytes).await?;
        }
        Ok(survey)
    }

    /// Begins or continues a restore. The node must have the master keys with the ids `master_keys`. For administrators.
    pub async fn begin_restore(
        &self,
        access: &Access,
        kind: RestoreKind,
        master_keys: &[u64],
    ) -> Result<Restore, Error> {
        access.require_root().await?;
        if let Some(id) = master_keys.iter().find(|id| !self.shared.options.master_keys.has(**id)) {
            return Err(Refusal::OtherMasterKey(*id).into());
        }
        if !master_keys.is_empty() {
            self.master_key().await?;
        }
        let scope = match kind {
            RestoreKind::Whole(_) => RestoreScope::Whole,
            RestoreKind::Part => RestoreScope::Part,
            RestoreKind::Copies => RestoreScope::Copies,
        };
        let mut target = Target {
            files: self.clone(),
            access: access.clone(),
            begun: None,
            scope,
            awaits_files: false,
        };
        let mut tracked = None;
        if let RestoreKind::Whole(backup) = kind {
            self.ready()?;
            target.awaits_files = target.become_pending().await?;
            target.record_position(backup, &Bytes::new()).await?;
            tracked = self
                .shared
                .cluster
                .confirmed_state()
                .await?
                .progress(backup)?
                .map(|it| (backup, it));
        }
        target.begun = tracked.as_ref().map(|(_, progress)| progress.begun);
        let position = tracked.as_ref().map(|(_, it)| it.position.clone()).unwrap_or_default();
        Ok(Restore {
            target,
            tracked,
            position,
            last_versioned: None,
            puts: JoinSet::new(),
            running: BTreeSet::new(),
            has_versions: None,
            owners: Owners::default(),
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
            let (key, value, offer) = match item {
                RestoreItem::Record(key, value) => (key, value, None),
                RestoreItem::Offer(key, value, answer) => (key, value, Some(answer)),
                RestoreItem::Data(_) => return Err(malformed()),
            };
            let saved = Saved::decode(&key, value).ok().filter(|_| key > self.position);
            bytes += self.restore(saved.ok_or_else(malformed)?, offer, &mut items).await?;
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
        offer: Option<oneshot::Sender<bool>>,
        items: &mut Receiver<RestoreItem>,
    ) -> Result<u64, Error> {
        if saved.has_settings_of_version_6() {
            self.target.files.require_policy_elements()?;
        }
        let key = saved.key();
        let root = [Action::ROOT.anywhere()];
        let (name, object) = match saved {
            Saved::Object(name, object) => (name, object),
            _ if offer.is_some() => return Err(malformed()),
            Saved::Bucket(bucket, documents) => {
                let Target { files, access, scope, awaits_files, .. } = &self.target;
                let request = files.request(access, &root)?;
                let decide = |state: &State, now| {
                    let exists = state.settings_revision(&bucket.name)?.is_some();
                    if !exists && !self.target.is_wanted(state, &key)? {
                        return Ok(Decision::Done(()));
                    }
                    state.restore_bucket((&bucket, &documents), *scope, *awaits_files, now)
                };
                request.write(decide).await?;
                return Ok(0);
            }
            Saved::Definition(definition) => {
                let request = self.target.files.request(&self.target.access, &root)?;
                let decide = |state: &State, _| match self.target.is_wanted(state, &key)? {
                    true => state.restore_definition(&definition),
                    false => Ok(Decision::Done(())),
                };
                request.write(decide).await?;
                return Ok(0);
            }
        };
        if object.version.is_marker || object.version.replaced_ms.is_some() {
            // An old version needs its head in place: an object, which came before all versions, or the marker just before it.
            let (last, is_head) =
                (self.last_versioned.take(), object.version.replaced_ms.is_none());
            // A head without an order gets one above the first version that is restored, which must be the newest.
            let head = self.target.files.shared.cluster.state()?.object(&name).ok().flatten();
            let lacks_order = head.is_some_and(|head| head.version.order == 0);
            if lacks_order || last.is_none_or(|(last, was_head)| was_head && last == name) {
                self.wait_for_puts(0).await?;
            }
            self.last_versioned = Some((name.clone(), is_head));
        }
        self.restore_version(SavedVersion { key, name, object }, offer, items).await
    }

    async fn restore_version(
        &mut self,
        saved: SavedVersion,
        offer: Option<oneshot::Sender<bool>>,
        items: &mut Receiver<RestoreItem>,
    ) -> Result<u64, Error> {
        let size = saved.object.stored_size();
        let mut owner = self.owner_for(&saved.object).await?;
        if let Some(answer) = offer {
            let outcome = self.target.create_without_bytes(&saved, owner.take()).await?;
            // A reader that has left ends the items too.
            let _ = answer.send(outcome.is_none());
            if let Some(outcome) = outcome {
                self.count(outcome);
                return Ok(0);
            }
        }
        let mut source = Source { items: Some(items), buffer: Bytes::new(), rest: size };
        if size <= RESTORE_BUFFERED_BYTES_MAX {
            let (mut buffered, target) = (source.buffered().await?, self.target.clone());
            self.wait_for_puts(RESTORE_PUTS_MAX - 1).await?;
            self.running.insert(saved.object.blob);
            self.puts.spawn(async move { target.create(&saved, owner, &mut buffered).await });
        } else {
            let outcome = self.target.create(&saved, owner, &mut source).await?;
            self.count(outcome);
        }
        while source.rest > 0 {
            source.next(u64::MAX).await?;
        }
        Ok(size)
    }

    /// The version whose bytes a saved one can share, once the earlier records of its blob are dealt with.
    async fn owner_for(&mut self, saved: &Object) -> Result<Option<BlobOwner>, Error> {
        if self.has_versions.is_none() {
            let state = self.target.files.shared.cluster.confirmed_state().await?;
            let buckets = blocking(move || state.buckets()).await?;
            self.has_versions = Some(buckets.iter().any(|bucket| bucket.settings.is_versioned()));
        }
        if saved.size == 0 {
            return Ok(None);
        }
        while self.running.contains(&saved.blob) {
            self.wait_for_puts(self.puts.len() - 1).await?;
        }
        Ok(self.owners.of(saved))
    }

    fn count(&mut self, Outcome { saved_blob, created_bytes, owner }: Outcome) {
        self.restored.objects += u64::from(created_bytes.is_some());
        self.restored.skipped += u64::from(created_bytes.is_none());
        self.restored.bytes += created_bytes.unwrap_or(0);
        self.running.remove(&saved_blob);
        if let Some(owner) = owner.filter(|owner| self.has_versions == Some(true) && owner.size > 0)
        {
            self.owners.add(saved_blob, owner);
        }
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
    /// Makes the restore pending. Returns [`Target::awaits_files`], which an interrupted restore must not make true.
    async fn become_pending(&self) -> Result<bool, Error> {
        let cluster = &self.files.shared.cluster;
        confirm(&cluster.meta).await?;
        if !self.files.is_restore_pending()? {
            self.record_position(UNAWAITED, &Bytes::new()).await?;
            self.files.set_restore_pending(true).await?;
        }
        Ok(cluster.confirmed_state().await?.progress(UNAWAITED)?.is_none())
    }

    /// Whether no client has written or deleted a record since the restore began. Each decision asks again, because a client
    /// may do so while the object's bytes arrive.
    fn is_wanted(&self, state: &State, key: &Bytes) -> Result<bool, synod_files_rules::Error> {
        match self.begun {
            Some(begun) => Ok(!state.has_changed(key, begun)?),
            None => Ok(true),
        }
    }

    /// Whether a version is to be restored. A client's write to its name does not displace it if the bucket keeps versions.
    fn has_place(
        &self,
        state: &State,
        SavedVersion { key, name, object }: &SavedVersion,
        now: Now,
    ) -> Result<bool, synod_files_rules::Error> {
        let Some(version) = state.place_of(name, object.version, self.scope, now)? else {
            return Ok(false);
        };
        if version.replaced_ms.is_none() {
            return self.is_wanted(state, key);
        }
        self.is_wanted(
            state,
            &Saved::Object(name.clone(), Object { version, ..object.clone() }).key(),
        )
    }

    async fn record_position(&self, backup: u64, position: &Bytes) -> Result<(), Error> {
        self.files
            .request(&self.access, &[Action::ROOT.anywhere()])?
            .write(|state, _| state.advance_restore(backup, position))
            .await
    }

    /// Creates a version, unless it exists or its bucket was deleted.
    async fn create(
        &self,
        saved: &SavedVersion,
        owner: Option<BlobOwner>,
        source: &mut Source<'_>,
    ) -> Result<Outcome, Error> {
        if owner.is_some()
            && let Some(outcome) = self.create_without_bytes(saved, owner).await?
        {
            return Ok(outcome);
        }
        Outcome::of(saved, self.write(saved, source).await)
    }

    /// Skips a version, or has it share the bytes of `owner`; `None` if it needs its own.
    async fn create_without_bytes(
        &self,
        saved: &SavedVersion,
        owner: Option<BlobOwner>,
    ) -> Result<Option<Outcome>, Error> {
        let decide = |state: &State, now| {
            if !self.has_place(state, saved, now)? {
                return Ok(Decision::Done(None));
            }
            let owner = owner.as_ref().ok_or(Refusal::NoSuchVersion)?;
            state.restore_shared_version((&saved.name, &saved.object), owner, self.scope, now)
        };
        match self.files.request(&self.access, &[Action::ROOT.anywhere()])?.write(decide).await {
            Err(Error::Refused(Refusal::NoSuchVersion)) => Ok(None),
            created => Outcome::of(saved, created).map(Some),
        }
    }

    async fn write(
        &self,
        saved: &SavedVersion,
        source: &mut Source<'_>,
    ) -> Result<Option<Object>, Error> {
        let SavedVersion { name, object, .. } = saved;
        let (Self { files, access, .. }, root) = (self, [Action::ROOT.anywhere()]);
        let (request, now) = (files.request(access, &root)?, files.shared.cluster.now().await?);
        let settings = |state: &State| match self.has_place(state, saved, now)? {
            true => Ok(state.bucket(name.bucket())?.settings),
            false => Err(Refusal::AlreadyExists.into()),
        };
        let settings = match request.check(settings).await {
            Err(Error::Refused(Refusal::AlreadyExists)) => return Ok(None),
            checked => checked?,
        };
        let is_sealed = object.properties.envelope.is_some();
        let stays_as_saved =
            is_sealed || object.version.is_marker || self.scope == RestoreScope::Whole;
        let (new_envelope, cipher) = match stays_as_saved {
            true => (None, None),
            false => files.new_envelope(&Encryption::Default, settings).await?.unzip(),
        };
        let (node, blob, is_inline) =
            (access.as_node(), files.shared.cluster.new_blob()?, object.runs.is_empty());
        let pieces = object.pieces().map(|(id, bytes)| (id.part, bytes.end - bytes.start));
        let (mut contents, mut written) = (Vec::new(), Vec::new());
        for (part, size) in pieces.chain(is_inline.then_some((1, object.size))).collect::<Vec<_>>()
        {
            let algorithms =
                object.checksum.iter().filter(|_| !is_sealed).map(|(it, _)| it.algorithm).collect();
            let body = Body { size: object.stored_size_of(size), algorithms };
            let mut put = files
                .begin_piece(
                    (&node, Action::ROOT.anywhere()),
                    (name, PieceId { blob, part }),
                    (body, is_inline),
                    cipher.clone(),
                )
                .await?;
            let mut checksums = self.part_checksums(object, part);
            source.copy_to(&mut put, object.stored_size_of(size), &mut checksums).await?;
            let piece = put.finish().await?;
            contents.push(if is_sealed {
                sealed(
                    piece.content.clone(),
                    size,
                    checksums.map(PartChecksums::finish).unwrap_or_default(),
                )
            } else {
                piece.content.clone()
            });
            // It keeps the chunks until they are committed.
            written.push(piece);
        }
        let decide = |state: &State, now| match self.has_place(state, saved, now)? {
            true => state.restore_version(
                (name, object),
                (blob, &contents, new_envelope),
                self.scope,
                now,
            ),
            false => Ok(Decision::Done(None)),
        };
        request.write(decide).await
    }

    /// `None` unless the object is encrypted with a master key, and shows the checksums of its parts.
    fn part_checksums(&self, object: &Object, part: u16) -> Option<PartChecksums> {
        let (checksum, _) =
            object.checksum.as_ref().filter(|(_, kind)| *kind == ChecksumType::Composite)?;
        let envelope = object.properties.envelope.filter(|envelope| !envelope.is_of_customer)?;
        let cipher = self.files.cipher(&self.access, Some(&envelope), None).ok()??;
        Some(PartChecksums::new(cipher, part, checksum.algorithm))
    }
}

/// Describes encrypted bytes that were written as they are. `size` and `checksums` are those of the plain ones.
fn sealed(mut content: Content, size: u64, checksums: Vec<Checksum>) -> Content {
    let (Content::Inline(_, digests) | Content::Piece(Piece { digests, .. })) = &mut content;
    *digests = Digests { size, md5: digests.md5, checksums, sealed_crc64: Some(digests.crc64()) };
    content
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

    async fn copy_to<T>(
        &mut self,
        put: &mut Put<T>,
        mut size: u64,
        checksums: &mut Option<PartChecksums>,
    ) -> Result<(), Error> {
        while size > 0 {
            let bytes = self.next(size).await?;
            put.write(&bytes).await?;
            if let Some(checksums) = checksums {
                checksums.update(&bytes);
            }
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

fn malformed() -> Error {
    let text =
        "the files of the backup arrived incomplete, or in a form that this release cannot read";
    Error::Internal(text.to_owned())
}
