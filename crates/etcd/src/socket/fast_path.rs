//! The fast path: calls that a connection answers without a task or layers.
//!
//! # Invariants
//! The effect and the answer of such a call are those of the service.

use super::answer::{self, unless_cancelled};
use super::deadline::{time_limit, within};
use super::message::{FRAME_HEADER_BYTES, framed, receive};
use super::panics::{Panicked, contain};
use super::peer::Peer;
use crate::audit::GrpcCall;
use crate::errors::{Error, panicked};
use crate::http::is_grpc;
use crate::kv;
use crate::limits::BODY_TIMEOUT;
use crate::metrics::Metrics;
use crate::proto::etcdserverpb::request_op::Request as Operation;
use crate::proto::etcdserverpb::{DeleteRangeRequest, RangeRequest, TxnRequest};
use crate::service_base::ServiceBase;
use bytes::Bytes;
use h2::RecvStream;
use h2::server::SendResponse;
use prost::Message;
use std::future::Future;
use std::pin::pin;
use tokio::task::JoinSet;
use tonic::codegen::http::Request;
use tonic::codegen::http::request::Parts;
use tonic::metadata::MetadataMap;
use tonic::{Code, Status};

/// Answers calls on the fast path.
#[derive(Clone)]
pub(crate) struct FastPath {
    base: ServiceBase,
    message_bytes_max: usize,
    metrics: Metrics,
}

/// The calls on the fast path.
#[derive(Clone, Copy, Debug)]
pub(super) enum Call {
    Range,
    Put,
    DeleteRange,
    Txn,
}

impl Call {
    fn at(path: &str) -> Option<Self> {
        Some(match path.strip_prefix("/etcdserverpb.KV/")? {
            "Range" => Self::Range,
            "Put" => Self::Put,
            "DeleteRange" => Self::DeleteRange,
            "Txn" => Self::Txn,
            _ => return None,
        })
    }
}

impl FastPath {
    /// `message_bytes_max` limits the message of a request.
    pub(crate) fn new(base: ServiceBase, message_bytes_max: usize, metrics: Metrics) -> Self {
        Self { base, message_bytes_max, metrics }
    }

    /// The call of a request, if the fast path answers it. Compressed requests use the `tonic`
    /// path.
    pub(super) fn find<T>(&self, request: &Request<T>) -> Option<Call> {
        let call = Call::at(request.uri().path())?;
        (is_grpc(request) && !request.headers().contains_key("grpc-encoding")).then_some(call)
    }

    /// Answers a request, unless its client cancels it first.
    pub(super) async fn handle(
        self,
        call: Call,
        peer: Peer,
        request: Request<RecvStream>,
        mut respond: SendResponse<Bytes>,
    ) {
        let mut running = self.metrics.begin(request.uri().path());
        let time_limit = time_limit(request.headers());
        let (Parts { uri, headers, .. }, mut body) = request.into_parts();
        // What awaits it holds a reference: each layer would otherwise store all of it twice, and move it.
        let answer = pin!(async {
            let message = receive(&mut body, self.message_bytes_max);
            let message = within(Some(BODY_TIMEOUT), message).await?;
            self.metrics.count_received(FRAME_HEADER_BYTES + message.len());
            let audited = GrpcCall::new(uri.clone(), peer.address, message.clone());
            let admitted = self.base.call(&headers, Some(&peer), audited);
            admitted.check_leader(&MetadataMap::from_headers(headers))?;
            answer(call, admitted, message).await
        });
        let answer = contain(uri.path(), within(time_limit, answer));
        let Some(answer) = unless_cancelled(&mut respond, answer).await else { return };
        let answer = answer.unwrap_or_else(|Panicked| Err(panicked()));
        let code = answer.as_ref().map_or_else(Status::code, |_| Code::Ok);
        running.end(code);
        self.metrics.count_sent(answer.as_ref().map_or(0, Bytes::len));
        // An error means that the client is gone.
        let _ = answer::send(&mut respond, answer);
    }
}

async fn answer(call: Call, base: crate::call::Call, message: Bytes) -> Result<Bytes, Status> {
    match call {
        Call::Put => framed(&kv::put(&base, decoded(message)?).await?),
        Call::Range => {
            let request: RangeRequest = decoded(message)?;
            let is_large = !request.range_end.is_empty();
            spawn_if_large(is_large, async move { framed(&kv::range(&base, request).await?) }).await
        }
        Call::DeleteRange => {
            let request: DeleteRangeRequest = decoded(message)?;
            let is_large = !request.range_end.is_empty();
            let answer = async move { framed(&kv::delete_range(&base, request).await?) };
            spawn_if_large(is_large, answer).await
        }
        Call::Txn => {
            let request: TxnRequest = decoded(message)?;
            let is_large = names_ranges(&request);
            spawn_if_large(is_large, async move { framed(&kv::txn(&base, request).await?) }).await
        }
    }
}

/// Runs a call that may have a large answer in a task of its own, so that the other calls of the
/// connection continue while the answer is encoded. The task is aborted if this future is dropped.
async fn spawn_if_large(
    is_large: bool,
    answer: impl Future<Output = Result<Bytes, Status>> + Send + 'static,
) -> Result<Bytes, Status> {
    if !is_large {
        return answer.await;
    }
    let mut task = JoinSet::new();
    task.spawn(answer);
    let ended = task.join_next().await.expect("the task was just spawned");
    ended.unwrap_or_else(|ended| match ended.try_into_panic() {
        // The call ends here in the same way as one without a task.
        Ok(panic) => std::panic::resume_unwind(panic),
        Err(_) => Err(Error::Stopped.into()),
    })
}

fn names_ranges(request: &TxnRequest) -> bool {
    request.success.iter().chain(&request.failure).any(|operation| match &operation.request {
        Some(Operation::RequestRange(range)) => !range.range_end.is_empty(),
        Some(Operation::RequestDeleteRange(delete)) => !delete.range_end.is_empty(),
        Some(Operation::RequestTxn(txn)) => names_ranges(txn),
        Some(Operation::RequestPut(_)) | None => false,
    })
}

fn decoded<T: Message + Default>(message: Bytes) -> Result<T, Status> {
    T::decode(message).map_err(|error| Status::internal(error.to_string()))
}
