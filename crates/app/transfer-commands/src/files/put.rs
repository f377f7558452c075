//! `synod files put`.

use super::location::Location;
use super::progress::Progress;
use super::remote::{Client, Remote};
use super::source::Source;
use super::target::shown;
use super::upload::Uploader;
use super::{local, until_signal};
use clap::Args;
use futures::stream;
use std::fs::{self, File};
use std::io;
use std::os::fd::AsFd;
use std::path::{Path, PathBuf};
use synod_api::synod::files::v1 as pb;
use synod_cli::output::Report;
use synod_cli::problem::Problem;
use synod_cli::size::parse_size;
use synod_client::Kind;
use synod_contract::files::{PART_BYTES_MIN, PIECE_BYTES_MAX};
use walkdir::{DirEntry, WalkDir};

/// Notes for the help.
pub(super) const HELP: &str = "\
An object appears as a whole, once a majority has it on disk and its checksum is verified. It replaces
one with the same name. If a member fails, the upload continues at the next endpoint.

Examples:
  synod files put cat.jpg photos/2026/ --create-bucket
  synod files put --recursive ./site www/v2
  tar -c /etc | synod files put - backups/etc.tar";

/// `synod files put`.
#[derive(Args, Clone, Debug)]
pub struct Put {
    /// The file or directory; - for the standard input
    #[arg(value_name = "PATH")]
    from: PathBuf,
    /// The object. If this is a bucket or ends with a slash, the file's name is appended
    #[arg(value_name = "BUCKET[/KEY]", value_parser = Location::parse)]
    to: Location,
    /// Upload the contents of a directory. Symbolic links are followed
    #[arg(short, long)]
    recursive: bool,
    /// Create the bucket, unless it exists
    #[arg(long)]
    create_bucket: bool,
    /// The media type that S3's clients get [default: guessed from the key's extension]
    #[arg(long, value_name = "TYPE")]
    content_type: Option<String>,
    /// Larger files are uploaded in parts of this size. A pipe can have 10,000 parts, and three are in memory
    #[arg(long, value_name = "BYTES", default_value = "16MiB", value_parser = part_size)]
    part_size: u64,
}

fn part_size(text: &str) -> Result<u64, String> {
    let is_allowed = |size: &u64| (PART_BYTES_MIN..=PIECE_BYTES_MAX).contains(size);
    Some(parse_size(text)?).filter(is_allowed).ok_or_else(|| "a part has 5MiB to 5GiB".into())
}

impl Put {
    pub(super) async fn run(self, remote: Remote<'_>) -> Result<Report, Problem> {
        let progress = Progress::of_bytes();
        let uploader = Uploader::new(remote, &progress);
        let result = if self.recursive {
            self.put_directory(remote, &uploader, &progress).await
        } else {
            self.put_file(remote, &uploader, &progress).await
        };
        uploader.abort_unfinished().await;
        progress.report(result)
    }

    async fn put_file(
        &self,
        remote: Remote<'_>,
        uploader: &Uploader<'_>,
        progress: &Progress,
    ) -> Result<(), Problem> {
        let is_input = self.from.as_os_str() == "-";
        let source = if is_input { self.standard_input()? } else { self.open(&self.from)? };
        let to = match self.from.file_name().filter(|_| !is_input) {
            _ if !self.to.is_directory() => self.to.clone(),
            Some(name) => self.to.joined(as_key(name.as_ref())?),
            None => return Err(Problem::Usage("add a key for the object".into()).about(&self.to)),
        };
        source.size().into_iter().for_each(|size| progress.set_total(size));
        self.create_bucket(remote).await?;
        until_signal(uploader.upload(source, &to, self.content_type(&to))).await
    }

    async fn put_directory(
        &self,
        remote: Remote<'_>,
        uploader: &Uploader<'_>,
        progress: &Progress,
    ) -> Result<(), Problem> {
        fs::read_dir(&self.from).map_err(local(&shown(&self.from)))?;
        self.create_bucket(remote).await?;
        let work = async |entry: walkdir::Result<DirEntry>| {
            let Some(path) = regular_file(entry)? else { return Ok(()) };
            let relative = path.strip_prefix(&self.from).expect("the walk begins there");
            let to = self.to.directory().joined(as_key(relative)?);
            uploader.upload(self.open(&path)?, &to, self.content_type(&to)).await
        };
        let entries = WalkDir::new(&self.from).follow_links(true).into_iter().map(Ok);
        until_signal(progress.each(stream::iter(entries), work)).await
    }

    fn standard_input(&self) -> Result<Source, Problem> {
        let label = "the standard input";
        let input = io::stdin().as_fd().try_clone_to_owned().map_err(local(label))?;
        Ok(Source::sequential(input.into(), label.into(), self.part_size))
    }

    fn open(&self, path: &Path) -> Result<Source, Problem> {
        let file = File::open(path).map_err(local(&shown(path)))?;
        Source::of(file, shown(path), self.part_size)
    }

    fn content_type(&self, to: &Location) -> String {
        let guessed = || mime_guess::from_path(to.file_name()).first_raw();
        self.content_type.as_deref().or_else(guessed).unwrap_or_default().to_owned()
    }

    async fn create_bucket(&self, remote: Remote<'_>) -> Result<(), Problem> {
        if self.create_bucket { create_bucket(remote, &self.to).await } else { Ok(()) }
    }
}

/// Creates the bucket of a location, unless it exists.
pub(super) async fn create_bucket(remote: Remote<'_>, location: &Location) -> Result<(), Problem> {
    let request = pb::CreateBucketRequest { bucket: location.bucket.clone() };
    let create = |mut client: Client, request| async move { client.create_bucket(request).await };
    remote.call(Kind::Repeatable, request, create).await.map(drop)
}

/// The path of an entry; `None` for a directory.
fn regular_file(entry: walkdir::Result<DirEntry>) -> Result<Option<PathBuf>, Problem> {
    let entry = entry.map_err(|error| {
        let why = error.io_error().map_or("the link forms a loop".into(), ToString::to_string);
        Problem::Usage(why).about(shown(error.path().unwrap_or(Path::new("a directory"))))
    })?;
    match entry.file_type() {
        kind if kind.is_dir() => Ok(None),
        kind if kind.is_file() => Ok(Some(entry.into_path())),
        _ => Err(Problem::Usage("this is not a regular file".into()).about(shown(entry.path()))),
    }
}

fn as_key(path: &Path) -> Result<&str, Problem> {
    let why = || Problem::Usage("a key must be UTF-8: rename the file".into()).about(shown(path));
    path.to_str().ok_or_else(why)
}
