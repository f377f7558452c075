//! Creates, finds, lists and deletes buckets.

use super::tags::stored_tags;
use super::{Call, owner};
use crate::REGION;
use crate::error::{Error, Result};
use crate::limits::{BUCKET_TAGS_MAX, LOCATION_BYTES_MAX};
use crate::payload::Payload;
use crate::properties::{has_public_acl, tags_in};
use crate::response::Response;
use crate::time::xml_time;
use crate::xml::{Document, Element};
use std::num::NonZeroUsize;
use synod_files_server::{Bucket, NewBucket, Refusal, Tags, check_s3_bucket_name};

pub(super) async fn create(call: &Call, payload: Payload<'_>) -> Result<Response> {
    let (tags, location) = payload.document(parse_configuration).await?;
    let has_lock = call.head.flag("x-amz-bucket-object-lock-enabled")?;
    // As in AWS, a new bucket blocks public access.
    if has_public_acl(&call.head)? {
        return Err(Refusal::PublicAccessBlocked.into());
    }
    // Tools create their bucket before an upload, and it may be a directory of Hadoop's.
    if let Err(refusal) = check_s3_bucket_name(&call.head.bucket) {
        call.files.bucket(&call.access, &call.head.bucket).await.map_err(|_| refusal)?;
    }
    let new = NewBucket { has_lock, tags: stored_tags(&tags), location: location.map(Into::into) };
    call.files.create_bucket_with(&call.access, &call.head.bucket, new).await?;
    Ok(Response::ok().with_header("location", format!("/{}", call.head.bucket)))
}

/// Returns the tags and the location. Any location is accepted, as is any region in a signature.
fn parse_configuration(bytes: &[u8]) -> Result<(Tags, Option<String>)> {
    if bytes.is_empty() {
        return Ok((Tags::new(), None));
    }
    let root =
        Element::parse_with(bytes, "CreateBucketConfiguration", &["LocationConstraint", "Tags"])?;
    let tags = root.child("Tags", &["Tag"])?.map(|it| tags_in(it, BUCKET_TAGS_MAX)).transpose()?;
    let location = root.text_of("LocationConstraint")?.unwrap_or_default().trim();
    // Clients put it into their signatures.
    let is_allowed = |byte: u8| byte.is_ascii_graphic() && !b"/,".contains(&byte);
    if location.len() > LOCATION_BYTES_MAX || !location.bytes().all(is_allowed) {
        return Err(Error::invalid("LocationConstraint", location, "the name of a region"));
    }
    Ok((tags.unwrap_or_default(), (!location.is_empty()).then(|| location.to_owned())))
}

/// The location that a bucket was created with, or else the cluster's region.
fn region(call: &Call, bucket: &str) -> String {
    let location = call.files.location(bucket).ok().flatten();
    location.map_or(REGION.to_owned(), |text| String::from_utf8_lossy(&text).into_owned())
}

pub(super) async fn head(call: &Call) -> Result<Response> {
    call.files.bucket(&call.access, &call.head.bucket).await?;
    Ok(Response::ok().with_header("x-amz-bucket-region", region(call, &call.head.bucket)))
}

pub(super) async fn delete(call: &Call) -> Result<Response> {
    call.files.delete_bucket(&call.access, &call.head.bucket).await?;
    Ok(Response::no_content())
}

/// The continuation token is the name of the last bucket. Every region has all buckets, so `bucket-region` excludes none.
pub(super) async fn list(call: &Call) -> Result<Response> {
    let head = &call.head;
    let (prefix, after) =
        (head.parameter("prefix"), head.parameter("continuation-token").unwrap_or_default());
    let buckets_max = head.number_parameter("max-buckets")?.map_or(usize::MAX, NonZeroUsize::get);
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
