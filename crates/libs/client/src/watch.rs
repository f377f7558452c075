//! Watches: follow changes of keys over any endpoint.
//!
//! # Invariants
//! - Each event is reported once and in order.
//! - When a member is lost, the watch continues at another one, after the last reported revision.
//!   If that revision was compacted meanwhile, or belongs to a former cluster, the watch ends with an error.

mod cursor;

use crate::client::describe;
use crate::error::{Error, Fate, Refusal, is_overload, is_transport};
use crate::options::{RETRY_PAUSE, RETRY_PAUSE_MAX};
use crate::{Call, Client, Keys};
use bytes::Bytes;
use cursor::{Cursor, Update};
use synod_api::etcdserverpb as pb;
use synod_api::mvccpb::Event;
use tokio::sync::mpsc;
use tokio_stream::wrappers::ReceiverStream;
use tonic::{Code, Status, Streaming};

/// What to watch.
#[derive(Clone, PartialEq, Debug)]
pub struct Watch(pb::WatchCreateRequest);

impl Watch {
    /// Watches these keys, starting with the next change.
    pub fn new(keys: impl Into<Keys>) -> Self {
        let Keys { key, range_end } = keys.into();
        // Progress notifications advance the cursor while the keys do not change, so that a
        // compaction does not overtake it. Responses are not fragmented: part of a revision would
        // be reported again after a reconnection.
        let progress_notify = true;
        Self(pb::WatchCreateRequest { key, range_end, progress_notify, ..Default::default() })
    }

    /// Watches all keys with this prefix.
    pub fn prefix(prefix: impl Into<Bytes>) -> Self {
        Self::new(Keys::prefix(prefix))
    }

    /// Starts with the events of this revision.
    #[must_use]
    pub fn from(mut self, revision: i64) -> Self {
        self.0.start_revision = revision;
        self
    }

    /// Returns the previous value of each changed key as well.
    #[must_use]
    pub fn previous(mut self) -> Self {
        self.0.prev_kv = true;
        self
    }

    /// Reports only deletions.
    #[must_use]
    pub fn deletions(mut self) -> Self {
        self.0.filters = vec![pb::watch_create_request::FilterType::Noput.into()];
        self
    }
}

impl<K: Into<Keys>> From<K> for Watch {
    fn from(keys: K) -> Self {
        Self::new(keys)
    }
}

/// Changes reported together, from one or more complete revisions, in order.
#[derive(Clone, PartialEq, Debug)]
pub struct Changes {
    /// The newest revision among the events.
    pub revision: i64,
    /// The events.
    pub events: Vec<Event>,
}

/// A running watch. Dropping it ends the watch.
#[derive(Debug)]
pub struct Watcher {
    client: Client,
    request: pb::WatchCreateRequest,
    cursor: Cursor,
    stream: Option<Stream>,
    pause: std::time::Duration,
    interruption: Option<Error>,
}

#[derive(Debug)]
struct Stream {
    responses: Streaming<pb::WatchResponse>,
    /// Kept open: dropping it would close the client's half of the stream.
    _requests: mpsc::Sender<pb::WatchRequest>,
}

impl Stream {
    /// Waits for the next response. [`Error::Unavailable`] says that another stream may work. Cancel-safe.
    async fn receive(&mut self) -> Result<pb::WatchResponse, Error> {
        match self.responses.message().await {
            Ok(Some(response)) => Ok(response),
            Ok(None) => Err(Error::Unavailable("the member closed the watch stream".into())),
            Err(status) if is_final(&status) => Err(Error::refused(&status)),
            Err(status) => {
                let text = format!("the member ended the watch stream: {}", describe(&status));
                Err(Error::Unavailable(text))
            }
        }
    }
}

/// Whether every further stream would end for the same reason, such as a missing permission.
fn is_final(status: &Status) -> bool {
    Fate::of(status) == Fate::Refused && !is_transport(status) && !is_overload(status)
}

impl Client {
    /// Starts a watch. Every change after this call returns is reported.
    ///
    /// # Errors
    /// No member accepted the watch in time, or the server refused it. If the start revision is
    /// compacted, [`Watcher::next`] returns the error.
    pub async fn watch(&self, watch: impl Into<Watch>) -> Result<Watcher, Error> {
        let request = watch.into().0;
        let cursor = Cursor::new(request.start_revision);
        let (client, pause) = (self.clone(), RETRY_PAUSE);
        let (stream, interruption) = (None, None);
        let mut watcher = Watcher { client, request, cursor, stream, pause, interruption };
        let deadline = tokio::time::Instant::now() + self.options().timeout;
        loop {
            match tokio::time::timeout_at(deadline, watcher.open()).await {
                Ok(Ok(())) => return Ok(watcher),
                Ok(Err(Error::Unavailable(text))) => {
                    if tokio::time::Instant::now() + watcher.pause >= deadline {
                        return Err(Error::Unavailable(text));
                    }
                    watcher.back_off().await;
                }
                Ok(Err(error)) => return Err(error),
                Err(_) => return Err(Error::Unavailable("no answer in time".into())),
            }
        }
    }
}

impl Watcher {
    /// Waits for the next changes, without a time limit and across lost members. Cancel-safe: if
    /// the future is dropped, no event is lost.
    ///
    /// # Errors
    /// [`Error::Refused`] ends the watch: events were compacted before they were reported
    /// ([`Refusal::compacted_at`]), or the server canceled the watch. If another cluster has taken over the endpoints,
    /// all events count as compacted.
    pub async fn next(&mut self) -> Result<Changes, Error> {
        loop {
            let received = match &mut self.stream {
                Some(stream) => stream.receive().await,
                None => match self.open().await {
                    Ok(()) => continue,
                    Err(error) => Err(error),
                },
            };
            match received {
                Ok(response) => {
                    // Not reached if each new stream ends right after the watch was created: then the
                    // pause grows.
                    (self.pause, self.interruption) = (RETRY_PAUSE, None);
                    match self.process(response) {
                        Ok(Some(changes)) => return Ok(changes),
                        Ok(None) => {}
                        Err(error @ Error::Unavailable(_)) => self.interruption = Some(error),
                        Err(error) => return Err(error),
                    }
                }
                Err(error @ Error::Unavailable(_)) => {
                    (self.stream, self.interruption) = (None, Some(error));
                    self.back_off().await;
                }
                Err(error) => {
                    self.stream = None;
                    return Err(error);
                }
            }
        }
    }

    /// Returns why the watch was interrupted, if it has received nothing since. [`Watcher::next`] keeps
    /// trying to continue; call this after it took too long.
    #[must_use]
    pub fn interruption(&self) -> Option<&Error> {
        self.interruption.as_ref()
    }

    /// Returns the revision at which the watch would continue.
    #[must_use]
    pub fn next_revision(&self) -> i64 {
        self.cursor.next_revision()
    }

    /// Whether its history is gone because the cluster was restored or created again.
    pub(crate) fn has_met_other_cluster(&self) -> bool {
        self.cursor.has_met_other_cluster
    }

    fn process(&mut self, response: pb::WatchResponse) -> Result<Option<Changes>, Error> {
        match self.cursor.process(response) {
            Update::Nothing => Ok(None),
            Update::Changes(changes) => Ok(Some(changes)),
            Update::OtherCluster(revision) => {
                self.stream = None;
                let message = "the cluster was restored or created again, so its history is gone: read the keys again".into();
                Err(Error::Refused(Refusal {
                    code: Code::OutOfRange,
                    message,
                    compacted_at: Some(revision),
                }))
            }
            Update::Ended { compacted_at, reason } => {
                self.stream = None;
                if self.client.logs_in_after(&reason) {
                    return Err(Error::Unavailable(reason));
                }
                let message = match compacted_at {
                    Some(oldest) => format!("history before revision {oldest} is gone"),
                    None if reason.is_empty() => {
                        "the server ended the watch without a reason".into()
                    }
                    None => reason,
                };
                let code = compacted_at.map_or(Code::Cancelled, |_| Code::OutOfRange);
                Err(Error::Refused(Refusal { code, message, compacted_at }))
            }
        }
    }

    /// Opens a stream to the next endpoint, and waits until the server has accepted the watch.
    async fn open(&mut self) -> Result<(), Error> {
        self.request.start_revision = self.cursor.next_revision();
        let create = pb::watch_request::RequestUnion::CreateRequest(self.request.clone());
        let create = pb::WatchRequest { request_union: Some(create) };
        let (sender, receiver) = mpsc::channel(1);
        sender.try_send(create).expect("a new channel has room for one message");
        let call = |call: Call| {
            let request = call.request(ReceiverStream::new(receiver));
            async move { call.watch().watch(request).await }
        };
        let responses = self.client.open_stream(call).await?;
        let mut stream = Stream { responses, _requests: sender };
        let timeout = self.client.options().timeout;
        let first = tokio::time::timeout(timeout, stream.receive()).await;
        let silent = || Error::Unavailable("the member did not answer the watch in time".into());
        let first = first.map_err(|_| silent())??;
        self.cursor.opened();
        self.stream = Some(stream);
        // The first response reports that the watch was accepted, or why it was not.
        match self.process(first)? {
            None => Ok(()),
            Some(_) => Err(Error::Unavailable("the member did not accept the watch first".into())),
        }
    }

    async fn back_off(&mut self) {
        tokio::time::sleep(self.pause).await;
        self.pause = (self.pause * 2).min(RETRY_PAUSE_MAX);
    }
}
