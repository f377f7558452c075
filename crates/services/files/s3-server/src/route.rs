//! Which operation a request selects, by its method, path, query and headers.

mod other_apis;
mod support;
#[cfg(test)]
mod tests;
mod unsupported;

pub(crate) use support::check_support;

use crate::error::{Code, Error, Result, quoted};
use crate::head::{EVENTS, Head};

/// The header that makes a put a copy.
pub(crate) const COPY_SOURCE: &str = "x-amz-copy-source";

macro_rules! operations {
    ($($name:ident)+) => {
        /// The operations that Synod supports, named as in AWS's or MinIO's API.
        #[derive(Clone, Copy, PartialEq, Eq, Debug)]
        pub(crate) enum Operation {
            $($name,)+
        }

        impl Operation {
            /// Its name in metrics and in the audit log.
            pub(crate) fn name(self) -> &'static str {
                match self {
                    $(Self::$name => stringify!($name),)+
                }
            }
        }
    };
}

operations! {
    ListBuckets CreateBucket HeadBucket DeleteBucket ListObjects ListObjectsV2
    GetBucketCors PutBucketCors DeleteBucketCors Preflight
    GetBucketAcl PutBucketAcl GetBucketPolicy PutBucketPolicy DeleteBucketPolicy GetBucketPolicyStatus
    GetPublicAccessBlock PutPublicAccessBlock DeletePublicAccessBlock
    GetBucketEncryption PutBucketEncryption DeleteBucketEncryption GetBucketTagging PutBucketTagging DeleteBucketTagging
    GetBucketLifecycleConfiguration PutBucketLifecycleConfiguration DeleteBucketLifecycle GetBucketLocation
    GetBucketVersioning PutBucketVersioning ListObjectVersions GetObjectLockConfiguration PutObjectLockConfiguration
    GetObjectAcl PutObjectAcl GetObjectTagging PutObjectTagging DeleteObjectTagging GetObjectAttributes
    GetObjectRetention PutObjectRetention GetObjectLegalHold PutObjectLegalHold
    PutObject PostObject GetObject HeadObject CopyObject DeleteObject DeleteObjects
    CreateMultipartUpload UploadPart UploadPartCopy CompleteMultipartUpload AbortMultipartUpload ListParts ListMultipartUploads
    ListenBucketNotification ListenNotification
}

/// The parameters that select a supported operation.
const SELECTORS: [&str; 19] = [
    "acl",
    "attributes",
    "cors",
    "delete",
    "encryption",
    "legal-hold",
    "lifecycle",
    "list-type",
    "location",
    "object-lock",
    "policy",
    "policyStatus",
    "publicAccessBlock",
    "retention",
    "tagging",
    "uploadId",
    "uploads",
    "versioning",
    "versions",
];

impl Operation {
    pub(crate) fn of(head: &Head) -> Result<Self> {
        let method = head.method.as_str();
        if method == "OPTIONS" {
            // The query is that of the request that the browser asks about.
            return Ok(Self::Preflight);
        }
        other_apis::check(head)?;
        // In a link to an object, `events` is a parameter like any other.
        let selects = |name: &&str| is_selector(name) || (*name == EVENTS && head.key.is_empty());
        let mut selectors = head.query.keys().map(String::as_str).filter(selects);
        let selector = selectors.next().unwrap_or_default();
        if let Some(other) = selectors.next() {
            let message = format!(
                "The parameters {selector} and {other} select different operations. Send one."
            );
            return Err(Code::InvalidArgument.because(message));
        }
        let operation = match (head.bucket.as_str(), head.key.as_str()) {
            ("", _) if (method, selector) == ("GET", EVENTS) => Some(Self::ListenNotification),
            ("", _) => (method == "GET" && selector.is_empty()).then_some(Self::ListBuckets),
            (_, "") => Self::of_bucket(method, selector),
            _ => Self::of_object(method, selector, head.headers.contains_key(COPY_SOURCE)),
        };
        operation.ok_or_else(|| refusal(head, selector))
    }

    fn of_bucket(method: &str, selector: &str) -> Option<Self> {
        Some(match (method, selector) {
            ("PUT", "") => Self::CreateBucket,
            ("HEAD", "") => Self::HeadBucket,
            ("DELETE", "") => Self::DeleteBucket,
            ("GET", "") => Self::ListObjects,
            ("GET", "list-type") => Self::ListObjectsV2,
            ("GET", "uploads") => Self::ListMultipartUploads,
            ("GET", EVENTS) => Self::ListenBucketNotification,
            ("POST", "delete") => Self::DeleteObjects,
            ("GET", "cors") => Self::GetBucketCors,
            ("PUT", "cors") => Self::PutBucketCors,
            ("DELETE", "cors") => Self::DeleteBucketCors,
            ("GET", "acl") => Self::GetBucketAcl,
            ("GET", "encryption") => Self::GetBucketEncryption,
            ("GET", "lifecycle") => Self::GetBucketLifecycleConfiguration,
            ("GET", "location") => Self::GetBucketLocation,
            ("GET", "object-lock") => Self::GetObjectLockConfiguration,
            ("GET", "policy") => Self::GetBucketPolicy,
            ("GET", "tagging") => Self::GetBucketTagging,
            ("GET", "versioning") => Self::GetBucketVersioning,
            ("GET", "versions") => Self::ListObjectVersions,
            ("GET", "policyStatus") => Self::GetBucketPolicyStatus,
            ("GET", "publicAccessBlock") => Self::GetPublicAccessBlock,
            ("PUT", "acl") => Self::PutBucketAcl,
            ("PUT", "encryption") => Self::PutBucketEncryption,
            ("PUT", "lifecycle") => Self::PutBucketLifecycleConfiguration,
            ("PUT", "object-lock") => Self::PutObjectLockConfiguration,
            ("PUT", "policy") => Self::PutBucketPolicy,
            ("PUT", "publicAccessBlock") => Self::PutPublicAccessBlock,
            ("PUT", "tagging") => Self::PutBucketTagging,
            ("PUT", "versioning") => Self::PutBucketVersioning,
            ("DELETE", "encryption") => Self::DeleteBucketEncryption,
            ("DELETE", "lifecycle") => Self::DeleteBucketLifecycle,
            ("DELETE", "policy") => Self::DeleteBucketPolicy,
            ("DELETE", "publicAccessBlock") => Self::DeletePublicAccessBlock,
            ("DELETE", "tagging") => Self::DeleteBucketTagging,
            ("POST", "") => Self::PostObject,
            _ => return None,
        })
    }

    fn of_object(method: &str, selector: &str, is_copy: bool) -> Option<Self> {
        Some(match (method, selector) {
            ("PUT", "") if is_copy => Self::CopyObject,
            ("PUT", "") => Self::PutObject,
            ("GET", "") => Self::GetObject,
            ("HEAD", "") => Self::HeadObject,
            ("DELETE", "") => Self::DeleteObject,
            ("POST", "uploads") => Self::CreateMultipartUpload,
            ("PUT", "uploadId") if is_copy => Self::UploadPartCopy,
            ("PUT", "uploadId") => Self::UploadPart,
            ("POST", "uploadId") => Self::CompleteMultipartUpload,
            ("DELETE", "uploadId") => Self::AbortMultipartUpload,
            ("GET", "uploadId") => Self::ListParts,
            ("GET", "acl") => Self::GetObjectAcl,
            ("GET", "attributes") => Self::GetObjectAttributes,
            ("GET", "legal-hold") => Self::GetObjectLegalHold,
            ("GET", "retention") => Self::GetObjectRetention,
            ("GET", "tagging") => Self::GetObjectTagging,
            ("PUT", "acl") => Self::PutObjectAcl,
            ("PUT", "legal-hold") => Self::PutObjectLegalHold,
            ("PUT", "retention") => Self::PutObjectRetention,
            ("PUT", "tagging") => Self::PutObjectTagging,
            ("DELETE", "tagging") => Self::DeleteObjectTagging,
            _ => return None,
        })
    }
}

pub(crate) fn is_selector(name: &str) -> bool {
    SELECTORS.contains(&name) || unsupported::is_selector(name)
}

fn refusal(head: &Head, selector: &str) -> Error {
    match unsupported::operation(head, selector) {
        Some(name) if selector == "notification" => Error::unsupported(format_args!("the operation {name} (use `mc watch`, or a change feed: `synod topic create --follow`)")),
        Some(name) => Error::unsupported(format_args!("the operation {name}")),
        None if selector.is_empty() && let Some(name) = support::unknown_parameter(head) => {
            Error::unsupported(format_args!("the parameter {}", quoted(name)))
        }
        None if head.bucket.is_empty() => Code::MethodNotAllowed.because(
            "The path names no bucket. If the bucket is in the host name, start the nodes with --s3-domains.",
        ),
        None => {
            Code::MethodNotAllowed.because("S3 has no operation with this method, path and query.")
        }
    }
}
