//! Creates, finds, lists and deletes buckets.

use super::{Call, owner};
use crate::REGION;
use crate::error::{Error, Result};
use crate::payload::Payload;
use crate::response::Response;
use crate::time::xml_time;
use crate::xml::{Document, Element};
use http::StatusCode;
use std::num::NonZeroUsize;
use synod_files_server::{Bucket, check_s3_bucket_name};

pub(super) async fn create(call: &Call, payload: Payload<'_>) -> Result<Response> {
    payload.document(check_configuration).await?;
    // Tools create their bucket before an upload, and it may be a directory of Hadoop's.
    if let Err(refusal) = check_s3_bucket_name(&call.head.bucket) {
        call.files.bucket(&call.access, &call.head.bucket).await.map_err(|_| refusal)?;
    }
    call.files.create_bucket(&call.access, &call.head.bucket).await?;
    Ok(Response::ok().with_header("location", format!("/{}", call.head.bucket)))
}

/// Any location is accepted, as is any region in a signature.
fn check_configuration(bytes: &[u8]) -> Result<()> {
    if bytes.is_empty() {
        return Ok(());
    }
    Element::parse(bytes, "CreateBucketConfiguration")?.allow_only(&["LocationConstraint"])
}

pub(super) async fn head(call: &Call) -> Result<Response> {
    call.files.bucket(&call.access, &call.head.bucket).await?;
    Ok(Response::ok().with_header("x-amz-bucket-region", REGION))
}

pub(super) async fn delete(call: &Call) -> Result<Response> {
    call.files.delete_bucket(&call.access, &call.head.bucket).await?;
    Ok(Response::empty(StatusCode::NO_CONTENT))
}

/// The continuation token is the name of the last bucket.
pub(super) async fn list(call: &Call) -> Result<Response> {
    let head = &call.head;
    let (prefix, after) =
        (head.parameter("prefix"), head.parameter("continuation-token").unwrap_or_default());
    let buckets_max = head.number_parameter("max-buckets")?.map_or(usize::MAX, NonZeroUsize::get);
    if let Some(region) = head.parameter("bucket-region").filter(|region| *region != REGION) {
        return Err(Error::invalid("bucket-region", region, REGION));
    }
    let mut buckets = call.files.buckets(&call.access).await?;
    buckets.retain(|Bucket { name, .. }| {
        name.starts_with(prefix.unwrap_or_default()) && name.as_str() > after
    });
    let is_truncated = buckets.len() > buckets_max;
    buckets.truncate(buckets_max);
    let document = Document::new("ListAllMyBucketsResult", |xml| {
        xml.element("Owner", owner).element("Buckets", |xml| {
            for bucket in &buckets {
                xml.element("Bucket", |xml| {
                    xml.text("Name", &bucket.name)
                        .text("CreationDate", xml_time(bucket.created_ms));
                });
            }
        });
        let token = buckets.last().filter(|_| is_truncated).map(|bucket| &bucket.name);
        xml.optional("ContinuationToken", token).optional("Prefix", prefix);
    });
    Ok(document.into())
}
