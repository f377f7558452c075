//! Converts between messages and the types of `synod-files-server`.

use crate::errors::status_of;
use synod_api::synod::files::v1 as pb;
use synod_api::synod::files::v1::bucket::PublicAccess;
use synod_api::synod::files::v1::change_bucket_request::Change;
use synod_files_server::{
    Blob, Bucket, BucketChange, Check, Condition, Headers, Listed, Lost, MemberStore, Name, Object,
    Page, PublicAccessBlock, Refusal, Settings, Usage, Versioning,
};
use synod_service::errors::invalid;
use tonic::Status;

pub(super) fn name_of(name: Option<pb::Name>) -> Result<Name, Status> {
    let pb::Name { bucket, key } = name.unwrap_or_default();
    Name::new(bucket, key).map_err(status_of)
}

pub(super) fn upload_of(id: &str) -> Result<Blob, Status> {
    Blob::parse(id).ok_or_else(|| status_of(Refusal::NoSuchUpload))
}

/// The headers of a new object. S3's clients get them in HTTP responses.
pub(super) fn headers(content_type: String) -> Result<Headers, Status> {
    if !content_type.bytes().all(|byte| byte == b' ' || byte.is_ascii_graphic()) {
        return Err(invalid("a content type consists of printable ASCII, such as text/plain"));
    }
    let header = (!content_type.is_empty()).then(|| ("content-type".into(), content_type.into()));
    Ok(header.into_iter().collect())
}

fn names(names: &[Name]) -> Vec<pb::Name> {
    let message = |name: &Name| pb::Name { bucket: name.bucket().into(), key: name.key().into() };
    names.iter().map(message).collect()
}

pub(super) fn object(key: &str, object: &Object) -> pb::Object {
    pb::Object {
        key: key.to_owned(),
        size: object.size,
        modified_ms: object.last_modified_ms(),
        etag: object.etag.to_string(),
        crc64: object.crc64,
        blob: object.blob.to_string(),
        has_public_acl: object.properties.is_public,
    }
}

pub(super) fn bucket(
    Bucket { name, created_ms, settings }: Bucket,
    usage: Option<Usage>,
    shows_usage: bool,
) -> pb::Bucket {
    let public_access = match settings.blocked() {
        _ if settings.is_public() => PublicAccess::Public,
        block if !block.ignores_acls && usage.is_some_and(|it| it.public > 0) => {
            PublicAccess::Objects
        }
        PublicAccessBlock::ALL => PublicAccess::Blocked,
        _ => PublicAccess::Allowed,
    };
    let usage = usage.filter(|_| shows_usage).map(
        |Usage { objects, bytes, versions, version_bytes, upload_bytes, public, .. }| pb::Usage {
            objects,
            bytes,
            versions,
            version_bytes,
            upload_bytes,
            public_objects: public,
        },
    );
    let versioning = match settings.versioning {
        Versioning::Never => pb::bucket::Versioning::Never,
        Versioning::Enabled => pb::bucket::Versioning::Enabled,
        Versioning::Suspended => pb::bucket::Versioning::Suspended,
    };
    let (versioning, public_access) = (versioning.into(), public_access.into());
    let Settings { quota_bytes, has_lock, encrypts, .. } = settings;
    pb::Bucket {
        name,
        created_ms,
        usage,
        quota_bytes,
        versioning,
        public_access,
        has_lock,
        encrypts,
    }
}

pub(super) fn change_of(change: Option<Change>) -> Result<BucketChange, Status> {
    Ok(
        match change
            .ok_or_else(|| invalid("the request names no change that this release knows"))?
        {
            Change::QuotaBytes(bytes) => BucketChange::Quota((bytes > 0).then_some(bytes)),
            Change::BlocksPublicAccess(blocks) => {
                BucketChange::Block(blocks.then_some(PublicAccessBlock::ALL))
            }
            Change::KeepsVersions(keeps) => BucketChange::Versioning(keeps),
        },
    )
}

pub(super) fn page(page: Page<Object>) -> pb::ListResponse {
    let next = page.results.last().filter(|_| page.is_truncated).map_or("", Listed::name).into();
    let mut response = pb::ListResponse { next, ..pb::ListResponse::default() };
    for listed in page.results {
        match listed {
            Listed::Key(key, found) => response.objects.push(object(&key, &found)),
            Listed::Prefix(prefix) => response.prefixes.push(prefix),
        }
    }
    response
}

pub(super) fn status(status: synod_files_server::Status) -> pb::StatusResponse {
    pb::StatusResponse {
        header: None,
        stores: status.stores.into_iter().map(store).collect(),
        buckets: status.counts.buckets,
        objects: status.counts.objects,
        uploads: status.counts.uploads,
        deleted: status.counts.deleted,
        backups: status.counts.holds,
        is_restore_pending: status.is_restore_pending,
    }
}

pub(super) fn check(
    Check { records, stores, lost, is_restore_pending }: Check,
) -> pb::CheckResponse {
    pb::CheckResponse {
        header: None,
        stores: stores.into_iter().map(store).collect(),
        objects: records.objects,
        bytes: records.bytes,
        broken: records.broken,
        broken_names: names(&records.broken_names),
        orphans: records.orphans,
        lost_names: names(&lost),
        is_restore_pending,
    }
}

pub(super) fn lost(lost: Lost) -> pb::LostResponse {
    let stores = lost.stores.into_iter().map(store).collect();
    pb::LostResponse { header: None, names: names(&lost.names), stores }
}

fn store(MemberStore { id: member, name, status }: MemberStore) -> pb::Store {
    let Some(status) = status else { return pb::Store { member, name, ..pb::Store::default() } };
    let condition = match status.condition {
        Condition::Accepts => pb::store::Condition::Accepts,
        Condition::Full => pb::store::Condition::Full,
        Condition::Leaving => pb::store::Condition::Leaving,
        Condition::Slow => pb::store::Condition::Slow,
        Condition::Unreachable => pb::store::Condition::Unreachable,
    };
    pb::Store {
        member,
        name,
        condition: condition.into(),
        is_comparing: status.is_comparing,
        unexamined: status.unexamined,
        chunks: status.chunks,
        bytes: status.bytes,
        free_bytes: status.free_bytes,
        total_bytes: status.total_bytes,
        reserve_bytes: status.reserve_bytes,
        missing: status.problems.missing,
        damaged: status.problems.damaged,
        lost: status.problems.lost,
        misplaced: status.problems.misplaced,
        uncommitted: status.problems.uncommitted,
    }
}

pub(super) fn directory_of(name: Option<pb::Name>) -> Result<synod_files_server::Path, Status> {
    let pb::Name { bucket, key } = name.unwrap_or_default();
    let directory =
        if key.is_empty() { Some("") } else { key.strip_suffix('/').filter(|it| !it.is_empty()) };
    let directory = directory
        .ok_or_else(|| invalid("the key of a directory is empty, or a name and a slash"))?;
    synod_files_server::Path::new(bucket, directory).map_err(status_of)
}
