//! Translates requests to etcd's API for one node, without retries.

use crate::{KEY_PREFIX, KEYS, Outcome, Request, Revision, Version, key_name};
use std::error::Error;
use std::time::Duration;
use synod_api::etcdserverpb::compare::{CompareResult, CompareTarget, TargetUnion};
use synod_api::etcdserverpb::kv_client::KvClient;
use synod_api::etcdserverpb::maintenance_client::MaintenanceClient;
use synod_api::etcdserverpb::watch_client::WatchClient;
use synod_api::etcdserverpb::watch_request::RequestUnion;
use synod_api::etcdserverpb::{
    Compare, PutRequest, RangeRequest, RequestOp, ResponseHeader, StatusRequest, TxnRequest,
    TxnResponse, WatchCreateRequest, WatchRequest, WatchResponse, request_op, response_op,
};
use synod_api::mvccpb::KeyValue;
use synod_api::outcome;
use tokio::task::JoinSet;
use tokio::time::timeout;
use tokio_stream::StreamExt;
use tonic::transport::{Channel, Endpoint};
use tonic::{ConnectError, Status, Streaming};

/// Longer than a node waits for a leader, so that its refusals are checked, too.
const REQUEST_TIMEOUT: Duration = Duration::from_secs(6);

/// The time for nodes to say who leads. It delays a fault only if no node does.
const STATUS_TIMEOUT: Duration = Duration::from_millis(500);

/// The first key after those with [`KEY_PREFIX`].
const KEYS_END: &str = "synod-chaos0";

#[derive(Clone)]
pub(super) struct NodeClient {
    pub(super) index: usize,
    channel: Channel,
}

impl NodeClient {
    pub(super) fn new(index: usize, address: &str) -> Result<Self, String> {
        let endpoint = Endpoint::from_shared(format!("http://{address}"))
            .map_err(|error| format!("{address} is no address: {error}"))?;
        Ok(Self { index, channel: endpoint.connect_lazy() })
    }

    pub(super) async fn execute(&self, request: Request) -> Outcome {
        match timeout(REQUEST_TIMEOUT, self.call(request)).await {
            Ok(Ok(outcome)) => outcome,
            Ok(Err(status)) if is_refusal(&status) => Outcome::Refused,
            Ok(Err(_)) | Err(_) => Outcome::Unknown,
        }
    }

    async fn call(&self, request: Request) -> Result<Outcome, Status> {
        let mut client = KvClient::new(self.channel.clone());
        let range = match request {
            Request::Put { key, value } => {
                let response = client.put(put(key, value)).await?.into_inner();
                return Ok(Outcome::Written(revision_of(response.header)));
            }
            Request::CompareAndSwap { key, expected, value } => {
                let response = client.txn(compare_and_swap(key, expected, value)).await?;
                return Ok(outcome_of_swap(response.into_inner()));
            }
            Request::Get { key } => get(key),
            Request::Range => {
                let (key, range_end) = (KEY_PREFIX.into(), KEYS_END.into());
                RangeRequest { key, range_end, ..RangeRequest::default() }
            }
        };
        let response = client.range(range).await?.into_inner();
        Ok(read(response.header, &response.kvs))
    }

    pub(super) async fn watch(&self, from: Revision) -> Result<Streaming<WatchResponse>, Status> {
        let create = WatchCreateRequest {
            key: KEY_PREFIX.into(),
            range_end: KEYS_END.into(),
            start_revision: from,
            ..WatchCreateRequest::default()
        };
        let request = WatchRequest { request_union: Some(RequestUnion::CreateRequest(create)) };
        let requests = tokio_stream::once(request).chain(tokio_stream::pending());
        Ok(WatchClient::new(self.channel.clone()).watch(requests).await?.into_inner())
    }

    async fn is_leader(&self) -> Option<bool> {
        let mut client = MaintenanceClient::new(self.channel.clone());
        let status = timeout(STATUS_TIMEOUT, client.status(StatusRequest {})).await.ok()?.ok()?;
        let status = status.into_inner();
        Some(status.leader != 0 && status.leader == status.header?.member_id)
    }
}

/// Returns the first of the endpoints to say that it leads the default key space.
pub async fn find_leader(endpoints: &[String]) -> Option<usize> {
    let mut questions = JoinSet::new();
    for (index, address) in endpoints.iter().enumerate() {
        let node = NodeClient::new(index, address).ok()?;
        questions.spawn(async move { node.is_leader().await?.then_some(index) });
    }
    loop {
        if let Ok(Some(leader)) = questions.join_next().await? {
            return Some(leader);
        }
    }
}

/// Returns whether the request was certainly not executed: the node says so, or it was never sent.
fn is_refusal(status: &Status) -> bool {
    let mut causes = std::iter::successors(status.source(), |error| (*error).source());
    status.metadata().get(outcome::KEY).is_some_and(|value| value == outcome::REFUSED)
        || causes.any(|error| error.is::<ConnectError>())
}

fn put(key: usize, value: u64) -> PutRequest {
    PutRequest {
        key: key_name(key).into(),
        value: value.to_string().into(),
        ..PutRequest::default()
    }
}

fn get(key: usize) -> RangeRequest {
    RangeRequest { key: key_name(key).into(), ..RangeRequest::default() }
}

fn compare_and_swap(key: usize, expected: Revision, value: u64) -> TxnRequest {
    let compare = Compare {
        key: key_name(key).into(),
        target: CompareTarget::Mod.into(),
        result: CompareResult::Equal.into(),
        target_union: Some(TargetUnion::ModRevision(expected)),
        ..Compare::default()
    };
    TxnRequest {
        compare: vec![compare],
        success: vec![RequestOp {
            request: Some(request_op::Request::RequestPut(put(key, value))),
        }],
        failure: vec![RequestOp { request: Some(request_op::Request::RequestRange(get(key))) }],
    }
}

fn outcome_of_swap(response: TxnResponse) -> Outcome {
    match response.responses.first().and_then(|it| it.response.as_ref()) {
        _ if response.succeeded => Outcome::Written(revision_of(response.header)),
        Some(response_op::Response::ResponseRange(range)) => read(response.header, &range.kvs),
        _ => read(response.header, &[]),
    }
}

fn read(header: Option<ResponseHeader>, keys: &[KeyValue]) -> Outcome {
    Outcome::Read(revision_of(header), keys.iter().filter_map(version_of).collect())
}

fn revision_of(header: Option<ResponseHeader>) -> Revision {
    header.map_or(0, |header| header.revision)
}

/// Returns `None` for a key that is not of the load.
pub(super) fn version_of(pair: &KeyValue) -> Option<Version> {
    let key = (0..KEYS).find(|key| pair.key == key_name(*key))?;
    let value = str::from_utf8(&pair.value).ok().and_then(|text| text.parse().ok());
    Some(Version { key, revision: pair.mod_revision, value })
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn only_an_error_that_says_so_is_a_refusal() {
        let with_outcome = |value: &str| {
            let mut status = Status::unavailable("no leader");
            status.metadata_mut().insert(outcome::KEY, value.parse().unwrap());
            status
        };
        assert!(is_refusal(&with_outcome(outcome::REFUSED)));
        assert!(!is_refusal(&with_outcome(outcome::UNKNOWN)));
        assert!(!is_refusal(&Status::unavailable("connection reset")));
    }
}
