//! The calls on names and uploads that move no bytes. `put.rs` and `get.rs` have those that do.

use crate::Error;
use crate::commit::Request;
use crate::shared::{Shared, blocking};
use std::sync::Arc;
use synod_access::{Access, Failure, Feature, Refused};
use synod_files_rules::limits::PAGE_RESULTS_MAX;
use synod_files_rules::{
    Action, Algorithm, Blob, ChecksumType, Completion, Conditions, ListRequest, Name, Object,
    ObjectChange, Page, Piece, Properties, PutOptions, Refusal, Right, Upload, VersionId,
};

/// The files of a cluster, through this node. Clones are cheap.
///
/// Every call checks the rights of its [`Access`], whatever group that is for, and sees every write that was acknowledged
/// before it. Dropping a future abandons the result; the write takes effect as a whole or not at all. [`Error`] lists how a
/// call fails, and the decisions of [`synod_files_rules::State`] list the refusals of each.
#[derive(Clone, Debug)]
pub struct Files {
    pub(crate) shared: Arc<Shared>,
}

/// A page of the parts of an upload.
#[derive(Clone, PartialEq, Eq, Debug)]
pub struct Parts {
    /// The upload.
    pub upload: Upload,
    /// The parts with their numbers, ascending.
    pub parts: Vec<(u16, Piece)>,
    /// Whether more follow.
    pub is_truncated: bool,
}

/// What a rename needs.
pub(crate) fn renaming(from: &Name, to: &Name) -> Vec<Right> {
    let write = Action::PUT_OBJECT.on(to).deferring_tags();
    vec![Action::GET_OBJECT.on(from), Action::DELETE_OBJECT.on(from), write]
}

/// What a listing needs.
pub(crate) fn listing(action: Action, request: &ListRequest) -> Right {
    action.below(&request.bucket, &request.prefix).with_delimiter(&request.delimiter)
}

impl Files {
    pub(crate) fn request<'a>(
        &'a self,
        access: &Access,
        rights: &'a [Right],
    ) -> Result<Request<'a>, Error> {
        Request::new(&self.shared, access, rights)
    }

    /// Whether this node serves files, without asking others.
    pub fn ready(&self) -> Result<(), Error> {
        self.shared.cluster.node().map(drop)
    }

    /// Fails if this node cannot do its work, so that a client tries another node instead of waiting.
    pub fn require_able(&self) -> Result<(), Error> {
        let is_unable = self.shared.cluster.meta.environment().availability.is_unable();
        if is_unable { Err(Failure::Refused(Refused::NoLeader).into()) } else { Ok(()) }
    }

    /// A page of objects. The caller needs the right to read all keys with the prefix.
    pub async fn list(&self, access: &Access, request: ListRequest) -> Result<Page<Object>, Error> {
        let rights = [listing(Action::LIST_BUCKET, &request)];
        let state = self.request(access, &rights)?.confirmed_state().await?;
        let _turn = self.shared.memory.begin_page().await?;
        blocking(move || state.list(&request)).await
    }

    /// A page of versions: see [`synod_files_rules::State::list_versions`].
    pub async fn list_versions(
        &self,
        access: &Access,
        request: ListRequest,
        after_version: Option<VersionId>,
    ) -> Result<Page<Object>, Error> {
        let rights = [listing(Action::LIST_VERSIONS, &request)];
        let state = self.request(access, &rights)?.confirmed_state().await?;
        let _turn = self.shared.memory.begin_page().await?;
        blocking(move || state.list_versions(&request, after_version)).await
    }

    /// Changes a property of a version, by default of the current one.
    pub async fn change_object(
        &self,
        access: &Access,
        name: &Name,
        version: Option<VersionId>,
        change: &ObjectChange,
    ) -> Result<Object, Error> {
        if let ObjectChange::Retention { retention, .. } = change {
            self.check_retention(|_| *retention)?;
        }
        let _turn = self.shared.key_locks.take_turn(name).await;
        let rights = [change.right(name, version)];
        self.request(access, &rights)?
            .write(|state, now| state.change_object(name, version, change, now))
            .await
    }

    /// Refuses properties that no bucket of this cluster takes, and returns the rights that a put with them needs.
    pub(crate) fn rights_to_put(
        &self,
        name: &Name,
        properties: &Properties,
    ) -> Result<Vec<Right>, Error> {
        self.check_retention(|_| properties.retention)?;
        Ok(properties.rights(name))
    }

    /// Gives an object another name, in one entry. `conditions` are those on the object that it replaces.
    pub async fn rename(
        &self,
        access: &Access,
        from: &Name,
        to: &Name,
        conditions: &Conditions,
    ) -> Result<Object, Error> {
        let _turn = self.shared.key_locks.take_turn(to).await;
        self.request(access, &renaming(from, to))?
            .write(|state, now| state.rename(from, to, conditions, now))
            .await
    }

    /// Replaces the headers, tags and ACL of an object that was [opened](Files::open) with this blob: a copy onto itself. It keeps its
    /// checksum. Returns `None` if the object was replaced since.
    pub async fn replace_headers(
        &self,
        access: &Access,
        name: &Name,
        blob: Blob,
        options: &PutOptions,
    ) -> Result<Option<Object>, Error> {
        let _turn = self.shared.key_locks.take_turn(name).await;
        self.request(access, &self.rights_to_put(name, &options.properties)?)?
            .write(|state, now| state.replace_headers(name, blob, options, now))
            .await
    }

    /// Begins a multipart upload, and returns its id. The conditions and the checksum of `options` have no effect.
    pub async fn create_upload(
        &self,
        access: &Access,
        name: &Name,
        options: PutOptions,
        checksum: Option<(Algorithm, ChecksumType)>,
    ) -> Result<(Blob, Upload), Error> {
        let (cluster, rights) =
            (&self.shared.cluster, self.rights_to_put(name, &options.properties)?);
        let (request, blob) = (self.request(access, &rights)?, cluster.new_blob()?);
        let state = request.confirmed_state().await?;
        let settings = state.bucket(name.bucket())?.settings;
        let credit_bytes =
            if cluster.supports(Feature::SharedBytes) { state.replaced_bytes(name)? } else { 0 };
        drop(state);
        let envelope =
            self.new_envelope(&options.encryption, settings).await?.map(|(envelope, _)| envelope);
        let (headers, properties) =
            (options.headers, Properties { envelope, ..options.properties });
        let created_ms = cluster.clock().now_ms();
        let upload = Upload { created_ms, checksum, headers, properties, credit_bytes };
        request.write(|state, _| state.create_upload(name, blob, &upload)).await?;
        Ok((blob, upload))
    }

    /// Makes an object of an upload. Can be repeated.
    pub async fn complete_upload(
        &self,
        access: &Access,
        name: &Name,
        upload: Blob,
        completion: &Completion,
    ) -> Result<Object, Error> {
        match self.complete_upload_at_once(access, name, upload, completion).await {
            Err(Error::Refused(Refusal::EncryptionBegan)) => {
                Box::pin(self.encrypt_parts(access, name, upload, &completion.parts)).await?;
                self.complete_upload_at_once(access, name, upload, completion).await
            }
            completed => completed,
        }
    }

    /// Like [`Files::complete_upload`], but fails with [`Refusal::EncryptionBegan`] where that takes long to encrypt parts.
    pub async fn complete_upload_at_once(
        &self,
        access: &Access,
        name: &Name,
        upload: Blob,
        completion: &Completion,
    ) -> Result<Object, Error> {
        let _turn = self.shared.key_locks.take_turn(name).await;
        self.request(access, &[Action::PUT_OBJECT.on(name).deferring_tags()])?
            .write(|state, now| state.complete_upload(name, upload, completion, now))
            .await
    }

    /// Gives up an upload and its parts.
    pub async fn abort_upload(
        &self,
        access: &Access,
        name: &Name,
        upload: Blob,
    ) -> Result<(), Error> {
        self.request(access, &[Action::ABORT_UPLOAD.on(name)])?
            .write(|state, now| state.abort_upload(name, upload, now))
            .await
    }

    /// The parts of an upload behind a number, at most `results_max` and [`PAGE_RESULTS_MAX`].
    pub async fn parts(
        &self,
        access: &Access,
        name: &Name,
        blob: Blob,
        after: u16,
        results_max: usize,
    ) -> Result<Parts, Error> {
        let state = self.request(access, &[Action::LIST_PARTS.on(name)])?.confirmed_state().await?;
        let (upload, results_max) = (state.upload(name, blob)?, results_max.min(PAGE_RESULTS_MAX));
        let found = state.parts(blob, after.saturating_add(1)).take(results_max + 1);
        let mut parts = found.collect::<Result<Vec<_>, _>>()?;
        let is_truncated = results_max > 0 && parts.len() > results_max;
        parts.truncate(results_max);
        Ok(Parts { upload, parts, is_truncated })
    }

    /// A page of open uploads: see [`synod_files_rules::State::list_uploads`]. The caller needs the right to read or to write all
    /// keys with the prefix.
    pub async fn list_uploads(
        &self,
        access: &Access,
        request: ListRequest,
        after_upload: Option<Blob>,
    ) -> Result<Page<(Blob, Upload)>, Error> {
        let [write, read] = [Action::LIST_UPLOADS_AS_WRITER, Action::LIST_UPLOADS]
            .map(|action| listing(action, &request));
        let rights = [if self.allows(access, &write) { write } else { read }];
        let state = self.request(access, &rights)?.confirmed_state().await?;
        let _turn = self.shared.memory.begin_page().await?;
        blocking(move || state.list_uploads(&request, after_upload)).await
    }
}
