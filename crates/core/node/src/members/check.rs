//! Checks an operator's change of the members against the roster and every group. Pure.

use crate::limits::{LEARNERS_MAX, VOTERS_MAX};
use crate::roster::{MemberRecord, MemberState, NodeRecord, Roster, RosterMember};
use bytes::Bytes;
use std::collections::BTreeSet;
use synod_access::{MemberChange, MemberRefusal};
use synod_catalog::keeps_quorum;
use synod_consensus::{Membership, StoreId};

/// Whether a group could decide with the stores that can be reached.
pub(crate) fn has_quorum(group: &Membership, reachable: &impl Fn(StoreId) -> bool) -> bool {
    let decides = |voters: &BTreeSet<StoreId>| {
        voters.iter().filter(|store| reachable(**store)).count() > voters.len() / 2
    };
    decides(&group.voters) && (!group.is_joint() || decides(&group.outgoing))
}

/// What carries out a change: a record to write.
#[derive(Clone, PartialEq, Eq, Debug)]
pub(super) struct Effect {
    pub(super) store: StoreId,
    pub(super) key: Bytes,
    pub(super) value: Bytes,
}

impl Effect {
    fn of(store: StoreId, record: &MemberRecord) -> Self {
        Self { store, key: MemberRecord::key(store), value: record.encode() }
    }
}

/// Returns what carries out `change`. A new member gets the id `draw`.
pub(super) fn effect_of(
    change: &MemberChange,
    roster: &Roster,
    groups: &[Membership],
    reachable: &impl Fn(StoreId) -> bool,
    draw: StoreId,
) -> Result<Effect, MemberRefusal> {
    match change {
        MemberChange::Add { peer_urls, learner } => {
            check_urls(roster, peer_urls, None)?;
            check_space(roster, *learner)?;
            let (state, name) = (MemberState::Expected, String::new());
            let record =
                MemberRecord { state, learner: *learner, name, peer_urls: peer_urls.clone() };
            Ok(Effect::of(draw, &record))
        }
        MemberChange::Remove { id } | MemberChange::ForceRemove { id } => {
            let store = StoreId(*id);
            let member = find(roster, store)?;
            let voters = roster.members.iter().filter(|(_, it)| !it.learner && it.has_joined());
            let others = voters.clone().filter(|(other, _)| **other != store).count();
            if others == 0 {
                return Err(MemberRefusal::TooFewStarted);
            }
            // A group that has lost its quorum loses nothing with a member that is away. A node that does not reach most
            // members cannot tell.
            let voters = voters.map(|(voter, _)| *voter);
            let sees_most = has_quorum(&Membership::of_voters(voters), reachable);
            let is_lost = |group: &Membership| {
                sees_most && !reachable(store) && !has_quorum(group, reachable)
            };
            let is_safe = |group: &Membership| {
                !group.voters.contains(&store)
                    || keeps_quorum(&group.voters, store, reachable)
                    || is_lost(group)
            };
            if !groups.iter().all(is_safe) {
                return Err(MemberRefusal::QuorumAtRisk);
            }
            Ok(Effect::of(
                store,
                &MemberRecord { state: MemberState::Removed, ..record_of(member) },
            ))
        }
        MemberChange::Promote { id } => {
            let member = find(roster, StoreId(*id))?;
            if !member.learner {
                return Err(MemberRefusal::NotLearner);
            }
            if !member.has_joined() {
                return Err(MemberRefusal::NotInSync);
            }
            check_space(roster, false)?;
            Ok(Effect::of(StoreId(*id), &MemberRecord { learner: false, ..record_of(member) }))
        }
        MemberChange::Update { id, peer_urls } => {
            let store = StoreId(*id);
            let member = find(roster, store)?;
            check_urls(roster, peer_urls, Some(store))?;
            if !member.has_joined() {
                let record = MemberRecord { peer_urls: peer_urls.clone(), ..record_of(member) };
                return Ok(Effect::of(store, &record));
            }
            // What the node has published about itself holds, until it publishes something else.
            let node = NodeRecord { peer_urls: peer_urls.clone(), ..member.node.clone() };
            Ok(Effect { store, key: NodeRecord::key(store), value: node.encode() })
        }
    }
}

fn find(roster: &Roster, store: StoreId) -> Result<&RosterMember, MemberRefusal> {
    roster.members.get(&store).ok_or(MemberRefusal::NotFound)
}

/// The record of a member as it is.
fn record_of(member: &RosterMember) -> MemberRecord {
    MemberRecord {
        state: member.state,
        learner: member.learner,
        name: member.node.name.clone(),
        peer_urls: member.node.peer_urls.clone(),
    }
}

fn check_urls(roster: &Roster, urls: &[String], own: Option<StoreId>) -> Result<(), MemberRefusal> {
    let is_valid = |url: &String| {
        let rest = url.strip_prefix("http://").or_else(|| url.strip_prefix("https://"));
        let port = rest.and_then(|rest| rest.rsplit_once(':'));
        port.is_some_and(|(host, port)| {
            !host.is_empty() && !host.contains(['/', '@']) && port.parse::<u16>().is_ok()
        })
    };
    if urls.is_empty() || !urls.iter().all(is_valid) {
        return Err(MemberRefusal::BadUrls);
    }
    let others = roster.members.iter().filter(|(store, _)| Some(**store) != own);
    let mut taken = others.flat_map(|(_, member)| &member.node.peer_urls);
    if taken.any(|url| urls.contains(url)) { Err(MemberRefusal::UrlsTaken) } else { Ok(()) }
}

/// Checks that one more voter, or learner, is allowed.
fn check_space(roster: &Roster, learner: bool) -> Result<(), MemberRefusal> {
    let count = roster.members.values().filter(|member| member.learner == learner).count();
    match learner {
        true if count >= LEARNERS_MAX => Err(MemberRefusal::TooManyLearners),
        false if count >= VOTERS_MAX => Err(MemberRefusal::TooManyVoters),
        _ => Ok(()),
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use std::collections::BTreeMap;

    fn roster(members: &[(u64, bool, bool)]) -> Roster {
        let member = |(id, learner, has_joined): &(u64, bool, bool)| {
            let node = NodeRecord {
                name: format!("n{id}"),
                peer_urls: vec![format!("http://h:{id}")],
                ..NodeRecord::default()
            };
            let state =
                if *has_joined { MemberState::Joined { draw: 1 } } else { MemberState::Expected };
            (StoreId(*id), RosterMember { node, learner: *learner, state })
        };
        Roster { members: members.iter().map(member).collect(), removed: BTreeMap::new() }
    }

    fn refusal(roster: &Roster, change: &MemberChange, down: &[u64]) -> Option<MemberRefusal> {
        let voters = roster.members.iter().filter(|(_, it)| !it.learner && it.has_joined());
        let group = Membership::of_voters(voters.map(|(store, _)| *store));
        let reachable = |store: StoreId| !down.contains(&store.0);
        effect_of(change, roster, &[group], &reachable, StoreId(99)).err()
    }

    fn add(url: &str, learner: bool) -> MemberChange {
        MemberChange::Add { peer_urls: vec![url.to_owned()], learner }
    }

    #[test]
    fn a_removal_that_would_stop_the_cluster_is_refused() {
        let three = roster(&[(1, false, true), (2, false, true), (3, false, true)]);
        let remove = |id| MemberChange::Remove { id };
        assert_eq!(refusal(&three, &remove(3), &[3]), None, "the dead one may go");
        assert_eq!(refusal(&three, &remove(2), &[3]), Some(MemberRefusal::QuorumAtRisk));
        assert_eq!(refusal(&three, &remove(9), &[]), Some(MemberRefusal::NotFound));
        let alone = roster(&[(1, false, true), (2, true, true), (3, false, false)]);
        assert_eq!(refusal(&alone, &remove(1), &[]), Some(MemberRefusal::TooFewStarted));
        assert_eq!(refusal(&alone, &remove(3), &[]), None, "it never joined");
    }

    #[test]
    fn lost_members_of_a_lost_group_can_be_removed() {
        let five = roster(&[1, 2, 3, 4, 5].map(|id| (id, false, true)));
        let lost = Membership::of_voters([1, 2, 3].map(StoreId));
        let remove = |id, down: &[u64]| {
            let reachable = |store: StoreId| !down.contains(&store.0);
            let change = MemberChange::Remove { id };
            effect_of(&change, &five, std::slice::from_ref(&lost), &reachable, StoreId(99)).err()
        };
        assert_eq!(remove(2, &[2, 3]), None);
        assert_eq!(remove(1, &[2, 3]), Some(MemberRefusal::QuorumAtRisk), "it has the last copy");
        assert_eq!(remove(1, &[2]), Some(MemberRefusal::QuorumAtRisk));
        assert_eq!(remove(2, &[2, 3, 4]), Some(MemberRefusal::QuorumAtRisk), "most are away");
    }

    #[test]
    fn urls_are_checked_before_anything_is_stored() {
        let one = roster(&[(1, false, true)]);
        for url in [
            "",
            "h:1",
            "ftp://h:1",
            "http://h",
            "http://:1",
            "http://h:x",
            "http://h:70000",
            "http://p/h:1",
            "http://u@h:1",
        ] {
            assert_eq!(refusal(&one, &add(url, false), &[]), Some(MemberRefusal::BadUrls), "{url}");
        }
        let none = MemberChange::Add { peer_urls: Vec::new(), learner: false };
        assert_eq!(refusal(&one, &none, &[]), Some(MemberRefusal::BadUrls));
        assert_eq!(refusal(&one, &add("http://h:1", true), &[]), Some(MemberRefusal::UrlsTaken));
        let same = MemberChange::Update { id: 1, peer_urls: vec!["http://h:1".into()] };
        assert_eq!(refusal(&one, &same, &[]), None, "its own URL is free for it");
        assert_eq!(refusal(&one, &add("https://[::1]:2", false), &[]), None);
    }

    #[test]
    fn only_a_learner_that_runs_is_promoted() {
        let members = roster(&[(1, false, true), (2, true, true), (3, true, false)]);
        let promote = |id| refusal(&members, &MemberChange::Promote { id }, &[]);
        assert_eq!(promote(1), Some(MemberRefusal::NotLearner));
        assert_eq!(promote(2), None);
        assert_eq!(promote(3), Some(MemberRefusal::NotInSync));
    }

    #[test]
    fn further_voters_than_allowed_are_refused() {
        let voters: Vec<_> = (1..=VOTERS_MAX as u64).map(|id| (id, false, true)).collect();
        let full = roster(&voters);
        assert_eq!(
            refusal(&full, &add("http://x:1", false), &[]),
            Some(MemberRefusal::TooManyVoters)
        );
        assert_eq!(refusal(&full, &add("http://x:1", true), &[]), None);
    }
}
