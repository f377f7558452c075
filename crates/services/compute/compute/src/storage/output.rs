//! The stored output of a job, which appears completely or not at all.
//!
//! The output `DIRECTORY/NAME` is staged in `DIRECTORY/_NAME.synod-job-ID/`. Each run of the job has a directory there, in which
//! tasks write under `attempts/`. The leader moves the files of successful attempts to `output/`, and renames that.
//!
//! # Invariants
//! - The rename requires that the output does not exist, that the user may write it, and that no file is missing. So it is safe
//!   against a run of an earlier leader that still goes on, and against a cleanup.
//! - An output names its job. A job that finds its own output is done.
//!
//! A job that may replace its output publishes it with `replacement.rs` instead.

mod part_name;
mod replacement;

use bytes::Bytes;
use futures::{StreamExt, TryStreamExt, stream};
use synod_access::{Access, draw};
use synod_files_rules::staging::{RUN_PREFIX, STAGING_INFIX, run_directory};
use synod_files_server::limits::{PAGE_RESULTS_MAX, RENAMED_OBJECTS_MAX};
use synod_files_server::{
    Action, Attributes, Conditions, Deletion, Files, Item, ListRequest, Listed, Name, Object, Path,
    PutOptions, Refusal,
};

pub use self::part_name::{Layout, partition_columns};
pub use self::replacement::{Extent, Overwrite};
use super::Storage;
use super::stored::{path_of, refused, url_of};
use crate::error::Error;
use crate::limits::{RENAMES_AT_ONCE_MAX, SUMMARY_BYTES_MAX};

/// The number of files in an output: those that one rename moves, without `_SUCCESS`.
pub const PARTS_MAX: usize = RENAMED_OBJECTS_MAX as usize - 1;

/// The file that has the summary of a directory.
const SUCCESS: &str = "_SUCCESS";

/// The header that has the summary of a single file, with `;` for line breaks.
const SUMMARY_HEADER: &str = "x-amz-meta-synod-job";

/// What an output is.
#[derive(Clone, Copy, PartialEq, Eq, Debug)]
pub enum OutputKind {
    /// A directory with parts and `_SUCCESS`.
    Directory,
    /// A single file.
    File,
}

/// The result of [`Output::begin`].
#[derive(Debug)]
pub enum Begun {
    /// The job must run.
    New(Box<Output>),
    /// The job has published its output before, with this summary.
    Done(String),
}

/// The output of one run of a job. Dropping it removes what the run has staged, unless it is [kept](Self::keep).
#[derive(Debug)]
pub struct Output {
    target: Target,
    /// This run's directory.
    run: Path,
    is_kept: bool,
}

/// The output of all runs of a job.
#[derive(Clone, Debug)]
struct Target {
    storage: Storage,
    files: Files,
    node: Access,
    url: String,
    path: Path,
    kind: OutputKind,
    job: String,
    /// Whether the output may exist.
    replaces: bool,
}

impl Output {
    /// Checks that the caller may write the output and that it does not exist, and creates its bucket if the caller may. `job`
    /// is the job's id: letters, digits, `-` and `_`.
    ///
    /// # Errors
    /// One of these checks fails.
    pub async fn begin(
        storage: &Storage,
        url: &str,
        kind: OutputKind,
        job: &str,
    ) -> Result<Begun, Error> {
        let begun = async { Target::new(storage, url, kind, job)?.begin().await };
        begun.await.map_err(|error| error.about(url))
    }

    /// The URL of the directory that belongs to all runs of a job, with a slash at its end. It is removed when the job ends.
    ///
    /// # Errors
    /// No output can have this URL, or no job this id.
    pub fn job_directory(url: &str, job: &str) -> Result<String, Error> {
        let staging = output_path(url)
            .and_then(|path| staging_of(&path, path.last(), job))
            .map_err(|it| it.about(url))?;
        Ok(url_of(staging.bucket(), &staging.prefix()))
    }

    /// Removes what any run of a job has staged. No run can publish afterwards what it had begun before. This checks no rights.
    ///
    /// # Errors
    /// The cluster cannot delete files now.
    pub async fn discard(storage: &Storage, url: &str, job: &str) -> Result<(), Error> {
        let target = Target::new(storage, url, OutputKind::Directory, job)?;
        let of_creation = target.staging()?;
        target.remove(&of_creation).await?;
        let target = Target { replaces: true, ..target };
        match target.staging() {
            Ok(of_replacement) if of_replacement != of_creation => {
                target.remove(&of_replacement).await
            }
            _ => Ok(()),
        }
    }

    /// The summary of the job's output, if that is published. This checks no rights.
    ///
    /// # Errors
    /// The cluster cannot read files now.
    pub async fn published(
        storage: &Storage,
        url: &str,
        kind: OutputKind,
        job: &str,
    ) -> Result<Option<String>, Error> {
        Ok(Target::new(storage, url, kind, job)?.existing().await?.flatten())
    }

    /// The URL below which tasks [create](Storage::create) files, with a slash at its end. Each attempt needs its own names.
    #[must_use]
    pub fn staging_url(&self) -> String {
        url_of(self.run.bucket(), &format!("{}attempts/", self.run.prefix()))
    }

    /// Leaves this run's files to later runs, until one publishes the output or the job is [discarded](Self::discard).
    pub fn keep(&mut self) {
        self.is_kept = true;
    }

    /// Returns the URL and the size of each file that any run of the job has staged.
    ///
    /// # Errors
    /// The cluster cannot list files now.
    pub async fn staged_files(&self) -> Result<Vec<(String, u64)>, Error> {
        let Target { files, node, path, .. } = &self.target;
        let (mut request, mut found) = (first_page(&self.target.staging()?), Vec::new());
        loop {
            let page = files.list(node, request.clone()).await?;
            for listed in page.results {
                listed.name().clone_into(&mut request.after);
                // Users can write beside the directories of runs, but not into them.
                if let Listed::Key(key, object) = listed
                    && run_directory(&key).is_some()
                {
                    found.push((url_of(path.bucket(), &key), object.size));
                }
            }
            if !page.is_truncated {
                return Ok(found);
            }
        }
    }

    /// Reads a small staged file. Returns `None` if it does not exist.
    ///
    /// # Errors
    /// The cluster cannot read files now.
    pub async fn read_staged(&self, url: &str) -> Result<Option<Vec<u8>>, Error> {
        self.target.read(self.staged(url)?, u64::MAX).await
    }

    /// Publishes staged files of any run, given as their URLs and their names in the output. A single file needs no name.
    ///
    /// `summary` has lines of a name, a space and a value, the first of which is `job ID`. Returns the summary that the output
    /// has, which is that of another run if it was faster.
    ///
    /// # Errors
    /// There is then no output, unless the error is [unavailable](Error::is_unavailable).
    pub async fn publish(
        self,
        parts: Vec<(String, String)>,
        summary: &str,
    ) -> Result<String, Error> {
        let target = &self.target;
        assert!(target.owns(summary), "a summary names its job");
        let published = match target.kind {
            OutputKind::Directory => self.publish_directory(parts, summary).await,
            OutputKind::File => self.publish_file(parts, summary).await,
        };
        let summary = match published {
            Ok(()) => summary.to_owned(),
            Err(error) => match target.existing().await? {
                Some(Some(summary)) => summary,
                Some(None) => return Err(exists().about(&target.url)),
                None => return Err(error.about(&target.url)),
            },
        };
        target.remove_staging().await;
        Ok(summary)
    }

    async fn publish_directory(
        &self,
        parts: Vec<(String, String)>,
        summary: &str,
    ) -> Result<(), Error> {
        let Target { files, node, storage, path, .. } = &self.target;
        let output = Path::new(self.run.bucket(), format!("{}output", self.run.prefix()))
            .map_err(refused)?;
        let count = parts.len() as u64 + 1;
        let renames = parts.into_iter().map(|(url, name)| {
            let to = Name::new(output.bucket(), output.prefix() + &name).map_err(refused);
            async move {
                files
                    .rename(node, &self.staged(&url)?, &to?, &Conditions::default())
                    .await
                    .map_err(of_staging)
            }
        });
        let renames: Vec<_> = renames.collect();
        stream::iter(renames)
            .buffer_unordered(RENAMES_AT_ONCE_MAX)
            .try_for_each(async |_| Ok(()))
            .await?;
        self.stage_summary(&url_of(output.bucket(), &(output.prefix() + SUCCESS)), summary).await?;
        files.publish_directory(&storage.access, &output, count, path).await.map_err(of_staging)
    }

    async fn publish_file(&self, parts: Vec<(String, String)>, summary: &str) -> Result<(), Error> {
        let Target { files, storage, path, .. } = &self.target;
        let staged = self.stage_summary_in_file(&parts, summary).await?;
        files
            .publish_file(&storage.access, &staged, &path.name().map_err(refused)?)
            .await
            .map_err(of_staging)
    }

    /// Writes the summary of a directory to a staged file.
    async fn stage_summary(&self, url: &str, summary: &str) -> Result<(), Error> {
        let as_node = Storage::new(self.target.node.clone(), Some(self.target.files.clone()));
        let mut success = as_node.create(url).await?;
        success.write(Bytes::from(summary.to_owned())).await?;
        success.commit().await
    }

    /// Puts the summary into a header of the only part, and returns the name of that.
    async fn stage_summary_in_file(
        &self,
        parts: &[(String, String)],
        summary: &str,
    ) -> Result<Name, Error> {
        let Target { files, node, .. } = &self.target;
        let [(url, _)] = parts else {
            return Err(Error::failed("a single file has one part"));
        };
        let staged = self.staged(url)?;
        let blob = files.open(node, staged.clone()).await.map_err(of_staging)?.object().blob;
        let header = (SUMMARY_HEADER.to_owned(), Bytes::from(summary.replace('\n', ";")));
        let options = PutOptions { headers: vec![header], ..PutOptions::default() };
        files.replace_headers(node, &staged, blob, &options).await.map_err(of_staging)?;
        Ok(staged)
    }

    fn staged(&self, url: &str) -> Result<Name, Error> {
        let staging = self.target.staging()?;
        let of_job = url_of(staging.bucket(), &staging.prefix());
        assert!(url.starts_with(&of_job), "only staged files are published");
        path_of(url)?.name().map_err(refused)
    }
}

impl Drop for Output {
    fn drop(&mut self) {
        if self.is_kept {
            return;
        }
        let (target, run) = (self.target.clone(), self.run.clone());
        self.target.files.runtime().spawn(async move { target.report(target.remove(&run).await) });
    }
}

impl Target {
    fn new(storage: &Storage, url: &str, kind: OutputKind, job: &str) -> Result<Self, Error> {
        Ok(Self {
            storage: storage.clone(),
            files: storage.files()?.clone(),
            node: storage.access.as_node(),
            url: url.to_owned(),
            path: output_path(url)?,
            kind,
            job: job.to_owned(),
            replaces: false,
        })
    }

    /// The directory of all runs. That of a partition lies within its table, where Spark would take a name with `=` for another
    /// partition. Jobs that do not replace keep such a name, because the previous release runs them too.
    fn staging(&self) -> Result<Path, Error> {
        let name = self.path.last();
        let name = if self.replaces { name.replace('=', "%3D") } else { name.to_owned() };
        staging_of(&self.path, &name, &self.job)
    }

    async fn begin(self) -> Result<Begun, Error> {
        let staging = self.staging()?;
        let right = match self.kind {
            OutputKind::File => Action::PUT_OBJECT.on(&self.path.name().map_err(refused)?),
            OutputKind::Directory => {
                Action::PUT_OBJECT.below(self.path.bucket(), &self.path.prefix())
            }
        };
        self.storage.require_right(right, &self.url, "write").await?;
        match self.existing().await? {
            Some(Some(summary)) => {
                self.remove_staging().await;
                return Ok(Begun::Done(summary));
            }
            Some(None) if !self.replaces => return Err(exists()),
            _ => {}
        }
        let created = self.files.create_bucket(&self.storage.access, self.path.bucket()).await;
        created.map_err(|error| {
            Error::from(error).about("the bucket does not exist, and cannot be created")
        })?;
        let run = format!("{}{RUN_PREFIX}{:016x}", staging.prefix(), u64::from_le_bytes(draw()?));
        let run = Path::new(staging.bucket(), run).map_err(refused)?;
        let output = Output { run, target: self, is_kept: false };
        output
            .target
            .files
            .make_directory(&output.target.node, &output.run, Attributes::default())
            .await?;
        Ok(Begun::New(Box::new(output)))
    }

    /// `None` if nothing has the output's name. Otherwise the summary, if the output is this job's, or was before
    /// another job replaced it again.
    async fn existing(&self) -> Result<Option<Option<String>>, Error> {
        if let Some(summary) = self.files.summary_of_replacement(&self.path, &self.job).await? {
            return Ok(Some(Some(summary)));
        }
        let summary = match self.files.item(&self.node, &self.path).await? {
            None => return Ok(None),
            Some(Item::File(object)) => summary_in(&object),
            Some(Item::Directory(_)) => self.read_success().await?,
        };
        Ok(Some(summary.filter(|it| self.owns(it))))
    }

    async fn read_success(&self) -> Result<Option<String>, Error> {
        let name = Name::new(self.path.bucket(), self.path.prefix() + SUCCESS).map_err(refused)?;
        let bytes = self.read(name, SUMMARY_BYTES_MAX).await?;
        Ok(bytes.and_then(|bytes| String::from_utf8(bytes).ok()))
    }

    /// Reads the beginning of a file. Returns `None` if it does not exist.
    async fn read(&self, name: Name, bytes_max: u64) -> Result<Option<Vec<u8>>, Error> {
        let open = match self.files.open(&self.node, name).await {
            Err(synod_files_server::Error::Refused(Refusal::NoSuchKey)) => return Ok(None),
            open => open?,
        };
        let length = open.object().size.min(bytes_max);
        let (mut download, mut bytes) = (open.read(0..length).await?, Vec::new());
        while let Some(piece) = download.next().await? {
            bytes.extend_from_slice(&piece);
        }
        Ok(Some(bytes))
    }

    fn owns(&self, summary: &str) -> bool {
        summary.lines().next().and_then(|line| line.strip_prefix("job ")) == Some(&self.job)
    }

    async fn remove_staging(&self) {
        self.report(Output::discard(&self.storage, &self.url, &self.job).await);
    }

    fn report(&self, removed: Result<(), Error>) {
        if let Err(error) = removed {
            tracing::warn!(output = self.url, %error, "cannot remove the staging directory beside an output: delete it");
        }
    }

    /// Deletes all objects in a directory. Unlike [`Files::remove`], this leaves no marker for its parent.
    async fn remove(&self, directory: &Path) -> Result<(), Error> {
        let request = first_page(directory);
        loop {
            let page = match self.files.list(&self.node, request.clone()).await {
                Err(synod_files_server::Error::Refused(Refusal::NoSuchBucket)) => return Ok(()),
                page => page?,
            };
            if page.results.is_empty() {
                return Ok(());
            }
            let name = |key: &str| Name::new(directory.bucket(), key).map(Deletion::of);
            let names: Result<Vec<_>, Refusal> =
                page.results.iter().map(|it| name(it.name())).collect();
            self.files
                .delete_many(&self.node, &names.map_err(refused)?)
                .await
                .into_iter()
                .try_for_each(|deleted| deleted.map(drop))?;
        }
    }
}

/// Asks for the first objects below a directory.
fn first_page(directory: &Path) -> ListRequest {
    ListRequest {
        bucket: directory.bucket().to_owned(),
        prefix: directory.prefix(),
        delimiter: String::new(),
        after: String::new(),
        results_max: PAGE_RESULTS_MAX,
    }
}

/// The directory of the run that a path is staged in.
pub(super) fn run_directory_of(path: &Path) -> Option<Path> {
    Path::new(path.bucket(), run_directory(path.key())?).ok()
}

fn output_path(url: &str) -> Result<Path, Error> {
    let path = path_of(url.trim_end_matches('/'))?;
    if path.key().is_empty() {
        return Err(Error::invalid(format!(
            "an output cannot be a whole bucket: name a directory in it, such as s3://{}/result",
            path.bucket()
        )));
    }
    Ok(path)
}

fn staging_of(output: &Path, name: &str, job: &str) -> Result<Path, Error> {
    if job.is_empty() || !job.bytes().all(|it| it.is_ascii_alphanumeric() || b"-_".contains(&it)) {
        return Err(Error::invalid("the id of a job consists of letters, digits, - and _"));
    }
    let parent = &output.key()[..output.key().len() - output.last().len()];
    Path::new(output.bucket(), format!("{parent}_{name}{STAGING_INFIX}{job}")).map_err(refused)
}

fn summary_in(object: &Object) -> Option<String> {
    let (_, value) = object.headers.iter().find(|(name, _)| name == SUMMARY_HEADER)?;
    Some(str::from_utf8(value).ok()?.replace(';', "\n"))
}

fn exists() -> Error {
    Error::invalid(
        "the output exists already: delete it with `synod files rm --recursive`, or choose another name; a COPY replaces it with OPTIONS (overwrite true)",
    )
}

fn of_staging(error: synod_files_server::Error) -> Error {
    match error {
        synod_files_server::Error::Refused(Refusal::NoSuchKey) => Error::failed(
            "the job's staged files beside the output were deleted: run the job again",
        ),
        other => other.into(),
    }
}
