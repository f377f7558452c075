//! The operations whose cost is measured, and the stores that receive them.

use crate::history::{ClientRequest, Response};
use bytes::Bytes;
use synod_mvcc::{
    Command, Compare, CompareOperator, CompareTarget, KeyRange, LeaseId, Put, Range, Txn,
    TxnOperation,
};

/// Size of every value, in bytes, as in the other measurements.
const VALUE_BYTES: usize = 256;
/// Time to live of leases: longer than any measurement.
const TTL_SECONDS: i64 = 100_000;

/// An operation whose cost is measured.
#[derive(Clone, Copy, PartialEq, Eq, Debug)]
pub enum Operation {
    /// Puts a key of 16 bytes with a value of 256 bytes.
    Put,
    /// Reads a key, linearizably.
    Read,
    /// Puts a key if it does not exist, and reads it otherwise.
    Transaction,
    /// Renews a lease.
    Renewal,
}

/// The store that receives a request.
#[derive(Clone, Copy, PartialEq, Eq, Debug)]
pub enum Receiver {
    /// The leader of the group.
    Leader,
    /// A follower.
    Follower,
}

impl Operation {
    /// All operations.
    pub const ALL: [Self; 4] = [Self::Put, Self::Read, Self::Transaction, Self::Renewal];

    /// Returns the request of the `number`th operation.
    pub(super) fn client_request(self, number: u64) -> ClientRequest {
        let range = KeyRange::single(key(number));
        match self {
            Self::Put => command(Command::Put(put(number))),
            Self::Read => ClientRequest::Read(Range::of(range)),
            Self::Transaction => command(Command::Txn(Txn {
                compares: vec![Compare {
                    range: range.clone(),
                    operator: CompareOperator::Equal,
                    target: CompareTarget::Version(0),
                }],
                success: vec![TxnOperation::Put(put(number))],
                failure: vec![TxnOperation::Range(Range::of(range))],
            })),
            Self::Renewal => ClientRequest::Renew(lease(number)),
        }
    }
}

impl Receiver {
    /// Both receivers.
    pub const ALL: [Self; 2] = [Self::Leader, Self::Follower];
}

/// Returns the request that grants the lease of the `number`th renewal.
pub(super) fn grant(number: u64) -> ClientRequest {
    command(Command::LeaseGrant {
        lease: lease(number),
        ttl_seconds: TTL_SECONDS,
        linger_seconds: 0,
    })
}

/// Returns whether a request succeeded.
pub(super) fn is_done(response: &Response) -> bool {
    match response {
        Response::Applied { applied, .. } => applied.result.is_ok(),
        Response::Read { reply, .. } => reply.is_ok(),
        Response::Renewed(seconds) => seconds.is_some(),
        _ => false,
    }
}

fn command(command: Command) -> ClientRequest {
    ClientRequest::Command { command, origin: None }
}

fn put(number: u64) -> Put {
    Put { key: key(number), value: Bytes::from(vec![b'v'; VALUE_BYTES]), ..Put::default() }
}

fn key(number: u64) -> Bytes {
    Bytes::from(format!("key-{number:012}"))
}

fn lease(number: u64) -> LeaseId {
    LeaseId(i64::try_from(number + 1).expect("few are asked for"))
}
