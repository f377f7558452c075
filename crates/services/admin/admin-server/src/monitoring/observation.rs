//! The cluster at one moment: what group 0 records, and what the members report. Sans-IO.

use super::reports::{GroupReport, Received, ReplicaReport, State};
use crate::time::milliseconds;
use std::collections::BTreeMap;
use synod_access::{BackupRecord, GroupContent, KnownGroup, KnownMember};
use synod_api::synod::monitoring::v1 as pb;
use synod_catalog::{ChunkLayout, Copies, Settings};
use synod_consensus::StoreId;
use synod_service::{Finding, Reported};

/// See the module's documentation.
#[derive(Clone, Debug)]
pub(super) struct Observation {
    /// By the observing member's clock, since 1970.
    pub(super) time_milliseconds: u64,
    /// By name.
    pub(super) members: Vec<ObservedMember>,
    /// By id, so group 0 is the first.
    pub(super) groups: Vec<KnownGroup>,
    /// The newest first.
    pub(super) backups: Vec<BackupRecord>,
    /// What the services find in the reports.
    pub(super) service_findings: Vec<Finding>,
    /// `None` if there are no chunks.
    pub(super) chunks: Option<ChunkLayout>,
    pub(super) copies: Copies,
    /// The cluster's settings, without the secret ones.
    pub(super) settings: Settings,
    /// For each group, the highest commit index in the first reports.
    pub(super) committed: BTreeMap<u64, u64>,
}

#[derive(Clone, Debug)]
pub(super) struct ObservedMember {
    pub(super) known: KnownMember,
    /// Whether it has responded just now, or is connected and cannot be asked.
    pub(super) answers: bool,
    /// Its last report.
    pub(super) state: Option<Received<State>>,
}

/// Who leads a group and who votes, by the replicas with the highest term.
pub(super) struct GroupView<'a> {
    /// Never a member whose process has ended.
    pub(super) leader: Option<u64>,
    /// `None` if no replica has reported.
    pub(super) term: Option<u64>,
    pub(super) voters: &'a [u64],
    pub(super) outgoing: &'a [u64],
}

impl ObservedMember {
    pub(super) fn id(&self) -> u64 {
        self.known.member.id
    }

    /// Its name, or its id until it has one.
    pub(super) fn name(&self) -> String {
        let name = &self.known.member.name;
        if name.is_empty() { format!("{:x}", self.id()) } else { name.clone() }
    }

    /// The report that it has sent just now.
    pub(super) fn current(&self) -> Option<&State> {
        self.state.as_ref().filter(|_| self.answers).map(|received| &received.report)
    }

    /// Its part in a group, by the report that it has sent just now.
    pub(super) fn part_in(&self, group: &KnownGroup) -> Option<&GroupReport> {
        self.current()?.groups.iter().find(|report| report.id == group.id)
    }

    pub(super) fn replica_of(&self, group: &KnownGroup) -> Option<&ReplicaReport> {
        self.part_in(group)?.replica.as_ref()
    }

    /// How far its clock was ahead of the observing member's at its last report.
    pub(super) fn clock_offset_milliseconds(&self) -> Option<i64> {
        let Received { report, time_milliseconds } = self.state.as_ref()?;
        Some(report.machine.time_milliseconds.wrapping_sub(*time_milliseconds).cast_signed())
    }

    /// The last sign of life before the observing member lost its connection to it.
    pub(super) fn disconnected_since(&self) -> Option<u64> {
        let reported = self.state.as_ref().map(|received| received.time_milliseconds);
        let last = self.known.last_connected.map(milliseconds).max(reported);
        last.filter(|_| !self.known.is_connected)
    }
}

impl Observation {
    pub(super) fn member(&self, id: u64) -> Option<&ObservedMember> {
        self.members.iter().find(|member| member.id() == id)
    }

    pub(super) fn name_of(&self, id: u64) -> String {
        self.member(id).map_or_else(|| format!("{id:x}"), ObservedMember::name)
    }

    /// The members that have reported just now, with their reports.
    pub(super) fn reports(&self) -> impl Iterator<Item = (&ObservedMember, &State)> {
        self.members.iter().filter_map(|member| Some((member, member.current()?)))
    }

    /// The parts of those reports that services judge.
    pub(super) fn reports_of_services(&self) -> Vec<Reported> {
        let reported = |(member, state): (&ObservedMember, &State)| Reported {
            member: member.name(),
            chunks: state.chunks,
            sagas: state.sagas.clone(),
        };
        self.reports().map(reported).collect()
    }

    /// Whether a member answers, or lacks only its connection to the observing one. A process that hangs keeps its connections
    /// for some seconds, so those of others count only if the observing member could not ask.
    pub(super) fn is_up(&self, id: u64) -> bool {
        let is_reached = || self.reports().any(|(_, state)| state.reached.contains(&id));
        self.member(id).is_some_and(|it| it.answers || (!it.known.is_connected && is_reached()))
    }

    pub(super) fn view_of<'a>(&'a self, group: &'a KnownGroup) -> GroupView<'a> {
        // A leader that is only slow to report still leads. If it hangs, its followers give it up within an election timeout.
        let may_lead =
            |id: &u64| self.is_up(*id) || self.member(*id).is_some_and(|it| it.known.is_connected);
        let leader = |replica: &ReplicaReport| replica.leader.filter(may_lead);
        let replicas = self.members.iter().filter_map(|member| member.replica_of(group));
        let newest = replicas.max_by_key(|replica| (replica.term, leader(replica).is_some()));
        // A new replica learns the voters with its first entries.
        let voters = newest.map(|replica| &replica.voters).filter(|voters| !voters.is_empty());
        GroupView {
            leader: newest.and_then(leader),
            term: newest.map(|replica| replica.term),
            voters: voters.unwrap_or(&group.hosts),
            outgoing: newest.map_or(&[], |replica| &replica.outgoing),
        }
    }

    /// The highest commit index that any member reports for each group.
    pub(super) fn highest_commit_indexes(&self) -> BTreeMap<u64, u64> {
        let mut highest = BTreeMap::new();
        for group in self.reports().flat_map(|(_, state)| &state.groups) {
            let index: &mut u64 = highest.entry(group.id).or_default();
            *index = group.replica.as_ref().map_or(0, |it| it.committed).max(*index);
        }
        highest
    }

    pub(super) fn member_states(&self) -> Vec<pb::MemberState> {
        // The leader of the default key space, which `synod status`, `synod member lead` and etcd's API mean, too.
        let keys = self.groups.iter().find(|group| group.content == GroupContent::Keys);
        let (leader, verdicts) = (keys.and_then(|it| self.view_of(it).leader), self.verdicts());
        let state = |observed: &ObservedMember| {
            let KnownMember { member, zone, .. } = observed.known.clone();
            let role = match leader {
                Some(id) if id == member.id => "leader",
                _ if member.learner => "learner",
                _ => "follower",
            };
            pb::MemberState {
                id: member.id,
                name: member.name,
                answers: observed.answers,
                role: role.to_owned(),
                client_urls: member.client_urls,
                zone,
                release: member.release,
                report: observed.state.as_ref().map(|it| it.report.machine),
                reported_milliseconds: observed.state.as_ref().map_or(0, |it| it.time_milliseconds),
                clock_offset_milliseconds: observed.clock_offset_milliseconds().unwrap_or(0),
                verdict: verdicts.get(&StoreId(member.id)).map(|it| self.verdict_message(it)),
                disk_uses: observed
                    .state
                    .iter()
                    .flat_map(|it| it.report.disk_uses.clone())
                    .collect(),
            }
        };
        self.members.iter().map(state).collect()
    }

    pub(super) fn group_states(&self) -> Vec<pb::GroupState> {
        let state = |group: &KnownGroup| {
            let view = self.view_of(group);
            let mut replicas: Vec<_> = group.hosts.iter().map(|it| self.name_of(*it)).collect();
            replicas.sort();
            pb::GroupState {
                id: group.id,
                name: group.content.to_string(),
                leader: view.leader.map(|it| self.name_of(it)).unwrap_or_default(),
                term: view.term.unwrap_or(0),
                replicas,
            }
        };
        self.groups.iter().map(state).collect()
    }
}

/// For each origin that has records and still exists, the newest backup with its data. A backup of the cluster has every key
/// space. `records` has the newest first.
pub(super) fn last_backups<'a>(
    records: &'a [BackupRecord],
    groups: &[KnownGroup],
) -> BTreeMap<&'a str, &'a BackupRecord> {
    let exists = |name: &str| {
        groups.iter().any(|it| matches!(&it.content, GroupContent::KeySpace(own) if own == name))
    };
    let mut last = BTreeMap::new();
    for record in records.iter().filter(|record| record.key_space().is_none_or(exists)) {
        let newest = last.get(BackupRecord::CLUSTER).copied().unwrap_or(record);
        last.entry(record.origin.as_str()).or_insert(newest);
    }
    last
}
