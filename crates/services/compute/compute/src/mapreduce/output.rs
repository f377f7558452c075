//! The output of one run of a job: stored, or on the nodes' disks.

use std::path::{Path, PathBuf};

use tokio::task::spawn_blocking;

use super::done::parse_summary;
use super::local_output::{self, Staging};
use crate::error::Error;
use crate::storage::{Begun, Output, OutputKind, Storage, is_stored};
use crate::wire::{MapReduceDone, MapReduceRequest};

/// An output that is being written. Dropping it removes what was staged, unless it is kept.
pub(super) enum StagedOutput {
    Stored(Box<Output>),
    Local(Staging),
}

/// The result of [`StagedOutput::begin`].
pub(super) enum Beginning {
    New(StagedOutput),
    /// The job has published its output before, with this summary.
    Done(String),
}

impl StagedOutput {
    /// Refuses an output that exists, unless it is the job's own. If `is_kept`, the staged files of all runs stay until the
    /// output is published or the job is [settled](settle), and any run may publish them.
    pub(super) async fn begin(
        storage: &Storage,
        url: &str,
        job: &str,
        is_kept: bool,
    ) -> Result<Beginning, Error> {
        let mut begun = if is_stored(url) {
            match Output::begin(storage, url, OutputKind::Directory, job).await? {
                Begun::New(output) => Beginning::New(Self::Stored(output)),
                Begun::Done(summary) => Beginning::Done(summary),
            }
        } else {
            Self::begin_local(url, job, is_kept).await?
        };
        // Only now: a run that is cancelled while it begins must remove its directory, which `settle` may not see yet.
        match &mut begun {
            Beginning::New(Self::Stored(output)) if is_kept => output.keep(),
            Beginning::New(Self::Local(staging)) if is_kept => staging.keep(),
            _ => {}
        }
        Ok(begun)
    }

    async fn begin_local(url: &str, job: &str, is_kept: bool) -> Result<Beginning, Error> {
        let run = getrandom::u64().map_err(|cause| Error::failed(cause.to_string()))?;
        let (path, job) = (PathBuf::from(url), job.to_owned());
        let begin = move || {
            if !is_kept || path.exists() {
                local_output::discard(&job, &path);
            }
            match Staging::make(&job, run, &path) {
                Ok(staging) => Ok(Beginning::New(Self::Local(staging))),
                Err(error) => {
                    local_output::committed(&job, &path).map(Beginning::Done).ok_or(error)
                }
            }
        };
        blocking(begin).await?
    }

    /// Returns the URL or path and the size of each file that any run of the job has staged.
    pub(super) async fn staged_files(&self) -> Result<Vec<(String, u64)>, Error> {
        match self {
            Self::Stored(output) => output.staged_files().await,
            Self::Local(staging) => {
                let (job, output) = (staging.job.clone(), staging.output.clone());
                blocking(move || local_output::staged_files(&job, &output)).await
            }
        }
    }

    /// Reads a small staged file. Returns `None` if it is gone.
    pub(super) async fn read_staged(&self, url: &str) -> Result<Option<Vec<u8>>, Error> {
        match self {
            Self::Stored(output) => output.read_staged(url).await,
            Self::Local(_) => Ok(tokio::fs::read(url).await.ok()),
        }
    }

    /// Returns where attempts write, with a slash at its end.
    pub(super) fn staging(&self) -> String {
        match self {
            Self::Stored(output) => output.staging_url(),
            Self::Local(staging) => format!("{}/", staging.root().display()),
        }
    }

    /// As [`Output::publish`].
    pub(super) async fn publish(
        self,
        parts: Vec<(String, String)>,
        summary: String,
    ) -> Result<String, Error> {
        match self {
            Self::Stored(output) => output.publish(parts, &summary).await,
            Self::Local(staging) => blocking(move || staging.commit(&parts, &summary)).await?,
        }
    }
}

/// Ends a job that has failed for good, or was cancelled: removes what any run has staged, and the
/// files that its client has uploaded. Returns its result if a run has published the output before.
///
/// # Errors
///
/// The cluster cannot delete or read files now.
pub async fn settle(
    storage: &Storage,
    request: &MapReduceRequest,
) -> Result<Option<MapReduceDone>, Error> {
    let (output, job) = (request.output.clone(), request.id.clone());
    let summary = if is_stored(&output) && Output::job_directory(&output, &job).is_ok() {
        Output::discard(storage, &output, &job).await?;
        Output::published(storage, &output, OutputKind::Directory, &job).await?
    } else if output.starts_with('/') && Path::new(&output).file_name().is_some() {
        let settle = move || {
            local_output::discard(&job, output.as_ref());
            local_output::committed(&job, output.as_ref())
        };
        blocking(settle).await?
    } else {
        None
    };
    summary.as_deref().map(parse_summary).transpose()
}

/// Runs file access to completion, even if the caller is dropped.
async fn blocking<T: Send + 'static>(
    work: impl FnOnce() -> T + Send + 'static,
) -> Result<T, Error> {
    spawn_blocking(work).await.map_err(|_| Error::unavailable("this node is stopping"))
}
