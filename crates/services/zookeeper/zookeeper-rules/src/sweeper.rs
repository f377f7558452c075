//! Finds znodes that nobody needs any more: containers that lost their last child, and znodes whose time to live has
//! passed.
//!
//! # Invariants
//! A time to live is measured by one clock that never goes back, from when this node saw the znode for the first time.
//! So a znode may live longer after a change of leaders, but never shorter.

use std::collections::BTreeMap;
use std::time::Duration;
use synod_consensus::Instant;
use synod_mvcc::SweptZnode;
use synod_znodes::{Kind, Znode, Zxid};

/// See the module's documentation.
#[derive(Debug, Default)]
pub struct Sweeper {
    /// Since when each znode has been as it is.
    since: BTreeMap<String, (Zxid, Instant)>,
}

impl Sweeper {
    /// Looks at all znodes that may end without a client, and returns those to delete.
    pub fn look(&mut self, now: Instant, znodes: Vec<(String, Znode)>) -> Vec<SweptZnode> {
        let before = std::mem::take(&mut self.since);
        let mut over = Vec::new();
        for (path, znode) in znodes {
            let modified = znode.modified;
            let is_over = match znode.kind {
                Kind::Container => znode.children == 0 && znode.children_ever != 0,
                Kind::Ttl(ttl_ms) => {
                    let known = before.get(&path).filter(|(seen, _)| *seen == modified);
                    let since = known.map_or(now, |(_, since)| *since);
                    self.since.insert(path.clone(), (modified, since));
                    znode.children == 0 && now.since(since) > Duration::from_millis(ttl_ms)
                }
                Kind::Persistent | Kind::Ephemeral => false,
            };
            if is_over {
                over.push(SweptZnode { path, modified });
            }
        }
        over
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn look(sweeper: &mut Sweeper, seconds: u64, znode: &Znode) -> bool {
        let znodes = vec![("/a".to_owned(), znode.clone())];
        !sweeper.look(Instant(seconds * 1_000_000), znodes).is_empty()
    }

    #[test]
    fn a_container_ends_after_its_last_child() {
        let mut sweeper = Sweeper::default();
        let container = Znode { kind: Kind::Container, ..Znode::default() };
        assert!(!look(&mut sweeper, 1, &container));
        let had = Znode { children_ever: 1, ..container };
        assert!(!look(&mut sweeper, 1, &Znode { children: 1, ..had.clone() }));
        assert!(look(&mut sweeper, 1, &had));
    }

    #[test]
    fn a_time_to_live_begins_when_the_znode_was_seen_as_it_is() {
        let mut sweeper = Sweeper::default();
        let znode = Znode { kind: Kind::Ttl(5000), modified: 7, ..Znode::default() };
        assert!(!look(&mut sweeper, 100, &znode));
        assert!(!look(&mut sweeper, 105, &znode));
        let written = Znode { modified: 8, ..znode.clone() };
        assert!(!look(&mut sweeper, 106, &written));
        assert!(!look(&mut sweeper, 111, &written));
        assert!(!look(&mut sweeper, 112, &Znode { children: 1, ..written.clone() }));
        assert!(look(&mut sweeper, 112, &written));
        // Another node begins anew.
        assert!(!look(&mut Sweeper::default(), 112, &written));
    }
}
