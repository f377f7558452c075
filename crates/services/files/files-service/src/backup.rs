//! Synod's own FileBackup and FileRestore services, which take the files of a backup.

use crate::errors::status_of;
use futures::stream::{BoxStream, once};
use futures::{Stream, StreamExt, TryStreamExt};
use std::future::ready;
use std::time::Duration;
use synod_api::synod::backup::v1::restore_files_request::Kind as Received;
use synod_api::synod::backup::v1::survey_files_request::Scope;
use synod_api::synod::backup::v1::{self as pb, RestoreFilesResponse};
use synod_files_server::{Files, Restore, RestoreItem, RestoreKind, RestoreScope, Saved, Survey};
use synod_frontend::grpc::{panicked, status};
use synod_service::ServiceBase;
use synod_service::errors::invalid;
use tokio::sync::mpsc::{self, Sender};
use tokio::sync::oneshot;
use tokio::time::timeout;
use tokio_stream::wrappers::ReceiverStream;
use tonic::{Code, Request, Response, Status, Streaming};

/// The number of messages between a task and its stream, each of at most 1 MiB. Small ones then share their frames.
const QUEUED_MESSAGES_MAX: usize = 8;

/// The service. The port of a team has no files.
pub(crate) struct FileBackup(pub(crate) ServiceBase, pub(crate) Option<Files>);

/// The responses of a streaming call.
pub type Responses<T> = BoxStream<'static, Result<T, Status>>;

#[tonic::async_trait]
impl pb::file_backup_server::FileBackup for FileBackup {
    type RestoreFilesStream = Responses<RestoreFilesResponse>;

    async fn restore_files(
        &self,
        request: Request<Streaming<pb::RestoreFilesRequest>>,
    ) -> Result<Response<Self::RestoreFilesStream>, Status> {
        self.restore(request, RestoreKind::Part).await
    }
}

#[tonic::async_trait]
impl pb::file_restore_server::FileRestore for FileBackup {
    type RestoreCopiesStream = Responses<RestoreFilesResponse>;

    async fn survey_files(
        &self,
        request: Request<pb::SurveyFilesRequest>,
    ) -> Result<Response<pb::SurveyFilesResponse>, Status> {
        let (call, request) = self.0.admit(request)?;
        call.require_root().await?;
        let files = self.1.as_ref().ok_or_else(no_files)?;
        let scope = match request.scope() {
            Scope::Whole => RestoreScope::Whole,
            Scope::Part => RestoreScope::Part,
            Scope::Copies => RestoreScope::Copies,
        };
        let records =
            request.records.into_iter().map(|record| Saved::decode(&record.key, record.value));
        let records = records.collect::<Result<_, _>>();
        let records = records.map_err(|error| {
            invalid(&format!("this release cannot read a record of the backup: {error}"))
        })?;
        let survey = files.survey_restore(&call.access, records, scope, request.added_bytes).await;
        let Survey { differences, left_out, added_bytes, .. } = survey.map_err(status_of)?;
        Ok(Response::new(pb::SurveyFilesResponse { differences, left_out, added_bytes }))
    }

    async fn restore_copies(
        &self,
        request: Request<Streaming<pb::RestoreFilesRequest>>,
    ) -> Result<Response<Self::RestoreCopiesStream>, Status> {
        self.restore(request, RestoreKind::Copies).await
    }
}

impl FileBackup {
    /// The restore is of this kind, unless its first request names a whole backup.
    async fn restore(
        &self,
        request: Request<Streaming<pb::RestoreFilesRequest>>,
        kind: RestoreKind,
    ) -> Result<Response<Responses<RestoreFilesResponse>>, Status> {
        let (call, mut requests) = self.0.admit(request)?;
        call.require_root().await?;
        let files = self.1.as_ref().ok_or_else(no_files)?;
        let (permit, time_limit) = (call.begin_snapshot()?, call.limits().snapshot_stall_timeout);
        let first = next(&mut requests, time_limit).await?.and_then(|it| it.kind);
        let Some(Received::Start(start)) = first else { return Err(unexpected()) };
        let restore = files
            .begin_restore(
                &call.access,
                start.backup.map_or(kind, RestoreKind::Whole),
                &start.master_keys,
            )
            .await
            .map_err(status_of)?;
        Ok(responses(|client| async move {
            let _permit = permit;
            receive(restore, requests, client, time_limit).await
        }))
    }
}

/// What a task sends, followed by its error. The task goes on if the client leaves, so it can clean up.
pub fn responses<T: Send + 'static, F: Future<Output = Result<(), Status>> + Send + 'static>(
    task: impl FnOnce(Sender<T>) -> F,
) -> Response<Responses<T>> {
    let (sender, sent) = mpsc::channel(QUEUED_MESSAGES_MAX);
    let error = once(tokio::spawn(task(sender)))
        .filter_map(|ended| ready(ended.unwrap_or_else(|_| Err(panicked())).err().map(Err)));
    Response::new(ReceiverStream::new(sent).map(Ok).chain(error).boxed())
}

/// The client's next request; `None` after its last one.
pub async fn next<T>(
    requests: &mut (impl Stream<Item = Result<T, Status>> + Unpin),
    time_limit: Duration,
) -> Result<Option<T>, Status> {
    timeout(time_limit, requests.try_next()).await.map_err(|_| stalled(time_limit))?
}

async fn receive(
    restore: Restore,
    requests: Streaming<pb::RestoreFilesRequest>,
    client: Sender<RestoreFilesResponse>,
    time_limit: Duration,
) -> Result<(), Status> {
    // A client that has left ends the requests too.
    let first = RestoreFilesResponse {
        position: restore.position(),
        takes_offers: true,
        ..Default::default()
    };
    let _ = client.send(first).await;
    let (items, received) = mpsc::channel(QUEUED_MESSAGES_MAX);
    let (passed, restored) =
        tokio::join!(pass_on(requests, items, &client, time_limit), restore.run(received));
    passed?;
    let synod_files_server::Restored { objects, bytes, skipped } = restored.map_err(status_of)?;
    let _ =
        client.send(RestoreFilesResponse { objects, bytes, skipped, ..Default::default() }).await;
    Ok(())
}

/// Ends early if the restore takes no more, which then says why.
async fn pass_on(
    mut requests: Streaming<pb::RestoreFilesRequest>,
    items: Sender<RestoreItem>,
    client: &Sender<RestoreFilesResponse>,
    time_limit: Duration,
) -> Result<(), Status> {
    loop {
        let request = tokio::select! {
            request = next(&mut requests, time_limit) => request?,
            () = items.closed() => None,
        };
        let item = match request.map(|it| it.kind) {
            None => return Ok(()),
            Some(Some(Received::Record(record))) => RestoreItem::Record(record.key, record.value),
            Some(Some(Received::Data(data))) => RestoreItem::Data(data),
            Some(Some(Received::Offer(record))) => {
                let (answer, answered) = oneshot::channel();
                let _ = items.send(RestoreItem::Offer(record.key, record.value, answer)).await;
                let Ok(needs_bytes) = answered.await else { return Ok(()) };
                let response = RestoreFilesResponse { needs_bytes, ..Default::default() };
                client.send_timeout(response, time_limit).await.map_err(|_| stalled(time_limit))?;
                continue;
            }
            Some(Some(Received::Start(_)) | None) => return Err(unexpected()),
        };
        let _ = items.send(item).await;
    }
}

/// The client has paused for longer than it may.
#[must_use]
pub fn stalled(time_limit: Duration) -> Status {
    let text = format!("synod: the client neither read nor sent anything for {time_limit:?}");
    status(Code::Aborted, &text, false)
}

/// The client has sent another request than the call needs next.
#[must_use]
pub fn unexpected() -> Status {
    status(
        Code::InvalidArgument,
        "synod: the requests are not in the order that the call needs",
        false,
    )
}

fn no_files() -> Status {
    status(Code::FailedPrecondition, "synod: this port has no files: use that of the cluster", true)
}
