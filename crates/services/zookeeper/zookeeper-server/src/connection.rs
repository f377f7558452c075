//! One connection: does what its conversation asks for.

use crate::line::Line;
use crate::meter::Wait;
use crate::node::{Node, go_on_after, pause_after, unreadable};
use crate::server::{FIRST_FRAME_TIMEOUT, Shared};
use crate::throttling::RequestQueue;
use crate::user::Login;
use bytes::{Bytes, BytesMut};
use std::io;
use std::net::{IpAddr, SocketAddr};
use std::pin::pin;
use std::sync::Arc;
use std::time::{Duration, Instant};
use synod_access::{Credentials, Failure, Refused, draw};
use synod_auth::Denied;
use synod_frontend::accounting::Cause;
use synod_memory::{Pool, Reservation};
use synod_metrics::stages::{Stages, measure};
use synod_tls::ReadHalf;
use synod_znodes::Identity;
use synod_zookeeper_rules::wire::{ErrorCode, Operation};
use synod_zookeeper_rules::{Answer, By, ConnectionId, Conversation, Outlet, Step};
use tokio::io::{AsyncRead, AsyncReadExt, AsyncWrite, BufReader};
use tokio::sync::{OwnedSemaphorePermit, Semaphore, mpsc};
use tokio::time::{sleep, timeout};
use tracing::{debug, warn};

/// The longest frame that opens a session. It has 45 bytes; some clients send longer passwords.
const FIRST_FRAME_BYTES_MAX: usize = 4 << 10;
/// How long a new client waits for its node to serve. Some clients connect again without a pause.
const REFUSAL_DELAY: Duration = Duration::from_millis(100);
/// How much is read from a connection while its earlier requests wait: more than clients send without an answer. The rest
/// waits in the socket.
const READ_AHEAD_BYTES: u32 = 2 << 20;
/// How much is read from a socket at a time.
const READ_BYTES: usize = 16 << 10;

/// A frame, and its parts of [`READ_AHEAD_BYTES`] and of the node's memory.
pub(crate) type Frame = (Bytes, (OwnedSemaphorePermit, Reservation));

/// The other end of a connection.
#[derive(Debug)]
pub(crate) struct Peer {
    pub(crate) address: SocketAddr,
    /// The address for ACLs, which is never that of a proxy.
    pub(crate) known_address: Option<IpAddr>,
    pub(crate) is_encrypted: bool,
    pub(crate) certified_name: Option<Arc<str>>,
    pub(crate) certified_subject: Option<String>,
}

/// Serves a client until the end of its connection. `head` is the length of its first frame.
pub(crate) async fn serve(
    shared: &Shared,
    peer: Peer,
    head: [u8; 4],
    (mut input, output): (ReadHalf, impl AsyncWrite + Send + Unpin + 'static),
) -> io::Result<()> {
    let first = read_frame(&mut input, head, FIRST_FRAME_BYTES_MAX);
    let first = timeout(FIRST_FRAME_TIMEOUT, first).await??;
    if shared.serving().is_none() {
        sleep(REFUSAL_DELAY).await;
    }
    // The client tries the next node.
    let Some(node) = shared.serving() else { return Ok(()) };
    let mut identities = Vec::from_iter(peer.known_address.map(Identity::Address));
    identities.extend(peer.certified_subject.clone().map(Identity::Certificate));
    let drawn = (draw().map_err(io::Error::other)?, draw().map_err(io::Error::other)?);
    let drawn = ((i64::from_be_bytes(drawn.0) & i64::MAX).max(1), drawn.1);
    let credentials = Credentials { token: None, certificate: peer.certified_name.as_ref() };
    let access = node.access_control.admit(node.context.clone(), credentials);
    let options_changed = node.options.changed();
    let options = Arc::new(node.options.get());
    let bytes_max = options.request_bytes_max;
    let meter = node.counters.connect(peer.address.ip());
    let (line, outgoing) = Line::new(access, &peer, bytes_max, meter);
    let peer = peer.address;
    let id = node.hub().connect(line.clone(), peer);
    node.connected.notify_one();
    let conversation = Conversation::new(id, options, identities, drawn);

    let (sender, frames) = mpsc::unbounded_channel();
    let closing = shared.closing.clone().signal();
    let memory = node.access.environment().memory.zookeeper_requests.clone();
    let (of_reader, access_control) = (line.clone(), node.access_control.clone());
    let reading = tokio::spawn(async move {
        let space = Arc::new(Semaphore::new(READ_AHEAD_BYTES as usize));
        let (queue, waiting) = RequestQueue::new(&access_control, &of_reader, &space, sender);
        tokio::select! {
            biased;
            () = queue.release_in_turn(waiting) => return,
            () = read_frames(&mut input, first, (&queue, &space), &memory, (&of_reader, peer, bytes_max)) => return,
            () = closing => {}
            () = options_changed => {}
        }
        // The conversation ends with its queue.
        drop(queue);
        // Closing a socket with unread bytes resets it, and the client could lose responses.
        _ = tokio::io::copy(&mut input, &mut tokio::io::sink()).await;
    });
    let writing = line.clone();
    let mut writing = tokio::spawn(async move { writing.write_all(outgoing, output).await });
    let connection = Connection {
        node: Arc::clone(node),
        id,
        line: line.clone(),
        peer,
        conversation,
        frames,
        has_warned: false,
    };
    tokio::select! {
        ended = connection.run() => {
            if let Err(failure) = ended {
                debug!("a client loses its connection: {failure}");
            }
        }
        _ = &mut writing => {}
    }
    reading.abort();
    // What was answered still goes out.
    line.close();
    while let Err(failure) = node.with_hub(|hub, reader| hub.disconnect(id, reader)).await {
        go_on_after(failure).await.map_err(io::Error::other)?;
    }
    if !writing.is_finished() {
        let _ = writing.await;
    }
    Ok(())
}

/// Makes sure that there is a tree.
async fn found_tree(node: &Node) -> Result<(), Failure> {
    loop {
        match node.access.found_tree(node.unix_ms()).await {
            Ok(Ok(())) => return Ok(()),
            Ok(Err(reason)) => {
                warn!("a client of ZooKeeper is refused: {reason}");
                return Err(Failure::Fatal(reason.to_string()));
            }
            Err(failure) => pause_after(failure).await?,
        }
    }
}

/// Reads a frame whose length was read.
async fn read_frame(
    input: &mut (impl AsyncRead + Unpin),
    head: [u8; 4],
    bytes_max: usize,
) -> io::Result<Bytes> {
    let length = u32::from_be_bytes(head) as usize;
    if length > bytes_max {
        let text = format!("a request of {length} bytes is longer than the limit of {bytes_max}");
        return Err(io::Error::new(io::ErrorKind::FileTooLarge, text));
    }
    let mut frame = BytesMut::zeroed(length);
    input.read_exact(&mut frame).await?;
    Ok(frame.freeze())
}

/// Reads frames until the connection ends.
async fn read_frames(
    input: &mut ReadHalf,
    first: Bytes,
    (queue, space): (&RequestQueue<'_>, &Arc<Semaphore>),
    memory: &Pool,
    (line, peer, bytes_max): (&Line, SocketAddr, usize),
) {
    let mut input = BufReader::with_capacity(READ_BYTES, input);
    let (mut frame, mut reserved) = (first, memory.charge(0));
    loop {
        // An empty frame takes room, too.
        let bytes = u32::try_from(frame.len()).unwrap_or(u32::MAX).clamp(1, READ_AHEAD_BYTES);
        let Ok(permit) = Arc::clone(space).acquire_many_owned(bytes).await else { return };
        if !queue.push((frame, (permit, reserved))) {
            return;
        }
        let mut head = [0; 4];
        if input.read_exact(&mut head).await.is_err() {
            return;
        }
        reserved = memory.reserve(bytes_max.min(u32::from_be_bytes(head) as usize)).await;
        frame = match read_frame(&mut input, head, bytes_max).await {
            Ok(frame) => frame,
            // The client only notices that it has lost its connection.
            Err(error) if error.kind() == io::ErrorKind::FileTooLarge => {
                line.meter().refuse(
                    "",
                    Cause::TooLarge.named("a request above --zookeeper-max-request-bytes"),
                );
                return warn!(%peer, "a client of ZooKeeper is disconnected: {error}; raise --zookeeper-max-request-bytes");
            }
            Err(error) => return debug!("a client loses its connection: {error}"),
        };
    }
}

struct Connection {
    node: Arc<Node>,
    id: ConnectionId,
    line: Line,
    peer: SocketAddr,
    conversation: Conversation,
    frames: mpsc::UnboundedReceiver<Frame>,
    /// Whether the log says that there is no space for the client's writes.
    has_warned: bool,
}

impl Drop for Connection {
    fn drop(&mut self) {
        self.conversation.abandon(&self.node.hub);
    }
}

impl Connection {
    async fn run(mut self) -> Result<(), Failure> {
        found_tree(&self.node).await?;
        // Whether a copy of the command may take effect, or has.
        let mut may_be_applied = false;
        loop {
            self.receive_waiting();
            let reader = self.node.begin(self.id).await?;
            let Self { node, conversation, .. } = &mut self;
            let step = conversation.advance(&node.hub, &reader, node.moment());
            drop(reader);
            let step = step.map_err(unreadable)?;
            let found = match step {
                Step::Listen => match self.frames.recv().await {
                    Some((frame, _)) => {
                        let now = self.node.now();
                        self.node.hub().heard(self.id, 1, now);
                        self.conversation.receive(now, frame);
                        continue;
                    }
                    None => return Ok(()),
                },
                // A client that has gone must not take its session back from a newer connection.
                Step::Propose(_) if self.has_gone() && !self.conversation.has_session() => {
                    return Ok(());
                }
                Step::Propose(by) => self.propose(by).await,
                Step::Confirm => {
                    let confirmed = self.measure(self.node.access.linearize()).await;
                    confirmed.map(|()| Answer::Confirmed)
                }
                Step::Wait | Step::Renew => {
                    let Node { waiting_pings, waiting_requests, .. } = &*self.node;
                    if step == Step::Renew { waiting_requests } else { waiting_pings }.notify_one();
                    self.line.woken().await;
                    continue;
                }
                Step::LogIn => self.log_in().await,
                Step::End => return Ok(()),
            };
            match found {
                // The client must not hear that nothing happened.
                Ok(Answer::Refused(_)) if may_be_applied => return Ok(()),
                Ok(found) => {
                    may_be_applied = false;
                    self.receive_waiting();
                    let reader = self.node.begin(self.id).await?;
                    let Self { node, conversation, .. } = &mut self;
                    let taken = conversation.answered(&node.hub, &reader, node.moment(), found);
                    taken.map_err(unreadable)?;
                    *self.line.meter().wait() = None;
                }
                Err(_) if self.has_gone() => return Ok(()),
                Err(failure) => {
                    may_be_applied |= matches!(failure, Failure::Unknown(_));
                    pause_after(failure).await?;
                }
            }
        }
    }

    /// Waits for the cluster, and notes where the time goes for the requests that end next.
    async fn measure<T>(&self, work: impl Future<Output = T>) -> T {
        let earlier = *self.line.meter().wait();
        let mut wait =
            earlier.unwrap_or_else(|| Wait { since: Instant::now(), stages: Stages::ZERO });
        let output = measure(&mut wait.stages, pin!(work)).await;
        *self.line.meter().wait() = Some(wait);
        output
    }

    /// Whether the client has closed the connection, and everything that it sent is here.
    fn has_gone(&self) -> bool {
        self.frames.is_closed() && self.frames.is_empty()
    }

    fn receive_waiting(&mut self) {
        let (now, mut count) = (self.node.now(), 0);
        while !self.conversation.is_full()
            && let Ok((frame, _)) = self.frames.try_recv()
        {
            self.conversation.receive(now, frame);
            count += 1;
        }
        if count > 0 {
            self.node.hub().heard(self.id, count, now);
        }
    }

    async fn propose(&mut self, by: By) -> Result<Answer, Failure> {
        let Some(command) = self.conversation.command() else {
            return Err(Failure::Fatal("a conversation proposes nothing".into()));
        };
        let proposed = match by {
            By::Node => self.measure(self.node.access.propose(command)).await,
            By::Client => self.measure(self.line.access().propose(command)).await,
        };
        match proposed {
            Ok(applied) => Ok(Answer::Applied(applied)),
            Err(Failure::Refused(Refused::Denied(_))) => Ok(Answer::Refused(ErrorCode::NoAuth)),
            Err(Failure::Refused(Refused::DiskFull)) => {
                // ZooKeeper has no error that says so.
                if !std::mem::replace(&mut self.has_warned, true) {
                    warn!(peer = %self.peer, "a write is refused for lack of space: `synod cluster health` says what to do");
                }
                Ok(Answer::Refused(ErrorCode::SystemError))
            }
            Err(Failure::Refused(Refused::TooLarge | Refused::Corrupt)) => {
                Ok(Answer::Refused(ErrorCode::SystemError))
            }
            Err(failure) => Err(failure),
        }
    }

    /// Finds out whether the client is a user of the cluster. One who is not remains who it is.
    async fn log_in(&self) -> Result<Answer, Failure> {
        let Some((name, password)) = self.conversation.login() else { return Ok(Answer::LoggedIn) };
        let Node { access_control, context, .. } = &*self.node;
        let (from, version) = (Some(self.peer.ip()), self.node.access.accounts_version());
        let login = match access_control.log_in_as(context.clone(), name, password, from).await {
            Ok(access) => Login::Accepted(access),
            Err(Failure::Refused(Refused::Denied(Denied::NotEnabled))) => Login::Unverified,
            Err(Failure::Refused(Refused::Denied(reason))) => {
                self.line.audited(Operation::Auth, &format!("name={name}")).refuse_with(reason);
                self.node.hub().count_failed_login();
                self.line.meter().refuse("login", Cause::Login.named("wrong user or password"));
                Login::Refused(version)
            }
            Err(failure) => return Err(failure),
        };
        self.line.note(login);
        Ok(Answer::LoggedIn)
    }
}
