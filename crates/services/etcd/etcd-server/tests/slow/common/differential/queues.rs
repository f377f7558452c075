//! The queues of locks and elections, read from the keys of one server. They tell which calls must
//! be waiting, so that the test needs no timeouts for that.

use super::method::Method;
use super::raw;
use bytes::Bytes;
use prost::Message;
use synod_etcd_server::proto::mvccpb::KeyValue;
use synod_etcd_server::proto::{etcdserverpb as pb, v3electionpb, v3lockpb};
use tonic::transport::Channel;

/// All keys, without their values.
pub struct Queues(Vec<KeyValue>);

/// What a call asks for.
#[derive(Clone, Debug)]
pub struct Claim {
    pub name: Bytes,
    pub lease: i64,
    pub key: Bytes,
}

impl Claim {
    /// The claim that a message makes; `None` if it is none that an encoder makes.
    pub fn of(method: Method, message: &[u8]) -> Option<Self> {
        let (name, lease) = match method {
            Method::Lock => {
                let request = v3lockpb::LockRequest::decode(message).ok()?;
                (request.name, request.lease)
            }
            Method::Campaign => {
                let request = v3electionpb::CampaignRequest::decode(message).ok()?;
                (request.name, request.lease)
            }
            _ => return None,
        };
        let key = claim_key(&name, lease);
        Some(Self { name, lease, key })
    }
}

/// The key of a claim: the name, a slash, the lease in hexadecimal digits with its sign.
pub fn claim_key(name: &[u8], lease: i64) -> Bytes {
    let sign = if lease < 0 { "-" } else { "" };
    [name, format!("/{sign}{:x}", lease.unsigned_abs()).as_bytes()].concat().into()
}

impl Queues {
    /// As of now; empty if the server does not answer, which others find out.
    pub async fn read(channel: &Channel) -> Self {
        let everything = Bytes::from_static(b"\0");
        let request = pb::RangeRequest {
            key: everything.clone(),
            range_end: everything,
            keys_only: true,
            ..Default::default()
        };
        let message = request.encode_to_vec().into();
        let said = raw::unary(channel, Method::Range.path(), message).await;
        let reply = said.ok().and_then(|message| pb::RangeResponse::decode(message).ok());
        Self(reply.map_or_else(Vec::new, |reply| reply.kvs))
    }

    /// The revision that created a key.
    pub fn generation(&self, key: &[u8]) -> Option<i64> {
        self.0.iter().find(|kv| kv.key == key).map(|kv| kv.create_revision)
    }

    /// Whether anybody stands before a claim of this generation.
    pub fn has_older(&self, name: &[u8], generation: i64) -> bool {
        self.below(name).any(|kv| kv.create_revision < generation)
    }

    /// The key that leads, and its newest revision.
    pub fn leader(&self, name: &[u8]) -> Option<(Bytes, i64)> {
        let oldest = self.below(name).min_by_key(|kv| (kv.create_revision, kv.key.clone()));
        oldest.map(|kv| (kv.key.clone(), kv.mod_revision))
    }

    fn below(&self, name: &[u8]) -> impl Iterator<Item = &KeyValue> {
        let prefix = [name, b"/"].concat();
        self.0.iter().filter(move |kv| kv.key.starts_with(&prefix))
    }
}
