//! Has a running member write a backup, and serves its requests to the directory.

use super::{Create, incomplete};
use crate::backup::refused;
use bytes::Bytes;
use futures::stream::try_unfold;
use futures::{Stream, TryStreamExt};
use std::mem::replace;
use std::pin::pin;
use std::sync::Arc;
use std::time::Duration;
use synod_api::synod::backup::v1::backup_client::BackupClient;
use synod_api::synod::backup::v1::create_request::Kind as Sent;
use synod_api::synod::backup::v1::{CreateOptions, CreateRequest, CreateResponse, ResponsePiece};
use synod_backup::DirectoryWriter;
use synod_backup::repository::Request;
use synod_backup_server::Encryption;
use synod_cli::connection::Cluster;
use synod_cli::problem::Problem;
use synod_client::Kind;
use tokio::sync::mpsc::error::SendTimeoutError;
use tokio::sync::mpsc::{self, Sender};
use tokio::task::spawn_blocking;
use tokio::time::timeout;
use tokio_stream::wrappers::ReceiverStream;
use tonic::{Code, Status, Streaming};

/// The requests that are served at a time. Their syncs then overlap.
const OPEN_REQUESTS_MAX: usize = 8;

/// The bytes of a response in one message, far below any member's limit for requests.
const PIECE_BYTES: usize = 64 << 10;

/// How often the command sends a keep-alive while it reads the earlier backups, and looks whether the member is silent.
const TICK: Duration = Duration::from_millis(250);

/// How long the member may take no message. It waits as long for the command.
const SEND_TIMEOUT: Duration = Duration::from_secs(60);

/// Saves everything that the endpoints serve, or only one key space.
pub(super) async fn save(
    writer: &Arc<DirectoryWriter>,
    cluster: &Cluster,
    options: CreateOptions,
) -> Result<(), Problem> {
    let (to_member, from_member) = open(cluster, options).await?;
    let serve = |request| {
        let writer = Arc::clone(writer);
        let served = spawn_blocking(move || writer.serve(request).map_err(refused));
        async { served.await.expect("the writer does not panic") }
    };
    let requests = requests_in(from_member, cluster.timeout);
    let mut responses = pin!(requests.map_ok(serve).try_buffered(OPEN_REQUESTS_MAX));
    let mut progress = writer.progress();
    loop {
        let Ok(response) = timeout(TICK, responses.try_next()).await else {
            // If the directory hangs, the member gives up.
            if replace(&mut progress, writer.progress()) != progress {
                _ = to_member.try_send(CreateRequest { kind: None });
            }
            continue;
        };
        let Some(response) = response? else { return Ok(()) };
        respond(&to_member, response.unwrap_or_default()).await?;
    }
}

/// Sends the options to the first member that takes them.
async fn open(
    cluster: &Cluster,
    options: CreateOptions,
) -> Result<(Sender<CreateRequest>, Streaming<CreateResponse>), Problem> {
    let first = &CreateRequest { kind: Some(Sent::Options(options)) };
    let call = |channel| async move {
        let (to_member, stream) = mpsc::channel(OPEN_REQUESTS_MAX);
        to_member.try_send(first.clone()).expect("the channel is new");
        let mut client = BackupClient::new(channel).max_decoding_message_size(usize::MAX);
        let opened = client.create(ReceiverStream::new(stream)).await.map_err(explain)?;
        Ok(opened.map(|from_member| (to_member, from_member)))
    };
    cluster.call(Kind::Read, call).await
}

/// During an upgrade, another member may know the call.
fn explain(status: Status) -> Status {
    if status.code() != Code::Unimplemented {
        return status;
    }
    Status::unavailable(
        "the member is no Synod of release 0.6 or later: use the command of its own release, or for an etcd \
         `etcdctl snapshot save`",
    )
}

/// The member's requests. It may be silent for `time_limit`. That is counted in ticks, so a pause of this process does not count.
fn requests_in(
    from_member: Streaming<CreateResponse>,
    time_limit: Duration,
) -> impl Stream<Item = Result<Request, Problem>> {
    try_unfold(from_member, move |mut from_member| async move {
        let mut silence = Duration::ZERO;
        while silence <= time_limit {
            let Ok(message) = timeout(TICK, from_member.message()).await else {
                silence += TICK;
                continue;
            };
            let Some(CreateResponse { request }) = message.map_err(problem_of)? else {
                return Ok(None);
            };
            if !request.is_empty() {
                let request = Request::decode(&request).map_err(|error| {
                    incomplete(format!("a message of the member cannot be understood ({error})"))
                })?;
                return Ok(Some((request, from_member)));
            }
            silence = Duration::ZERO;
        }
        Err(incomplete("the member sends nothing any more"))
    })
}

fn problem_of(status: Status) -> Problem {
    let cause = status.message().trim_start_matches("synod: ");
    match status.code() {
        Code::FailedPrecondition => Problem::Refused(cause.to_owned()),
        _ => incomplete(cause),
    }
}

async fn respond(to_member: &Sender<CreateRequest>, mut response: Bytes) -> Result<(), Problem> {
    loop {
        let bytes = response.split_to(response.len().min(PIECE_BYTES));
        let is_continued = !response.is_empty();
        let kind = Some(Sent::Piece(ResponsePiece { bytes, is_continued }));
        match to_member.send_timeout(CreateRequest { kind }, SEND_TIMEOUT).await {
            Ok(()) if is_continued => {}
            // If the call has ended, the member's last message says why.
            Ok(()) | Err(SendTimeoutError::Closed(_)) => return Ok(()),
            Err(SendTimeoutError::Timeout(_)) => {
                return Err(incomplete("the member takes nothing any more"));
            }
        }
    }
}

impl Create {
    pub(super) fn options(&self, encryption: Encryption) -> CreateOptions {
        CreateOptions {
            key_space: self.keyspace.clone().unwrap_or_default(),
            skip_files: self.skip_files,
            skip_streams: self.skip_streams,
            skip_lost_files: self.skip_lost_files,
            no_encryption: matches!(encryption, Encryption::Off),
            recovery_key: match encryption {
                Encryption::By(key) => Bytes::copy_from_slice(&key.0),
                Encryption::ByCluster | Encryption::Off => Bytes::new(),
            },
        }
    }
}
