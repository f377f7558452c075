//! Makes a store the only voter of its groups, to continue a cluster that has lost its majority.

use std::collections::BTreeMap;
use synod_catalog::LeftGroup;
use synod_consensus::{
    Ballot, Entry, EntryKind, GroupId, HardState, LogIndex, Membership, Origin, StoreId,
};
use synod_group_host::BOOTSTRAP_GROUPS;
use synod_storage::{GroupLog, Log, LogError, Record};

/// Appends memberships up to the one of `store` alone to the log of each group that has another one.
/// Keeps every entry before them: those that are not known to be committed may have been
/// acknowledged. Can be repeated after a crash.
pub(crate) fn make_only_voter(
    store: StoreId,
    log: &mut Log,
    groups: &mut BTreeMap<GroupId, GroupLog>,
) -> Result<(), LogError> {
    let mut records = Vec::new();
    for (group, group_log) in
        groups.iter_mut().filter(|(group, log)| has_replica(store, **group, log))
    {
        let memberships = steps_to(store, newest_membership(group_log));
        if memberships.is_empty() {
            continue;
        }
        let last = group_log.entries.last().map_or(group_log.snapshot.index, |entry| entry.index);
        let written = group_log.entries.last().map_or(group_log.snapshot.ballot, |it| it.ballot);
        // Higher than everything that this store has promised or accepted.
        let round = group_log.hard_state.promised.round.max(written.round) + 1;
        let ballot = Ballot::new(round, store);
        let entry = |(membership, place): (&Membership, u64)| Entry {
            index: last.plus(place),
            ballot,
            origin: Origin::default(),
            kind: EntryKind::Membership,
            payload: membership.encode(),
        };
        let entries: Vec<Entry> = memberships.iter().zip(1..).map(entry).collect();
        group_log.hard_state = HardState { promised: ballot, ..group_log.hard_state };
        group_log.entries.extend(entries.iter().cloned());
        records.push(Record::HardState(*group, group_log.hard_state));
        records.push(Record::Entries(*group, entries));
    }
    if records.is_empty() {
        return Ok(());
    }
    log.append(&records)?;
    log.sync().map(drop)
}

/// Whether the log of `store` has a group's data: not if the store has left the group, or has just begun to host it.
pub(crate) fn has_replica(store: StoreId, group: GroupId, log: &GroupLog) -> bool {
    let is_member = || newest_membership(log).stores().any(|member| member == store);
    let is_empty = log.entries.is_empty() && log.snapshot.index == LogIndex::ZERO;
    BOOTSTRAP_GROUPS.contains(&group)
        || LeftGroup::in_log(log).is_none() && !is_empty && log.is_complete() && is_member()
}

/// The memberships that lead from `current` to that of `store` alone. Each follows from the one before
/// it, as in every change: Multi-Paxos takes others for remains of a value that was not chosen.
fn steps_to(store: StoreId, current: Membership) -> Vec<Membership> {
    if current == Membership::of_voters([store]) {
        return Vec::new();
    }
    let ended = current.is_joint().then(|| current.left());
    let before = ended.clone().unwrap_or(current);
    let joint = Membership {
        outgoing: before.voters,
        outgoing_quorums: before.quorums,
        ..Membership::of_voters([store])
    };
    let alone = joint.left();
    ended.into_iter().chain([joint, alone]).collect()
}

/// The last membership in a log, which is in use even if it is not committed.
pub(crate) fn newest_membership(log: &GroupLog) -> Membership {
    let mut newest_first = log.entries.iter().rev();
    let entry = newest_first.find(|entry| entry.kind == EntryKind::Membership);
    entry.map_or_else(
        || log.snapshot.membership.clone(),
        |entry| Membership::decode(&entry.payload).expect("the log has checked its entries"),
    )
}
