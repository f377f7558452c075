//! Steps that cannot be compared, because they crash an etcd, or lead it to a state that the test
//! cannot follow.

use super::super::answer::{BRIEF_LEASES_FROM, BRIEF_LEASES_TO};
use super::super::method::Method;
use super::super::pair::Facts;
use super::super::queues::Claim;
use super::super::step::Step;
use super::repeated;
use bytes::Bytes;
use pb::range_request::{SortOrder, SortTarget};
use pb::request_op::Request;
use pb::watch_request::RequestUnion;
use prost::Message;
use synod_etcd_server::proto::{etcdserverpb as pb, v3electionpb};

/// A sort target that there is not ends an etcd 3.4. An order that there is not is refused by Synod,
/// and taken by etcd 3.4, which is compared outside of transactions, where it changes nothing.
pub fn is(step: &Step, facts: &Facts) -> bool {
    let message = match step {
        Step::Watch { message, .. } => Some((Method::Watch, message)),
        _ => step.message(),
    };
    let incomparable = |(method, message): (Method, &Bytes)| {
        repeated::is(method, message) || is_deadly(method, message)
    };
    message.is_some_and(incomparable) || confuses(step, facts)
}

/// A length of nearly 2^63 bytes ends an etcd 3.4: its decoder goes on before the message's beginning.
fn is_deadly(method: Method, message: &[u8]) -> bool {
    const LONGEST: &[u8] = b"\xff\xff\xff\xff\xff\xff\xff\xff\x7f";
    let has_longest = message.windows(LONGEST.len()).any(|window| window == LONGEST);
    has_longest && method.request(message).is_none()
}

fn confuses(step: &Step, facts: &Facts) -> bool {
    match step {
        Step::Call { method: Method::Range, message } => {
            pb::RangeRequest::decode(message.clone()).is_ok_and(|request| unknown_target(&request))
        }
        // Of a watch from before it etcd says nothing that can be understood: 0 is its sign for none.
        Step::Call { method: Method::Compact, message } => {
            pb::CompactionRequest::decode(message.clone())
                .is_ok_and(|request| request.revision == 0)
        }
        Step::Call { method: Method::Txn, message } => {
            pb::TxnRequest::decode(message.clone()).is_ok_and(|request| unknown_sort(&request))
        }
        Step::Contend { method, message, .. } => {
            Claim::of(*method, message).is_some_and(|claim| !is_lasting(claim.lease))
        }
        Step::Call { method, message } if leader_lease(*method, message) == Some(0) => true,
        Step::Watch { message, .. } => pb::WatchRequest::decode(message.clone())
            .is_ok_and(|request| is_confusing(&request, facts)),
        _ => false,
    }
}

/// The lease of the leader in a request. Without one, etcd grants a lease of a minute, and leaves it.
fn leader_lease(method: Method, message: &[u8]) -> Option<i64> {
    let leader = match method {
        Method::Proclaim => v3electionpb::ProclaimRequest::decode(message).ok()?.leader,
        Method::Resign => v3electionpb::ResignRequest::decode(message).ok()?.leader,
        _ => None,
    };
    leader.map(|leader| leader.lease)
}

/// A claim must not end by itself while others are asked: the server would draw a lease of a minute, or
/// this one is brief.
fn is_lasting(lease: i64) -> bool {
    lease != 0 && !(BRIEF_LEASES_FROM..BRIEF_LEASES_TO).contains(&lease)
}

/// A watch from a negative revision, while nothing is compacted, makes etcd forget what other watches
/// that begin in the past have yet to be told. What a watch with the id -1 says cannot be told from what
/// is about no watch, and an etcd 3.5 does not say it.
fn is_confusing(request: &pb::WatchRequest, facts: &Facts) -> bool {
    let create = match &request.request_union {
        Some(RequestUnion::CreateRequest(create)) => create,
        _ => return false,
    };
    create.watch_id == -1 || (create.start_revision < 0 && facts.compacted < 0)
}

fn unknown_target(request: &pb::RangeRequest) -> bool {
    SortTarget::try_from(request.sort_target).is_err()
}

fn unknown_sort(request: &pb::TxnRequest) -> bool {
    let mut operations = request.success.iter().chain(&request.failure);
    operations.any(|operation| match &operation.request {
        Some(Request::RequestRange(range)) => {
            unknown_target(range) || SortOrder::try_from(range.sort_order).is_err()
        }
        Some(Request::RequestTxn(txn)) => unknown_sort(txn),
        _ => false,
    })
}
