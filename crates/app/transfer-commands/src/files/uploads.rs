//! `synod files uploads`.

use super::location::Location;
use super::ls::{Line, print, time};
use super::progress::Progress;
use super::remote::{Client, Remote};
use clap::Args;
use futures::stream;
use serde_json::json;
use std::time::Duration;
use synod_api::synod::files::v1 as pb;
use synod_cli::duration::parse_duration;
use synod_cli::output::{Format, Report};
use synod_cli::problem::Problem;
use synod_client::Kind;

/// Notes for the help.
pub(super) const HELP: &str = "\
A client that dies during a multipart upload leaves its parts behind. They take space until the
upload is aborted. Aborting an upload that still runs makes it fail.

Example:
  synod files uploads --older-than 24h --abort";

/// `synod files uploads`.
#[derive(Args, Clone, Debug)]
pub struct Uploads {
    /// What the names begin with [default: all buckets]
    #[arg(value_name = "BUCKET[/PREFIX]", value_parser = Location::parse)]
    prefix: Option<Location>,
    /// Only uploads that began at least so long ago, such as 24h
    #[arg(long, value_name = "DURATION", value_parser = parse_duration)]
    older_than: Option<Duration>,
    /// Abort them, and list those that were aborted
    #[arg(long, requires = "older_than")]
    abort: bool,
}

impl Uploads {
    pub(super) async fn run(self, remote: Remote<'_>, format: Format) -> Result<Report, Problem> {
        let whole = |bucket: pb::Bucket| Location { bucket: bucket.name, key: String::new() };
        let prefixes = match self.prefix.clone() {
            Some(prefix) => vec![prefix],
            None => remote.buckets().await?.into_iter().map(whole).collect(),
        };
        let progress = Progress::hidden();
        let all = async {
            for prefix in &prefixes {
                self.work_on(remote, prefix, &progress, format).await?;
            }
            Ok(())
        };
        let result = all.await;
        progress.report(result).map(|_| Report::default())
    }

    async fn work_on(
        &self,
        remote: Remote<'_>,
        prefix: &Location,
        progress: &Progress,
        format: Format,
    ) -> Result<(), Problem> {
        let list = |mut client: Client, request| async move { client.list_uploads(request).await };
        let abort = async |upload: &pb::Upload| {
            let aborted = remote.abort(&prefix.with_key(&upload.key), &upload.id).await;
            aborted.map(|()| progress.count(1, 0))
        };
        let Location { bucket, key } = prefix.clone();
        let mut request = pb::ListUploadsRequest { bucket, prefix: key, after: None };
        loop {
            let page = remote.call(Kind::Read, request.clone(), list).await;
            let mut page = page.map_err(|problem| prefix.not_listed(problem))?;
            request.after = page.uploads.last().cloned();
            page.uploads.retain(|upload| age(upload) >= self.older_than.unwrap_or_default());
            if self.abort {
                progress.each(stream::iter(page.uploads.iter().map(Ok)), abort).await?;
            }
            let lines = page.uploads.iter().map(|upload| line(prefix, upload)).collect();
            let is_read = print(&["created", "upload", "name"], lines, format)?;
            if !page.more || !(is_read || self.abort) {
                return Ok(());
            }
        }
    }
}

fn age(upload: &pb::Upload) -> Duration {
    synod_clock::machine_time().saturating_sub(Duration::from_millis(upload.created_ms))
}

fn line(prefix: &Location, pb::Upload { key, id, created_ms }: &pb::Upload) -> Line {
    let created = time(*created_ms);
    let json = json!({ "bucket": prefix.bucket, "key": key, "upload": id, "created": created });
    (vec![created, id.clone(), prefix.with_key(key).to_string()], json)
}
