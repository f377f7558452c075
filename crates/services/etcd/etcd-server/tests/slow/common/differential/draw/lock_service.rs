//! Draws calls for a few locks and elections, so that several wait for one, and requests that
//! disturb them.

use super::super::method::Method;
use super::super::pair::Facts;
use super::super::queues::claim_key;
use super::super::random::Random;
use super::super::step::{OBSERVERS, SEATS, Step};
use super::{call, encoded, keys};
use bytes::Bytes;
use pb::request_op::Request;
use synod_etcd_server::proto::etcdserverpb as pb;
use synod_etcd_server::proto::v3electionpb::{
    CampaignRequest, LeaderKey, LeaderRequest, ProclaimRequest, ResignRequest,
};
use synod_etcd_server::proto::v3lockpb::{LockRequest, UnlockRequest};

/// Locks and elections of one name have one queue.
const NAMES: &[&[u8]] = &[b"l", b"l", b"l", b"e", b"e", b"e", b"m"];

/// The second is below the first of [`NAMES`], and so are its claims.
const ODD_NAMES: &[&[u8]] = &[b"", b"l/1", b"x/", b"\xff", b"\0"];

pub fn step(random: &mut Random, facts: &Facts) -> Step {
    match random.below(40) {
        0..11 => contend(random, Method::Lock),
        11..19 => contend(random, Method::Campaign),
        19..25 => call(Method::Unlock, &UnlockRequest { key: claim(random, facts) }),
        25..28 => {
            let (leader, value) = (leader(random, facts), keys::value(random));
            call(Method::Proclaim, &ProclaimRequest { leader, value })
        }
        28..31 => call(Method::Resign, &ResignRequest { leader: leader(random, facts) }),
        31..33 => call(Method::Leader, &LeaderRequest { name: name(random) }),
        33 => {
            let message = encoded(&LeaderRequest { name: name(random) });
            Step::Observe { seat: random.below(OBSERVERS), message }
        }
        34 if random.one_in(2) => Step::LookAway { seat: random.below(OBSERVERS) },
        34..37 => Step::GiveUp { seat: random.below(SEATS) },
        _ => disturb(random, facts),
    }
}

fn contend(random: &mut Random, method: Method) -> Step {
    let (name, lease, value) = (name(random), keys::lease(random), keys::value(random));
    let message = match method {
        Method::Lock => encoded(&LockRequest { name, lease }),
        _ => encoded(&CampaignRequest { name, lease, value }),
    };
    Step::Contend { seat: random.below(SEATS), method, message }
}

fn name(random: &mut Random) -> Bytes {
    let names = if random.one_in(25) { ODD_NAMES } else { NAMES };
    Bytes::from_static(random.pick(names))
}

/// Mostly one that was granted; else one that may be there, wait, or never have been.
fn claim(random: &mut Random, facts: &Facts) -> Bytes {
    if random.one_in(40) {
        return keys::key(random);
    }
    if facts.claims.is_empty() || random.one_in(4) {
        return claim_key(&name(random), keys::lease(random));
    }
    random.pick(&facts.claims)
}

/// Mostly one who was elected, now and then with something changed, or nobody.
fn leader(random: &mut Random, facts: &Facts) -> Option<LeaderKey> {
    if facts.leaders.is_empty() || random.one_in(30) {
        return None;
    }
    let mut leader = random.pick(&facts.leaders);
    match random.below(30) {
        0 => leader.rev += 1,
        1 => leader.lease = keys::lease(random),
        2 => leader.key = claim(random, facts),
        3 => leader.name = name(random),
        _ => {}
    }
    Some(leader)
}

/// Somebody writes where the claims are.
fn disturb(random: &mut Random, facts: &Facts) -> Step {
    match random.below(4) {
        0 => {
            let name = name(random);
            let (key, range_end) = ([&name[..], b"/"].concat(), [&name[..], b"0"].concat());
            call(Method::DeleteRange, &delete(key.into(), range_end.into()))
        }
        1 => {
            let lease = if random.one_in(2) { 0 } else { keys::lease(random) };
            let (key, value) = (claim(random, facts), keys::value(random));
            call(Method::Put, &pb::PutRequest { key, value, lease, ..Default::default() })
        }
        _ => {
            let mut one = || {
                let request =
                    Request::RequestDeleteRange(delete(claim(random, facts), Bytes::new()));
                pb::RequestOp { request: Some(request) }
            };
            let success = vec![one(), one()];
            call(Method::Txn, &pb::TxnRequest { success, ..Default::default() })
        }
    }
}

fn delete(key: Bytes, range_end: Bytes) -> pb::DeleteRangeRequest {
    pb::DeleteRangeRequest { key, range_end, prev_kv: true }
}
