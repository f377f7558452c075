//! `synod files rm`.

use super::limits::DELETED_KEYS_MAX;
use super::location::Location;
use super::progress::Progress;
use super::remote::{Client, Remote};
use clap::Args;
use futures::TryStreamExt;
use serde_json::json;
use std::pin::pin;
use synod_api::synod::files::v1 as pb;
use synod_cli::output::Report;
use synod_cli::problem::Problem;
use synod_client::Kind;

/// Notes for the help.
pub(super) const HELP: &str = "\
Exit code 1: there was nothing to delete.

Examples:
  synod files rm photos/2026/cat.jpg
  synod files rm --recursive photos/2026
  synod files rm --recursive --bucket photos";

/// How a member refuses to delete a bucket if nothing but its objects prevents that.
const ONLY_OBJECTS_REMAIN: &str = "the bucket has objects: delete them first";

/// `synod files rm`.
#[derive(Args, Clone, Debug)]
pub struct Rm {
    /// The object, directory or bucket
    #[arg(value_name = "BUCKET[/KEY]", value_parser = Location::parse)]
    location: Location,
    /// Delete all objects in this directory or bucket
    #[arg(short, long)]
    recursive: bool,
    /// Delete the bucket itself, and abort its uploads. Without --recursive, it must be empty
    #[arg(long)]
    bucket: bool,
}

impl Rm {
    pub(super) async fn run(self, remote: Remote<'_>) -> Result<Report, Problem> {
        let progress = Progress::of_objects();
        let result = self.delete(remote, &progress).await;
        let report = progress.report(result)?;
        Ok(Report { json: json!({ "objects": report.json["objects"] }), ..report })
    }

    async fn delete(&self, remote: Remote<'_>, progress: &Progress) -> Result<(), Problem> {
        let (location, directory) = (&self.location, self.location.directory());
        let usage = |text: &str| Err(Problem::Usage(text.into()).about(location));
        match (self.bucket, self.recursive) {
            (true, _) if !location.key.is_empty() => usage("--bucket takes a bucket without a key"),
            (false, false) if location.key.is_empty() => {
                usage("this is a bucket: --recursive deletes its objects, --bucket the bucket")
            }
            (false, false) => delete_one(remote, location, progress).await,
            (false, true) => {
                delete_all(remote, &directory, progress).await?;
                progress.require_any(&directory)
            }
            (true, false) => delete_bucket(remote, location).await,
            (true, true) => delete_bucket_with_objects(remote, location, progress).await,
        }
    }
}

/// Tries the bucket first, so that no object is deleted if the bucket must stay.
async fn delete_bucket_with_objects(
    remote: Remote<'_>,
    bucket: &Location,
    progress: &Progress,
) -> Result<(), Problem> {
    match delete_bucket(remote, bucket).await {
        Err(Problem::Refused(text)) if text.ends_with(ONLY_OBJECTS_REMAIN) => {}
        result => return result,
    }
    delete_all(remote, bucket, progress).await?;
    delete_bucket(remote, bucket).await
}

async fn delete_one(
    remote: Remote<'_>,
    location: &Location,
    progress: &Progress,
) -> Result<(), Problem> {
    if delete_keys(remote, location, vec![location.name()?.key]).await? == 0 {
        let text = "the object does not exist; a directory needs --recursive";
        return Err(Problem::Absent(text.into()).about(location));
    }
    progress.count(1, 0);
    Ok(())
}

pub(super) async fn delete_all(
    remote: Remote<'_>,
    directory: &Location,
    progress: &Progress,
) -> Result<(), Problem> {
    let mut pages = pin!(remote.pages(directory, ""));
    while let Some(page) = pages.try_next().await? {
        for objects in page.objects.chunks(DELETED_KEYS_MAX) {
            let keys = objects.iter().map(|object| object.key.clone()).collect();
            progress.count(delete_keys(remote, directory, keys).await?, 0);
        }
    }
    Ok(())
}

/// Returns how many of the objects existed.
async fn delete_keys(
    remote: Remote<'_>,
    location: &Location,
    keys: Vec<String>,
) -> Result<u64, Problem> {
    // Of several keys, the member names the one that it refuses.
    let subject = match keys.as_slice() {
        [key] => location.with_key(key),
        _ => location.clone(),
    };
    let request = pb::DeleteRequest { bucket: location.bucket.clone(), keys };
    let delete = |mut client: Client, request| async move { client.delete(request).await };
    let response = remote.call(Kind::Once, request, delete).await;
    Ok(response.map_err(|problem| problem.about(subject))?.deleted)
}

async fn delete_bucket(remote: Remote<'_>, location: &Location) -> Result<(), Problem> {
    let request = pb::DeleteBucketRequest { bucket: location.bucket.clone() };
    let delete = |mut client: Client, request| async move { client.delete_bucket(request).await };
    let response = remote.call(Kind::Once, request, delete).await;
    response.map(drop).map_err(|problem| problem.about(location))
}
