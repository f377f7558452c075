//! Draws requests on watch streams.

use super::super::pair::Facts;
use super::super::random::Random;
use super::super::step::{FUTURE_STREAM, STREAMS, Step};
use super::keys;
use bytes::Bytes;
use pb::watch_request::RequestUnion;
use prost::Message;
use synod_etcd_server::proto::etcdserverpb as pb;

/// Ids that clients choose.
const IDS: &[i64] = &[1, 2, 5, 1_000];

pub fn request(random: &mut Random, facts: &Facts) -> pb::WatchRequest {
    let union = match random.below(20) {
        0..11 => Some(RequestUnion::CreateRequest(create(random, facts))),
        11..18 => {
            let watch_id = id(random);
            Some(RequestUnion::CancelRequest(pb::WatchCancelRequest { watch_id }))
        }
        18 => Some(RequestUnion::ProgressRequest(pb::WatchProgressRequest {})),
        _ => None,
    };
    pb::WatchRequest { request_union: union }
}

/// The message on a stream where it may be: see [`FUTURE_STREAM`].
pub fn step(random: &mut Random, facts: &Facts, message: Bytes) -> Step {
    let request = pb::WatchRequest::decode(message.clone()).ok();
    let stream = match request.and_then(|request| request.request_union) {
        Some(RequestUnion::ProgressRequest(_)) => random.below(FUTURE_STREAM),
        Some(RequestUnion::CreateRequest(create)) if create.start_revision != 0 => {
            let future = create.start_revision > facts.revision;
            if future { FUTURE_STREAM } else { random.below(FUTURE_STREAM) }
        }
        _ => random.below(STREAMS),
    };
    Step::Watch { stream, message }
}

fn create(random: &mut Random, facts: &Facts) -> pb::WatchCreateRequest {
    let (key, range_end) = keys::range(random);
    let filters = random.below(3) * random.below(2);
    pb::WatchCreateRequest {
        key,
        range_end,
        start_revision: if random.one_in(3) { keys::revision(random, facts) } else { 0 },
        progress_notify: random.one_in(4),
        filters: (0..filters).map(|_| filter(random)).collect(),
        prev_kv: random.one_in(2),
        watch_id: if random.one_in(3) { id(random) } else { 0 },
        fragment: random.one_in(4),
    }
}

fn filter(random: &mut Random) -> i32 {
    if random.one_in(20) { keys::unknown(random) } else { random.pick(&[0, 1]) }
}

fn id(random: &mut Random) -> i64 {
    match random.below(10) {
        0..4 => random.pick(IDS),
        4 => random.edge(),
        _ => i64::try_from(random.below(8)).unwrap(),
    }
}
