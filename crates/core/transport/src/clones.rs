//! Tells a peer that has restarted from a clone that runs beside its original. Pure.
//!
//! Both present the next incarnation of a store. Once the node admits that, it refuses the earlier one for good. So:
//!
//! 1. A later incarnation waits while the connection to the earlier one is open. After a restart, that ends at once, or within
//!    [`IDLE_TIMEOUT`] if the machine has vanished.
//! 2. If the earlier one keeps responding, the later one is a clone. It is refused, and so are its further starts.

use crate::limits::IDLE_TIMEOUT;
use crate::{Hello, Refusal};
use std::collections::BTreeMap;
use std::time::Instant;
use synod_consensus::StoreId;

/// How many pongs show that the original runs: more than a process that has ended can have left on the way.
const PONGS_MIN: u32 = 7;

/// After this many, a start that has not asked again is forgotten.
const PONGS_MAX: u32 = 600;

/// See the module's documentation.
#[derive(Debug, Default)]
pub(crate) struct Clones {
    /// By the name under which the peer is dialled.
    connected: BTreeMap<String, ConnectedStart>,
    /// The random number of the last start of each store's clone.
    refused: BTreeMap<StoreId, u64>,
}

#[derive(Debug)]
struct ConnectedStart {
    store: StoreId,
    incarnation: u64,
    /// The later starts that wait, by their random numbers. One that has gone must not count against a real restart.
    successors: BTreeMap<u64, Successor>,
}

/// A later incarnation that waits.
#[derive(Debug)]
struct Successor {
    since: Instant,
    /// Of the connected incarnation, since then.
    pongs: u32,
}

impl Clones {
    pub(crate) fn connected(&mut self, name: &str, peer: &Hello) {
        let start = ConnectedStart {
            store: peer.store,
            incarnation: peer.incarnation,
            successors: BTreeMap::new(),
        };
        self.connected.insert(name.to_owned(), start);
    }

    pub(crate) fn disconnected(&mut self, name: &str) {
        self.connected.remove(name);
    }

    pub(crate) fn pong(&mut self, name: &str) {
        let Some(start) = self.connected.get_mut(name) else { return };
        for successor in start.successors.values_mut() {
            successor.pongs += 1;
        }
        start.successors.retain(|_, successor| successor.pongs <= PONGS_MAX);
    }

    /// Refuses a peer that is a clone, or may be one.
    pub(crate) fn check(&mut self, peer: &Hello, now: Instant) -> Result<(), Refusal> {
        if self.refused.get(&peer.store).is_some_and(|start| peer.starts.contains(start)) {
            return Err(self.refuse(peer));
        }
        let is_earlier = |start: &&mut ConnectedStart| {
            start.store == peer.store && start.incarnation < peer.incarnation
        };
        let Some(earlier) = self.connected.values_mut().find(is_earlier) else { return Ok(()) };
        let start = peer.starts.first().copied().unwrap_or(peer.incarnation);
        let successor =
            earlier.successors.entry(start).or_insert(Successor { since: now, pongs: 0 });
        if successor.pongs < PONGS_MIN || now.duration_since(successor.since) <= IDLE_TIMEOUT {
            return Err(Refusal::still_connected(&peer.name));
        }
        Err(self.refuse(peer))
    }

    fn refuse(&mut self, peer: &Hello) -> Refusal {
        if let Some(start) = peer.starts.first() {
            self.refused.insert(peer.store, *start);
        }
        Refusal::cloned(&peer.name, peer.store)
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::{ClusterId, PROTOCOL_VERSION};

    /// The hello after these starts, the newest first.
    fn started(starts: &[u64]) -> Hello {
        Hello {
            version: PROTOCOL_VERSION,
            cluster: ClusterId(1),
            token_hash: 0,
            consensus: synod_consensus::Protocol::Raft,
            store: StoreId(7),
            name: "a".into(),
            incarnation: starts.len() as u64,
            founding: None,
            joining: false,
            starts: starts.to_vec(),
            peer_urls: Vec::new(),
        }
    }

    #[test]
    fn only_a_start_beside_which_the_original_responds_is_refused_for_good() {
        let waits = Err(Refusal::still_connected("a"));
        let is_clone = Err(Refusal::cloned("a", StoreId(7)));
        let clone = started(&[20, 1]);
        let restart = started(&[2, 1]);
        let first = Instant::now();
        let later = first + 10 * IDLE_TIMEOUT;

        let mut clones = Clones::default();
        clones.connected("a", &started(&[1]));
        assert_eq!(clones.check(&clone, first), waits);
        assert_eq!(clones.check(&clone, later), waits, "this node may have been paused");
        (0..PONGS_MIN).for_each(|_| clones.pong("a"));
        assert_eq!(clones.check(&restart, later), waits);
        assert_eq!(clones.check(&clone, later), is_clone);
        assert_eq!(clones.check(&started(&[1]), later), Ok(()));

        clones.disconnected("a");
        assert_eq!(clones.check(&started(&[30, 20, 1]), later), is_clone);
        assert_eq!(clones.check(&restart, later), Ok(()));
    }
}
