//! Carries out effects of transactions in groups that this node does not host, through a node that does.
//!
//! Requests to a host share one byte stream, on which there are few more than transactions in progress; `docs/format/peer.md` has its messages.
//!
//! # Invariants
//! - `Hosts` decides which host is asked: nothing is sent to a second host that the first one may have carried out.
//! - A host carries out only what concerns its own groups, so no request travels further.

use super::Transactions;
use super::effects::begin;
use crate::limits::{GROUP_MESSAGE_BYTES_MAX, GROUP_REQUESTS_IN_PROGRESS_MAX};
use crate::shared_status::SharedStatus;
use bytes::{Bytes, BytesMut};
use std::collections::BTreeMap;
use std::pin::Pin;
use std::sync::atomic::{AtomicU64, Ordering};
use std::sync::{Arc, Mutex, MutexGuard, PoisonError};
use std::{fmt, io};
use synod_access::{InboundStream, Opening, Stream};
use synod_consensus::{GroupId, StoreId};
use synod_transaction::{Hosts, Lost, Request, Response, Sent};
use tokio::io::{AsyncRead, AsyncReadExt, AsyncWrite, AsyncWriteExt};
use tokio::sync::{Semaphore, mpsc, oneshot};
use tracing::debug;

/// Finds and reaches the nodes that host a group. The node implements it, since it knows the members.
pub trait GroupLocator: fmt::Debug + Send + Sync + 'static {
    /// The members that host `group` according to group 0 in `status`, those with a connection first.
    fn hosts_of(&self, group: GroupId, status: &SharedStatus) -> Vec<StoreId>;

    /// Opens a byte stream to [`Transactions::answer_other_nodes`] on `host`.
    fn connect(&self, host: StoreId) -> Opening;

    /// Completes once `host` cannot be reached. One that is paused or cut off closes no stream.
    fn lost(&self, host: StoreId) -> Pin<Box<dyn Future<Output = ()> + Send>>;
}

/// The connections to hosts of other groups.
#[derive(Debug, Default)]
pub(super) struct Remotes(Mutex<BTreeMap<StoreId, Arc<Remote>>>);

/// The connection to one host.
#[derive(Debug)]
struct Remote {
    requests: mpsc::UnboundedSender<(u64, Bytes)>,
    last: AtomicU64,
    waiting: Arc<Waiting>,
}

/// The requests that wait for responses. Closed, and emptied, when the connection ends.
#[derive(Debug, Default)]
struct Waiting(Mutex<Option<BTreeMap<u64, oneshot::Sender<Bytes>>>>);

impl Waiting {
    fn open() -> Self {
        Self(Mutex::new(Some(BTreeMap::new())))
    }

    fn lock(&self) -> MutexGuard<'_, Option<BTreeMap<u64, oneshot::Sender<Bytes>>>> {
        self.0.lock().unwrap_or_else(PoisonError::into_inner)
    }

    /// Returns whether the connection is still there.
    fn add(&self, id: u64, answer: oneshot::Sender<Bytes>) -> bool {
        self.lock().as_mut().map(|waiting| waiting.insert(id, answer)).is_some()
    }

    fn answer(&self, id: u64, answer: Bytes) {
        let waiting = self.lock().as_mut().and_then(|waiting| waiting.remove(&id));
        // The caller may have given up.
        waiting.into_iter().for_each(|waiting| drop(waiting.send(answer.clone())));
    }
}

impl Remote {
    fn over(stream: Stream, lost: impl Future<Output = ()> + Send + 'static) -> Self {
        let (read_half, write_half) = stream.into_split();
        let (requests, to_send) = mpsc::unbounded_channel();
        let waiting = Arc::new(Waiting::open());
        let answers = Arc::clone(&waiting);
        tokio::spawn(async move {
            let ended = tokio::select! {
                ended = write_all(write_half, to_send) => ended,
                ended = read_all(read_half, |id, answer| answers.answer(id, answer)) => ended,
                () = lost => Err(io::ErrorKind::NotConnected.into()),
            };
            debug!("the connection to the host of a group ended: {ended:?}");
            // Ends every request that is still in it.
            *answers.lock() = None;
        });
        Self { requests, last: AtomicU64::new(0), waiting }
    }

    /// Sends a request; `None` if the connection had ended before.
    fn ask(&self, request: Bytes) -> Option<oneshot::Receiver<Bytes>> {
        let (sender, receiver) = oneshot::channel();
        let id = self.last.fetch_add(1, Ordering::Relaxed);
        self.waiting.add(id, sender).then(|| {
            // Without a receiver, the connection ends, and so does the request.
            let _ = self.requests.send((id, request));
            receiver
        })
    }
}

async fn write_all(
    mut to: impl AsyncWrite + Unpin,
    mut messages: mpsc::UnboundedReceiver<(u64, Bytes)>,
) -> io::Result<()> {
    while let Some((id, body)) = messages.recv().await {
        let mut message = BytesMut::with_capacity(12 + body.len());
        let length = u32::try_from(body.len()).map_err(io::Error::other)?;
        message.extend_from_slice(&length.to_le_bytes());
        message.extend_from_slice(&id.to_le_bytes());
        message.extend_from_slice(&body);
        to.write_all(&message).await?;
        to.flush().await?;
    }
    Ok(())
}

async fn read_message(from: &mut (impl AsyncRead + Unpin)) -> io::Result<(u64, Bytes)> {
    let length = usize::try_from(from.read_u32_le().await?).unwrap_or(usize::MAX);
    if length > GROUP_MESSAGE_BYTES_MAX {
        return Err(io::Error::other("a message between nodes is too long"));
    }
    let id = from.read_u64_le().await?;
    let mut body = vec![0; length];
    from.read_exact(&mut body).await?;
    Ok((id, body.into()))
}

async fn read_all(mut from: impl AsyncRead + Unpin, take: impl Fn(u64, Bytes)) -> io::Result<()> {
    loop {
        let (id, body) = read_message(&mut from).await?;
        take(id, body);
    }
}

impl Transactions {
    /// Has a request carried out by one of these hosts of its group.
    pub(super) async fn ask_hosts(
        &self,
        hosts: Vec<StoreId>,
        group: GroupId,
        request: &Request,
    ) -> Response {
        let request = request.encode(group);
        let mut hosts = Hosts::new(hosts);
        let (mut next, mut sent) = (hosts.first(), Sent::CertainlyNot);
        while let Some(host) = next {
            sent = match self.remote(host).await.and_then(|remote| remote.ask(request.clone())) {
                None => Sent::CertainlyNot,
                Some(response) => match response.await.map(Response::decode) {
                    // Another host may know a leader.
                    Ok(Ok(Response::Lost(Lost::Refused))) => Sent::CertainlyNot,
                    Ok(Ok(response)) => return response,
                    Ok(Err(_)) | Err(_) => Sent::Perhaps,
                },
            };
            next = hosts.after(sent);
        }
        Response::Lost(if sent == Sent::Perhaps { Lost::Unknown } else { Lost::Refused })
    }

    /// The connection to a host; `None` if there is none, and none can be opened.
    async fn remote(&self, host: StoreId) -> Option<Arc<Remote>> {
        let known = {
            let remotes = &self.shared.remotes.0;
            remotes.lock().unwrap_or_else(PoisonError::into_inner).get(&host).cloned()
        };
        if let Some(known) = known.filter(|remote| remote.waiting.lock().is_some()) {
            return Some(known);
        }
        let stream = self.shared.locator.connect(host).await.ok()?;
        let remote = Arc::new(Remote::over(stream, self.shared.locator.lost(host)));
        let remotes = &self.shared.remotes.0;
        let mut remotes = remotes.lock().unwrap_or_else(PoisonError::into_inner);
        remotes.insert(host, Arc::clone(&remote));
        Some(remote)
    }

    /// Carries out what other nodes ask of this one's groups. `streams` yields the connections that their
    /// [`GroupLocator`]s open. Runs as long as the node.
    pub async fn answer_other_nodes(self, mut streams: mpsc::Receiver<(StoreId, InboundStream)>) {
        while let Some((_, stream)) = streams.recv().await {
            tokio::spawn(self.clone().answer_one(stream));
        }
    }

    async fn answer_one(self, stream: InboundStream) {
        let (mut read_half, write_half) = tokio::io::split(stream);
        let (answers, to_send) = mpsc::unbounded_channel();
        let writing = tokio::spawn(write_all(write_half, to_send));
        let in_progress = Arc::new(Semaphore::new(GROUP_REQUESTS_IN_PROGRESS_MAX));
        while let Ok((id, request)) = read_message(&mut read_half).await {
            // The other node waits while there are too many.
            let permit =
                Arc::clone(&in_progress).acquire_owned().await.expect("it is never closed");
            let Ok((group, request)) = Request::decode(request) else { break };
            let (answering, answers) = (begin(self.host(), group, request), answers.clone());
            tokio::spawn(async move {
                let _permit = permit;
                let answer = answering.await;
                // The request may have been given up.
                let _ = answers.send((id, answer.encode()));
            });
        }
        drop(answers);
        let _ = writing.await;
    }
}
