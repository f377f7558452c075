//! Draws leases. Those with keys never expire within a session; those that might expire are not
//! used again.

use super::super::answer::{BRIEF_LEASES_FROM, BRIEF_LEASES_TO, LONG_TTL_SECONDS};
use super::super::random::Random;
use super::{encoded, keys};
use bytes::Bytes;
use synod_etcd_server::proto::etcdserverpb as pb;

/// The longest that is granted, and just more.
const TTL_SECONDS_MAX: i64 = 9_000_000_000;

/// Renewals of one stream.
const RENEWALS_MAX: usize = 4;

/// A time to live after which no test runs any more.
pub fn ttl(random: &mut Random) -> i64 {
    let longest = [LONG_TTL_SECONDS, LONG_TTL_SECONDS + 1, TTL_SECONDS_MAX];
    let refused = [TTL_SECONDS_MAX + 1, i64::MAX];
    if random.one_in(10) { random.pick(&refused) } else { random.pick(&longest) }
}

pub fn grant(random: &mut Random) -> pb::LeaseGrantRequest {
    if random.one_in(8) {
        let span = usize::try_from(BRIEF_LEASES_TO - BRIEF_LEASES_FROM).unwrap();
        let id = BRIEF_LEASES_FROM + i64::try_from(random.below(span)).unwrap();
        return pb::LeaseGrantRequest { ttl: random.pick(&[i64::MIN, -5, 0, 1, 2, 3, 60]), id };
    }
    pb::LeaseGrantRequest { ttl: ttl(random), id: random.pick(keys::LEASES) }
}

pub fn revoke(random: &mut Random) -> pb::LeaseRevokeRequest {
    pb::LeaseRevokeRequest { id: keys::lease(random) }
}

pub fn time_to_live(random: &mut Random) -> pb::LeaseTimeToLiveRequest {
    pb::LeaseTimeToLiveRequest { id: keys::lease(random), keys: random.one_in(2) }
}

pub fn leases() -> pb::LeaseLeasesRequest {
    pb::LeaseLeasesRequest {}
}

pub fn keep_alives(random: &mut Random) -> Vec<Bytes> {
    let count = random.below(RENEWALS_MAX);
    let mut one = || encoded(&pb::LeaseKeepAliveRequest { id: keys::lease(random) });
    (0..count).map(|_| one()).collect()
}
