//! Draws transactions: compares of every target and operator, also of ranges; nested transactions;
//! duplicate keys.

use super::super::pair::Facts;
use super::super::random::Random;
use super::{keys, kv};
use pb::compare::TargetUnion;
use pb::request_op::Request;
use synod_etcd_server::proto::etcdserverpb as pb;

/// How deep transactions are nested.
const DEPTH_MAX: usize = 4;

/// One transaction in so many has more operations than are allowed, or just as many.
const LONG_ONCE_IN: usize = 300;

pub fn txn(random: &mut Random, facts: &Facts) -> pb::TxnRequest {
    if random.one_in(LONG_ONCE_IN) {
        return long(random);
    }
    nested(random, facts, DEPTH_MAX)
}

fn nested(random: &mut Random, facts: &Facts, depth: usize) -> pb::TxnRequest {
    let compares = random.below(4);
    let compare = (0..compares).map(|_| compare(random, facts)).collect();
    let mut branch = || operations(random, facts, depth);
    let (success, failure) = (branch(), branch());
    pb::TxnRequest { compare, success, failure }
}

fn operations(random: &mut Random, facts: &Facts, depth: usize) -> Vec<pb::RequestOp> {
    let count = random.below(4);
    let read_only = random.one_in(5);
    // Writes in two nested transactions of one list may be a duplicate to one server only, after
    // which nothing can be compared: that is left to be rare.
    let mut may_nest = true;
    let mut operations = Vec::new();
    for _ in 0..count {
        let request = match random.below(12) {
            _ if random.one_in(150) => None,
            0..5 => Some(Request::RequestRange(kv::range(random, facts, false))),
            _ if read_only => Some(Request::RequestRange(kv::range(random, facts, false))),
            5..8 => Some(Request::RequestPut(kv::put(random))),
            8..10 => Some(Request::RequestDeleteRange(delete(random))),
            _ if depth > 1 && may_nest => {
                may_nest = random.one_in(500);
                Some(Request::RequestTxn(nested(random, facts, depth - 1)))
            }
            _ => Some(Request::RequestRange(kv::range(random, facts, false))),
        };
        operations.push(pb::RequestOp { request });
    }
    operations
}

/// One server takes a deletion without an end beside a put, the other does not: that is left to be
/// rare, too.
fn delete(random: &mut Random) -> pb::DeleteRangeRequest {
    let mut delete = kv::delete(random);
    if delete.range_end == b"\0".as_slice() && !random.one_in(300) {
        delete.range_end = "".into();
    }
    delete
}

fn compare(random: &mut Random, facts: &Facts) -> pb::Compare {
    let target = random.pick(&[0, 1, 2, 3, 4]);
    let small = |random: &mut Random| random.pick(&[0, 0, 1, 1, 2, 3, -1]);
    let kind = if random.one_in(15) { random.pick(&[0, 1, 2, 3, 4, 5]) } else { target };
    let target_union = match kind {
        0 => Some(TargetUnion::Version(small(random))),
        1 => Some(TargetUnion::CreateRevision(revision(random, facts))),
        2 => Some(TargetUnion::ModRevision(revision(random, facts))),
        3 => Some(TargetUnion::Value(keys::value(random))),
        4 => Some(TargetUnion::Lease(if random.one_in(2) { 0 } else { keys::lease(random) })),
        _ => None,
    };
    let (key, range_end) =
        if random.one_in(4) { keys::range(random) } else { (keys::key(random), "".into()) };
    let unknown = random.one_in(100);
    pb::Compare {
        result: if unknown { keys::unknown(random) } else { random.pick(&[0, 0, 0, 1, 2, 3]) },
        target: if random.one_in(100) { keys::unknown(random) } else { target },
        key,
        range_end,
        target_union,
    }
}

fn revision(random: &mut Random, facts: &Facts) -> i64 {
    if random.one_in(2) { 0 } else { keys::revision(random, facts) }
}

/// Around the limit of operations; only reads, so that none is a duplicate.
fn long(random: &mut Random) -> pb::TxnRequest {
    let count = random.pick(&[127, 128, 129]);
    let range = || {
        let request = pb::RangeRequest { key: "a".into(), ..Default::default() };
        pb::RequestOp { request: Some(Request::RequestRange(request)) }
    };
    let inner = pb::TxnRequest { success: vec![range(); random.below(4)], ..Default::default() };
    let mut success = vec![range(); count];
    if random.one_in(2) {
        success[0] = pb::RequestOp { request: Some(Request::RequestTxn(inner)) };
    }
    pb::TxnRequest { success, ..Default::default() }
}
