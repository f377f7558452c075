//! Decides which host of each group should lead it, so that each member leads its share. Changes as few leaders as possible.

use crate::GroupRecords;
use crate::place::by_load;
use std::cmp::Ordering;
use std::collections::{BTreeMap, BTreeSet, VecDeque};
use synod_consensus::{GroupId, StoreId};

type Hosts = BTreeMap<GroupId, BTreeSet<StoreId>>;

/// Returns a leader for each group.
pub(super) fn balance(records: &GroupRecords, hosts: &Hosts) -> BTreeMap<GroupId, StoreId> {
    let mut leaders = Leaders { records, hosts, leader: BTreeMap::new() };
    for (group, hosts) in hosts {
        let known = records.get(*group).and_then(|record| record.leader);
        let least = || leaders.least_leading(hosts);
        let leader = known.filter(|leader| hosts.contains(leader)).unwrap_or_else(least);
        leaders.leader.insert(*group, leader);
    }
    while let Some(chain) = leaders.find_chain() {
        leaders.leader.extend(chain);
    }
    leaders.leader
}

struct Leaders<'a> {
    records: &'a GroupRecords,
    hosts: &'a Hosts,
    leader: BTreeMap<GroupId, StoreId>,
}

impl Leaders<'_> {
    fn led_by(&self, store: StoreId) -> usize {
        self.leader.values().filter(|leader| **leader == store).count()
    }

    fn least_leading(&self, hosts: &BTreeSet<StoreId>) -> StoreId {
        let led = hosts.iter().map(|host| (*host, self.led_by(*host)));
        let least = led.min_by(|one, other| by_load(self.records.places(), *one, *other));
        least.expect("a group has a host").0
    }

    /// Whether the share of `to` would still be smaller if it led one group more, and `from` one less.
    fn improves(&self, from: StoreId, to: StoreId) -> bool {
        let places = self.records.places();
        let capacity = |store| u64::from(places.settings(store).capacity);
        let (ones, others) = (self.led_by(from) as u64, self.led_by(to) as u64 + 1);
        (others * capacity(from)).cmp(&(ones * capacity(to))) == Ordering::Less
    }

    /// The shortest chain of new leaders that takes a group from a member which leads too many, and gives one to a member
    /// which leads too few.
    fn find_chain(&self) -> Option<Vec<(GroupId, StoreId)>> {
        let stores: BTreeSet<StoreId> = self.hosts.values().flatten().copied().collect();
        stores.into_iter().find_map(|from| self.chain_from(from))
    }

    fn chain_from(&self, from: StoreId) -> Option<Vec<(GroupId, StoreId)>> {
        let mut reached: BTreeMap<StoreId, (GroupId, StoreId)> = BTreeMap::new();
        let mut waiting = VecDeque::from([from]);
        while let Some(store) = waiting.pop_front() {
            let led = self.leader.iter().filter(|(_, leader)| **leader == store);
            for (group, next) in
                led.flat_map(|(group, _)| self.hosts[group].iter().map(|it| (*group, *it)))
            {
                if next == from || reached.contains_key(&next) {
                    continue;
                }
                reached.insert(next, (group, store));
                if self.improves(from, next) {
                    let step = |to: &StoreId| Some((*reached.get(to)?, *to));
                    let steps = std::iter::successors(step(&next), |((_, by), _)| step(by));
                    return Some(steps.map(|((group, _), to)| (group, to)).collect());
                }
                waiting.push_back(next);
            }
        }
        None
    }
}
