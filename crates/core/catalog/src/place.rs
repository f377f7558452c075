//! Decides which members have a group's replicas.

use crate::{GroupRecord, GroupRecords, GroupState, Places};
use std::cmp::Ordering;
use std::collections::BTreeSet;
use synod_consensus::StoreId;

/// The fewest replicas that survive the loss of one, and the default number of [copies](crate::Copies).
pub const REPLICAS: usize = 3;

/// The hosts that are still members, and others for the replicas that are missing or away, if there are any: of the
/// `reachable` members those in other zones, and then those with the fewest groups for their capacity.
pub(crate) fn better_hosts(
    hosts: &BTreeSet<StoreId>,
    members: &BTreeSet<StoreId>,
    reachable: &BTreeSet<StoreId>,
    groups: &GroupRecords,
) -> BTreeSet<StoreId> {
    let places = groups.places();
    let mut better: BTreeSet<StoreId> = hosts.intersection(members).copied().collect();
    while better.len() < places.copies().count() {
        let Some(host) = best_place(&better, reachable, groups) else { break };
        better.insert(host);
    }
    for away in better.clone().into_iter().filter(|host| places.is_away(*host)) {
        let mut others = better.clone();
        others.remove(&away);
        if let Some(host) = best_place(&others, reachable, groups).filter(|host| *host != away) {
            others.insert(host);
            better = others;
        }
    }
    better
}

/// The hosts that stay when a group has too many. First go those that are not `usable` or not open, then those in the zone with
/// the most hosts, and then the followers with the most groups for their capacity.
pub(crate) fn fewer_hosts(
    hosts: &BTreeSet<StoreId>,
    leader: Option<StoreId>,
    usable: &BTreeSet<StoreId>,
    groups: &GroupRecords,
) -> BTreeSet<StoreId> {
    let (places, mut kept) = (groups.places(), hosts.clone());
    while kept.len() > places.copies().count() {
        let rank = |it: StoreId| {
            let in_zone = hosts_in_zone_of(it, &kept, places);
            (!usable.contains(&it), !places.is_open(it), in_zone, leader != Some(it))
        };
        let load = |it| (it, groups.held_by(it));
        let worst = kept.iter().copied().max_by(|one, other| {
            rank(*one).cmp(&rank(*other)).then_with(|| by_load(places, load(*one), load(*other)))
        });
        kept.retain(|host| Some(*host) != worst);
    }
    kept
}

fn hosts_in_zone_of(store: StoreId, hosts: &BTreeSet<StoreId>, places: &Places) -> usize {
    let zone = places.settings(store).zone;
    hosts.iter().filter(|host| places.settings(**host).zone == zone).count()
}

fn best_place(
    hosts: &BTreeSet<StoreId>,
    reachable: &BTreeSet<StoreId>,
    groups: &GroupRecords,
) -> Option<StoreId> {
    let places = groups.places();
    let in_zone = |store| hosts_in_zone_of(store, hosts, places);
    let open = reachable.difference(hosts).copied().filter(|store| places.is_open(*store));
    open.min_by(|one, other| {
        let by_zone = in_zone(*one).cmp(&in_zone(*other));
        let held = |store| groups.held_by(store);
        by_zone.then_with(|| by_load(places, (*one, held(*one)), (*other, held(*other))))
    })
}

/// Compares what two members have for their capacity, and then their ids.
pub(crate) fn by_load(
    places: &Places,
    (one, ones): (StoreId, usize),
    (other, others): (StoreId, usize),
) -> Ordering {
    let capacity = |store| u64::from(places.settings(store).capacity);
    let (left, right) = (ones as u64 * capacity(other), others as u64 * capacity(one));
    left.cmp(&right).then(one.cmp(&other))
}

impl GroupRecords {
    /// The groups that are on a few members only.
    pub(crate) fn on_few(&self) -> impl Iterator<Item = (&GroupRecord, &BTreeSet<StoreId>)> {
        let existing = self.iter().filter(|(_, record)| record.state != GroupState::Deleted);
        existing.filter_map(|(_, record)| Some((record, record.hosts.as_ref()?)))
    }

    /// How many of these groups a member has.
    fn held_by(&self, store: StoreId) -> usize {
        self.on_few().filter(|(_, hosts)| hosts.contains(&store)).count()
    }

    /// The host that should lead the fewest groups for its capacity.
    pub(crate) fn least_leading(&self, hosts: &BTreeSet<StoreId>) -> Option<StoreId> {
        let leads = |store: &StoreId| {
            let led = self.on_few().filter(|(record, _)| record.leader == Some(*store));
            (*store, led.count())
        };
        let least = hosts.iter().map(leads).min_by(|a, b| by_load(self.places(), *a, *b));
        least.map(|(store, _)| store)
    }
}
