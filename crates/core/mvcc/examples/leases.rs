//! What a million leases cost a key space and its lessor, and how long other entries wait while many end at
//! once: on the engine in memory, in one thread, without a network or a disk.
//!
//! `cargo run --release -p synod-mvcc --example leases [LEASES] [ENDING]`
#![allow(clippy::disallowed_macros, reason = "an example prints")]
#![allow(clippy::disallowed_methods, clippy::disallowed_types, reason = "it measures time")]

use bytes::Bytes;
use std::sync::Arc;
use std::time::{Duration, Instant as Clock};
use synod_consensus::{Ballot, Entry, EntryKind, GroupId, Instant, Origin};
use synod_mvcc::{Applied, Command, KeySpace, LeaseId, Lessor, Put, TAKE_OVER_MAX};
use synod_storage::MemoryEngine;

const LONG_SECONDS: i64 = 36_000;
const SHORT_SECONDS: i64 = 10;

fn main() {
    let mut arguments = std::env::args().skip(1);
    let mut number = |otherwise: i64| {
        arguments.next().map_or(otherwise, |it| it.parse().expect("a number of leases"))
    };
    let (leases, ending) = (number(1_000_000), number(50_000));
    let engine = Arc::new(MemoryEngine::new());
    let mut space = KeySpace::open(engine, GroupId(1), 1).expect("it is empty");
    let (memory, begun) = (memory_kib(), Clock::now());
    for name in 1..=leases {
        let (lease, ends) = (LeaseId(name), name > leases - ending);
        let ttl_seconds = if ends { SHORT_SECONDS } else { LONG_SECONDS };
        apply(&mut space, &Command::LeaseGrant { lease, ttl_seconds, linger_seconds: 0 });
        if ends {
            let key = Bytes::from(format!("session/{name}"));
            apply(&mut space, &Command::Put(Put { key, lease, ..Put::default() }));
        }
    }
    let grown = memory_kib() - memory;
    println!(
        "{leases} leases, {ending} with a key: {:?}, {grown} KiB, the engine's copy included",
        begun.elapsed()
    );
    let mut lessor = take_over(&space);
    end_together(&mut space, &mut lessor);
}

/// A new lessor takes all leases over; between two pieces, other entries have their turn.
fn take_over(space: &KeySpace) -> Lessor {
    let (memory, begun, mut longest) = (memory_kib(), Clock::now(), Duration::ZERO);
    let mut lessor = Lessor::new();
    lessor.begin_term(Instant(0), 0, space.reader().grants());
    while let Some(first) = lessor.missing_from() {
        let one = Clock::now();
        let leases = space.reader().leases_from(first, TAKE_OVER_MAX);
        lessor.take_over(Instant(0), &leases.expect("the engine answers"));
        longest = longest.max(one.elapsed());
    }
    let (took, grown) = (begun.elapsed(), memory_kib() - memory);
    println!("a new lessor takes over: {took:?}, the longest piece {longest:?}, {grown} KiB");
    lessor
}

/// All that are due end in expiries one after the other; between two, other entries have their turn.
fn end_together(space: &mut KeySpace, lessor: &mut Lessor) {
    let now = Instant(11_000_000);
    let (begun, mut longest, mut expiries) = (Clock::now(), Duration::ZERO, 0);
    while let Some(expiry) = {
        let polled = Clock::now();
        let expiry = lessor.poll(now);
        longest = longest.max(polled.elapsed());
        expiry
    } {
        let one = Clock::now();
        let applied = apply(space, &expiry);
        lessor.observe(now, &applied);
        lessor.expiry_done(now);
        longest = longest.max(one.elapsed());
        expiries += 1;
    }
    println!("{expiries} expiries: {:?}, the longest {longest:?}", begun.elapsed());
}

fn apply(space: &mut KeySpace, command: &Command) -> Applied {
    let entry = Entry {
        index: space.applied().next(),
        ballot: Ballot::ZERO,
        origin: Origin::default(),
        kind: EntryKind::Command,
        payload: command.encode(),
    };
    let applied = space.apply(&entry).expect("the engine does not fail");
    applied.expect("it carries a command")
}

/// What this process keeps in memory, on Linux.
fn memory_kib() -> i64 {
    let status = std::fs::read_to_string("/proc/self/status").unwrap_or_default();
    let line = status.lines().find_map(|line| line.strip_prefix("VmRSS:")).unwrap_or_default();
    line.trim().trim_end_matches(" kB").parse().unwrap_or(0)
}
