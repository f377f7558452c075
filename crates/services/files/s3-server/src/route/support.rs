//! The headers and parameters that each operation supports.
//!
//! # Invariants
//! - A header that asks for something is refused wherever S3 would act on it and Synod does not.
//! - A write with an `x-amz-` header that is not listed here is refused, so that a feature that S3 gains is never ignored.
//! - A parameter that is not listed here may select another operation, so its request is never taken for a listing or a write.

use super::Operation::{self, *};
use super::SELECTORS;
use crate::error::{Error, Result, quoted};
use crate::head::{AMZ, Head, VERSION_2_PARAMETERS, is_amz};
use crate::storage_class;

/// Headers that ask for nothing if they have one of these values. Clients send them by default.
const DEFAULTS: [(&str, &[&str]); 7] = [
    ("x-amz-confirm-remove-self-bucket-access", &["true", "false"]),
    ("x-amz-object-annotation-directive", &["COPY", "EXCLUDE"]),
    // Nothing has an owner, and guides set this to enable ACLs.
    ("x-amz-object-ownership", &["BucketOwnerEnforced", "BucketOwnerPreferred", "ObjectWriter"]),
    ("x-amz-optional-object-attributes", &["RestoreStatus"]),
    ("x-amz-request-payer", &["requester"]),
    ("x-amz-server-side-encryption-bucket-key-enabled", &["false"]),
    crate::lifecycle::TRANSITION_DEFAULT,
];

/// How the names of the headers begin, after `x-amz-`, that describe a new object or bucket.
const OF_CREATION: [&str; 8] = [
    "acl",
    "grant-",
    "object-lock-",
    "object-ownership",
    "server-side-encryption",
    "storage-class",
    "tagging",
    "website-redirect-location",
];

/// How the names of the headers of encryption with a customer's key begin.
const CUSTOMER_KEY: &str = "server-side-encryption-customer-";

/// The parameters of listings that clients send without a value.
const LIST_PARAMETERS: [&str; 9] = [
    "continuation-token",
    "delimiter",
    "encoding-type",
    "key-marker",
    "marker",
    "prefix",
    "start-after",
    "upload-id-marker",
    "version-id-marker",
];

/// The other parameters of listings without a selector. Web pages add `_` to get past caches, and MinIO's clients `metadata`.
const PLAIN_LIST_PARAMETERS: [&str; 7] =
    ["_", "allow-unordered", "bucket-region", "fetch-owner", "max-buckets", "max-keys", "metadata"];

/// Refuses what the request asks for and its operation would not do.
pub(crate) fn check_support(operation: Operation, head: &Head) -> Result<()> {
    if operation == Preflight {
        return Ok(());
    }
    head.headers.keys().try_for_each(|name| check_header(operation, head, name.as_str()))?;
    head.query.iter().try_for_each(|(name, value)| check_parameter(operation, head, name, value))
}

/// A parameter that may select an operation that Synod does not know.
pub(super) fn unknown_parameter(head: &Head) -> Option<&str> {
    let is_known = |name: &str| {
        is_amz(name)
            || VERSION_2_PARAMETERS.contains(&name)
            || ["partNumber", "versionId", "x-id"].contains(&name)
    };
    head.query.keys().map(String::as_str).find(|name| !is_known(name))
}

/// Whether a header asks MinIO for something other than the operation, such as to delete a prefix or to unpack an archive.
fn is_minio_extension(head: &Head, name: &str) -> bool {
    let asks = match name {
        "x-minio-extract" => true,
        "x-amz-meta-snowball-auto-extract" => head.method == http::Method::PUT,
        // The creation of a bucket that exists succeeds anyway.
        "x-minio-force-create" => false,
        _ => name.starts_with("x-minio-") && !head.method.is_safe(),
    };
    asks && head.header(name) != Ok(Some("false"))
}

fn check_header(operation: Operation, head: &Head, name: &str) -> Result<()> {
    if is_minio_extension(head, name) {
        return Err(Error::unsupported(format_args!("MinIO's header {}", quoted(name))));
    }
    if name.strip_prefix(AMZ).is_some_and(|name| is_ignored(operation, name)) {
        return Ok(());
    }
    if name == storage_class::HEADER {
        return storage_class::chosen(head).map(drop);
    }
    if let Some((_, accepted)) = DEFAULTS.iter().find(|(known, _)| *known == name) {
        let value = head.header(name)?.unwrap_or_default();
        if !accepted.iter().any(|it| it.eq_ignore_ascii_case(value)) {
            return Err(Error::unsupported(format_args!("{name}: {}", quoted(value))));
        }
    } else if !supports_header(operation, head.method.is_safe(), name) {
        return Err(Error::unsupported(format_args!(
            "the header {} in {}",
            quoted(name),
            operation.name()
        )));
    }
    Ok(())
}

/// Whether S3 defines a header only for other operations, and ignores it in this one. Clients such as s3fs send one set of
/// headers with every request of an upload or a move. `name` lacks `x-amz-`.
fn is_ignored(operation: Operation, name: &str) -> bool {
    let creates = operation == CreateBucket || creates_object(operation);
    match name {
        "bucket-object-lock-enabled" => operation != CreateBucket,
        "bypass-governance-retention" => {
            !matches!(operation, DeleteObject | DeleteObjects | PutObjectRetention)
        }
        _ if matches!(operation, PutBucketAcl | PutObjectAcl)
            && (name == "acl" || name.starts_with("grant-")) =>
        {
            false
        }
        "metadata-directive" | "tagging-directive" => operation != CopyObject,
        "mp-object-size" => operation != CompleteMultipartUpload,
        // A copy of the whole object is not what the client has asked for.
        "copy-source-range" => !matches!(operation, CopyObject | UploadPartCopy),
        _ if name.starts_with("copy-source") => !matches!(operation, CopyObject | UploadPartCopy),
        _ if name.starts_with(CUSTOMER_KEY) => !takes_customer_key(operation),
        _ => !creates && OF_CREATION.iter().any(|start| name.starts_with(start)),
    }
}

fn creates_object(operation: Operation) -> bool {
    matches!(operation, PutObject | PostObject | CopyObject | CreateMultipartUpload)
}

fn takes_customer_key(operation: Operation) -> bool {
    creates_object(operation)
        || matches!(
            operation,
            GetObject | HeadObject | GetObjectAttributes | UploadPart | UploadPartCopy
        )
}

fn supports_header(operation: Operation, only_reads: bool, name: &str) -> bool {
    let Some(name) = name.strip_prefix(AMZ) else {
        let writes = matches!(operation, PutObject | CopyObject | CompleteMultipartUpload);
        // Caches add conditions to listings, too, which have no ETag or time to compare.
        return match name {
            "if-match" => only_reads || writes || operation == DeleteObject,
            "if-none-match" => only_reads || writes,
            "if-modified-since" | "if-unmodified-since" => only_reads,
            "content-range" => !matches!(operation, PutObject | UploadPart),
            _ => true,
        };
    };
    match name {
        "api-version" | "content-sha256" | "date" | "security-token" | "te" | "user-agent" => true,
        "decoded-content-length" | "sdk-checksum-algorithm" | "trailer" => true,
        "copy-source"
        | "copy-source-if-match"
        | "copy-source-if-modified-since"
        | "copy-source-if-none-match"
        | "copy-source-if-unmodified-since"
        | "metadata-directive"
        | "tagging-directive"
        | "mp-object-size" => true,
        "copy-source-range" => operation == UploadPartCopy,
        // Headers of responses. Clients that change an object's metadata send back what they have received.
        "bucket-region" | "expiration" | "id-2" | "mp-parts-count" | "request-id"
        | "tagging-count" | "version-id" => true,
        "acl" | "bucket-object-lock-enabled" | "bypass-governance-retention" => true,
        "object-lock-legal-hold"
        | "object-lock-mode"
        | "object-lock-retain-until-date"
        | "server-side-encryption"
        | "tagging" => creates_object(operation),
        "expected-bucket-owner" => false,
        _ if let Some(part) =
            name.trim_start_matches("copy-source-").strip_prefix(CUSTOMER_KEY) =>
        {
            ["algorithm", "key", "key-md5"].contains(&part)
        }
        // Some clients repeat an object's metadata in every request of its upload. `checksum.rs` refuses unknown algorithms.
        _ => only_reads || name.starts_with("meta-") || name.starts_with("checksum-"),
    }
}

fn check_parameter(operation: Operation, head: &Head, name: &str, value: &str) -> Result<()> {
    let is_supported = match name {
        // Others would change the newest version in place of the one that is meant.
        "versionId" => {
            let takes_it = matches!(
                operation,
                DeleteObject
                    | DeleteObjectTagging
                    | PutObjectAcl
                    | PutObjectTagging
                    | PutObjectRetention
                    | PutObjectLegalHold
            );
            takes_it || head.method.is_safe() || value == "null"
        }
        _ if VERSION_2_PARAMETERS.contains(&name)
            && head.query.contains_key(VERSION_2_PARAMETERS[0]) =>
        {
            true
        }
        "partNumber" => matches!(operation, GetObject | HeadObject | UploadPart | UploadPartCopy),
        "x-id" => true,
        _ if is_amz(name) || SELECTORS.contains(&name) => true,
        _ if matches!(operation, ListBuckets | ListObjects) => {
            LIST_PARAMETERS.contains(&name) || PLAIN_LIST_PARAMETERS.contains(&name)
        }
        "events" | "suffix"
            if matches!(operation, ListenBucketNotification | ListenNotification) =>
        {
            true
        }
        // Links have parameters for caches and statistics. Those that select an operation have no value.
        _ => head.method.is_safe() && (!value.is_empty() || LIST_PARAMETERS.contains(&name)),
    };
    if !is_supported {
        return Err(Error::unsupported(format_args!(
            "the parameter {} in {}",
            quoted(name),
            operation.name()
        )));
    }
    Ok(())
}
