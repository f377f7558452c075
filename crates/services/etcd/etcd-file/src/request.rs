//! The requests in entries of the log.

use bytes::Bytes;
use prost::Message;
use synod_api::etcdserverpb as pb;

/// A write that etcd has logged.
#[derive(Clone, PartialEq, prost::Oneof)]
pub enum Write {
    /// Writes a key.
    #[prost(message, tag = "4")]
    Put(pb::PutRequest),
    /// Deletes keys.
    #[prost(message, tag = "5")]
    Delete(pb::DeleteRangeRequest),
    /// Compares, then executes one of two lists of operations.
    #[prost(message, tag = "6")]
    Txn(pb::TxnRequest),
    /// Discards history.
    #[prost(message, tag = "7")]
    Compact(pb::CompactionRequest),
    /// Creates a lease.
    #[prost(message, tag = "8")]
    Grant(pb::LeaseGrantRequest),
    /// Ends a lease, and deletes its keys.
    #[prost(message, tag = "9")]
    Revoke(pb::LeaseRevokeRequest),
}

/// A request, as etcd logs it. Unknown ones have no field here: they change neither keys nor leases.
#[derive(Clone, PartialEq, prost::Message)]
pub(crate) struct Request {
    #[prost(message, optional, tag = "100")]
    pub(crate) sender: Option<Sender>,
    #[prost(oneof = "Write", tags = "4, 5, 6, 7, 8, 9")]
    pub(crate) write: Option<Write>,
    #[prost(message, optional, tag = "10")]
    pub(crate) alarm: Option<pb::AlarmRequest>,
    #[prost(message, optional, tag = "1000")]
    pub(crate) enable_users: Option<()>,
    #[prost(message, optional, tag = "1011")]
    pub(crate) disable_users: Option<()>,
}

/// Who sent a request, if the etcd has users.
#[derive(Clone, PartialEq, Eq, prost::Message)]
pub(crate) struct Sender {
    #[prost(string, tag = "2")]
    pub(crate) user: String,
    #[prost(uint64, tag = "3")]
    pub(crate) users_revision: u64,
}

/// What only requests of etcd's API v2 have. etcd 3.4 uses it for attributes of members.
#[derive(Clone, PartialEq, Eq, prost::Message)]
struct RequestV2 {
    #[prost(bytes = "bytes", optional, tag = "2")]
    method: Option<Bytes>,
}

impl Request {
    /// Decodes the data of an entry. A request of the API v2 is an empty one.
    pub(crate) fn of_entry(data: Bytes) -> Result<Self, prost::DecodeError> {
        match RequestV2::decode(data.clone())?.method {
            Some(_) => Ok(Self::default()),
            None => Self::decode(data),
        }
    }
}
