//! Synod's own Files service: the objects of S3's clients through the client port, and what operators see of them.
//!
//! [`synod_files_server::Files`] checks the rights to buckets and keys.

mod convert;
mod disks;
mod get;
mod put;

use crate::errors::{self, status_of, stopping};
use convert::{headers, name_of, upload_of};
use synod_api::etcdserverpb::ResponseHeader;
use synod_api::synod::files::v1 as pb;
use synod_files_server::limits::{PAGE_RESULTS_MAX, PARTS_MAX};
use synod_files_server::{
    Action, Algorithm, ChecksumType, CompletedPart, Completion, Conditions, Deletion, DiskChange,
    Error, Etags, ListRequest, Listed, Name, NewDisk, Problems, PutOptions, Refusal, Undeleted,
};
use synod_service::errors::{failure, invalid, not_here};
use synod_service::{Call, ServiceBase};
use tonic::{Request, Response, Status, Streaming};

/// The service.
pub(crate) struct Files {
    pub(crate) base: ServiceBase,
    /// `None` on the port of a team.
    pub(crate) files: Option<synod_files_server::Files>,
}

impl Files {
    fn files(&self) -> Result<&synod_files_server::Files, Status> {
        self.files.as_ref().ok_or_else(not_here)
    }

    /// Admits the request of any user.
    async fn admit<T>(
        &self,
        request: Request<T>,
    ) -> Result<(Call, &synod_files_server::Files, T), Status> {
        let (call, message) = self.base.admit(request)?;
        call.access.require_login().await.map_err(failure)?;
        Ok((call, self.files()?, message))
    }
}

fn header(call: &Call) -> Option<ResponseHeader> {
    Some(synod_service::header::without_revision(call))
}

/// Gives up work that has had no effect yet when the server stops, so that the client turns to another member.
async fn until_closing<T>(
    call: &Call,
    work: impl Future<Output = Result<T, Status>>,
) -> Result<T, Status> {
    tokio::select! {
        result = work => result,
        () = call.closing.clone().signal() => Err(stopping()),
    }
}

/// The error for a bucket with objects. It advises deleting them only if the caller can then delete the bucket:
/// `synod files rm --recursive --bucket` follows that advice.
async fn not_empty(call: &Call, files: &synod_files_server::Files, name: &str) -> Status {
    match files.bucket(&call.access, name).await {
        Ok(bucket) if bucket.settings.is_versioned() => return errors::keeps_versions(),
        Ok(_) => {}
        Err(error) => return status_of(error),
    }
    match files.require_to_empty_bucket(&call.access, name).await {
        Ok(()) => status_of(Refusal::BucketNotEmpty),
        Err(error) => {
            errors::explained("the bucket has objects that the user may not delete", error)
        }
    }
}

/// Refuses several deletions as a whole, because a response cannot report both a count and a refusal.
async fn require_to_delete(
    call: &Call,
    files: &synod_files_server::Files,
    deletions: &[Deletion],
) -> Result<(), Status> {
    let Err(error) = files.require_to_delete(&call.access, deletions).await else { return Ok(()) };
    Err(match files.refused_names(&call.access, deletions) {
        Some(names) => errors::explained(&format!("cannot delete {}", names.escape_debug()), error),
        None => status_of(error),
    })
}

#[tonic::async_trait]
impl pb::files_server::Files for Files {
    type GetStream = get::Responses;

    async fn status(
        &self,
        request: Request<pb::StatusRequest>,
    ) -> Result<Response<pb::StatusResponse>, Status> {
        let (call, pb::StatusRequest {}) = self.base.admit(request)?;
        call.require_known_root().await?;
        let status = self.files()?.status(&call.access).await.map_err(status_of)?;
        Ok(Response::new(pb::StatusResponse { header: header(&call), ..convert::status(status) }))
    }

    async fn check(
        &self,
        request: Request<pb::CheckRequest>,
    ) -> Result<Response<pb::CheckResponse>, Status> {
        let (call, pb::CheckRequest { verify }) = self.base.admit(request)?;
        call.require_root().await?;
        let check = async { self.files()?.check(&call.access, verify).await.map_err(status_of) };
        let check = until_closing(&call, check).await?;
        Ok(Response::new(pb::CheckResponse { header: header(&call), ..convert::check(check) }))
    }

    async fn lost(
        &self,
        request: Request<pb::LostRequest>,
    ) -> Result<Response<pb::LostResponse>, Status> {
        let (call, pb::LostRequest {}) = self.base.admit(request)?;
        call.require_root().await?;
        let lost = self.files()?.lost(&call.access).await.map_err(status_of)?;
        Ok(Response::new(pb::LostResponse { header: header(&call), ..convert::lost(lost) }))
    }

    async fn health(
        &self,
        request: Request<pb::HealthRequest>,
    ) -> Result<Response<pb::HealthResponse>, Status> {
        let (call, files, pb::HealthRequest {}) = self.admit(request).await?;
        let Problems { missing, damaged, lost, .. } = files.own_status().problems;
        let (header, is_restore_pending) =
            (header(&call), files.is_restore_pending().map_err(status_of)?);
        Ok(Response::new(pb::HealthResponse { header, missing, damaged, lost, is_restore_pending }))
    }

    async fn end_restore(
        &self,
        request: Request<pb::EndRestoreRequest>,
    ) -> Result<Response<pb::EndRestoreResponse>, Status> {
        let (call, pb::EndRestoreRequest {}) = self.base.admit(request)?;
        call.require_root().await?;
        let was_pending = self.files()?.end_restore(&call.access).await.map_err(status_of)?;
        Ok(Response::new(pb::EndRestoreResponse { header: header(&call), was_pending }))
    }

    async fn list_disks(
        &self,
        request: Request<pb::ListDisksRequest>,
    ) -> Result<Response<pb::ListDisksResponse>, Status> {
        let (call, pb::ListDisksRequest {}) = self.base.admit(request)?;
        call.require_known_root().await?;
        let members = self.files()?.disks(&call.access).await.map_err(disks::failure)?;
        let members = members.into_iter().map(disks::member).collect();
        Ok(Response::new(pb::ListDisksResponse { header: header(&call), members }))
    }

    async fn add_disk(
        &self,
        request: Request<pb::AddDiskRequest>,
    ) -> Result<Response<pb::AddDiskResponse>, Status> {
        let (call, pb::AddDiskRequest { member, path, adopt, shared, force }) =
            self.base.admit(request)?;
        call.require_root().await?;
        let change =
            DiskChange::Add(NewDisk { path, adopts: adopt, shares: shared, forces: force });
        let changed = self.files()?.change_disk(&call.access, &member, change).await;
        let member = Some(disks::member(changed.map_err(disks::failure)?));
        Ok(Response::new(pb::AddDiskResponse { header: header(&call), member }))
    }

    async fn remove_disk(
        &self,
        request: Request<pb::RemoveDiskRequest>,
    ) -> Result<Response<pb::RemoveDiskResponse>, Status> {
        let (call, pb::RemoveDiskRequest { member, path, force }) = self.base.admit(request)?;
        call.require_root().await?;
        let change = DiskChange::Remove { path, forces: force };
        let changed = self.files()?.change_disk(&call.access, &member, change).await;
        let member = Some(disks::member(changed.map_err(disks::failure)?));
        Ok(Response::new(pb::RemoveDiskResponse { header: header(&call), member }))
    }

    async fn list_buckets(
        &self,
        request: Request<pb::ListBucketsRequest>,
    ) -> Result<Response<pb::ListBucketsResponse>, Status> {
        let (call, files, pb::ListBucketsRequest {}) = self.admit(request).await?;
        let buckets = files.buckets(&call.access).await.map_err(status_of)?.into_iter();
        let sizes = files.usage().await.map_err(status_of)?;
        let buckets = buckets.map(|it| {
            let usage = sizes.as_ref().map(|all| all.get(&it.name).copied().unwrap_or_default());
            let mut rights = [Action::LIST_BUCKET, Action::PUT_OBJECT]
                .into_iter()
                .map(|action| action.in_bucket(&it.name));
            let shows_usage = rights.any(|right| files.allows(&call.access, &right));
            convert::bucket(it, usage, shows_usage)
        });
        let buckets = buckets.collect();
        Ok(Response::new(pb::ListBucketsResponse { header: header(&call), buckets }))
    }

    async fn create_bucket(
        &self,
        request: Request<pb::CreateBucketRequest>,
    ) -> Result<Response<pb::CreateBucketResponse>, Status> {
        let (call, files, pb::CreateBucketRequest { bucket }) = self.admit(request).await?;
        files.create_bucket(&call.access, &bucket).await.map_err(status_of)?;
        Ok(Response::new(pb::CreateBucketResponse { header: header(&call) }))
    }

    async fn delete_bucket(
        &self,
        request: Request<pb::DeleteBucketRequest>,
    ) -> Result<Response<pb::DeleteBucketResponse>, Status> {
        let (call, files, pb::DeleteBucketRequest { bucket }) = self.admit(request).await?;
        match files.delete_bucket(&call.access, &bucket).await {
            Ok(()) => Ok(Response::new(pb::DeleteBucketResponse { header: header(&call) })),
            Err(Error::Refused(Refusal::BucketNotEmpty)) => {
                Err(not_empty(&call, files, &bucket).await)
            }
            Err(error) => Err(status_of(error)),
        }
    }

    async fn change_bucket(
        &self,
        request: Request<pb::ChangeBucketRequest>,
    ) -> Result<Response<pb::ChangeBucketResponse>, Status> {
        let (call, files, pb::ChangeBucketRequest { bucket, change }) = self.admit(request).await?;
        files
            .change_bucket(&call.access, &bucket, &convert::change_of(change)?)
            .await
            .map_err(status_of)?;
        Ok(Response::new(pb::ChangeBucketResponse { header: header(&call) }))
    }

    async fn undelete(
        &self,
        request: Request<pb::UndeleteRequest>,
    ) -> Result<Response<pb::UndeleteResponse>, Status> {
        let (call, files, pb::UndeleteRequest { bucket, prefix, at_ms, after }) =
            self.admit(request).await?;
        let undeleted = files.undelete(&call.access, [bucket, prefix, after], at_ms).await;
        let Undeleted { objects, too_new, need_key, next } = undeleted.map_err(status_of)?;
        let (header, next) = (header(&call), next.unwrap_or_default());
        Ok(Response::new(pb::UndeleteResponse { header, objects, too_new, need_key, next }))
    }

    async fn list(
        &self,
        request: Request<pb::ListRequest>,
    ) -> Result<Response<pb::ListResponse>, Status> {
        let (call, files, pb::ListRequest { bucket, prefix, delimiter, after }) =
            self.admit(request).await?;
        let request =
            ListRequest { bucket, prefix, delimiter, after, results_max: PAGE_RESULTS_MAX };
        let page = files.list(&call.access, request).await.map_err(status_of)?;
        Ok(Response::new(pb::ListResponse { header: header(&call), ..convert::page(page) }))
    }

    async fn get(
        &self,
        request: Request<pb::GetRequest>,
    ) -> Result<Response<get::Responses>, Status> {
        let (call, files, request) = self.admit(request).await?;
        get::get(call, files, request).await.map(Response::new)
    }

    async fn put(
        &self,
        request: Request<Streaming<pb::PutRequest>>,
    ) -> Result<Response<pb::PutResponse>, Status> {
        let (call, files, requests) = self.admit(request).await?;
        let etag = put::put(&call, files, requests).await?.to_string();
        Ok(Response::new(pb::PutResponse { header: header(&call), etag }))
    }

    async fn delete(
        &self,
        request: Request<pb::DeleteRequest>,
    ) -> Result<Response<pb::DeleteResponse>, Status> {
        let (call, files, pb::DeleteRequest { bucket, keys }) = self.admit(request).await?;
        if keys.len() > PAGE_RESULTS_MAX {
            return Err(invalid(&format!("a request deletes at most {PAGE_RESULTS_MAX} objects")));
        }
        // The condition tells the objects that did not exist from the others.
        let exists = Conditions { if_match: Some(Etags::Any), ..Conditions::default() };
        let object = |key| {
            Name::new(&bucket, key)
                .map(|name| Deletion { conditions: exists.clone(), ..Deletion::of(name) })
        };
        let objects = keys.into_iter().map(object).collect::<Result<Vec<_>, _>>();
        let objects = objects.map_err(status_of)?;
        if objects.len() > 1 {
            require_to_delete(&call, files, &objects).await?;
        }
        let results = files.delete_many(&call.access, &objects).await;
        let deleted = errors::count_deleted(&results)?;
        Ok(Response::new(pb::DeleteResponse { header: header(&call), deleted }))
    }

    async fn rename(
        &self,
        request: Request<pb::RenameRequest>,
    ) -> Result<Response<pb::RenameResponse>, Status> {
        let (call, files, pb::RenameRequest { from, to }) = self.admit(request).await?;
        let (from, to) = (name_of(from)?, name_of(to)?);
        let renamed = files.rename(&call.access, &from, &to, &Conditions::default()).await;
        let object = Some(convert::object(to.key(), &renamed.map_err(status_of)?));
        Ok(Response::new(pb::RenameResponse { header: header(&call), object }))
    }

    async fn rename_directory(
        &self,
        request: Request<pb::RenameDirectoryRequest>,
    ) -> Result<Response<pb::RenameDirectoryResponse>, Status> {
        let (call, files, pb::RenameDirectoryRequest { from, to }) = self.admit(request).await?;
        let renamed = files
            .rename_prefix(&call.access, convert::directory_of(from)?, convert::directory_of(to)?)
            .await;
        let synod_files_server::Summary { files: objects, bytes, .. } =
            renamed.map_err(status_of)?;
        Ok(Response::new(pb::RenameDirectoryResponse { header: header(&call), objects, bytes }))
    }

    async fn list_uploads(
        &self,
        request: Request<pb::ListUploadsRequest>,
    ) -> Result<Response<pb::ListUploadsResponse>, Status> {
        let (call, files, pb::ListUploadsRequest { bucket, prefix, after }) =
            self.admit(request).await?;
        let after_upload = after.as_ref().map(|after| upload_of(&after.id)).transpose()?;
        let (after, delimiter) = (after.unwrap_or_default().key, String::new());
        let request =
            ListRequest { bucket, prefix, delimiter, after, results_max: PAGE_RESULTS_MAX };
        let page = files.list_uploads(&call.access, request, after_upload).await;
        let page = page.map_err(status_of)?;
        let uploads = page.results.into_iter().filter_map(|listed| {
            let Listed::Key(key, (id, upload)) = listed else { return None };
            Some(pb::Upload { key, id: id.to_string(), created_ms: upload.created_ms })
        });
        let (uploads, more) = (uploads.collect(), page.is_truncated);
        Ok(Response::new(pb::ListUploadsResponse { header: header(&call), uploads, more }))
    }

    async fn create_upload(
        &self,
        request: Request<pb::CreateUploadRequest>,
    ) -> Result<Response<pb::CreateUploadResponse>, Status> {
        let (call, files, pb::CreateUploadRequest { name, content_type }) =
            self.admit(request).await?;
        let (name, headers) = (name_of(name)?, headers(content_type)?);
        let checksum = Some((Algorithm::Crc64Nvme, ChecksumType::FullObject));
        let upload = files
            .create_upload(
                &call.access,
                &name,
                PutOptions { headers, ..PutOptions::default() },
                checksum,
            )
            .await;
        let upload = upload.map_err(status_of)?.0.to_string();
        Ok(Response::new(pb::CreateUploadResponse { header: header(&call), upload }))
    }

    async fn complete_upload(
        &self,
        request: Request<pb::CompleteUploadRequest>,
    ) -> Result<Response<pb::CompleteUploadResponse>, Status> {
        let (call, files, pb::CompleteUploadRequest { name, upload, etags, size }) =
            self.admit(request).await?;
        if etags.len() > PARTS_MAX.into() {
            return Err(status_of(Refusal::InvalidPartNumber));
        }
        let part = |(etag, number)| CompletedPart { number, etag, checksums: Vec::new() };
        let parts = etags.into_iter().zip(1..).map(part).collect();
        let completion = Completion { parts, size: Some(size), ..Completion::default() };
        let (name, upload) = (name_of(name)?, upload_of(&upload)?);
        files.complete_upload(&call.access, &name, upload, &completion).await.map_err(status_of)?;
        Ok(Response::new(pb::CompleteUploadResponse { header: header(&call) }))
    }

    async fn abort_upload(
        &self,
        request: Request<pb::AbortUploadRequest>,
    ) -> Result<Response<pb::AbortUploadResponse>, Status> {
        let (call, files, pb::AbortUploadRequest { name, upload }) = self.admit(request).await?;
        let (name, upload) = (name_of(name)?, upload_of(&upload)?);
        files.abort_upload(&call.access, &name, upload).await.map_err(status_of)?;
        Ok(Response::new(pb::AbortUploadResponse { header: header(&call) }))
    }
}
