//! Calls one service of the members, and keeps a stream to each of them.

use super::connection::Connection;
use super::framing::{CALL_BYTES_MAX, Framing, Plain};
use super::{Boxed, version_5};
use crate::{Feature, Opening, Peers, Service};
use bytes::Bytes;
use parking_lot::Mutex;
use std::collections::BTreeMap;
use std::future::pending;
use std::sync::Arc;
use std::time::Duration;
use std::{fmt, io};
use synod_consensus::StoreId;
use synod_transaction::Sent;
use tokio::runtime::Handle;
use tokio::time::timeout;

/// How long opening a stream may take. All calls to that member wait meanwhile.
const OPEN_TIMEOUT: Duration = Duration::from_secs(5);

/// Locked while it is opened, so that concurrent calls share the stream.
type SharedConnection<Message> = Arc<tokio::sync::Mutex<Option<Connection<Message>>>>;

/// The streams to one service of the members. Dropping it closes them.
pub struct Calls<F: Framing = Plain> {
    service: Service,
    framing: F,
    /// Runs the streams. Without one, the runtime of the call that opens a stream does.
    runtime: Option<Handle>,
    connections: Mutex<BTreeMap<StoreId, SharedConnection<F::Message>>>,
}

/// Why a call has no response.
#[derive(Debug)]
pub struct CallError {
    /// Whether the member may have received the request.
    pub sent: Sent,
    /// If the stream could not be opened, it has the kind that [`Peers::open_stream`] describes.
    pub cause: io::Error,
}

impl CallError {
    pub(super) fn not_sent(cause: impl Into<io::Error>) -> Self {
        Self { sent: Sent::CertainlyNot, cause: cause.into() }
    }

    pub(super) fn perhaps_sent(cause: impl Into<io::Error>) -> Self {
        Self { sent: Sent::Perhaps, cause: cause.into() }
    }
}

impl From<CallError> for io::Error {
    fn from(error: CallError) -> Self {
        error.cause
    }
}

impl<F: Framing> fmt::Debug for Calls<F> {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.debug_struct("Calls").field("service", &self.service).finish_non_exhaustive()
    }
}

impl Calls {
    /// For a service that [`crate::serve_calls`] offers. Opens nothing yet.
    #[must_use]
    pub fn new(service: Service) -> Self {
        Self { service, framing: Plain::of(service), runtime: None, connections: Mutex::default() }
    }

    /// Sends a request once, to another member or to this one, and returns the response.
    ///
    /// # Errors
    /// The request is longer than [`CALL_BYTES_MAX`]. Or the member has not responded within `limit`, is [lost](Peers::lost), or has failed to carry the request out.
    pub async fn call(
        &self,
        peers: &dyn Peers,
        to: StoreId,
        request: Bytes,
        limit: Duration,
    ) -> Result<Bytes, CallError> {
        if request.len() > CALL_BYTES_MAX {
            return Err(CallError::not_sent(io::ErrorKind::InvalidInput));
        }
        let calling = async {
            if let Some(old) = version_5::OldService::of(self.service)
                && !peers.supports(Feature::SharedCalls)
            {
                return Box::pin(old.call(peers, to, request)).await;
            }
            let response = self.exchange(peers, to, Some(request)).await?;
            let failed = || io::Error::other("the member has failed to carry out the request");
            response.ok_or_else(|| CallError::perhaps_sent(failed()))
        };
        timeout(limit, calling).await.map_err(CallError::perhaps_sent)?
    }
}

impl<F: Framing> Calls<F> {
    /// For a service that [`crate::serve_framed`] offers. Its streams run on `runtime`.
    pub fn with_framing(service: Service, framing: F, runtime: Handle) -> Self {
        Self { service, framing, runtime: Some(runtime), connections: Mutex::default() }
    }

    /// Sends a request once, and returns the response. The caller limits the time.
    ///
    /// # Errors
    /// The stream could not be opened or has failed, or the member is [lost](Peers::lost).
    pub async fn exchange(
        &self,
        peers: &dyn Peers,
        to: StoreId,
        request: F::Message,
    ) -> Result<F::Message, CallError> {
        let connect = || (peers.open_stream(to, self.service), until_lost(peers, to));
        self.exchange_over(connect, to, request).await
    }

    /// [`Self::exchange`] for a caller that is started before there are [`Peers`]. If a stream is needed, `connect` opens it, and
    /// says when the member is lost.
    ///
    /// # Errors
    /// See [`Self::exchange`].
    pub async fn exchange_over(
        &self,
        connect: impl FnOnce() -> (Opening, Boxed<()>),
        to: StoreId,
        request: F::Message,
    ) -> Result<F::Message, CallError> {
        let shared = Arc::clone(self.connections.lock().entry(to).or_default());
        let mut kept = shared.lock().await;
        kept.take_if(|connection| !connection.is_usable());
        let connection = match &mut *kept {
            Some(connection) => connection,
            absent @ None => {
                absent.insert(self.open(connect()).await.map_err(CallError::not_sent)?)
            }
        };
        let call = connection.begin(request).map_err(CallError::not_sent)?;
        drop(kept);
        call.response()
            .await
            .ok_or_else(|| CallError::perhaps_sent(io::ErrorKind::ConnectionAborted))
    }

    async fn open(
        &self,
        (opening, lost): (Opening, Boxed<()>),
    ) -> io::Result<Connection<F::Message>> {
        let stream = timeout(OPEN_TIMEOUT, opening).await??;
        let runtime = self.runtime.clone().unwrap_or_else(Handle::current);
        Ok(Connection::over(stream, lost, self.framing.clone(), &runtime))
    }
}

/// A member never loses itself.
pub(super) fn until_lost(peers: &dyn Peers, member: StoreId) -> Boxed<()> {
    if member == peers.store() { Box::pin(pending()) } else { peers.lost(member) }
}
