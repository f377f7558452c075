//! Byte streams and gRPC connections to the engines of all nodes.
//!
//! A stream to this node itself stays within the process. All others go through [`Peers`]; the
//! engine has no other access to the network.

use std::collections::BTreeMap;
use std::io;
use std::pin::Pin;
use std::sync::Arc;
use std::task::{Context, Poll};

use hyper_util::rt::TokioIo;
use parking_lot::Mutex;
use synod_access::{Boxed, Peers, Service, Stream};
use synod_consensus::StoreId;
use tokio::io::{AsyncRead, AsyncWrite, DuplexStream, ReadBuf};
use tokio::runtime::Handle;
use tokio::sync::mpsc;
use tonic::transport::server::Connected;
use tonic::transport::{Endpoint, Uri};

use super::connect;
use crate::limits;

/// A byte stream between two engines.
#[derive(Debug)]
pub(crate) enum ByteStream {
    /// To or from another node.
    Remote(Stream),
    /// Within this process.
    Local(DuplexStream),
}

impl Connected for ByteStream {
    type ConnectInfo = ();

    fn connect_info(&self) -> Self::ConnectInfo {}
}

impl AsyncRead for ByteStream {
    fn poll_read(
        self: Pin<&mut Self>,
        context: &mut Context<'_>,
        buffer: &mut ReadBuf<'_>,
    ) -> Poll<io::Result<()>> {
        match self.get_mut() {
            Self::Remote(stream) => Pin::new(stream).poll_read(context, buffer),
            Self::Local(stream) => Pin::new(stream).poll_read(context, buffer),
        }
    }
}

impl AsyncWrite for ByteStream {
    fn poll_write(
        self: Pin<&mut Self>,
        context: &mut Context<'_>,
        bytes: &[u8],
    ) -> Poll<io::Result<usize>> {
        match self.get_mut() {
            Self::Remote(stream) => Pin::new(stream).poll_write(context, bytes),
            Self::Local(stream) => Pin::new(stream).poll_write(context, bytes),
        }
    }

    fn poll_flush(self: Pin<&mut Self>, context: &mut Context<'_>) -> Poll<io::Result<()>> {
        match self.get_mut() {
            Self::Remote(stream) => Pin::new(stream).poll_flush(context),
            Self::Local(stream) => Pin::new(stream).poll_flush(context),
        }
    }

    fn poll_shutdown(self: Pin<&mut Self>, context: &mut Context<'_>) -> Poll<io::Result<()>> {
        match self.get_mut() {
            Self::Remote(stream) => Pin::new(stream).poll_shutdown(context),
            Self::Local(stream) => Pin::new(stream).poll_shutdown(context),
        }
    }
}

/// Opens streams and connections. Cheap to clone.
#[derive(Clone)]
pub(crate) struct Dialer {
    inner: Arc<Inner>,
}

struct Inner {
    peers: Arc<dyn Peers>,
    /// The engine's runtime.
    runtime: Handle,
    /// Passes streams from this node to its own server.
    local: mpsc::Sender<ByteStream>,
    /// One connection for each node, which multiplexes requests and reconnects by itself. Entries
    /// are never removed, so there are as many as there ever were nodes in the cluster.
    connections: Mutex<BTreeMap<StoreId, tonic::transport::Channel>>,
}

impl Dialer {
    pub(crate) fn new(
        peers: Arc<dyn Peers>,
        local: mpsc::Sender<ByteStream>,
        runtime: Handle,
    ) -> Self {
        Self { inner: Arc::new(Inner { peers, runtime, local, connections: Mutex::default() }) }
    }

    /// Returns this node's store.
    pub(crate) fn store(&self) -> StoreId {
        self.inner.peers.store()
    }

    /// Opens a new stream to the engine of a node.
    pub(crate) async fn open(&self, to: StoreId) -> io::Result<ByteStream> {
        if to == self.store() {
            return self.open_local().await;
        }
        match tokio::time::timeout(limits::OPEN_TIMEOUT, connect::open(&*self.inner.peers, to))
            .await
        {
            Ok(Ok(stream)) => Ok(ByteStream::Remote(stream)),
            Ok(Err(error)) => Err(error),
            Err(_) => Err(io::Error::new(
                io::ErrorKind::TimedOut,
                format!(
                    "the engine of store {to} did not answer within {:?}",
                    limits::OPEN_TIMEOUT
                ),
            )),
        }
    }

    /// Completes once another node cannot be reached; never for this node. A node that is paused or cut off closes no stream.
    pub(crate) fn lost(&self, store: StoreId) -> Boxed<()> {
        if store == self.store() {
            return Box::pin(std::future::pending());
        }
        self.inner.peers.lost(store)
    }

    /// Whether a node responds that it offers no engine.
    pub(crate) async fn lacks_engine(&self, store: StoreId) -> bool {
        let opening = self.inner.peers.open_stream(store, Service::COMPUTE);
        let opened = tokio::time::timeout(limits::ENGINE_PROBE_TIMEOUT, opening).await;
        matches!(opened, Ok(Err(error)) if error.kind() == io::ErrorKind::Unsupported)
    }

    async fn open_local(&self) -> io::Result<ByteStream> {
        let (near, far) = tokio::io::duplex(limits::LOCAL_STREAM_BYTES);
        let sent = self.inner.local.send(ByteStream::Local(far)).await;
        sent.map_err(|_| io::Error::new(io::ErrorKind::NotConnected, "this engine has stopped"))?;
        Ok(ByteStream::Local(near))
    }

    /// Returns the gRPC connection to the engine of a node. It is established on first use, and
    /// again whenever it breaks.
    pub(crate) fn connection(&self, to: StoreId) -> tonic::transport::Channel {
        let mut connections = self.inner.connections.lock();
        connections.entry(to).or_insert_with(|| self.connect(to)).clone()
    }

    fn connect(&self, to: StoreId) -> tonic::transport::Channel {
        // The caller may be a task, whose threads compute for longer than a ping waits.
        let _entered = self.inner.runtime.enter();
        let dialer = Arc::downgrade(&self.inner);
        let connector = tower::service_fn(move |_: Uri| {
            let inner = dialer.upgrade();
            async move {
                let inner = inner.ok_or_else(|| io::Error::other("this engine has stopped"))?;
                Self { inner }.open(to).await.map(TokioIo::new)
            }
        });
        Endpoint::from_static("http://engine")
            .connect_timeout(limits::OPEN_TIMEOUT)
            .http2_keep_alive_interval(limits::KEEPALIVE_INTERVAL)
            .keep_alive_timeout(limits::KEEPALIVE_TIMEOUT)
            .keep_alive_while_idle(true)
            .connect_with_connector_lazy(connector)
    }
}
