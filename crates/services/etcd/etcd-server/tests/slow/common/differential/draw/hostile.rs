//! Draws input that no encoder makes: truncated, changed, duplicated and random bytes, unknown
//! fields and methods, and messages that are too large.

use super::super::method::Method;
use super::super::pair::Facts;
use super::super::random::Random;
use super::super::step::Step;
use super::{kv, ordinary, watch};
use bytes::Bytes;
use prost::Message;

/// Around the limits of a request (1.5 MiB) and of a message (2 MiB).
const LARGE_BYTES: &[usize] =
    &[(1536 << 10) - 100, (1536 << 10) + 1, (2 << 20) - 100, (2 << 20) + 1, 3 << 20];

const STRAY: &[&str] =
    &["/etcdserverpb.KV/Get", "/etcdserverpb.Nothing/Range", "/nothing", "/etcdserverpb.KV/Range/"];

/// Unknown fields: a number, bytes, eight bytes, four bytes, a group, each of field 1,999.
const UNKNOWN_FIELDS: &[&[u8]] = &[
    b"\xf8\x7c\x2a",
    b"\xfa\x7c\x03abc",
    b"\xf9\x7c12345678",
    b"\xfd\x7c1234",
    b"\xfb\x7c\xf8\x7c\x01\xfc\x7c",
];

pub fn large(random: &mut Random) -> Step {
    let mut request = kv::put(random);
    request.key = "a".into();
    request.value = vec![b'x'; random.pick(LARGE_BYTES)].into();
    Step::Call { method: Method::Put, message: request.encode_to_vec().into() }
}

pub fn step(random: &mut Random, facts: &Facts) -> Step {
    if random.one_in(30) {
        return Step::Stray { path: random.pick(STRAY), message: Bytes::new() };
    }
    loop {
        match ordinary(random, facts) {
            Step::Call { method, message } => {
                let message = changed(random, &message);
                // A lease that runs out, or whose id is drawn, could not be compared.
                let risky = method == Method::LeaseGrant && method.request(&message).is_some();
                if !risky {
                    return Step::Call { method, message };
                }
            }
            Step::Watch { message, .. } => {
                let message = changed(random, &message);
                return watch::step(random, facts, message);
            }
            Step::Contend { seat, method, message } => {
                return Step::Contend { seat, method, message: changed(random, &message) };
            }
            Step::Observe { seat, message } => {
                return Step::Observe { seat, message: changed(random, &message) };
            }
            Step::KeepAlive { messages } => {
                let messages = messages.iter().map(|message| changed(random, message)).collect();
                return Step::KeepAlive { messages };
            }
            _ => {}
        }
    }
}

fn changed(random: &mut Random, message: &Bytes) -> Bytes {
    let mut bytes = message.to_vec();
    match random.below(6) {
        0 => bytes.truncate(random.below(bytes.len() + 1)),
        1 if !bytes.is_empty() => {
            let at = random.below(bytes.len());
            bytes[at] = random.bytes(1)[0];
        }
        2 => bytes.extend_from_slice(random.pick(UNKNOWN_FIELDS)),
        3 => bytes.extend_from_slice(&bytes.clone()),
        4 => {
            let at = random.below(bytes.len() + 1);
            let inserted = 1 + random.below(3);
            bytes.splice(at..at, random.bytes(inserted));
        }
        _ => {
            let count = random.below(40);
            bytes = random.bytes(count);
        }
    }
    bytes.into()
}
