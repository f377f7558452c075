//! Draws writes, reads, deletions and compactions.

use super::super::pair::Facts;
use super::super::random::Random;
use super::keys;
use synod_etcd_server::proto::etcdserverpb as pb;

/// A key longer than Synod takes, for a lease that there is not: etcd refuses the lease.
const LONG_KEY_BYTES: usize = 32_001;
const NO_SUCH_LEASE: i64 = 424_242;

pub fn put(random: &mut Random) -> pb::PutRequest {
    if random.one_in(2_000) {
        let key = vec![b'k'; LONG_KEY_BYTES].into();
        return pb::PutRequest { key, lease: NO_SUCH_LEASE, ..Default::default() };
    }
    let ignore_value = random.one_in(12);
    let ignore_lease = random.one_in(12);
    let value = keys::value(random);
    let lease = if random.one_in(4) { keys::lease(random) } else { 0 };
    pb::PutRequest {
        key: keys::key(random),
        value: if ignore_value && !random.one_in(5) { Default::default() } else { value },
        lease: if ignore_lease && !random.one_in(5) { 0 } else { lease },
        prev_kv: random.one_in(3),
        ignore_value,
        ignore_lease,
    }
}

pub fn delete(random: &mut Random) -> pb::DeleteRangeRequest {
    let (key, range_end) = keys::range(random);
    pb::DeleteRangeRequest { key, range_end, prev_kv: random.one_in(2) }
}

/// A read; `odd` ones may have orders that there are not.
pub fn range(random: &mut Random, facts: &Facts, odd: bool) -> pb::RangeRequest {
    let (key, range_end) = keys::range(random);
    let mut bound = || if random.one_in(8) { keys::revision(random, facts) } else { 0 };
    let [min_mod_revision, max_mod_revision] = [bound(), bound()];
    let [min_create_revision, max_create_revision] = [bound(), bound()];
    let limit = if random.one_in(3) { random.pick(&[1, 2, 3, 5, 1_000]) } else { 0 };
    let (sort_order, sort_target) = sort(random, odd);
    pb::RangeRequest {
        key,
        range_end,
        limit: if random.one_in(40) { random.edge() } else { limit },
        revision: if random.one_in(4) { keys::revision(random, facts) } else { 0 },
        sort_order,
        sort_target,
        serializable: random.one_in(4),
        keys_only: random.one_in(8),
        count_only: random.one_in(10),
        min_mod_revision,
        max_mod_revision,
        min_create_revision,
        max_create_revision,
    }
}

fn sort(random: &mut Random, odd: bool) -> (i32, i32) {
    if odd && random.one_in(50) {
        return (keys::unknown(random), 0);
    }
    if random.one_in(3) { (random.pick(&[0, 1, 2]), random.pick(&[0, 1, 2, 3, 4])) } else { (0, 0) }
}

pub fn compact(random: &mut Random, facts: &Facts) -> pb::CompactionRequest {
    let revision = match random.below(4) {
        // Mostly not the newest, so that there is a past to be read.
        0 => (facts.compacted + 1 + i64::try_from(random.below(5)).unwrap()).max(1),
        1 => facts.revision - i64::try_from(random.below(60)).unwrap(),
        _ => keys::revision(random, facts),
    };
    // What follows should not be all of the past.
    let revision = if random.one_in(4) { revision } else { revision.min(facts.revision - 10) };
    pb::CompactionRequest { revision, physical: random.one_in(4) }
}
