//! Removes differences that are allowed in reads: the order of equal keys, whether a limit applies
//! before or after sorting, and the leases of keys that are read without their values.

use super::answer::Answer;
use super::explained::{range_request, txn_request};
use super::method::Reply;
use super::step::Step;
use pb::range_request::{SortOrder, SortTarget};
use pb::request_op::Request;
use pb::response_op::Response;
use synod_etcd_server::proto::etcdserverpb as pb;
use synod_etcd_server::proto::mvccpb::KeyValue;

type Range = fn(&pb::RangeRequest, &mut pb::RangeResponse);

/// Without an order but with a target etcd cuts first, and sorts what is left.
pub fn sorted_before_cut(step: &Step, subject: &mut Answer, oracle: &mut Answer) {
    each(step, subject, blank_cut);
    each(step, oracle, blank_cut);
}

/// etcd's sort is not stable.
pub fn forgive(step: &Step, subject: &mut Answer, oracle: &mut Answer) {
    each(step, subject, order_equals);
    each(step, oracle, order_equals);
}

/// etcd 3.7 leaves them out.
pub fn without_leases(step: &Step, subject: &mut Answer, oracle: &mut Answer) {
    each(step, subject, drop_leases);
    each(step, oracle, drop_leases);
}

fn drop_leases(request: &pb::RangeRequest, reply: &mut pb::RangeResponse) {
    if request.keys_only {
        reply.kvs.iter_mut().for_each(|kv| kv.lease = 0);
    }
}

/// Every read of a request, with its answer.
fn each(step: &Step, answer: &mut Answer, range: Range) {
    match answer {
        Answer::Reply(Reply::Range(reply)) => {
            if let Some(request) = range_request(step) {
                range(&request, reply);
            }
        }
        Answer::Reply(Reply::Txn(reply)) => {
            if let Some(request) = txn_request(step) {
                each_nested(&request, reply, range);
            }
        }
        _ => {}
    }
}

fn each_nested(request: &pb::TxnRequest, reply: &mut pb::TxnResponse, range: Range) {
    let branch = if reply.succeeded { &request.success } else { &request.failure };
    for (request, reply) in branch.iter().zip(&mut reply.responses) {
        match (&request.request, &mut reply.response) {
            (Some(Request::RequestRange(request)), Some(Response::ResponseRange(reply))) => {
                range(request, reply);
            }
            (Some(Request::RequestTxn(request)), Some(Response::ResponseTxn(reply))) => {
                each_nested(request, reply, range);
            }
            _ => {}
        }
    }
}

/// Keeps how many there are, not which.
fn blank_cut(request: &pb::RangeRequest, reply: &mut pb::RangeResponse) {
    let unordered = request.sort_order == i32::from(SortOrder::None);
    let by_key = request.sort_target() == SortTarget::Key;
    if unordered && !by_key && request.limit > 0 && reply.more {
        reply.kvs.fill(KeyValue::default());
    }
}

/// Sorts equals by key; of those that a limit may have cut, keeps how many there are.
fn order_equals(request: &pb::RangeRequest, reply: &mut pb::RangeResponse) {
    let target = request.sort_target();
    if target == SortTarget::Key {
        return;
    }
    let equal = |one: &KeyValue, other: &KeyValue| match target {
        SortTarget::Version => one.version == other.version,
        SortTarget::Create => one.create_revision == other.create_revision,
        SortTarget::Mod => one.mod_revision == other.mod_revision,
        // Without values one cannot tell, and they are all empty then.
        SortTarget::Value | SortTarget::Key => one.value == other.value,
    };
    let more = reply.more;
    let mut equals = reply.kvs.chunk_by_mut(equal).peekable();
    while let Some(run) = equals.next() {
        run.sort_by(|one, other| one.key.cmp(&other.key));
        if more && equals.peek().is_none() {
            run.fill(KeyValue::default());
        }
    }
}
