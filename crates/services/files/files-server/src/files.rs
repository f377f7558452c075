//! The calls on buckets, names and uploads, which move no bytes. `put.rs` and `get.rs` have those that do.

use crate::Error;
use crate::commit::Request;
use crate::limits::ENTRY_KEYS_MAX;
use crate::shared::{Shared, blocking};
use bytes::Bytes;
use std::collections::{BTreeMap, BTreeSet};
use std::sync::Arc;
use synod_access::{Access, Failure, Refused};
use synod_auth::{FileNeed, Need};
use synod_files_rules::limits::PAGE_RESULTS_MAX;
use synod_files_rules::{
    Algorithm, Blob, Bucket, ChecksumType, Completion, Conditions, Decision, Headers, ListRequest,
    Name, Object, Page, Piece, PutOptions, Upload,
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

pub(crate) fn reading(bucket: &str, key: &str) -> Need {
    Need::Files(FileNeed::Read { bucket: bucket.to_owned(), key: key.to_owned() })
}

pub(crate) fn writing(name: &Name) -> Need {
    Need::Files(FileNeed::Write { bucket: name.bucket().to_owned(), key: name.key().to_owned() })
}

fn managing(bucket: &str) -> Need {
    Need::Files(FileNeed::Write { bucket: bucket.to_owned(), key: String::new() })
}

fn seeing(bucket: &str) -> Need {
    Need::Files(FileNeed::See { bucket: bucket.to_owned() })
}

/// An access whose one line in the audit log names the objects that the caller may not delete.
fn naming_refused(access: &Access, objects: &[(Name, Conditions)]) -> Access {
    let mut refused = objects.iter().filter(|(name, _)| !access.allows(&writing(name)));
    match (refused.next(), refused.count()) {
        (None, _) => access.clone(),
        (Some((first, _)), 0) => access.about(first.to_string()),
        (Some((first, _)), more) => access.about(format!("{first} and {more} more")),
    }
}

impl Files {
    pub(crate) fn request<'a>(
        &'a self,
        access: &Access,
        needs: &'a [Need],
    ) -> Result<Request<'a>, Error> {
        Request::new(&self.shared.cluster, access, needs)
    }

    /// Whether this node serves files, without asking others.
    pub fn ready(&self) -> Result<(), Error> {
        self.shared.cluster.node().map(drop)
    }

    /// Fails if this node is cut off, so that a client tries another node instead of waiting for a leader.
    pub fn require_majority(&self) -> Result<(), Error> {
        let is_cut_off = self.shared.cluster.meta.environment().availability.is_cut_off();
        if is_cut_off { Err(Failure::Refused(Refused::NoLeader).into()) } else { Ok(()) }
    }

    /// The buckets in which the caller has a right, by name.
    pub async fn buckets(&self, access: &Access) -> Result<Vec<Bucket>, Error> {
        let state = self.request(access, &[Need::Login])?.confirmed_state().await?;
        let mut buckets = blocking(move || state.buckets()).await?;
        buckets.retain(|bucket| access.allows(&seeing(&bucket.name)));
        Ok(buckets)
    }

    /// A bucket in which the caller has a right.
    pub async fn bucket(&self, access: &Access, name: &str) -> Result<Bucket, Error> {
        Ok(self.request(access, &[seeing(name)])?.confirmed_state().await?.bucket(name)?)
    }

    /// Creates a bucket, unless it exists. Tools do this before every upload, so any right in a bucket that exists is enough.
    pub async fn create_bucket(&self, access: &Access, name: &str) -> Result<(), Error> {
        if !access.allows(&managing(name)) && self.bucket(access, name).await.is_ok() {
            return Ok(());
        }
        self.request(access, &[managing(name)])?
            .write(|state, now| state.create_bucket(name, now))
            .await
    }

    /// Deletes a bucket without objects, and aborts its uploads.
    pub async fn delete_bucket(&self, access: &Access, name: &str) -> Result<(), Error> {
        let needs = [managing(name)];
        let request = self.request(access, &needs)?;
        while !request.write_confirmed(|state, now| state.delete_bucket(name, now)).await? {}
        Ok(())
    }

    /// The CORS configuration of a bucket, as [`Files::set_cors`] has stored it.
    pub async fn cors(&self, access: &Access, bucket: &str) -> Result<Option<Bytes>, Error> {
        Ok(self.request(access, &[seeing(bucket)])?.confirmed_state().await?.cors(bucket)?)
    }

    /// The same for the protocol itself, which needs it for requests without a user.
    pub async fn cors_in_force(&self, bucket: &str) -> Result<Option<Bytes>, Error> {
        Ok(self.shared.cluster.confirmed_state().await?.cors(bucket)?)
    }

    /// Replaces or deletes the CORS configuration of a bucket. The protocol has checked it.
    pub async fn set_cors(
        &self,
        access: &Access,
        bucket: &str,
        cors: Option<Bytes>,
    ) -> Result<(), Error> {
        let needs = [managing(bucket)];
        self.request(access, &needs)?
            .write_confirmed(|state, _| state.set_cors(bucket, cors.as_ref()))
            .await
    }

    /// A page of objects. The caller needs the right to read all keys with the prefix.
    pub async fn list(&self, access: &Access, request: ListRequest) -> Result<Page<Object>, Error> {
        let needs = [reading(&request.bucket, &request.prefix)];
        let state = self.request(access, &needs)?.confirmed_state().await?;
        let _turn = self.shared.memory.begin_page().await?;
        blocking(move || state.list(&request)).await
    }

    /// Deletes an object. One that does not exist counts as deleted, unless a condition needs it.
    pub async fn delete(
        &self,
        access: &Access,
        name: &Name,
        conditions: &Conditions,
    ) -> Result<(), Error> {
        let _turn = self.shared.key_locks.take_turn(name).await;
        let needs = [writing(name)];
        self.request(access, &needs)?
            .write_confirmed(|state, now| state.delete(name, conditions, now))
            .await
    }

    /// Deletes objects in few entries, and returns the result for each. It is not atomic.
    pub async fn delete_many(
        &self,
        access: &Access,
        objects: &[(Name, Conditions)],
    ) -> Vec<Result<(), Error>> {
        let access = &naming_refused(access, objects);
        let mut results = Vec::with_capacity(objects.len());
        // A deletion changes two keys.
        for objects in objects.chunks(ENTRY_KEYS_MAX / 2) {
            let mut known = match self.delete_together(access, objects).await {
                Ok(known) => known,
                Err(error) => (0..objects.len()).map(|at| (at, Err(error.clone()))).collect(),
            };
            for (at, (name, conditions)) in objects.iter().enumerate() {
                results.push(match known.remove(&at) {
                    Some(result) => result,
                    None => self.delete(access, name, conditions).await,
                });
            }
        }
        results
    }

    /// Deletes objects in one entry. Leaves out those without a right, those that are named twice, and those that changed.
    async fn delete_together(
        &self,
        access: &Access,
        objects: &[(Name, Conditions)],
    ) -> Result<BTreeMap<usize, Result<(), Error>>, Error> {
        let mut named = BTreeSet::new();
        let mut chosen: Vec<_> = objects.iter().enumerate().collect();
        chosen.retain(|(_, (name, _))| access.allows(&writing(name)) && named.insert(name));
        let needs: Vec<Need> = chosen.iter().map(|(_, (name, _))| writing(name)).collect();
        let request = self.request(access, &needs)?;
        let (state, now) = (request.confirmed_state().await?, self.shared.cluster.now().await?);
        let (mut known, mut places, mut entries) = (BTreeMap::new(), Vec::new(), Vec::new());
        for (at, (name, conditions)) in chosen {
            match state.delete(name, conditions, now) {
                Ok(Decision::Propose(entry, ())) => {
                    places.push(at);
                    entries.push(entry);
                }
                decided => drop(known.insert(at, decided.map(drop).map_err(Error::from))),
            }
        }
        let effects =
            if entries.is_empty() { Vec::new() } else { request.propose(&entries).await? };
        let settled = places.into_iter().zip(effects).filter(|(_, effect)| *effect != Some(false));
        known.extend(settled.map(|(at, effect)| (at, effect.map(drop).ok_or(Error::Unknown))));
        Ok(known)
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
        let needs = [reading(from.bucket(), from.key()), writing(from), writing(to)];
        self.request(access, &needs)?
            .write(|state, now| state.rename(from, to, conditions, now))
            .await
    }

    /// Replaces the headers of an object that was [opened](Files::open) with this blob: a copy onto itself. It keeps its
    /// checksum. Returns `None` if the object was replaced since.
    pub async fn replace_headers(
        &self,
        access: &Access,
        name: &Name,
        blob: Blob,
        options: &PutOptions,
    ) -> Result<Option<Object>, Error> {
        let _turn = self.shared.key_locks.take_turn(name).await;
        let needs = [writing(name)];
        self.request(access, &needs)?
            .write(|state, now| state.replace_headers(name, blob, options, now))
            .await
    }

    /// Begins a multipart upload, and returns its id.
    pub async fn create_upload(
        &self,
        access: &Access,
        name: &Name,
        headers: Headers,
        checksum: Option<(Algorithm, ChecksumType)>,
    ) -> Result<Blob, Error> {
        let (blob, upload) = (
            self.shared.cluster.new_blob()?,
            Upload { created_ms: self.shared.cluster.clock().now_ms(), checksum, headers },
        );
        let needs = [writing(name)];
        self.request(access, &needs)?
            .write(|state, _| state.create_upload(name, blob, &upload))
            .await?;
        Ok(blob)
    }

    /// Makes an object of an upload. Can be repeated.
    pub async fn complete_upload(
        &self,
        access: &Access,
        name: &Name,
        upload: Blob,
        completion: &Completion,
    ) -> Result<Object, Error> {
        let _turn = self.shared.key_locks.take_turn(name).await;
        let needs = [writing(name)];
        self.request(access, &needs)?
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
        self.request(access, &[writing(name)])?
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
        let state = self.request(access, &[writing(name)])?.confirmed_state().await?;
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
        let write = Need::Files(FileNeed::Write {
            bucket: request.bucket.clone(),
            key: request.prefix.clone(),
        });
        let needs =
            [if access.allows(&write) { write } else { reading(&request.bucket, &request.prefix) }];
        let state = self.request(access, &needs)?.confirmed_state().await?;
        let _turn = self.shared.memory.begin_page().await?;
        blocking(move || state.list_uploads(&request, after_upload)).await
    }
}
