//! A session with a ZooKeeper that many clients share. Their requests follow each other without waiting.

use super::failure::Failure;
use bytes::{Bytes, BytesMut};
use parking_lot::{Mutex, MutexGuard};
use std::collections::VecDeque;
use std::future::Future;
use std::io;
use std::sync::Arc;
use synod_zookeeper_rules::wire::{
    ConnectRequest, ConnectResponse, ErrorCode, Field, Request, RequestHead, ResponseHead, frame,
    read_all,
};
use tokio::io::{AsyncRead, AsyncReadExt, AsyncWrite, AsyncWriteExt, BufReader};
use tokio::sync::{Notify, oneshot};

/// The longest that a server allows by default. The requests of a load keep the session alive.
const SESSION_TIMEOUT_MS: i32 = 40_000;
/// How much is read at a time.
const READ_BYTES: usize = 64 << 10;

/// What a request returns: its fields, or a code.
type Answer = Result<Bytes, i32>;

/// See the module's documentation. Clones share the session.
#[derive(Clone)]
pub(crate) struct ZookeeperChannel(Arc<Shared>);

#[derive(Default)]
struct Shared {
    state: Mutex<State>,
    /// There is something to send.
    ready: Notify,
}

#[derive(Default)]
struct State {
    outgoing: BytesMut,
    waiting: VecDeque<oneshot::Sender<Answer>>,
    last_xid: i32,
    /// Events that arrived.
    events: u64,
    is_broken: bool,
}

impl ZookeeperChannel {
    /// Begins a session. The returned future drives it and ends with it.
    pub(super) async fn open<S>(
        mut socket: S,
    ) -> io::Result<(Self, impl Future<Output = io::Result<()>>)>
    where
        S: AsyncRead + AsyncWrite + Send + Unpin + 'static,
    {
        let hello = ConnectRequest {
            timeout_ms: SESSION_TIMEOUT_MS,
            password: Some(Bytes::from_static(&[0; 16])),
            read_only: Some(false),
            ..ConnectRequest::default()
        };
        socket.write_all(&frame(|out| hello.write(out))).await?;
        socket.flush().await?;
        let greeting: ConnectResponse = read_all(&read_frame(&mut socket).await?)
            .map_err(|_| io::Error::other("it does not speak ZooKeeper's protocol"))?;
        if greeting.session == 0 {
            return Err(io::Error::other("it gives no session"));
        }
        let shared = Arc::new(Shared::default());
        let driven = Arc::clone(&shared);
        let driver = async move {
            let (input, output) = tokio::io::split(socket);
            let ended = tokio::select! {
                ended = driven.send_all(output) => ended,
                ended = driven.read_all(BufReader::with_capacity(READ_BYTES, input)) => ended,
            };
            let mut state = driven.lock();
            state.is_broken = true;
            state.waiting.clear();
            ended
        };
        Ok((Self(shared), driver))
    }

    /// Sends a request, and returns the fields of its answer.
    pub(crate) async fn call(&self, request: &Request) -> Result<Bytes, Failure> {
        let answer = self.ask(request).await?;
        answer.map_err(|code| {
            let name = ErrorCode::of(code).map_or_else(|| code.to_string(), |it| format!("{it:?}"));
            Failure::Refused(name)
        })
    }

    /// As [`ZookeeperChannel::call`], with the number of an error.
    pub(crate) async fn ask(&self, request: &Request) -> Result<Answer, Failure> {
        let (sender, receiver) = oneshot::channel();
        {
            let mut state = self.0.lock();
            if state.is_broken {
                return Err(Failure::Broken("the session has ended".into()));
            }
            state.last_xid = state.last_xid.wrapping_add(1) & i32::MAX;
            let head = RequestHead { xid: state.last_xid, operation: request.operation().number() };
            let frame = frame(|out| {
                head.write(out);
                request.write(out);
            });
            state.outgoing.extend_from_slice(&frame);
            state.waiting.push_back(sender);
        }
        self.0.ready.notify_one();
        receiver.await.map_err(|_| Failure::Broken("the session has ended".into()))
    }

    /// How many events have arrived.
    pub(crate) fn events(&self) -> u64 {
        self.0.lock().events
    }
}

impl Shared {
    fn lock(&self) -> MutexGuard<'_, State> {
        self.state.lock()
    }

    async fn send_all(&self, mut output: impl AsyncWrite + Unpin) -> io::Result<()> {
        loop {
            let bytes = self.lock().outgoing.split();
            if bytes.is_empty() {
                self.ready.notified().await;
                continue;
            }
            output.write_all(&bytes).await?;
            output.flush().await?;
        }
    }

    async fn read_all(&self, mut input: impl AsyncRead + Unpin) -> io::Result<()> {
        loop {
            let mut fields = read_frame(&mut input).await?;
            let head = ResponseHead::read(&mut fields).map_err(io::Error::other)?;
            if head.xid == -1 {
                self.lock().events += 1;
                continue;
            }
            let answer = if head.error == 0 { Ok(fields) } else { Err(head.error) };
            let waiting = self.lock().waiting.pop_front();
            // A client that has given up takes no answer.
            waiting.map(|waiting| waiting.send(answer));
        }
    }
}

async fn read_frame(input: &mut (impl AsyncRead + Unpin)) -> io::Result<Bytes> {
    let length = input.read_u32().await? as usize;
    let mut frame = BytesMut::zeroed(length);
    input.read_exact(&mut frame).await?;
    Ok(frame.freeze())
}
