//! The output of one run of a job: stored, or on the nodes' disks.

use std::path::{Path, PathBuf};

use tokio::task::spawn_blocking;

use super::done::parse_summary;
use super::local_output::{self, Staging};
use crate::error::Error;
use crate::storage::{Begun, Output, OutputKind, Storage, is_stored};
use crate::wire::{MapReduceDone, MapReduceRequest};

/// An output that is being written. Dropping it removes what was staged.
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
    /// Refuses an output that exists, unless it is the job's own.
    pub(super) async fn begin(storage: &Storage, url: &str, job: &str) -> Result<Beginning, Error> {
        if is_stored(url) {
            return Ok(match Output::begin(storage, url, OutputKind::Directory, job).await? {
                Begun::New(output) => Beginning::New(Self::Stored(output)),
                Begun::Done(summary) => Beginning::Done(summary),
            });
        }
        let run = getrandom::u64().map_err(|cause| Error::failed(cause.to_string()))?;
        let (path, job) = (PathBuf::from(url), job.to_owned());
        blocking(move || match Staging::make(&job, run, &path) {
            Ok(staging) => Ok(Beginning::New(Self::Local(staging))),
            Err(error) => local_output::committed(&job, &path).map(Beginning::Done).ok_or(error),
        })
        .await?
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
