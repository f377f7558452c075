//! The methods that are called, with the types of their requests and answers.

use prost::Message;
use std::fmt::Debug;
use synod_etcd_server::proto::{etcdserverpb as pb, v3electionpb as election, v3lockpb as lock};

macro_rules! methods {
    ($($name:ident: $path:literal, $request:ty => $response:ty;)*) => {
        /// What a server offers and a message is sent to.
        #[derive(Clone, Copy, PartialEq, Eq, Debug)]
        pub enum Method { $($name),* }

        /// What a method answers.
        #[derive(Clone, PartialEq, Debug)]
        pub enum Reply { $($name($response)),* }

        impl Method {
            pub const ALL: &[Self] = &[$(Self::$name),*];

            pub const fn path(self) -> &'static str {
                match self { $(Self::$name => $path),* }
            }

            /// Whether the bytes are a request of this method, and what it says.
            pub fn request(self, message: &[u8]) -> Option<String> {
                match self { $(Self::$name => shown::<$request>(message)),* }
            }

            /// The answer, if the bytes are one.
            pub fn reply(self, message: &[u8]) -> Option<Reply> {
                match self { $(Self::$name => whole::<$response>(message).map(Reply::$name)),* }
            }
        }

        impl Reply {
            /// The message as it would be sent.
            pub fn encoded(&self) -> Vec<u8> {
                match self { $(Self::$name(message) => message.encode_to_vec()),* }
            }

            pub fn header(&mut self) -> Option<&mut pb::ResponseHeader> {
                match self { $(Self::$name(message) => message.header.as_mut()),* }
            }
        }
    };
}

methods! {
    Range: "/etcdserverpb.KV/Range", pb::RangeRequest => pb::RangeResponse;
    Put: "/etcdserverpb.KV/Put", pb::PutRequest => pb::PutResponse;
    DeleteRange: "/etcdserverpb.KV/DeleteRange", pb::DeleteRangeRequest => pb::DeleteRangeResponse;
    Txn: "/etcdserverpb.KV/Txn", pb::TxnRequest => pb::TxnResponse;
    Compact: "/etcdserverpb.KV/Compact", pb::CompactionRequest => pb::CompactionResponse;
    LeaseGrant: "/etcdserverpb.Lease/LeaseGrant", pb::LeaseGrantRequest => pb::LeaseGrantResponse;
    LeaseRevoke: "/etcdserverpb.Lease/LeaseRevoke", pb::LeaseRevokeRequest => pb::LeaseRevokeResponse;
    LeaseKeepAlive: "/etcdserverpb.Lease/LeaseKeepAlive", pb::LeaseKeepAliveRequest => pb::LeaseKeepAliveResponse;
    LeaseTimeToLive: "/etcdserverpb.Lease/LeaseTimeToLive", pb::LeaseTimeToLiveRequest => pb::LeaseTimeToLiveResponse;
    LeaseLeases: "/etcdserverpb.Lease/LeaseLeases", pb::LeaseLeasesRequest => pb::LeaseLeasesResponse;
    Watch: "/etcdserverpb.Watch/Watch", pb::WatchRequest => pb::WatchResponse;
    Lock: "/v3lockpb.Lock/Lock", lock::LockRequest => lock::LockResponse;
    Unlock: "/v3lockpb.Lock/Unlock", lock::UnlockRequest => lock::UnlockResponse;
    Campaign: "/v3electionpb.Election/Campaign", election::CampaignRequest => election::CampaignResponse;
    Proclaim: "/v3electionpb.Election/Proclaim", election::ProclaimRequest => election::ProclaimResponse;
    Leader: "/v3electionpb.Election/Leader", election::LeaderRequest => election::LeaderResponse;
    Observe: "/v3electionpb.Election/Observe", election::LeaderRequest => election::LeaderResponse;
    Resign: "/v3electionpb.Election/Resign", election::ResignRequest => election::ResignResponse;
}

fn shown<T: Message + Default + Debug>(message: &[u8]) -> Option<String> {
    T::decode(message).ok().map(|message| format!("{message:?}"))
}

/// Decodes a message that has no field beside those that are known: none may be overlooked.
fn whole<T: Message + Default>(message: &[u8]) -> Option<T> {
    T::decode(message).ok().filter(|decoded| decoded.encoded_len() == message.len())
}
