//! The names of S3's operations that Synod lacks, for the errors that refuse them.

use crate::head::Head;

/// Parameters that select a setting of a bucket, and the names of its operations without `Get`, `Put` or `Delete`.
const BUCKET_SETTINGS: [(&str, &str); 23] = [
    ("abac", "BucketAbac"),
    ("accelerate", "BucketAccelerateConfiguration"),
    ("acl", "BucketAcl"),
    ("analytics", "BucketAnalyticsConfiguration"),
    ("encryption", "BucketEncryption"),
    ("intelligent-tiering", "BucketIntelligentTieringConfiguration"),
    ("inventory", "BucketInventoryConfiguration"),
    ("lifecycle", "BucketLifecycle"),
    ("logging", "BucketLogging"),
    ("metadataConfiguration", "BucketMetadataConfiguration"),
    ("metadataTable", "BucketMetadataTableConfiguration"),
    ("metrics", "BucketMetricsConfiguration"),
    ("notification", "BucketNotificationConfiguration"),
    ("object-lock", "ObjectLockConfiguration"),
    ("ownershipControls", "BucketOwnershipControls"),
    ("policy", "BucketPolicy"),
    ("policyStatus", "BucketPolicyStatus"),
    ("publicAccessBlock", "PublicAccessBlock"),
    ("replication", "BucketReplication"),
    ("requestPayment", "BucketRequestPayment"),
    ("tagging", "BucketTagging"),
    ("versioning", "BucketVersioning"),
    ("website", "BucketWebsite"),
];

/// The same for objects.
const OBJECT_SETTINGS: [(&str, &str); 7] = [
    ("acl", "ObjectAcl"),
    ("annotation", "ObjectAnnotation"),
    ("attributes", "ObjectAttributes"),
    ("legal-hold", "ObjectLegalHold"),
    ("retention", "ObjectRetention"),
    ("tagging", "ObjectTagging"),
    ("torrent", "ObjectTorrent"),
];

/// Parameters that select one operation, and its name.
const OTHERS: [(&str, &str); 5] = [
    ("renameObject", "RenameObject"),
    ("restore", "RestoreObject"),
    ("select", "SelectObjectContent"),
    ("session", "CreateSession"),
    ("versions", "ListObjectVersions"),
];

pub(super) fn is_selector(name: &str) -> bool {
    [&BUCKET_SETTINGS[..], &OBJECT_SETTINGS, &OTHERS]
        .iter()
        .any(|table| find(table, name).is_some())
}

/// The name of the operation that a request selects, if S3 has one.
pub(super) fn operation(head: &Head, selector: &str) -> Option<String> {
    if let Some(name) = find(&OTHERS, selector) {
        return Some(name.into());
    }
    let is_bucket = !head.bucket.is_empty() && head.key.is_empty();
    let verb = match head.method.as_str() {
        "POST" if is_bucket && selector.is_empty() => return Some("PostObject".into()),
        "POST" => "Create",
        "GET" => "Get",
        "PUT" => "Put",
        "DELETE" => "Delete",
        _ => return None,
    };
    let settings = if is_bucket { &BUCKET_SETTINGS[..] } else { &OBJECT_SETTINGS };
    Some(format!("{verb}{}", find(settings, selector)?))
}

fn find(table: &[(&str, &'static str)], selector: &str) -> Option<&'static str> {
    table.iter().find(|(parameter, _)| *parameter == selector).map(|(_, name)| *name)
}
