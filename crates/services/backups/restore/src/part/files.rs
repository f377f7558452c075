//! Restores files.

use super::PartRestore;
use super::files_survey::{Finding, survey};
use crate::calls::{self, cluster_id, try_send, while_answering, working_channel};
use crate::files::{Verified, describe_damage};
use crate::progress::ProgressLines;
use crate::{Error, Only, Reporter, Skips};
use std::time::Duration;
use synod_api::synod::backup::v1::file_backup_client::FileBackupClient;
use synod_api::synod::backup::v1::file_restore_client::FileRestoreClient;
use synod_api::synod::backup::v1::restore_files_request::Kind as Sent;
use synod_api::synod::backup::v1::survey_files_request::Scope;
use synod_api::synod::backup::v1::{
    FileRecord, RestoreFilesRequest, RestoreFilesResponse, RestoreFilesStart,
};
use synod_api::synod::files::v1::files_client::FilesClient;
use synod_api::synod::files::v1::{EndRestoreRequest, LostRequest, Name};
use synod_backup::{Backup, BackupDirectory, BackupError};
use synod_client::{Client, Kind, UserChannel};
use synod_files_server::RestoreItem;
use synod_files_server::limits::REPORTED_NAMES_MAX;
use tokio::sync::mpsc::{self, Receiver, Sender};
use tokio::sync::oneshot;
use tokio_stream::wrappers::ReceiverStream;
use tonic::{Status, Streaming};

/// The number of requests that wait for the connection, so that small ones share their frames.
const QUEUED_REQUESTS_MAX: usize = 16;

/// How often the members are asked for lost objects, and the pause between two attempts: together longer than an election.
const LOST_ATTEMPTS_MAX: u32 = 10;
const LOST_RETRY_DELAY: Duration = Duration::from_millis(500);

/// What a restore of files has done.
pub struct RestoredFiles {
    /// Where they came from.
    pub backup: Backup,
    /// The number of objects that it has written.
    pub objects: u64,
    /// Their size.
    pub bytes: u64,
    /// The number of objects that existed.
    pub skipped: u64,
    /// Otherwise the reporter has learned what is missing or differs.
    pub is_complete: bool,
}

impl PartRestore<'_> {
    /// Creates the absent files of a backup in the running cluster: all, or `only` some. Those can go to another `target`.
    ///
    /// # Errors
    /// The backup lacks them or is damaged, or the cluster refuses. After [`Error::Incomplete`], the same restore continues.
    pub async fn restore_files(
        &self,
        only: Option<&Only>,
        target: Option<Only>,
        skips: Skips,
    ) -> Result<RestoredFiles, Error> {
        let Self { cluster, reporter, .. } = *self;
        let makes_copies = target.is_some();
        let backup = self.backup_with_files(only).await?;
        let verified = Verified::check(&backup, only.cloned(), skips, reporter)?.renamed(target)?;
        let mut is_complete = verified.is_complete();
        if only.is_some() {
            let scope = if makes_copies { Scope::Copies } else { Scope::Part };
            survey(cluster, &verified, scope, reporter).await?;
        }
        let size = backup.restore_size()?.unwrap_or_default();
        let progress = ProgressLines::start(&backup, size.files_bytes, reporter);
        let id = only.is_none().then(|| backup.fingerprint());
        let RestoreFilesResponse { objects, bytes, skipped, .. } =
            send(cluster, id, verified.clone(), makes_copies, reporter).await?;
        drop(progress);
        if only.is_none() {
            let finding = survey(cluster, &verified, Scope::Whole, reporter).await;
            is_complete &=
                finding.map_err(|error| incomplete(&error.clause()))? == Finding::AsSaved;
            is_complete &= self.end_restore(&backup).await?;
        }
        if !makes_copies && self.leaves_lost_objects(only).await? {
            is_complete = false;
        }
        Ok(RestoredFiles { backup, objects, bytes, skipped, is_complete })
    }

    /// Returns whether the restore is no longer pending.
    async fn end_restore(&self, backup: &Backup) -> Result<bool, Error> {
        if backup.manifest().is_restore_pending {
            self.reporter.warn(format!(
                "the restore stays pending, because {} was made during another one. Restore the files \
                 of the backup before that too, or run `synod files abandon-restore`",
                backup.name()
            ));
            return Ok(false);
        }
        let end =
            |channel| async { FilesClient::new(channel).end_restore(EndRestoreRequest {}).await };
        calls::send(self.cluster, Kind::Repeatable, end).await.map_err(|error| {
            Error::Incomplete(format!(
                "the files are restored, but the cluster may not have recorded that: {}. Repeat the command",
                error.clause()
            ))
        })?;
        Ok(true)
    }

    /// Names the selected objects whose bytes the cluster has lost. They exist, so the restore has skipped them.
    async fn leaves_lost_objects(&self, only: Option<&Only>) -> Result<bool, Error> {
        let mut lost = lost_objects(self.cluster).await.map_err(|error| {
            Error::Incomplete(format!(
                "the absent objects are restored, but others may be lost: {}. Run `synod files lost`",
                error.clause()
            ))
        })?;
        let is_truncated = lost.len() >= REPORTED_NAMES_MAX;
        lost.retain(|it| only.is_none_or(|only| only.contains(&it.bucket, &it.key)));
        for name in &lost {
            self.reporter
                .warn(format!("{:?} is still lost", format!("{}/{}", name.bucket, name.key)));
        }
        let leaves_lost = is_truncated || !lost.is_empty();
        if leaves_lost {
            self.reporter.note("a restore replaces no object: delete what `synod files lost` lists with `synod files rm`, and \
                 restore with --files --only BUCKET[/PREFIX]");
        }
        Ok(leaves_lost)
    }

    async fn backup_with_files(&self, only: Option<&Only>) -> Result<Backup, Error> {
        let own = cluster_id(self.cluster).await?;
        let backup = self.choose(BackupDirectory::newest_with_files).await?;
        let (name, manifest) = (backup.name(), backup.manifest());
        if manifest.files.is_none() {
            let text =
                format!("the backup {name} has no files: choose another of `synod backup list`");
            return Err(Error::Refused(text));
        }
        // It may have been made after an interrupted restore, and lack what that one has yet to write.
        if manifest.cluster.id == own && !self.backups.is_chosen() && only.is_none() {
            return Err(Error::Invalid(format!(
                "the newest backup with files, {name}, is of this cluster itself: choose one with --backup"
            )));
        }
        Ok(backup)
    }
}

/// The first objects that the members know to be lost. Finding them has no time limit.
async fn lost_objects(cluster: &Client) -> Result<Vec<Name>, Error> {
    let attempt = async || {
        let channel = working_channel(cluster).await?;
        let mut files = FilesClient::new(channel.clone());
        let lost = while_answering(channel, files.lost(LostRequest {})).await;
        lost.map_err(|status| {
            Error::Unavailable(status.message().trim_start_matches("synod: ").to_owned())
        })
    };
    for _ in 1..LOST_ATTEMPTS_MAX {
        if let Ok(lost) = attempt().await {
            return Ok(lost.into_inner().names);
        }
        tokio::time::sleep(LOST_RETRY_DELAY).await;
    }
    Ok(attempt().await?.into_inner().names)
}

/// Takes as long as the data needs, whatever the command's timeout is.
async fn send(
    cluster: &Client,
    backup: Option<u64>,
    verified: Verified,
    makes_copies: bool,
    reporter: Reporter,
) -> Result<RestoreFilesResponse, Error> {
    let start = &RestoreFilesStart { backup, master_keys: verified.master_keys.clone() };
    let call = |channel: UserChannel| async move {
        let (requests, stream) = mpsc::channel(QUEUED_REQUESTS_MAX);
        let _ = requests.try_send(request(Sent::Start(start.clone())));
        let stream = ReceiverStream::new(stream);
        let responses = match makes_copies {
            true => FileRestoreClient::new(channel.clone()).restore_copies(stream).await?,
            false => FileBackupClient::new(channel.clone()).restore_files(stream).await?,
        };
        Ok(responses.map(|responses| (channel, requests, responses)))
    };
    // The first request can be repeated like a read.
    let (channel, requests, mut responses) = try_send(cluster, Kind::Read, call).await?;
    let RestoreFilesResponse { position, takes_offers, .. } =
        next(&mut responses).await.map_err(|status| incomplete(status.message()))?;
    if !position.is_empty() {
        reporter.note("continuing an earlier restore of this backup. What clients have deleted since stays deleted; \
             --only BUCKET[/PREFIX] brings it back");
    }
    let (items, reading) = verified.read_after(position, takes_offers);
    let (offers, open_offers) = mpsc::channel(1);
    let passing = tokio::spawn(pass_on(items, requests, offers));
    let restored = while_answering(channel, last(responses, open_offers)).await;
    passing.abort();
    match reading.error().await {
        Some(error @ BackupError::Damaged { .. }) => Err(Error::Incomplete(format!(
            "the files are not all restored: {}",
            describe_damage(&error)
        ))),
        Some(error) => Err(incomplete(&error.to_string())),
        None => restored.map_err(|status| incomplete(status.message())),
    }
}

async fn next(
    responses: &mut Streaming<RestoreFilesResponse>,
) -> Result<RestoreFilesResponse, Status> {
    responses.message().await?.ok_or_else(|| Status::aborted("the member ended the call early"))
}

/// Answers the offers, and returns the response that follows them.
async fn last(
    mut responses: Streaming<RestoreFilesResponse>,
    mut open_offers: Receiver<oneshot::Sender<bool>>,
) -> Result<RestoreFilesResponse, Status> {
    loop {
        let response = next(&mut responses).await?;
        let Ok(answer) = open_offers.try_recv() else { return Ok(response) };
        let _ = answer.send(response.needs_bytes);
    }
}

async fn pass_on(
    mut items: Receiver<RestoreItem>,
    requests: Sender<RestoreFilesRequest>,
    offers: Sender<oneshot::Sender<bool>>,
) {
    while let Some(item) = items.recv().await {
        let kind = match item {
            RestoreItem::Record(key, value) => Sent::Record(FileRecord { key, value }),
            RestoreItem::Offer(key, value, answer) => {
                let _ = offers.send(answer).await;
                Sent::Offer(FileRecord { key, value })
            }
            RestoreItem::Data(data) => Sent::Data(data),
        };
        if requests.send(request(kind)).await.is_err() {
            return;
        }
    }
}

fn request(kind: Sent) -> RestoreFilesRequest {
    RestoreFilesRequest { kind: Some(kind) }
}

fn incomplete(cause: &str) -> Error {
    let cause = cause.trim_start_matches("synod: ");
    Error::Incomplete(format!(
        "the files are not all restored: {cause}. The same command continues"
    ))
}
