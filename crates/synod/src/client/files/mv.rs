//! `synod files mv`.

use super::super::output::Report;
use super::super::problem::Problem;
use super::location::Location;
use super::progress::Progress;
use super::remote::{Client, Remote};
use clap::Args;
use synod_api::synod::files::v1 as pb;
use synod_client::Kind;

/// Notes for the help.
pub(super) const HELP: &str = "\
Each object is renamed atomically, also into another bucket, and replaces one with its new name. A
directory is renamed object by object.

Examples:
  synod files mv photos/cat.jpg photos/2026/
  synod files mv --recursive photos/2025 archive/photos/2025";

/// `synod files mv`.
#[derive(Args, Clone, Debug)]
pub(crate) struct Mv {
    /// The object or directory
    #[arg(value_name = "BUCKET/KEY", value_parser = Location::parse)]
    from: Location,
    /// Its new name. If that is a bucket or ends with a slash, an object keeps the last part of its name
    #[arg(value_name = "BUCKET[/NEW_KEY]", value_parser = Location::parse)]
    to: Location,
    /// Rename all objects in this directory
    #[arg(short, long)]
    recursive: bool,
}

impl Mv {
    pub(super) async fn run(self, remote: Remote<'_>) -> Result<Report, Problem> {
        let (Self { from, to, recursive }, progress) = (self, Progress::of_objects());
        let result = if recursive {
            rename_all(remote, &from.directory(), &to.directory(), &progress).await
        } else {
            let to = if to.is_directory() { to.joined(from.file_name()) } else { to };
            rename(remote, &from, &to, &progress).await
        };
        progress.report(result)
    }
}

async fn rename_all(
    remote: Remote<'_>,
    from: &Location,
    to: &Location,
    progress: &Progress,
) -> Result<(), Problem> {
    // Such an object could replace one that has not moved yet, or be listed and moved again.
    let require_outside = |target: &Location| {
        if target.bucket != from.bucket || !target.key.starts_with(&from.key) {
            return Ok(());
        }
        Err(Problem::Usage(format!("{target} is within {from}: move it elsewhere first")))
    };
    require_outside(to)?;
    let work = async |object: pb::Object| {
        let (source, target) = (from.with_key(&object.key), to.joined(from.rest_of(&object.key)));
        require_outside(&target).map_err(|problem| problem.about(&source))?;
        rename(remote, &source, &target, progress).await
    };
    // Without the bucket, every object would be skipped.
    if remote.buckets().await?.iter().all(|bucket| bucket.name != to.bucket) {
        let text = "the bucket does not exist, or the user has no right in it";
        return Err(Problem::Refused(text.into()).about(to));
    }
    progress.each(remote.objects(from), work).await?;
    progress.require_any(from)
}

async fn rename(
    remote: Remote<'_>,
    from: &Location,
    to: &Location,
    progress: &Progress,
) -> Result<(), Problem> {
    let renamed = async {
        let request = pb::RenameRequest { from: Some(from.name()?), to: Some(to.name()?) };
        let rename = |mut client: Client, request| async move { client.rename(request).await };
        remote.call(Kind::Once, request, rename).await
    };
    let renamed = renamed.await.map_err(|problem| problem.about(format!("{from} to {to}")))?;
    progress.count(1, renamed.object.unwrap_or_default().size);
    Ok(())
}
