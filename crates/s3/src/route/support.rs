//! The headers and parameters that each operation supports.
//!
//! # Invariants
//! An `x-amz-` header or a condition that is not listed here is refused, so that a feature that S3 gains is never ignored.

use super::Operation::{self, *};
use super::SELECTORS;
use crate::error::{Error, Result, quoted};
use crate::head::{AMZ, Head, is_amz};

/// Headers that ask for nothing if they have one of these values. Clients send them by default.
const DEFAULTS: [(&str, &[&str]); 10] = [
    ("x-amz-acl", &["private", "bucket-owner-full-control", ""]),
    ("x-amz-bucket-object-lock-enabled", &["false"]),
    ("x-amz-bypass-governance-retention", &["false"]),
    ("x-amz-object-annotation-directive", &["COPY", "EXCLUDE"]),
    ("x-amz-object-ownership", &["BucketOwnerEnforced"]),
    ("x-amz-optional-object-attributes", &["RestoreStatus"]),
    ("x-amz-request-payer", &["requester"]),
    ("x-amz-storage-class", &["STANDARD", ""]),
    ("x-amz-tagging", &[""]),
    ("x-amz-tagging-directive", &["COPY", "REPLACE"]),
];

/// The parameters of listings that clients send without a value.
const LIST_PARAMETERS: [&str; 8] = [
    "continuation-token",
    "delimiter",
    "encoding-type",
    "key-marker",
    "marker",
    "prefix",
    "start-after",
    "upload-id-marker",
];

/// Refuses what the request asks for and its operation would not do.
pub(crate) fn check_support(operation: Operation, head: &Head) -> Result<()> {
    if operation == Preflight {
        return Ok(());
    }
    head.headers.keys().try_for_each(|name| check_header(operation, head, name.as_str()))?;
    head.query.iter().try_for_each(|(name, value)| check_parameter(operation, head, name, value))
}

fn check_header(operation: Operation, head: &Head, name: &str) -> Result<()> {
    if let Some((_, accepted)) = DEFAULTS.iter().find(|(known, _)| *known == name) {
        let value = head.header(name)?.unwrap_or_default();
        if !accepted.iter().any(|it| it.eq_ignore_ascii_case(value)) {
            return Err(Error::unsupported(format_args!("{name}: {}", quoted(value))));
        }
    } else if !supports_header(operation, name) {
        return Err(Error::unsupported(format_args!(
            "the header {} in {}",
            quoted(name),
            operation.name()
        )));
    }
    Ok(())
}

fn supports_header(operation: Operation, name: &str) -> bool {
    let reads = matches!(operation, GetObject | HeadObject);
    let Some(name) = name.strip_prefix(AMZ) else {
        let writes = matches!(operation, PutObject | CopyObject | CompleteMultipartUpload);
        return match name {
            "if-match" => reads || writes || operation == DeleteObject,
            "if-none-match" => reads || writes,
            "if-modified-since" | "if-unmodified-since" => reads,
            "content-range" => false,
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
        | "copy-source-if-unmodified-since" => matches!(operation, CopyObject | UploadPartCopy),
        "copy-source-range" => operation == UploadPartCopy,
        "metadata-directive" => operation == CopyObject,
        "mp-object-size" => operation == CompleteMultipartUpload,
        // Some clients repeat an object's metadata in every request of its upload. `checksum.rs` refuses unknown algorithms.
        _ => name.starts_with("meta-") || name.starts_with("checksum-"),
    }
}

fn check_parameter(operation: Operation, head: &Head, name: &str, value: &str) -> Result<()> {
    let is_supported = match name {
        "versionId" => return check_version(value),
        "partNumber" => matches!(operation, GetObject | HeadObject | UploadPart | UploadPartCopy),
        "x-id" => true,
        _ if is_amz(name) || SELECTORS.contains(&name) => true,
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

/// Without versioning, the only version of an object is `null`.
pub(crate) fn check_version(id: &str) -> Result<()> {
    match id {
        "null" => Ok(()),
        _ => Err(Error::unsupported(format_args!(
            "versioning, so versionId must be null, not {}",
            quoted(id)
        ))),
    }
}
