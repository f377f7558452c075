//! The way to one client.

use crate::connection::Peer;
use crate::meter::{ANSWER_BYTES_ACCEPTED, Meter};
use crate::user::{Login, User};
use bytes::{Bytes, BytesMut};
use parking_lot::{Mutex, MutexGuard};
use std::io;
use std::net::IpAddr;
use std::sync::Arc;
use std::sync::atomic::{AtomicU64, Ordering};
use std::time::Duration;
use synod_access::{Access, AuditedRequest, LIMIT_REACHED, MemberProblem};
use synod_frontend::usage::{Backlog, Lag, Unit, Usage, client_name};
use synod_memory::{Pool, Reservation, SMALL_BYTES_MAX};
use synod_mvcc::{LeaseId, TREE_PREFIX};
use synod_zookeeper_rules::wire::Operation;
use synod_zookeeper_rules::{Asked, Outlet, Responded};
use tokio::io::{AsyncWrite, AsyncWriteExt};
use tokio::sync::{Notify, mpsc};
use tokio::time::sleep;
use tracing::warn;

/// Once so much waits for a client that reads slowly, its requests wait, too: a few answers of the usual size.
const ANSWERS_BYTES_MAX: usize = 1 << 20;
/// How much may wait with the events, which do not wait. The client loses its connection then, and can connect again. More
/// than the largest answers that clients accept.
const WAITING_BYTES_MAX: usize = 32 << 20;
/// How long a client may take to read what waits for it once its connection ends.
const CLOSE_TIMEOUT: Duration = Duration::from_secs(5);

/// How long health shows that watches were refused. Their client soon reconnects, and asks for them again.
const REFUSAL_SHOWN_FOR: Duration = Duration::from_secs(10);

/// So much of a request's paths is in the audit log. A client that is refused could fill it with megabytes.
const AUDITED_CHARACTERS_MAX: usize = 512;

/// The frames for one client, in their order, and who the client is. Clones share it.
#[derive(Clone, Debug)]
pub(crate) struct Line(Arc<Shared>);

#[derive(Debug)]
struct Shared {
    /// `None` closes the connection.
    frames: mpsc::UnboundedSender<Option<Bytes>>,
    memory: Pool,
    /// Has the size of the frames that are not written yet.
    waiting: Mutex<Reservation>,
    watches: Mutex<Reservation>,
    written_bytes: AtomicU64,
    /// The client does not read what it gets.
    stuck: Notify,
    closing: Notify,
    woken: Notify,
    user: Mutex<User>,
    address: IpAddr,
    is_encrypted: bool,
    /// The longest response that the client is expected to accept.
    response_bytes_max: usize,
    meter: Meter,
}

/// What a [`Line`] has to send.
pub(crate) type Outgoing = mpsc::UnboundedReceiver<Option<Bytes>>;

impl Line {
    pub(crate) fn new(
        access: Access,
        peer: &Peer,
        request_bytes_max: usize,
        meter: Meter,
    ) -> (Self, Outgoing) {
        let (frames, outgoing) = mpsc::unbounded_channel();
        let memory = access.environment().memory.zookeeper_responses.clone();
        let shared = Shared {
            frames,
            waiting: Mutex::new(memory.charge(0)),
            memory,
            watches: Mutex::new(access.environment().memory.zookeeper_watches.charge(0)),
            written_bytes: AtomicU64::new(0),
            stuck: Notify::new(),
            closing: Notify::new(),
            woken: Notify::new(),
            user: Mutex::new(User::new(access)),
            address: peer.address.ip(),
            is_encrypted: peer.is_encrypted,
            // Servers and clients usually have the same `jute.maxbuffer`.
            response_bytes_max: request_bytes_max.max(ANSWER_BYTES_ACCEPTED),
            meter,
        };
        (Self(Arc::new(shared)), outgoing)
    }

    /// The cluster as the client may use it.
    pub(crate) fn access(&self) -> Access {
        self.user().access.clone()
    }

    pub(crate) fn meter(&self) -> &Meter {
        &self.0.meter
    }

    fn usage(&self) -> &Usage {
        self.0.meter.usage()
    }

    fn user(&self) -> MutexGuard<'_, User> {
        self.0.user.lock()
    }

    /// The client has tried to log in.
    pub(crate) fn note(&self, login: Login) {
        self.user().note(login);
    }

    /// Closes the connection if its client should log in again.
    pub(crate) fn close_if_outdated(&self) {
        if self.user().is_outdated() {
            self.close();
        }
    }

    /// The client's access, for a request whose refusal is logged.
    pub(crate) fn audited(&self, operation: Operation, resource: &str) -> Access {
        let name = format!("zookeeper/{operation:?}");
        let resource = resource.chars().take(AUDITED_CHARACTERS_MAX).collect();
        self.access().for_request(AuditedRequest::new(Some(self.0.address), name, resource))
    }

    /// Completes once the conversation was woken since the last call.
    pub(crate) async fn woken(&self) {
        self.0.woken.notified().await;
    }

    /// Writes frames until the connection is to be closed, or breaks.
    pub(crate) async fn write_all(&self, outgoing: Outgoing, socket: impl AsyncWrite + Unpin) {
        let _followed = self.usage().follow(Arc::clone(&self.0));
        tokio::select! {
            () = self.write_frames(outgoing, socket) => {}
            () = self.0.stuck.notified() => {}
            () = async {
                self.0.closing.notified().await;
                sleep(CLOSE_TIMEOUT).await;
            } => {}
        }
    }

    async fn write_frames(&self, mut outgoing: Outgoing, mut socket: impl AsyncWrite + Unpin) {
        /// Frames that wait together are written together, up to this.
        const WRITE_BYTES: usize = 64 << 10;

        let mut buffer = BytesMut::new();
        let mut is_open = true;
        while is_open {
            let mut next = outgoing.recv().await;
            while let Some(frame) = next {
                let Some(frame) = frame else {
                    is_open = false;
                    break;
                };
                buffer.extend_from_slice(&frame);
                next = if buffer.len() < WRITE_BYTES { outgoing.try_recv().ok() } else { None };
            }
            if self.write(&mut socket, &buffer).await.is_err() {
                return;
            }
            self.0.written_bytes.fetch_add(buffer.len() as u64, Ordering::Relaxed);
            let waited = {
                let mut waiting = self.0.waiting();
                let waited = waiting.bytes();
                waiting.resize(waited - buffer.len());
                waited
            };
            if (waited - buffer.len()..waited).contains(&ANSWERS_BYTES_MAX) {
                self.wake();
            }
            buffer.clear();
            if buffer.capacity() > 2 * WRITE_BYTES {
                buffer = BytesMut::new();
            }
        }
        let _ = socket.shutdown().await;
    }

    /// Fails if the client stops reading while others lack memory.
    async fn write(&self, socket: &mut (impl AsyncWrite + Unpin), bytes: &[u8]) -> io::Result<()> {
        for piece in bytes.chunks(SMALL_BYTES_MAX) {
            tokio::select! {
                biased;
                written = socket.write_all(piece) => written?,
                () = self.0.memory.stalled() => return Err(io::ErrorKind::TimedOut.into()),
            }
        }
        socket.flush().await
    }
}

impl Shared {
    fn waiting(&self) -> MutexGuard<'_, Reservation> {
        self.waiting.lock()
    }

    fn client(&self) -> String {
        let user = self.user.lock();
        client_name(Some(self.address), user.access.user())
    }
}

impl Backlog for Shared {
    fn lag(&self) -> Option<Lag> {
        let waiting = self.waiting().bytes() as u64;
        let sent = self.written_bytes.load(Ordering::Relaxed);
        (waiting > 0).then(|| Lag {
            client: self.client(),
            prefix: Vec::new(),
            unit: Unit::Bytes,
            sent,
            newest: sent + waiting,
        })
    }
}

impl Outlet for Line {
    fn send(&self, frame: Bytes) {
        if frame.len() > self.0.response_bytes_max {
            warn!(
                bytes = frame.len(),
                "an answer is longer than ZooKeeper's clients accept by default: keep fewer children below one znode, \
                 or raise `jute.maxbuffer` of the clients"
            );
        }
        let mut waiting = self.0.waiting();
        let (before, after) = (waiting.bytes(), waiting.bytes() + frame.len());
        if frame.len() > SMALL_BYTES_MAX && !waiting.try_resize(after) {
            // A lost connection is the one error after which ZooKeeper's clients try again.
            warn!(client = %self.0.address, "a client of ZooKeeper is disconnected, because other responses use the memory for them: raise --memory-bytes");
            return self.close();
        }
        waiting.resize(after);
        if before > WAITING_BYTES_MAX {
            self.0.stuck.notify_one();
        }
        // Without a receiver, the connection has ended.
        let _ = self.0.frames.send(Some(frame));
    }

    fn close(&self) {
        let _ = self.0.frames.send(None);
        self.0.closing.notify_one();
    }

    fn is_full(&self) -> bool {
        self.0.waiting().bytes() > ANSWERS_BYTES_MAX
    }

    fn wake(&self) {
        self.0.woken.notify_one();
    }

    fn may_read(&self, path: &str) -> bool {
        let may_read = self.user().access.may_read(&[TREE_PREFIX, path.as_bytes()]);
        if !may_read {
            // Otherwise the client would miss an event without knowing.
            self.close_if_outdated();
        }
        may_read
    }

    fn refused(&self, operation: Operation, resource: &str) {
        self.audited(operation, resource).refuse();
        self.close_if_outdated();
    }

    fn ended(&self, request: Asked, session: Option<LeaseId>, response: Option<Responded<'_>>) {
        self.0.meter.count((request, session), response, &self.user().access);
    }

    /// ZooKeeper's protocol has no error for a watch that cannot be kept.
    fn watching(&self, paths: usize, bytes: usize) {
        self.0.meter.set_watches(paths);
        let mut reservation = self.0.watches.lock();
        if !reservation.try_keep(bytes) {
            let text = format!(
                "It has no memory for the watches of {paths} znodes, and has closed their client's connection."
            );
            let problem = MemberProblem {
                kind: LIMIT_REACHED,
                subject: "zookeeper watches".to_owned(),
                is_critical: true,
                text,
                remedy: "Use recursive watches, or raise --memory-bytes.",
            };
            self.user().access.environment().problems.raise_for(problem, REFUSAL_SHOWN_FOR);
            self.close();
        }
    }

    fn listed(&self, path: &[u8], children: u64, bytes: usize) {
        if self.usage().is_recorded() {
            let prefix = [TREE_PREFIX, path].concat();
            self.usage().range_read(&self.0.client(), &prefix, children, bytes as u64);
        }
    }

    fn compared(&self, path: &[u8], has_succeeded: bool) {
        if self.usage().is_recorded() {
            self.usage().conditional_write(&[TREE_PREFIX, path].concat(), has_succeeded);
        }
    }

    fn is_encrypted(&self) -> bool {
        self.0.is_encrypted
    }
}
