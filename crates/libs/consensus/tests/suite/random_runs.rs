//! Property: whatever fails, and however often members and leaders change meanwhile, no guarantee
//! is broken, and the group makes progress again after the faults. `random_faults.rs` shows that
//! the same runs find injected faults.

use crate::random::{Theme, run};
use std::collections::BTreeMap;
use synod_consensus::Protocol;

#[allow(clippy::disallowed_methods, reason = "how long to search is for the caller to say")]
fn seeds() -> std::ops::Range<u64> {
    let count = std::env::var("SYNOD_SEEDS").ok().and_then(|it| it.parse().ok());
    let one = std::env::var("SYNOD_SEED").ok().and_then(|it| it.parse().ok());
    if let Some(seed) = one {
        return seed..seed + 1;
    }
    0..count.unwrap_or(60)
}

fn holds_and_gets_on(protocol: Protocol) {
    let mut counts = BTreeMap::<&str, u64>::new();
    let mut broken = Vec::new();
    for (theme, seed) in Theme::ALL.into_iter().flat_map(|it| seeds().map(move |seed| (it, seed))) {
        match run(protocol, theme, seed, None) {
            Ok(world) => {
                for (what, count) in world.counts() {
                    *counts.entry(what).or_default() += count;
                }
            }
            Err(why) => broken.push(why),
        }
    }
    assert!(broken.is_empty(), "{}", broken.join("\n"));
    let often = [
        "proposed",
        "changed",
        "transferred",
        "compacted",
        "installed",
        "elected",
        "failed a write",
        "read by lease",
        "read by quorum",
        "read its log",
    ];
    for what in often {
        assert!(counts.get(what).is_some_and(|count| *count > 5), "{protocol}: {counts:?}");
    }
}

#[test]
fn raft_holds_and_gets_on() {
    holds_and_gets_on(Protocol::Raft);
}

#[test]
fn multi_paxos_holds_and_gets_on() {
    holds_and_gets_on(Protocol::Paxos);
}
