//! Draws keys, ranges, values, leases and revisions: from a few of each, and sometimes an unusual
//! one.

use super::super::pair::Facts;
use super::super::random::Random;
use bytes::Bytes;

const KEYS: &[&[u8]] = &[
    b"a",
    b"a",
    b"a",
    b"aa",
    b"ab",
    b"b",
    b"b",
    b"b/1",
    b"b/2",
    b"c",
    b"\0",
    b"\0\0",
    b"\xff",
    b"\xff\xff",
];

const ENDS: &[&[u8]] = &[
    b"b",
    b"c",
    b"aa",
    b"ac",
    b"a",
    b"b0",
    b"d",
    b"\0",
    b"\0",
    b"\xff",
    b"\xff\xff\xff",
    b"\0\0",
    b"~",
];

const VALUES: &[&[u8]] = &[b"", b"1", b"2", b"3", b"10", b"\0", b"\xff\xfe", b"a longer value"];

/// Leases by which keys are held; each is granted for longer than a session takes.
pub const LEASES: &[i64] = &[1, 2, 3, 77, -7, i64::MAX, i64::MIN];

pub fn key(random: &mut Random) -> Bytes {
    if random.one_in(60) {
        return Bytes::new();
    }
    if random.one_in(60) {
        let count = 1 + random.below(3);
        return random.bytes(count).into();
    }
    Bytes::from_static(random.pick(KEYS))
}

/// A key and the end of a range from it: often none, now and then before it.
pub fn range(random: &mut Random) -> (Bytes, Bytes) {
    let key = key(random);
    match random.below(10) {
        0..4 => (key, Bytes::new()),
        4..9 => (key, Bytes::from_static(random.pick(ENDS))),
        _ => (Bytes::from_static(b"\0"), Bytes::from_static(b"\0")),
    }
}

pub fn value(random: &mut Random) -> Bytes {
    match random.below(40) {
        0 => {
            let count = random.below(300);
            random.bytes(count).into()
        }
        1 => vec![b'v'; 5_000].into(),
        _ => Bytes::from_static(random.pick(VALUES)),
    }
}

pub fn lease(random: &mut Random) -> i64 {
    if random.one_in(15) { random.edge() } else { random.pick(LEASES) }
}

/// A revision in which something may have happened, or one around the edges.
pub fn revision(random: &mut Random, facts: &Facts) -> i64 {
    let back = i64::try_from(random.below(12)).unwrap();
    match random.below(20) {
        0..11 => (facts.revision - back).max(1),
        11 => facts.revision + 1,
        12 => facts.revision + back,
        13..15 => facts.compacted,
        15 => facts.compacted.saturating_sub(1),
        16 => facts.compacted.saturating_add(1),
        17 => 1,
        18 => 0,
        _ => random.edge(),
    }
}

/// A number that an encoder has no name for.
pub fn unknown(random: &mut Random) -> i32 {
    random.pick(&[-1, 5, 6, 100, i32::MAX, i32::MIN])
}
