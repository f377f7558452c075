//! The fast path: calls that a connection answers without a task or layers.
//!
//! # Invariants
//! The effect and the answer of such a call are those of the service.

use super::answer::{self, unless_cancelled};
use super::audit::GrpcCall;
use super::deadline::{time_limit, within};
use super::errors::panicked;
use super::is_grpc;
use super::message::{FRAME_HEADER_BYTES, receive};
use crate::accounting::Object;
use crate::frontend::Frontend;
use crate::http::panics::{Panicked, contain};
use crate::limits::BODY_TIMEOUT;
use crate::metrics::AccountedCall;
use crate::peer::Peer;
use bytes::Bytes;
use futures::future::BoxFuture;
use h2::RecvStream;
use h2::server::SendResponse;
use std::pin::pin;
use std::sync::Arc;
use synod_access::Access;
use tonic::codegen::http::Request;
use tonic::codegen::http::request::Parts;
use tonic::metadata::MetadataMap;
use tonic::{Code, Status};

/// The unary calls that an API answers on the fast path. None of them may be administrative: only their refusals are audited.
pub trait UnaryCalls: Send + Sync + 'static {
    /// Whether the call at this path is one of them.
    fn has(&self, path: &str) -> bool;

    /// Answers the message of such a call with one that is [`framed`](super::framed). A large one must carry its reservation.
    /// Sets `object` to what the call is about.
    ///
    /// # Errors
    /// The call is refused before it begins.
    fn answer(
        &self,
        path: &str,
        access: Access,
        metadata: &MetadataMap,
        message: Bytes,
        object: &mut Object,
    ) -> Result<BoxFuture<'static, Result<Bytes, Status>>, Status>;
}

/// Answers calls on the fast path.
pub struct FastPath {
    /// The calls.
    pub calls: Box<dyn UnaryCalls>,
    /// What finds their users, and counts them.
    pub frontend: Frontend,
    /// The size limit of the message of a request, in bytes.
    pub message_bytes_max: usize,
}

impl FastPath {
    /// Whether the fast path answers a request. Compressed requests, and those of users with limits, use the `tonic` path.
    pub(crate) fn takes<T>(&self, request: &Request<T>, peer: &Peer) -> bool {
        self.calls.has(request.uri().path())
            && is_grpc(request)
            && !request.headers().contains_key("grpc-encoding")
            && !self.has_limits(request, peer)
    }

    fn has_limits<T>(&self, request: &Request<T>, peer: &Peer) -> bool {
        self.frontend.access_control.has_limits()
            && self.frontend.admit(request.headers(), Some(peer)).limits().is_some()
    }

    /// Answers a request, unless its client cancels it first.
    pub(crate) async fn handle(
        self: Arc<Self>,
        peer: Peer,
        request: Request<RecvStream>,
        mut respond: SendResponse<Bytes>,
    ) {
        let metrics = &self.frontend.metrics;
        let mut running = metrics.begin(&request, peer.address).expect("the API has this call");
        let mut accounted = AccountedCall::begin(metrics, request.uri().path(), peer.address);
        let time_limit = time_limit(request.headers());
        let (Parts { uri, headers, .. }, mut body) = request.into_parts();
        let answer = {
            // What awaits it holds a reference: each layer would otherwise store all of it twice, and move it.
            let answer = pin!(async {
                let mut memory = self.frontend.memory.etcd_requests.charge(0);
                let message = receive(&mut body, self.message_bytes_max, &mut memory);
                let message = within(Some(BODY_TIMEOUT), message).await?;
                metrics.count_received(FRAME_HEADER_BYTES + message.len());
                let audited = GrpcCall::new(uri.clone(), peer.address, message.clone());
                let access = self.frontend.admit(&headers, Some(&peer)).for_request(audited);
                let metadata = MetadataMap::from_headers(headers);
                accounted.entry.set_user(&access);
                let whole = &mut accounted.entry.whole;
                whole.received_bytes = message.len() as u64;
                let answer =
                    self.calls.answer(uri.path(), access, &metadata, message, &mut whole.object)?;
                drop(metadata);
                running.measure(answer).await
            });
            unless_cancelled(&mut respond, contain(uri.path(), within(time_limit, answer))).await
        };
        let Some(answer) = answer else { return };
        let answer = answer.unwrap_or_else(|Panicked| Err(panicked()));
        let code = answer.as_ref().map_or_else(Status::code, |_| Code::Ok);
        running.end(code);
        let sent_bytes = answer.as_ref().map_or(0, Bytes::len);
        metrics.count_sent(sent_bytes);
        accounted.entry.whole.sent_bytes = sent_bytes as u64;
        accounted.answered(answer.as_ref().err());
        drop(accounted);
        // An error means that the client is gone.
        let _ = answer::send(&mut respond, answer, &self.frontend.memory.etcd_responses).await;
    }
}
