//! Groups that were created during the run: when they have settled, and the checks of their histories.

use super::{Checked, same_state};
use crate::check::check;
use crate::sim::{Sim, wanted};
use crate::store::Store;
use std::collections::BTreeSet;
use synod_catalog::{GroupRecord, GroupRecords, GroupState, RunningPlan};
use synod_consensus::{GroupId, StoreId};

/// The records of the groups, as a store of group 0 knows them.
fn records(sim: &Sim) -> Option<GroupRecords> {
    let place = sim.members(GroupId::META).into_iter().find(|place| sim.is_up(*place))?;
    let process = sim.stores[place].process.as_ref()?;
    GroupRecords::read(&process.members[&GroupId::META].keyspace.reader()).ok()
}

/// Whether an operator's plan is being carried out.
fn is_planning(sim: &Sim) -> bool {
    let place = sim.members(GroupId::META).into_iter().find(|place| sim.is_up(*place));
    let process = place.and_then(|place| sim.stores[place].process.as_ref());
    let meta = process.map(|process| process.members[&GroupId::META].keyspace.reader());
    meta.is_none_or(|meta| !matches!(RunningPlan::read(&meta), Ok(None)))
}

/// Returns the groups that clients can use.
pub(super) fn running(sim: &Sim) -> Vec<GroupId> {
    let records = records(sim).unwrap_or_default();
    let runs = |(_, record): &(GroupId, &GroupRecord)| record.state == GroupState::Running;
    records.iter().filter(runs).map(|(group, _)| group).collect()
}

/// Returns a group that is not on the stores that its record names, or not up to date there.
pub(super) fn unsettled(sim: &Sim) -> Option<String> {
    if sim.scenario.created_groups == 0 {
        return None;
    }
    let Some(records) = records(sim) else { return Some("group 0 is unknown".to_owned()) };
    let records = records.with_forgotten(sim.reference_logs.keys().copied());
    if is_planning(sim) {
        return Some("a plan is being carried out".to_owned());
    }
    let lost = sim.lost();
    let members = sim.members(GroupId::META).into_iter().map(|place| sim.stores[place].id);
    let members: BTreeSet<StoreId> = members.filter(|store| !lost.contains(store)).collect();
    let has_settled = |group: GroupId, record: &GroupRecord| match record.state {
        GroupState::Founding { .. } => false,
        // A store that was removed from group 0 does not learn of it.
        GroupState::Deleted => sim.stores.iter().all(|store| {
            let process = store.process.as_ref().filter(|_| members.contains(&store.id));
            process.is_none_or(|it| !it.members.contains_key(&group) && it.changing.is_empty())
        }),
        GroupState::Running => {
            let membership = sim.reference_logs[&group].membership_tracker.in_force();
            let last = sim.reference_logs[&group].last();
            let wanted: BTreeSet<StoreId> = wanted(record, &members).into_keys().collect();
            let has_left = |store: &Store| {
                let process = store.process.as_ref().filter(|_| members.contains(&store.id));
                wanted.contains(&store.id)
                    || process.is_none_or(|it| !it.members.contains_key(&group))
            };
            !membership.is_joint()
                && !record.is_moving()
                && sim.stores.iter().all(has_left)
                && membership.voters == wanted
                && sim.applied(group).all(|applied| applied == Some(last))
        }
    };
    let (group, record) = records.iter().find(|(group, record)| !has_settled(*group, record))?;
    let membership = sim.reference_logs.get(&group).map(|log| log.membership_tracker.in_force());
    let applied: Vec<_> = membership.iter().flat_map(|_| sim.applied(group)).collect();
    Some(format!("{group:?} has {record:?}, {membership:?} and {applied:?}"))
}

/// Checks the responses of every group that was created, and that its replicas are equal.
pub(super) fn hold(sim: &Sim) -> Checked {
    let running = running(sim);
    for (group, reference_log) in sim.reference_logs.range(GroupId::FIRST_CREATED..) {
        let drift = sim.scenario.drift_assumed_per_million;
        let replayed_log = check(&sim.history, *group, reference_log, drift)?;
        if running.contains(group) {
            let same = same_state(sim, *group, &replayed_log);
            sim.unless_muted(same)?;
        }
    }
    let once = sim.check_repeated();
    sim.unless_muted(once)
}
