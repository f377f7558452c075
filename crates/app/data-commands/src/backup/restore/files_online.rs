//! `synod backup restore --files`.

use super::Restore;
use super::files::{Only, Verified, describe_damage};
use super::files_survey::{Finding, survey};
use super::progress::ProgressLines;
use crate::backup::create::cluster_id;
use crate::backup::upload::until_silent;
use serde_json::json;
use synod_api::synod::backup::v1::file_backup_client::FileBackupClient;
use synod_api::synod::backup::v1::file_restore_client::FileRestoreClient;
use synod_api::synod::backup::v1::restore_files_request::Kind as Sent;
use synod_api::synod::backup::v1::survey_files_request::Scope;
use synod_api::synod::backup::v1::{
    FileRecord, RestoreFilesRequest, RestoreFilesResponse, RestoreFilesStart,
};
use synod_backup::{Backup, BackupDirectory, BackupError};
use synod_cli::Global;
use synod_cli::connection::Cluster;
use synod_cli::output::Report;
use synod_cli::problem::Problem;
use synod_client::{Kind, UserChannel};
use synod_files_server::RestoreItem;
use synod_files_server::limits::REPORTED_NAMES_MAX;
use synod_transfer_commands::files::{end_restore, lost_objects};
use tokio::sync::mpsc::{self, Receiver, Sender};
use tokio::sync::oneshot;
use tokio_stream::wrappers::ReceiverStream;
use tonic::{Status, Streaming};

/// The number of requests that wait for the connection, so that small ones share their frames.
const QUEUED_REQUESTS_MAX: usize = 16;

impl Restore {
    /// Creates the files of a backup in the running cluster.
    pub(super) async fn restore_files(&self, global: &Global) -> Result<Report, Problem> {
        let target = self
            .new_name
            .as_deref()
            .map(Only::parse)
            .transpose()
            .map_err(|why| Problem::Usage(format!("--as: {why}")))?;
        let cluster = Cluster::new(global)?;
        let backup = self.backup_with_files(&cluster).await?;
        let verified = Verified::check(
            &backup,
            self.only.clone(),
            [self.skip_damaged_files, self.skip_encrypted_files],
        )?;
        let verified = verified.renamed(target)?;
        let (mut exit_code, id) =
            (verified.exit_code(), self.only.is_none().then(|| backup.fingerprint()));
        let makes_copies = self.new_name.is_some();
        if self.only.is_some() {
            let scope = if makes_copies { Scope::Copies } else { Scope::Part };
            survey(&cluster, &verified, scope).await?;
        }
        let size = backup.restore_size().map_err(crate::backup::refused)?.unwrap_or_default();
        let progress = ProgressLines::start(&backup, size.files_bytes);
        let RestoreFilesResponse { objects, bytes, skipped, .. } =
            send(&cluster, id, verified.clone(), makes_copies).await?;
        drop(progress);
        if self.only.is_none() {
            let finding = survey(&cluster, &verified, Scope::Whole).await;
            if finding.map_err(|problem| incomplete(problem.reason()))? == Finding::Differences {
                exit_code = Some(4);
            }
        }
        if id.is_some() && backup.manifest().is_restore_pending {
            eprintln!(
                "WARNING: the restore stays pending, because {} was made during another one. Restore the files \
                 of the backup before that too, or run `synod files abandon-restore`",
                backup.name()
            );
            exit_code = Some(4);
        } else if id.is_some() {
            end_restore(&cluster).await.map_err(|problem| {
                Problem::Incomplete(format!(
                    "the files are restored, but the cluster may not have recorded that: {}. Repeat the command",
                    problem.reason()
                ))
            })?;
        }
        if self.new_name.is_none() && self.leaves_lost_objects(&cluster).await? {
            exit_code = Some(4);
        }
        let row =
            [backup.name().to_owned(), objects.to_string(), skipped.to_string(), bytes.to_string()];
        Ok(Report {
            plain: format!("backup: {}, restored objects: {objects}, bytes: {bytes}, skipped objects: {skipped}\n", backup.name()).into_bytes(),
            columns: vec!["backup", "restored", "skipped", "bytes"],
            rows: vec![row.to_vec()],
            json: json!({ "backup": backup.name(), "restored": objects, "skipped": skipped, "bytes": bytes }),
            exit_code,
            ..Report::default()
        })
    }

    /// Names the selected objects whose bytes the cluster has lost. They exist, so the restore has skipped them.
    async fn leaves_lost_objects(&self, cluster: &Cluster) -> Result<bool, Problem> {
        let mut lost = lost_objects(cluster).await.map_err(|problem| {
            Problem::Incomplete(format!(
                "the absent objects are restored, but others may be lost: {}. Run `synod files lost`",
                problem.reason()
            ))
        })?;
        let is_truncated = lost.len() >= REPORTED_NAMES_MAX;
        lost.retain(|it| self.only.as_ref().is_none_or(|only| only.contains(&it.bucket, &it.key)));
        for name in &lost {
            eprintln!("WARNING: {:?} is still lost", format!("{}/{}", name.bucket, name.key));
        }
        let leaves_lost = is_truncated || !lost.is_empty();
        if leaves_lost {
            eprintln!(
                "a restore replaces no object: delete what `synod files lost` lists with `synod files rm`, and \
                 restore with --files --only BUCKET[/PREFIX]"
            );
        }
        Ok(leaves_lost)
    }

    async fn backup_with_files(&self, cluster: &Cluster) -> Result<Backup, Problem> {
        let own = cluster_id(cluster).await?;
        let backup = self.choose(Some(cluster), BackupDirectory::newest_with_files).await?;
        let (name, manifest) = (backup.name(), backup.manifest());
        if manifest.files.is_none() {
            let text =
                format!("the backup {name} has no files: choose another of `synod backup list`");
            return Err(Problem::Refused(text));
        }
        // It may have been made after an interrupted restore, and lack what that one has yet to write.
        if manifest.cluster.id == own
            && self.backup.is_none()
            && self.at.is_none()
            && self.only.is_none()
        {
            return Err(Problem::Usage(format!(
                "the newest backup with files, {name}, is of this cluster itself: choose one with --backup"
            )));
        }
        Ok(backup)
    }
}

/// Takes as long as the data needs, whatever the command's timeout is.
async fn send(
    cluster: &Cluster,
    backup: Option<u64>,
    verified: Verified,
    makes_copies: bool,
) -> Result<RestoreFilesResponse, Problem> {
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
    let (channel, requests, mut responses) = cluster.call(Kind::Read, call).await?;
    let RestoreFilesResponse { position, takes_offers, .. } =
        next(&mut responses).await.map_err(|status| incomplete(status.message()))?;
    if !position.is_empty() {
        eprintln!(
            "continuing an earlier restore of this backup. What clients have deleted since stays deleted; \
             --only BUCKET[/PREFIX] brings it back"
        );
    }
    let (items, reading) = verified.read_after(position, takes_offers);
    let (offers, open_offers) = mpsc::channel(1);
    let passing = tokio::spawn(pass_on(items, requests, offers));
    let restored = tokio::select! {
        restored = last(responses, open_offers) => restored,
        () = until_silent(channel) => Err(Status::deadline_exceeded("the member no longer answers")),
    };
    passing.abort();
    match reading.error().await {
        Some(error @ BackupError::Damaged { .. }) => Err(Problem::Incomplete(format!(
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

fn incomplete(cause: &str) -> Problem {
    let cause = cause.trim_start_matches("synod: ");
    Problem::Incomplete(format!(
        "the files are not all restored: {cause}. The same command continues"
    ))
}
