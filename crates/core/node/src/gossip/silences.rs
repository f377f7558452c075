//! Notices partitions that may have outlasted broadcasts. It needs nothing of the other members, so their release does not matter.

use std::collections::BTreeMap;
use std::time::Duration;
use synod_consensus::StoreId;

/// A member that was unreachable for longer may have forgotten a message that this node lacks. A partition of 30 s stays below this,
/// reconnection included. The rest of [`synod_gossip::MESSAGE_RETENTION`] covers the time to notice a dead connection, and to catch up.
const SILENCE_MAX: Duration = Duration::from_secs(40);
const _: () = assert!(SILENCE_MAX.as_secs() + 20 <= synod_gossip::MESSAGE_RETENTION.as_secs());

/// When this node last had a connection to each other member, or first knew of it.
#[derive(Debug, Default)]
pub(super) struct Silences(BTreeMap<StoreId, Duration>);

impl Silences {
    /// Takes the other members, and whether each is connected. Returns whether one is back after too long, which includes a pause of
    /// this process.
    pub(super) fn observe(
        &mut self,
        now: Duration,
        members: impl Iterator<Item = (StoreId, bool)>,
    ) -> bool {
        let (before, mut has_gap) = (std::mem::take(&mut self.0), false);
        for (member, is_connected) in members {
            let last = before.get(&member).copied().unwrap_or(now);
            has_gap |= is_connected && now.saturating_sub(last) > SILENCE_MAX;
            self.0.insert(member, if is_connected { now } else { last });
        }
        has_gap
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    /// The seconds at which a gap is reported, if the node looks at `seconds` and lacks a connection from second 10 until `back`.
    fn gaps(seconds: impl Iterator<Item = u64>, back: u64) -> Vec<u64> {
        let mut silences = Silences::default();
        let has_gap = |second: &u64| {
            let members = [(StoreId(1), true), (StoreId(2), !(10..back).contains(second))];
            silences.observe(Duration::from_secs(*second), members.into_iter())
        };
        seconds.filter(has_gap).collect()
    }

    #[test]
    fn only_the_end_of_a_long_silence_is_a_gap() {
        assert_eq!(gaps(0..200, 45), [0; 0]);
        assert_eq!(gaps(0..200, 70), [70]);
        assert_eq!(gaps((0..5).chain(70..200), 0), [70], "the process was stopped");
    }
}
