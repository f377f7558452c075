//! Draws steps from a seed. There are few keys and leases, so that requests affect each other. Most
//! requests are valid, some are unusual, and a few are not valid messages.

mod hostile;
mod incomparable;
mod keys;
mod kv;
mod lease;
mod lock_service;
mod repeated;
mod txn;
mod watch;

use super::method::Method;
use super::pair::Facts;
use super::random::Random;
use super::step::{STREAMS, Step};
use bytes::Bytes;
use prost::Message;

/// One watch stream in so many steps says what it has gathered.
const SETTLE_ONCE_IN: usize = 50;

/// One step in so many is not what an encoder makes.
const HOSTILE_ONCE_IN: usize = 25;

/// One step in so many is over the limit of a message.
const LARGE_ONCE_IN: usize = 2_000;

pub struct Draw {
    random: Random,
}

impl Draw {
    pub fn new(seed: u64) -> Self {
        Self { random: Random::new(seed) }
    }

    /// The next step, given what came of those before.
    pub fn step(&mut self, facts: &Facts) -> Step {
        loop {
            let step = self.any(facts);
            if !incomparable::is(&step, facts) {
                return step;
            }
        }
    }

    fn any(&mut self, facts: &Facts) -> Step {
        let random = &mut self.random;
        if random.one_in(SETTLE_ONCE_IN) {
            return Step::Settle;
        }
        if random.one_in(LARGE_ONCE_IN) {
            return hostile::large(random);
        }
        if random.one_in(HOSTILE_ONCE_IN) {
            return hostile::step(random, facts);
        }
        ordinary(random, facts)
    }
}

/// A step that an encoder might have made.
fn ordinary(random: &mut Random, facts: &Facts) -> Step {
    match random.below(120) {
        100.. => lock_service::step(random, facts),
        0..22 => call(Method::Put, &kv::put(random)),
        22..42 => call(Method::Range, &kv::range(random, facts, true)),
        42..50 => call(Method::DeleteRange, &kv::delete(random)),
        50..70 => call(Method::Txn, &txn::txn(random, facts)),
        70..72 => call(Method::Compact, &kv::compact(random, facts)),
        72..75 => call(Method::LeaseGrant, &lease::grant(random)),
        75..77 => call(Method::LeaseRevoke, &lease::revoke(random)),
        77..82 => call(Method::LeaseTimeToLive, &lease::time_to_live(random)),
        82..84 => call(Method::LeaseLeases, &lease::leases()),
        84 => Step::GrantDrawn { ttl: lease::ttl(random) },
        85..88 => Step::KeepAlive { messages: lease::keep_alives(random) },
        88 if random.one_in(4) => Step::Close { stream: random.below(STREAMS) },
        _ => {
            let request = watch::request(random, facts);
            watch::step(random, facts, encoded(&request))
        }
    }
}

fn call(method: Method, message: &impl Message) -> Step {
    Step::Call { method, message: encoded(message) }
}

fn encoded(message: &impl Message) -> Bytes {
    message.encode_to_vec().into()
}
