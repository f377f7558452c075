//! The gRPC path and the response type of each request.

use prost::Message;
use synod_api::etcdserverpb as pb;
use synod_api::v3lockpb as lock;

/// A request.
pub(crate) trait Call: Message {
    /// The path of its service and method.
    const PATH: &'static str;
    /// The type of its response, or of each message of a response stream.
    type Answer: Message + Default;
}

macro_rules! calls {
    ($($path:literal: $request:ty => $answer:ty,)*) => {
        $(impl Call for $request {
            const PATH: &'static str = $path;
            type Answer = $answer;
        })*
    };
}

calls! {
    "/etcdserverpb.KV/Put": pb::PutRequest => pb::PutResponse,
    "/etcdserverpb.KV/Range": pb::RangeRequest => pb::RangeResponse,
    "/etcdserverpb.KV/Txn": pb::TxnRequest => pb::TxnResponse,
    "/etcdserverpb.KV/DeleteRange": pb::DeleteRangeRequest => pb::DeleteRangeResponse,
    "/etcdserverpb.Watch/Watch": pb::WatchRequest => pb::WatchResponse,
    "/etcdserverpb.Lease/LeaseGrant": pb::LeaseGrantRequest => pb::LeaseGrantResponse,
    "/etcdserverpb.Lease/LeaseKeepAlive": pb::LeaseKeepAliveRequest => pb::LeaseKeepAliveResponse,
    "/etcdserverpb.Lease/LeaseRevoke": pb::LeaseRevokeRequest => pb::LeaseRevokeResponse,
    "/etcdserverpb.Auth/Authenticate": pb::AuthenticateRequest => pb::AuthenticateResponse,
    "/etcdserverpb.Maintenance/Status": pb::StatusRequest => pb::StatusResponse,
    "/etcdserverpb.Cluster/MemberList": pb::MemberListRequest => pb::MemberListResponse,
    "/v3lockpb.Lock/Lock": lock::LockRequest => lock::LockResponse,
}
