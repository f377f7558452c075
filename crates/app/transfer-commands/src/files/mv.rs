//! `synod files mv`.

use super::location::Location;
use super::progress::Progress;
use super::remote::{Client, Remote};
use clap::Args;
use synod_api::synod::files::v1 as pb;
use synod_cli::output::Report;
use synod_cli::problem::Problem;
use synod_client::Kind;

/// Notes for the help.
pub(super) const HELP: &str = "\
A rename is atomic, also into another bucket. An object replaces one with its new name. A directory
may have up to 10,000 objects, and its new name none; --one-by-one renames any other.

Examples:
  synod files mv photos/cat.jpg photos/2026/
  synod files mv --recursive photos/2025 archive/photos/2025";

/// `synod files mv`.
#[derive(Args, Clone, Debug)]
pub struct Mv {
    /// The object or directory
    #[arg(value_name = "BUCKET/KEY", value_parser = Location::parse)]
    from: Location,
    /// Its new name. If that is a bucket or ends with a slash, an object keeps the last part of its name
    #[arg(value_name = "BUCKET[/NEW_KEY]", value_parser = Location::parse)]
    to: Location,
    /// Rename all objects in this directory
    #[arg(short, long)]
    recursive: bool,
    /// Rename each object by itself, which is not atomic: for more than 10,000, or to merge directories
    #[arg(long, requires = "recursive")]
    one_by_one: bool,
}

impl Mv {
    pub(super) async fn run(self, remote: Remote<'_>) -> Result<Report, Problem> {
        let (Self { from, to, recursive, one_by_one }, progress) = (self, Progress::of_objects());
        let result = if one_by_one {
            rename_all(remote, &from.directory(), &to.directory(), &progress).await
        } else if recursive {
            rename_directory(remote, &from.directory(), &to.directory(), &progress).await
        } else {
            let to = if to.is_directory() { to.joined(from.file_name()) } else { to };
            rename(remote, &from, &to, &progress).await
        };
        progress.report(result)
    }
}

/// An object that stays within its directory could replace one that has not moved yet, or be listed and moved again.
fn require_outside(from: &Location, target: &Location) -> Result<(), Problem> {
    if target.bucket != from.bucket || !target.key.starts_with(&from.key) {
        return Ok(());
    }
    Err(Problem::Usage(format!("{target} is within {from}: move it elsewhere first")))
}

async fn rename_directory(
    remote: Remote<'_>,
    from: &Location,
    to: &Location,
    progress: &Progress,
) -> Result<(), Problem> {
    require_outside(from, to)?;
    let name = |it: &Location| Some(pb::Name { bucket: it.bucket.clone(), key: it.key.clone() });
    let request = pb::RenameDirectoryRequest { from: name(from), to: name(to) };
    let rename =
        |mut client: Client, request| async move { client.rename_directory(request).await };
    let renamed = remote.call(Kind::Once, request, rename).await;
    let renamed = renamed.map_err(|problem| problem.about(format!("{from} to {to}")))?;
    progress.count(renamed.objects, renamed.bytes);
    Ok(())
}

async fn rename_all(
    remote: Remote<'_>,
    from: &Location,
    to: &Location,
    progress: &Progress,
) -> Result<(), Problem> {
    require_outside(from, to)?;
    let work = async |object: pb::Object| {
        let (source, target) = (from.with_key(&object.key), to.joined(from.rest_of(&object.key)));
        require_outside(from, &target).map_err(|problem| problem.about(&source))?;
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
