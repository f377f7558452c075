//! Carries the requests of a point's writer to the client that has the directory, and its responses back.
//!
//! The client responds to each request, in their order. The writer limits how many are open.

use crate::limits::{BACKUP_KEEP_ALIVE_INTERVAL, RESPONSE_BYTES_PER_SECOND_MIN};
use bytes::{Bytes, BytesMut};
use futures::{Stream, TryStreamExt};
use std::path::PathBuf;
use std::time::Duration;
use synod_api::synod::backup::v1::create_request::Kind;
use synod_api::synod::backup::v1::{CreateRequest, CreateResponse};
use synod_backup::BackupError;
use synod_backup::repository::{Link, Pending, Request};
use synod_files_service::backup::{stalled, unexpected};
use synod_service::errors::invalid;
use tokio::sync::mpsc::{self, Sender, UnboundedReceiver, UnboundedSender};
use tokio::sync::oneshot;
use tokio::time::{Instant, timeout, timeout_at};
use tonic::Status;

/// The writer's end.
#[derive(Debug)]
pub(super) struct ClientLink {
    requests: UnboundedSender<Bytes>,
    waiting: UnboundedSender<oneshot::Sender<Bytes>>,
}

/// The call's end. Once it is dropped, every request fails.
pub(super) struct Relay {
    requests: UnboundedReceiver<Bytes>,
    waiting: UnboundedReceiver<oneshot::Sender<Bytes>>,
    /// How long the client may neither read nor respond.
    time_limit: Duration,
    response_bytes_max: usize,
}

pub(super) fn link(time_limit: Duration, response_bytes_max: usize) -> (ClientLink, Relay) {
    let (request_sender, requests) = mpsc::unbounded_channel();
    let (waiting_sender, waiting) = mpsc::unbounded_channel();
    let link = ClientLink { requests: request_sender, waiting: waiting_sender };
    (link, Relay { requests, waiting, time_limit, response_bytes_max })
}

impl Link for ClientLink {
    fn send(&self, request: Request) -> Pending<Option<Bytes>> {
        let (sender, response) = oneshot::channel();
        // If the call has ended, this drops the sender.
        _ = self.waiting.send(sender);
        _ = self.requests.send(request.encode());
        let path = self.location();
        Pending::new(move || match response.blocking_recv() {
            Ok(bytes) => Ok(Some(bytes).filter(|bytes| !bytes.is_empty())),
            Err(_) => {
                let cause = "the call has ended".to_owned();
                Err(BackupError::Store { operation: "reach", path, cause })
            }
        })
    }

    fn location(&self) -> PathBuf {
        "the backup directory".into()
    }
}

impl Relay {
    /// Runs until the writer has dropped its end, or the client fails. It sends and receives at the same time, so neither side
    /// waits for the other to read.
    pub(super) async fn run(
        self,
        to_client: Sender<CreateResponse>,
        mut from_client: impl Stream<Item = Result<CreateRequest, Status>> + Unpin,
    ) -> Result<(), Status> {
        let Self { mut requests, mut waiting, time_limit, response_bytes_max } = self;
        let send = async {
            loop {
                let request = match timeout(BACKUP_KEEP_ALIVE_INTERVAL, requests.recv()).await {
                    Ok(Some(request)) => request,
                    Ok(None) => return Ok(()),
                    Err(_elapsed) => Bytes::new(),
                };
                let sent = to_client.send_timeout(CreateResponse { request }, time_limit);
                sent.await.map_err(|_| stalled(time_limit))?;
            }
        };
        let receive = async {
            // The survey reads the earlier backups, while no state is pinned yet.
            let mut is_survey = true;
            while let Some(writer) = waiting.recv().await {
                let response =
                    receive(&mut from_client, time_limit, response_bytes_max, is_survey).await?;
                is_survey = false;
                // The writer drops the requests with which it has read too far ahead.
                _ = writer.send(response);
            }
            Ok(())
        };
        tokio::try_join!(send, receive).map(drop)
    }
}

/// Joins the pieces of one response. They must arrive within the time limit, plus the time that their bytes take. Only with
/// `takes_keep_alives` can the client extend that.
async fn receive(
    client: &mut (impl Stream<Item = Result<CreateRequest, Status>> + Unpin),
    time_limit: Duration,
    bytes_max: usize,
    takes_keep_alives: bool,
) -> Result<Bytes, Status> {
    let mut response = BytesMut::new();
    let mut deadline = Instant::now() + time_limit;
    loop {
        let message =
            timeout_at(deadline, client.try_next()).await.map_err(|_| stalled(time_limit))?;
        let piece = match message?.ok_or_else(unexpected)?.kind {
            Some(Kind::Piece(piece)) => piece,
            Some(Kind::Options(_)) => return Err(unexpected()),
            None => {
                if takes_keep_alives {
                    deadline = deadline.max(Instant::now() + time_limit);
                }
                continue;
            }
        };
        if response.len() + piece.bytes.len() > bytes_max {
            return Err(invalid(&format!("a file of the backups exceeds {bytes_max} bytes")));
        }
        response.extend_from_slice(&piece.bytes);
        deadline +=
            Duration::from_secs_f64(piece.bytes.len() as f64 / RESPONSE_BYTES_PER_SECOND_MIN);
        if !piece.is_continued {
            return Ok(response.freeze());
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use futures::{StreamExt, stream};
    use synod_api::synod::backup::v1::ResponsePiece;
    use tonic::Code;

    /// Makes two requests of a client that sends these pieces, and then nothing. Returns the responses, and how the call has ended.
    async fn exchange(pieces: &[(&'static str, bool)]) -> (Vec<Option<Bytes>>, Result<(), Code>) {
        let (link, relay) = link(Duration::from_secs(60), 4);
        let pending = ["a", "b"].map(|name| link.send(Request::Get(name.to_owned())));
        drop(link);
        let message = |&(bytes, is_continued): &(&'static str, bool)| {
            let piece = ResponsePiece { bytes: bytes.into(), is_continued };
            Ok(CreateRequest { kind: Some(Kind::Piece(piece)) })
        };
        let keep_alive = stream::iter([Ok(CreateRequest { kind: None })]);
        let messages = keep_alive.chain(stream::iter(pieces).map(message)).chain(stream::pending());
        let (to_client, _unread) = mpsc::channel(2);
        let ended = relay.run(to_client, messages).await.map_err(|status| status.code());
        let wait = || pending.into_iter().map_while(|it| it.wait().ok()).collect();
        (tokio::task::spawn_blocking(wait).await.unwrap(), ended)
    }

    #[tokio::test(start_paused = true)]
    async fn each_request_gets_its_own_response() {
        let exchanged = exchange(&[("ab", true), ("cd", false), ("", false)]).await;
        assert_eq!(exchanged, (vec![Some("abcd".into()), None], Ok(())));
    }

    #[tokio::test(start_paused = true)]
    async fn keep_alives_extend_only_the_survey() {
        for is_survey in [true, false] {
            let keep_alives = stream::iter(0..10).then(|_| async {
                tokio::time::sleep(Duration::from_secs(30)).await;
                Ok(CreateRequest { kind: None })
            });
            let last = CreateRequest { kind: Some(Kind::Piece(ResponsePiece::default())) };
            let mut client = Box::pin(keep_alives.chain(stream::iter([Ok(last)])));
            let received = receive(&mut client, Duration::from_secs(60), 4, is_survey).await;
            assert_eq!(received.is_ok(), is_survey);
        }
    }

    #[tokio::test(start_paused = true)]
    async fn a_client_that_stalls_or_sends_too_much_ends_the_backup() {
        let stalled = exchange(&[("ab", false), ("cd", true)]).await;
        assert_eq!(stalled, (vec![Some("ab".into())], Err(Code::Aborted)));
        let too_long = exchange(&[("abc", true), ("de", false)]).await;
        assert_eq!(too_long, (Vec::new(), Err(Code::InvalidArgument)));
    }
}
