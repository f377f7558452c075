//! The operations. Each parses its arguments, calls `synod-files-server`, and builds its response.

mod buckets;
mod complete;
mod copy;
pub(crate) mod cors;
mod delete;
mod get;
mod list;
mod put;
mod settings;
mod uploads;

pub(crate) use complete::parse_completion;
pub(crate) use copy::parse_source;
pub(crate) use delete::parse_deletions;

use crate::error::{Code, Result};
use crate::head::Head;
use crate::payload::Payload;
use crate::response::Response;
use crate::route::Operation::{self, *};
use crate::xml::Writer;
use synod_access::Access;
use synod_files_server::{Files, Name};

/// The owner of everything: rights belong to roles, not to buckets or objects.
const OWNER: &str = "synod";

const STORAGE_CLASS: &str = "STANDARD";

/// An authenticated request without its body.
pub(crate) struct Call {
    pub(crate) files: Files,
    pub(crate) access: Access,
    pub(crate) has_signed: bool,
    pub(crate) head: Head,
}

impl Call {
    fn name(&self) -> Result<Name> {
        Ok(Name::new(&self.head.bucket, &self.head.key)?)
    }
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
        GetBucketCors => cors::get(call).await,
        PutBucketCors => cors::put(call, payload).await,
        DeleteBucketCors => cors::delete(call).await,
        Preflight => cors::preflight(&call.files, &call.head).await,
        GetBucketAcl | GetObjectAcl => settings::acl(call).await,
        GetBucketLocation => settings::empty(call, "LocationConstraint").await,
        GetBucketVersioning => settings::empty(call, "VersioningConfiguration").await,
        GetObjectTagging => settings::tags(call).await,
        GetBucketEncryption => {
            settings::absent(call, Code::ServerSideEncryptionConfigurationNotFoundError).await
        }
        GetBucketLifecycleConfiguration => {
            settings::absent(call, Code::NoSuchLifecycleConfiguration).await
        }
        GetBucketPolicy => settings::absent(call, Code::NoSuchBucketPolicy).await,
        GetBucketTagging => settings::absent(call, Code::NoSuchTagSet).await,
        GetObjectLockConfiguration => {
            settings::absent(call, Code::ObjectLockConfigurationNotFoundError).await
        }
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

/// Refuses a body that the operation would ignore, or would parse for a caller who is not known.
async fn prepare_body(operation: Operation, call: &Call, payload: &mut Payload<'_>) -> Result<()> {
    match operation {
        // These check the caller's rights before they read.
        PutObject | UploadPart | DeleteObjects => Ok(()),
        CompleteMultipartUpload | CreateBucket | PutBucketCors => {
            Ok(call.access.require_login().await?)
        }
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
