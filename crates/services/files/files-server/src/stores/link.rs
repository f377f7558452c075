//! One long-lived stream to another member's store, which concurrent requests share.

use super::frame::{Frame, invalid};
use super::{Request, Response};
use crate::limits::{SLOW_TIMEOUT, STORE_TIMEOUT, STREAM_REQUESTS_MAX};
use crate::shared::{Shared, lock};
use std::collections::HashMap;
use std::io;
use std::sync::atomic::{AtomicU64, Ordering};
use std::sync::{Arc, Mutex};
use synod_access::{Service, Stream};
use synod_consensus::StoreId;
use tokio::io::BufReader;
use tokio::runtime::Handle;
use tokio::sync::{Semaphore, mpsc, oneshot};
use tokio::time::{Instant, timeout};
use tracing::debug;

/// Connects when it is needed, and again after a failure.
#[derive(Default)]
pub(super) struct Link(tokio::sync::Mutex<Option<Arc<Connection>>>);

/// The requests that wait for their responses; `None` once the stream has ended.
type Waiting = Arc<Mutex<Option<HashMap<u64, oneshot::Sender<Response>>>>>;

struct Connection {
    /// Has room for one frame, so a member that does not read costs little memory.
    frames: mpsc::Sender<Frame>,
    waiting: Waiting,
    turns: Semaphore,
    next_id: AtomicU64,
    /// Since when requests were given up without any response in between.
    silent_since: Mutex<Option<Instant>>,
    task: tokio::task::AbortHandle,
}

impl Link {
    pub(super) async fn ask(
        &self,
        shared: &Shared,
        store: StoreId,
        request: &Request,
    ) -> Option<Response> {
        let connection = {
            let mut kept = self.0.lock().await;
            if let Some(dead) = kept.take_if(|it| !it.is_alive()) {
                dead.end();
            }
            if kept.is_none() {
                let opening = shared.stores.peers.open_stream(store, Service::CHUNKS);
                let stream = timeout(2 * SLOW_TIMEOUT, opening).await.ok()?.ok()?;
                *kept = Some(Arc::new(Connection::start(stream, &shared.runtime)));
            }
            Arc::clone(kept.as_ref()?)
        };
        connection.ask(request).await
    }
}

impl Connection {
    fn start(stream: Stream, runtime: &Handle) -> Self {
        let (frames, outgoing) = mpsc::channel(1);
        let waiting: Waiting = Arc::new(Mutex::new(Some(HashMap::new())));
        let task = runtime.spawn(exchange(stream, outgoing, Arc::clone(&waiting))).abort_handle();
        let turns = Semaphore::new(STREAM_REQUESTS_MAX);
        Self {
            frames,
            waiting,
            turns,
            next_id: AtomicU64::new(0),
            silent_since: Mutex::default(),
            task,
        }
    }

    /// A machine that lost its power closes no stream. Only its silence tells.
    fn is_alive(&self) -> bool {
        let is_silent =
            lock(&self.silent_since).is_some_and(|since| since.elapsed() > STORE_TIMEOUT);
        !is_silent && lock(&self.waiting).is_some()
    }

    fn end(&self) {
        self.task.abort();
        lock(&self.waiting).take();
    }

    async fn ask(&self, request: &Request) -> Option<Response> {
        let mut open = Open {
            connection: self,
            id: self.next_id.fetch_add(1, Ordering::Relaxed),
            is_answered: false,
        };
        let _turn = self.turns.acquire().await.ok()?;
        let (responded, response) = oneshot::channel();
        lock(&self.waiting).as_mut()?.insert(open.id, responded);
        self.frames.send(request.frame(open.id)).await.ok()?;
        let response = response.await.ok()?;
        open.is_answered = true;
        Some(response)
    }
}

impl Drop for Connection {
    fn drop(&mut self) {
        self.end();
    }
}

/// A request, which its caller may give up at any time.
struct Open<'a> {
    connection: &'a Connection,
    id: u64,
    is_answered: bool,
}

impl Drop for Open<'_> {
    fn drop(&mut self) {
        let mut silent_since = lock(&self.connection.silent_since);
        *silent_since = (!self.is_answered).then(|| silent_since.unwrap_or_else(Instant::now));
        if let Some(waiting) = lock(&self.connection.waiting).as_mut() {
            waiting.remove(&self.id);
        }
    }
}

async fn exchange(mut stream: Stream, mut outgoing: mpsc::Receiver<Frame>, waiting: Waiting) {
    // Without it, the stream only costs more CPU time.
    let _ = stream.move_to_current_runtime();
    let (reading, mut writing) = stream.into_split();
    let mut reading = BufReader::new(reading);
    let send = async {
        while let Some(frame) = outgoing.recv().await {
            frame.write(&mut writing).await?;
        }
        Ok(())
    };
    let receive = async {
        loop {
            let frame = Frame::begin(&mut reading).await?.finish(&mut reading).await?;
            let responded = lock(&waiting).as_mut().and_then(|it| it.remove(&frame.id));
            let response = Response::decode(frame).map_err(invalid)?;
            if let Some(responded) = responded {
                let _ = responded.send(response);
            }
        }
    };
    let ended: io::Result<()> = tokio::select! { ended = send => ended, ended = receive => ended };
    debug!("a stream to a store has ended: {ended:?}");
    lock(&waiting).take();
}
