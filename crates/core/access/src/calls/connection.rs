//! The caller's end of one stream.

use super::Boxed;
use super::framing::{Framing, write_all};
use crate::Stream;
use parking_lot::Mutex;
use std::collections::BTreeMap;
use std::io;
use std::sync::Arc;
use std::time::Duration;
use tokio::io::{AsyncRead, BufReader};
use tokio::runtime::Handle;
use tokio::sync::{mpsc, oneshot};
use tokio::task::AbortHandle;
use tokio::time::Instant;
use tracing::debug;

/// The calls on one stream whose callers wait for a response. With more, the other member is stuck.
pub(super) const WAITING_MAX: usize = 16 << 10;

/// A stream is replaced if no caller has got a response for this long after one gave up. The other member may be busy with requests
/// whose callers have given up, and a stream of protocol version 5 has no keepalives.
pub(super) const UNRESPONSIVE_MAX: Duration = Duration::from_secs(20);

/// Dropping it closes the stream, and ends its calls.
pub(super) struct Connection<Message> {
    state: Arc<Mutex<OpenCalls<Message>>>,
    /// The ids of the requests to write. The requests themselves stay in `state`, so that a caller that gives up frees its memory.
    queue: mpsc::UnboundedSender<u64>,
    task: AbortHandle,
}

struct OpenCalls<Message> {
    waiting: BTreeMap<u64, Waiting<Message>>,
    next_id: u64,
    /// When a caller first gave up after the latest one that got its response.
    unresponsive_since: Option<Instant>,
    has_ended: bool,
}

struct Waiting<Message> {
    /// `None` once it is being written.
    request: Option<Message>,
    response: oneshot::Sender<Message>,
}

/// A call that has begun. Dropping it gives the call up.
pub(super) struct Call<Message> {
    state: Arc<Mutex<OpenCalls<Message>>>,
    id: u64,
    response: oneshot::Receiver<Message>,
    is_answered: bool,
}

impl<Message: Send + 'static> Connection<Message> {
    /// The stream runs on `runtime` until it fails or `lost` completes.
    pub(super) fn over(
        stream: Stream,
        lost: Boxed<()>,
        framing: impl Framing<Message = Message>,
        runtime: &Handle,
    ) -> Self {
        let state = Arc::new(Mutex::new(OpenCalls {
            waiting: BTreeMap::new(),
            next_id: 0,
            unresponsive_since: None,
            has_ended: false,
        }));
        let (queue, queued) = mpsc::unbounded_channel();
        let shared = Arc::clone(&state);
        let task = runtime.spawn(async move {
            let ended = tokio::select! {
                ended = exchange(stream, &framing, queued, &shared) => ended,
                () = lost => Err(io::ErrorKind::NotConnected.into()),
            };
            debug!("the stream to another member's service has ended: {ended:?}");
            shared.lock().end();
        });
        Self { state, queue, task: task.abort_handle() }
    }

    pub(super) fn is_usable(&self) -> bool {
        let state = self.state.lock();
        let is_unresponsive =
            state.unresponsive_since.is_some_and(|since| since.elapsed() > UNRESPONSIVE_MAX);
        !state.has_ended && !is_unresponsive && !self.queue.is_closed()
    }

    /// Queues a request. After an error, the other member certainly does not receive it.
    pub(super) fn begin(&self, request: Message) -> io::Result<Call<Message>> {
        let mut state = self.state.lock();
        if state.waiting.len() >= WAITING_MAX {
            return Err(io::ErrorKind::ResourceBusy.into());
        }
        let id = state.next_id;
        if state.has_ended || self.queue.send(id).is_err() {
            return Err(io::ErrorKind::NotConnected.into());
        }
        state.next_id += 1;
        let (sender, response) = oneshot::channel();
        state.waiting.insert(id, Waiting { request: Some(request), response: sender });
        Ok(Call { state: Arc::clone(&self.state), id, response, is_answered: false })
    }
}

impl<Message> Drop for Connection<Message> {
    fn drop(&mut self) {
        self.task.abort();
        self.state.lock().end();
    }
}

impl<Message> OpenCalls<Message> {
    fn end(&mut self) {
        self.has_ended = true;
        self.waiting.clear();
    }

    fn deliver(&mut self, id: u64, response: Message) {
        if let Some(waiting) = self.waiting.remove(&id) {
            self.unresponsive_since = None;
            // The caller may be giving up at this moment.
            _ = waiting.response.send(response);
        }
    }
}

impl<Message> Call<Message> {
    /// `None` if the stream ends first.
    pub(super) async fn response(mut self) -> Option<Message> {
        let response = (&mut self.response).await.ok();
        self.is_answered = response.is_some();
        response
    }
}

impl<Message> Drop for Call<Message> {
    fn drop(&mut self) {
        if self.is_answered {
            return;
        }
        let mut state = self.state.lock();
        if state.waiting.remove(&self.id).is_some() {
            state.unresponsive_since.get_or_insert_with(Instant::now);
        }
    }
}

async fn exchange<F: Framing>(
    mut stream: Stream,
    framing: &F,
    queued: mpsc::UnboundedReceiver<u64>,
    state: &Mutex<OpenCalls<F::Message>>,
) -> io::Result<()> {
    // Without it, the stream only costs more CPU time.
    _ = stream.move_to_current_runtime();
    let (read_half, write_half) = stream.into_split();
    let take_request = |id| {
        let request = state.lock().waiting.get_mut(&id)?.request.take();
        Some((id, request.expect("a request is queued once")))
    };
    tokio::select! {
        ended = write_all(framing, write_half, queued, take_request) => ended,
        ended = read_responses(framing, read_half, state) => ended,
    }
}

async fn read_responses<F: Framing>(
    framing: &F,
    from: impl AsyncRead + Unpin + Send,
    state: &Mutex<OpenCalls<F::Message>>,
) -> io::Result<()> {
    let mut from = BufReader::new(from);
    loop {
        let (id, response) = framing.read(&mut from).await?;
        state.lock().deliver(id, response);
    }
}
