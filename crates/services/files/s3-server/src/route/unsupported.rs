//! The names of S3's and MinIO's operations that Synod lacks, for the errors that refuse them.

use crate::head::Head;

/// Parameters that select a setting of a bucket, and the names of its operations without `Get`, `Put` or `Delete`.
const BUCKET_SETTINGS: [(&str, &str); 14] = [
    ("abac", "BucketAbac"),
    ("accelerate", "BucketAccelerateConfiguration"),
    ("analytics", "BucketAnalyticsConfiguration"),
    ("intelligent-tiering", "BucketIntelligentTieringConfiguration"),
    ("inventory", "BucketInventoryConfiguration"),
    ("logging", "BucketLogging"),
    ("metadataConfiguration", "BucketMetadataConfiguration"),
    ("metadataTable", "BucketMetadataTableConfiguration"),
    ("metrics", "BucketMetricsConfiguration"),
    ("notification", "BucketNotificationConfiguration"),
    ("ownershipControls", "BucketOwnershipControls"),
    ("replication", "BucketReplication"),
    ("requestPayment", "BucketRequestPayment"),
    ("website", "BucketWebsite"),
];

/// The same for objects.
const OBJECT_SETTINGS: [(&str, &str); 2] =
    [("annotation", "ObjectAnnotation"), ("torrent", "ObjectTorrent")];

/// Parameters that select one operation, and its name.
const OTHERS: [(&str, &str); 12] = [
    ("lambdaArn", "GetObjectLambda"),
    ("minio-inventory", "BucketInventory"),
    ("qos", "BucketQOS"),
    ("qos-metrics", "GetBucketQOSMetrics"),
    ("renameObject", "RenameObject"),
    ("replication-check", "ValidateBucketReplicationCreds"),
    ("replication-metrics", "GetBucketReplicationMetrics"),
    ("replication-reset", "ResetBucketReplicationStart"),
    ("replication-reset-status", "ResetBucketReplicationStatus"),
    ("restore", "RestoreObject"),
    ("select", "SelectObjectContent"),
    ("session", "CreateSession"),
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
