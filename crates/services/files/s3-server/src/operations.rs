//! The operations. Each parses its arguments, calls `synod-files-server`, and builds its response.

mod acl;
mod attributes;
mod buckets;
mod complete;
mod copy;
pub(crate) mod cors;
mod delete;
mod expiry;
mod get;
mod list;
mod listen;
mod locks;
pub(crate) mod post;
mod put;
mod settings;
mod tags;
mod uploads;

pub(crate) use acl::{parse_acl, parse_block};
pub(crate) use complete::parse_completion;
pub(crate) use copy::parse_source;
pub(crate) use delete::parse_deletions;
pub(crate) use locks::parse_configuration;
pub(crate) use settings::{parse_encryption, parse_versioning};

use crate::encryption;
use crate::error::{Code, Error, Result};
use crate::head::Head;
use crate::payload::Payload;
use crate::response::{DELETE_MARKER, Response, VERSION_ID};
use crate::route::Operation::{self, *};
use crate::xml::Writer;
use http::HeaderName;
use synod_access::Access;
use synod_files_server::{
    Action, BucketChange, Files, Name, Object, ObjectChange, OpenObject, Refusal, Settings,
    VersionId,
};
use synod_frontend::ShutdownSignal;

/// The owner of everything: rights belong to roles, not to buckets or objects.
const OWNER: &str = "synod";

/// An authenticated request without its body.
pub(crate) struct Call {
    pub(crate) files: Files,
    pub(crate) access: Access,
    pub(crate) has_signed: bool,
    pub(crate) head: Head,
    pub(crate) closing: ShutdownSignal,
}

impl Call {
    fn name(&self) -> Result<Name> {
        Ok(Name::new(&self.head.bucket, &self.head.key)?)
    }

    /// The version that the request names, for a caller who may do this with it.
    async fn open(&self, actions: &[Action]) -> Result<OpenObject> {
        let version = self.head.version()?;
        without_marker(
            self.files.open_for(&self.access, self.name()?, version, actions).await?,
            version,
        )
    }

    /// The settings of the bucket, for a caller who may do this with it.
    async fn settings(&self, action: Action) -> Result<Settings> {
        Ok(self.files.bucket_for(&self.access, &self.head.bucket, action).await?.settings)
    }

    async fn change_bucket(&self, change: BucketChange) -> Result<Response> {
        self.files.change_bucket(&self.access, &self.head.bucket, &change).await?;
        Ok(self.changed())
    }

    async fn change_object(&self, change: ObjectChange) -> Result<Response> {
        let object = self
            .files
            .change_object(&self.access, &self.name()?, self.head.version()?, &change)
            .await?;
        Ok(self.changed().with_version(object.version))
    }

    /// Names the version that the request has written or read, how it is encrypted, and when it expires.
    fn about(&self, response: Response, object: &Object) -> Response {
        response
            .with_version(object.version)
            .with_headers(encryption::confirmation(&self.head, object.properties.envelope))
            .with_headers(expiry::of_object(self, object))
    }

    fn changed(&self) -> Response {
        if self.head.method == http::Method::DELETE {
            Response::no_content()
        } else {
            Response::ok()
        }
    }
}

/// Refuses a delete marker. `version` is the one that the request has named.
fn without_marker(found: OpenObject, version: Option<VersionId>) -> Result<OpenObject> {
    let marker = found.object().version;
    if !marker.is_marker {
        return Ok(found);
    }
    let error =
        Error::from(if version.is_some() { Refusal::IsDeleteMarker } else { Refusal::NoSuchKey });
    let error = error.with_header(HeaderName::from_static(DELETE_MARKER), "true".into());
    Err(error.with_header(HeaderName::from_static(VERSION_ID), marker.id().to_string()))
}

pub(crate) async fn run(
    operation: Operation,
    call: &Call,
    mut payload: Payload<'_>,
) -> Result<Response> {
    prepare_body(operation, call, &mut payload).await?;
    match operation {
        ListBuckets => buckets::list(call).await,
        CreateBucket => buckets::create(call, payload).await,
        HeadBucket => buckets::head(call).await,
        DeleteBucket => buckets::delete(call).await,
        ListObjects => list::objects_v1(call).await,
        ListObjectsV2 => list::objects_v2(call).await,
        ListMultipartUploads => list::uploads(call).await,
        ListenBucketNotification | ListenNotification => listen::events(call).await,
        GetBucketCors => cors::get(call).await,
        PutBucketCors => cors::put(call, payload).await,
        DeleteBucketCors => call.change_bucket(BucketChange::Cors(None)).await,
        Preflight => cors::preflight(&call.files, &call.head).await,
        ListObjectVersions => list::versions(call).await,
        GetBucketAcl | GetObjectAcl => acl::get(call).await,
        PutBucketAcl | PutObjectAcl => acl::put(call, payload).await,
        GetBucketPolicy => acl::policy(call).await,
        PutBucketPolicy => acl::put_policy(call, payload).await,
        DeleteBucketPolicy => call.change_bucket(BucketChange::Policy(None)).await,
        GetBucketPolicyStatus => acl::policy_status(call).await,
        GetPublicAccessBlock => acl::block(call).await,
        PutPublicAccessBlock => acl::put_block(call, payload).await,
        DeletePublicAccessBlock => call.change_bucket(BucketChange::Block(None)).await,
        GetBucketLocation => settings::location(call).await,
        GetBucketVersioning => settings::versioning(call).await,
        PutBucketVersioning => call.change_bucket(payload.document(parse_versioning).await?).await,
        GetBucketEncryption => settings::encryption(call).await,
        PutBucketEncryption => call.change_bucket(payload.document(parse_encryption).await?).await,
        DeleteBucketEncryption => call.change_bucket(BucketChange::Encryption(false)).await,
        GetBucketLifecycleConfiguration => settings::lifecycle(call).await,
        PutBucketLifecycleConfiguration => settings::put_lifecycle(call, payload).await,
        DeleteBucketLifecycle => call.change_bucket(BucketChange::Lifecycle(None)).await,
        GetBucketTagging => tags::of_bucket(call).await,
        PutBucketTagging => tags::put_of_bucket(call, payload).await,
        DeleteBucketTagging => call.change_bucket(BucketChange::Tags(None)).await,
        GetObjectTagging => tags::of_object(call).await,
        PutObjectTagging => tags::put_of_object(call, payload).await,
        DeleteObjectTagging => call.change_object(ObjectChange::NoTags).await,
        GetObjectLockConfiguration => locks::configuration(call).await,
        PutObjectLockConfiguration => {
            call.change_bucket(payload.document(parse_configuration).await?).await
        }
        GetObjectRetention => locks::retention(call).await,
        PutObjectRetention => locks::put_retention(call, payload).await,
        GetObjectLegalHold => locks::legal_hold(call).await,
        PutObjectLegalHold => {
            call.change_object(payload.document(locks::parse_legal_hold).await?).await
        }
        GetObjectAttributes => attributes::get(call).await,
        PostObject => unreachable!("a form is no payload"),
        PutObject => put::object(call, payload).await,
        UploadPart => put::part(call, payload).await,
        GetObject | HeadObject => get::object(call).await,
        CopyObject => copy::object(call).await,
        UploadPartCopy => copy::part(call).await,
        DeleteObject => delete::object(call).await,
        DeleteObjects => delete::objects(call, payload).await,
        CreateMultipartUpload => uploads::create(call).await,
        CompleteMultipartUpload => complete::upload(call, payload).await,
        AbortMultipartUpload => uploads::abort(call).await,
        ListParts => uploads::list_parts(call).await,
    }
}

/// Refuses a body that the operation would ignore, or would parse for a caller without any right in the bucket.
async fn prepare_body(operation: Operation, call: &Call, payload: &mut Payload<'_>) -> Result<()> {
    match operation {
        // These check the caller's rights before they read.
        PutObject | UploadPart | DeleteObjects => Ok(()),
        CreateBucket => Ok(call.access.require_login().await?),
        CompleteMultipartUpload
        | PutBucketAcl
        | PutBucketCors
        | PutBucketEncryption
        | PutBucketLifecycleConfiguration
        | PutBucketPolicy
        | PutBucketTagging
        | PutBucketVersioning
        | PutObjectAcl
        | PutObjectLegalHold
        | PutObjectLockConfiguration
        | PutObjectRetention
        | PutObjectTagging
        | PutPublicAccessBlock => Ok(call
            .files
            .require(&call.access, &[Action::SEE.in_bucket(&call.head.bucket)])
            .await?),
        _ => match payload.next().await? {
            Some(_) => {
                Err(Code::InvalidRequest.because(format!("{} takes no body.", operation.name())))
            }
            None => Ok(()),
        },
    }
}

/// The content of an `Owner`, `Initiator` or `Grantee`.
fn owner(xml: &mut Writer) {
    xml.text("ID", OWNER).text("DisplayName", OWNER);
}
