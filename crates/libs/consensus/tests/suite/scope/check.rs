//! Checks of every state, and the history that they need.
//!
//! The checks follow from the properties, and share nothing with the tested code but its types.

use super::facts::Facts;
use std::collections::{BTreeMap, BTreeSet};
use synod_consensus::{Ballot, Protocol, QuorumSizes, ReadId, ReadOutcome, StoreId};

/// What was seen on the way to a state, as far as a later state can contradict it.
#[derive(Clone, PartialEq, Eq, Hash, Default, Debug)]
pub(crate) struct History {
    /// Who led under each ballot (Raft: in each round).
    leaders: BTreeMap<Ballot, StoreId>,
    /// What was ever committed at each position, and under which leader's ballot first.
    decided: Vec<(u128, Ballot)>,
    /// Reads under way: at which store, and how much was committed when they were asked.
    reads: BTreeMap<ReadId, (StoreId, usize)>,
}

/// A rule that was broken.
pub(crate) type Broken = Result<(), String>;

impl History {
    /// Everything before this was decided: tells whether anything of a store is news.
    pub(crate) fn knows(&self, before: &Facts, after: &Facts, reads: &[ReadOutcome]) -> bool {
        before.leads == after.leads && after.committed <= self.decided.len() && reads.is_empty()
    }

    /// A read is asked: it must see everything that is committed anywhere.
    pub(crate) fn asked(&mut self, id: ReadId, at: StoreId) {
        self.reads.insert(id, (at, self.decided.len()));
    }

    /// A store came from one state to another.
    pub(crate) fn moved(
        &mut self,
        protocol: Protocol,
        before: &Facts,
        after: &Facts,
        reads: &[ReadOutcome],
        fell: bool,
    ) -> Broken {
        for outcome in reads {
            self.read_ended(after.store, *outcome)?;
        }
        if let Some(ballot) = after.leads.filter(|_| before.leads != after.leads) {
            self.takes_office(protocol, ballot, after)?;
        }
        if before.leads.is_some() && before.leads != after.leads {
            self.stops_leading(after.store, fell)?;
        }
        for at in self.decided.len()..after.committed {
            self.decided.push((after.log[at].value, after.ballot));
        }
        Ok(())
    }

    /// Every read has an outcome, unless whoever waits for it falls too.
    fn stops_leading(&mut self, store: StoreId, fell: bool) -> Broken {
        if fell {
            self.reads.retain(|_, (at, _)| *at != store);
        }
        match self.reads.iter().find(|(_, (at, _))| *at == store) {
            Some((id, _)) => Err(format!("read {} at {store} has no outcome", id.0)),
            None => Ok(()),
        }
    }

    fn read_ended(&mut self, store: StoreId, outcome: ReadOutcome) -> Broken {
        let (id, seen) = match outcome {
            ReadOutcome::Ready { id, index } => (id, Some(index.0 as usize)),
            ReadOutcome::Failed { id } => (id, None),
        };
        let Some((_, least)) = self.reads.remove(&id) else {
            return Err(format!("read {} has a second outcome", id.0));
        };
        match seen {
            Some(seen) if seen < least => {
                Err(format!("read {} at {store} sees {seen}, but {least} was committed", id.0))
            }
            _ => Ok(()),
        }
    }

    /// Election safety, and leader completeness.
    fn takes_office(&mut self, protocol: Protocol, ballot: Ballot, leader: &Facts) -> Broken {
        let key = match protocol {
            Protocol::Raft => Ballot::new(ballot.round, StoreId::NONE),
            Protocol::Paxos => ballot,
        };
        let other = self.leaders.insert(key, leader.store);
        if let Some(other) = other.filter(|other| *other != leader.store) {
            return Err(format!("{other} and {} both led under {ballot}", leader.store));
        }
        for (at, (value, under)) in self.decided.iter().enumerate() {
            let held = leader.log.get(at).is_some_and(|it| it.value == *value);
            if *under < ballot && !held {
                let at = at + 1;
                return Err(format!("{} leads without what is committed at {at}", leader.store));
            }
        }
        Ok(())
    }

    /// What holds of each state by itself. `moved` is the store that changed.
    pub(crate) fn check(&self, protocol: Protocol, stores: &[&Facts], moved: usize) -> Broken {
        let store = stores[moved];
        self.commits_agree(store)?;
        self.one_change_at_a_time(store)?;
        self.nothing_twice()?;
        for other in stores.iter().filter(|it| it.store != store.store) {
            logs_match(protocol, store, other)?;
        }
        Ok(())
    }

    /// No two stores commit different values at one position, and none ever changes.
    fn commits_agree(&self, store: &Facts) -> Broken {
        for (at, (value, _)) in self.decided.iter().enumerate().take(store.committed) {
            if store.log[at].value != *value {
                let (store, at) = (store.store, at + 1);
                return Err(format!("store {store} commits another value at {at}"));
            }
        }
        Ok(())
    }

    /// Beyond what is decided, a log holds one change of membership at most.
    fn one_change_at_a_time(&self, store: &Facts) -> Broken {
        let open = store.log.iter().skip(self.decided.len());
        let changes = open.filter(|it| it.is_membership).count();
        let store = store.store;
        if changes > 1 { Err(format!("store {store} has two changes under way")) } else { Ok(()) }
    }

    /// A command is decided at one position at most.
    fn nothing_twice(&self) -> Broken {
        // No-ops and memberships have no name of their own; memberships differ from each other.
        let mut seen = BTreeSet::new();
        let named = self.decided.iter().map(|(value, _)| *value).filter(|it| *it != noop());
        for value in named {
            if !seen.insert(value) {
                return Err("a proposal is committed twice".to_string());
            }
        }
        Ok(())
    }

    /// Everything that is decided is durable on a quorum that commits, in the membership that
    /// `store` counted in.
    pub(crate) fn check_durable(&self, counting: &Facts, stores: &[&Facts]) -> Broken {
        let membership = &counting.membership;
        for (at, (value, _)) in self.decided.iter().enumerate() {
            let held = |store: &StoreId| {
                let found = stores.iter().find(|it| it.store == *store);
                found.is_some_and(|it| it.on_disk.get(at) == Some(value))
            };
            let enough = reaches(&membership.voters, membership.quorums, held)
                && reaches(&membership.outgoing, membership.outgoing_quorums, held);
            if !enough {
                return Err(format!("what is committed at {} is not durable on a quorum", at + 1));
            }
        }
        Ok(())
    }

    /// How many positions are decided.
    pub(crate) fn decided(&self) -> usize {
        self.decided.len()
    }
}

fn reaches(
    voters: &BTreeSet<StoreId>,
    sizes: Option<QuorumSizes>,
    held: impl Fn(&StoreId) -> bool,
) -> bool {
    let holders = voters.iter().filter(|it| held(it)).count();
    match sizes {
        Some(sizes) => holders >= usize::from(sizes.commit),
        None => voters.is_empty() || holders * 2 > voters.len(),
    }
}

fn noop() -> u128 {
    let (kind, origin) = (synod_consensus::EntryKind::Noop, synod_consensus::Origin::default());
    super::intern::fingerprint(&(kind, origin, &bytes::Bytes::new()))
}

/// Two entries of one ballot at one position are the same; in Raft everything before them, too.
fn logs_match(protocol: Protocol, one: &Facts, other: &Facts) -> Broken {
    let same = |(a, b): (&super::facts::Stands, &super::facts::Stands)| a.ballot == b.ballot;
    let agree = |(a, b): (&super::facts::Stands, &super::facts::Stands)| a.value == b.value;
    let pairs: Vec<_> = one.log.iter().zip(&other.log).collect();
    let Some(last) = pairs.iter().rposition(|pair| same(*pair)) else { return Ok(()) };
    let wrong = pairs[..=last]
        .iter()
        .position(|pair| !agree(*pair) && (same(*pair) || protocol == Protocol::Raft));
    match wrong {
        None => Ok(()),
        Some(at) => {
            let (one, other, at) = (one.store, other.store, at + 1);
            Err(format!("the logs of {one} and {other} do not match at {at}"))
        }
    }
}
