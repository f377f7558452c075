//! Lists the key spaces with their health. Every member reports on its own replicas and ports, so the list is the same
//! through each of them.

use super::questions::Question;
use crate::alarms::read_alarms;
use crate::handle::NodeHandle;
use crate::limits::{REPORT_TIMEOUT, REPORTS_VALID_FOR};
use crate::members::unreadable;
use crate::tasks::Tasks;
use bytes::Bytes;
use std::collections::BTreeMap;
use std::sync::Arc;
use synod_access::{AlarmKind, Failure, KeySpace, KeySpaceReplica};
use synod_auth::Realm;
use synod_catalog::{GROUPS_MAX, KeySpaceRecord, ReplicaState, group_size, is_available};
use synod_codec::{DecodeError, Reader, Writer};
use synod_consensus::{GroupId, StoreId};
use synod_group_host::SharedGroup;
use synod_mvcc::Revision;
use tokio::task::JoinSet;
use tokio::time::Instant;

/// What a member reports.
#[derive(Clone, PartialEq, Eq, Debug, Default)]
pub(super) struct Report {
    /// Its replicas that have data.
    replicas: BTreeMap<GroupId, ReplicaReport>,
    port_problems: BTreeMap<GroupId, String>,
}

#[derive(Clone, Copy, PartialEq, Eq, Debug)]
struct ReplicaReport {
    /// Whether it reaches a leader and a majority of the voters.
    works: bool,
    bytes: u64,
}

/// The reports of the connected members that answered; `None` for one whose release cannot report.
type ByMember = BTreeMap<StoreId, Option<Report>>;

/// The last round of reports.
#[derive(Debug)]
pub(super) struct Reports {
    received: Instant,
    /// The revision of group 0 at that time: later key spaces are not in the reports.
    revision: Revision,
    by_member: Arc<ByMember>,
}

impl Report {
    pub(super) fn encode(&self) -> Bytes {
        let mut out = Writer::new();
        out.varint(self.replicas.len() as u64);
        for (group, replica) in &self.replicas {
            out.u64(group.0).bool(replica.works).varint(replica.bytes);
        }
        out.varint(self.port_problems.len() as u64);
        for (group, problem) in &self.port_problems {
            out.u64(group.0).string(problem);
        }
        out.into_bytes()
    }

    /// Ignores fields that later releases append.
    pub(super) fn decode(bytes: Bytes) -> Result<Self, DecodeError> {
        let (mut fields, mut report) = (Reader::new(bytes), Self::default());
        // Deleted groups stay for a moment.
        for _ in 0..fields.count_up_to("replicas", 2 * GROUPS_MAX)? {
            let group = GroupId(fields.u64()?);
            report
                .replicas
                .insert(group, ReplicaReport { works: fields.bool()?, bytes: fields.varint()? });
        }
        for _ in 0..fields.count_up_to("ports", GROUPS_MAX)? {
            report.port_problems.insert(GroupId(fields.u64()?), fields.string()?);
        }
        Ok(report)
    }
}

impl NodeHandle {
    /// See [`synod_access::Administration::key_spaces`].
    pub(crate) async fn list_key_spaces(self) -> Result<Vec<KeySpace>, Failure> {
        let spaces = self.read_key_spaces()?;
        if spaces.iter().next().is_none() {
            return Ok(Vec::new());
        }
        let reports = self.reports().await?;
        let names = self.roster().map_err(unreadable)?.members.into_iter();
        let names = names.map(|(store, member)| (store, member.node.name)).collect();
        spaces
            .iter()
            .map(|(name, record, _)| self.describe_key_space(name, record, &reports, &names))
            .collect()
    }

    fn describe_key_space(
        &self,
        name: &str,
        &KeySpaceRecord { group, port, quota_bytes }: &KeySpaceRecord,
        reports: &ByMember,
        names: &BTreeMap<StoreId, String>,
    ) -> Result<KeySpace, Failure> {
        let name_of =
            |store: &StoreId| names.get(store).cloned().unwrap_or_else(|| self.name_of(*store));
        let replica = |store: &StoreId| reports.get(store)?.as_ref()?.replicas.get(&group);
        let state = |store: &StoreId| match (reports.get(store), replica(store)) {
            (_, Some(ReplicaReport { works: true, .. })) => ReplicaState::Working,
            (_, Some(_)) => ReplicaState::WithoutMajority,
            (Some(None), None) => ReplicaState::Connected,
            (_, None) => ReplicaState::Down,
        };
        let hosts = self.group_record(group)?.and_then(|record| record.hosts).unwrap_or_default();
        let of_host = |host| KeySpaceReplica {
            member: name_of(host),
            is_up: state(host) != ReplicaState::Down,
        };
        let mut replicas: Vec<_> = hosts.iter().map(of_host).collect();
        replicas.sort();
        let port_problems = reports.iter().filter_map(|(store, report)| {
            Some(format!("{} {}", name_of(store), report.as_ref()?.port_problems.get(&group)?))
        });
        let sized = replica(&self.store()).or_else(|| reports.keys().find_map(replica));
        let noted = || group_size(&self.host().status().meta().reader(), group).unwrap_or_default();
        let raised = read_alarms(Realm::KeySpace(group), &self.host().status().meta().reader())
            .map_err(unreadable)?;
        let quota =
            quota_bytes.or(self.host().config().data_limits.quota_bytes()).unwrap_or(u64::MAX);
        let is_full = reports.keys().filter_map(replica).any(|replica| replica.bytes > quota);
        let alarms =
            raised.into_iter().map(|alarm| alarm.kind).chain(is_full.then_some(AlarmKind::NoSpace));
        Ok(KeySpace {
            alarms: alarms.map(AlarmKind::name).collect(),
            name: name.to_owned(),
            client_urls: self.urls_on(port)?.into_iter().map(|(_, url)| url).collect(),
            quota_bytes,
            used_bytes: sized.map_or_else(noted, |replica| replica.bytes),
            is_available: is_available(
                &hosts,
                &reports.keys().map(|it| (*it, state(it))).collect(),
            ),
            replicas,
            port_problems: port_problems.collect(),
        })
    }

    async fn reports(&self) -> Result<Arc<ByMember>, Failure> {
        let mut last = self.shared.key_spaces.reports.lock().await;
        let revision = self.host().status().meta().reader().revision();
        let is_valid =
            |it: &&Reports| it.revision == revision && it.received.elapsed() < REPORTS_VALID_FOR;
        let mut by_member = match last.as_ref().filter(is_valid) {
            Some(last) => Arc::clone(&last.by_member),
            None => {
                let by_member = Arc::new(self.ask_for_reports().await?);
                *last = Some(Reports {
                    received: Instant::now(),
                    revision,
                    by_member: Arc::clone(&by_member),
                });
                by_member
            }
        };
        Arc::make_mut(&mut by_member).insert(self.store(), Some(self.own_report()));
        Ok(by_member)
    }

    async fn ask_for_reports(&self) -> Result<ByMember, Failure> {
        let (mut reports, mut asked) = (ByMember::new(), JoinSet::new());
        let members = self.roster().map_err(unreadable)?.members.into_keys();
        for store in members.filter(|store| *store != self.store() && self.reaches(*store)) {
            if !self.reaches(store) {
                reports.insert(store, None);
                continue;
            }
            let node = self.clone();
            asked.spawn(async move {
                let answer = node.ask_member(store, Question::Report, REPORT_TIMEOUT).await;
                Some((store, Some(Report::decode(answer.ok()?).ok()?)))
            });
        }
        reports.extend(asked.results().await.into_iter().flatten());
        Ok(reports)
    }

    pub(super) fn own_report(&self) -> Report {
        let created =
            self.host().groups().into_iter().filter(|group| *group >= GroupId::FIRST_CREATED);
        let replicas = created.filter_map(|group| {
            let works = self.replica_works(&*self.host().status().group(group)?)?;
            Some((group, ReplicaReport { works, bytes: self.host().size_of(group) }))
        });
        Report {
            replicas: replicas.collect(),
            port_problems: self.shared.key_spaces.port_problems().clone(),
        }
    }

    /// See [`ReplicaReport::works`]; `None` while the replica waits for its data.
    pub(crate) fn replica_works(&self, replica: &SharedGroup) -> Option<bool> {
        let membership = replica.with_status(|status| status.group.membership.clone());
        let own = self.store();
        let follows = membership.learners.contains(&own) && !membership.promoting.contains(&own);
        if !replica.is_up_to_date() && !follows {
            return None;
        }
        let reached = membership.voters.iter().filter(|voter| self.reaches(**voter)).count();
        let has_leader = replica.leader().is_some_and(|leader| self.reaches(leader));
        Some(has_leader && reached > membership.voters.len() / 2)
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use proptest::prelude::*;

    /// The bytes of the format's description.
    #[test]
    fn a_report_keeps_its_format() {
        let report = Report {
            replicas: [(GroupId(17), ReplicaReport { works: true, bytes: 9 })].into(),
            port_problems: [(GroupId(18), "no".to_owned())].into(),
        };
        let bytes = b"\x01\x11\0\0\0\0\0\0\0\x01\x09\x01\x12\0\0\0\0\0\0\0\x02no";
        assert_eq!(report.encode(), bytes.as_slice());
        assert_eq!(Report::decode(Bytes::from_static(bytes)), Ok(report));
    }

    proptest! {
        #[test]
        fn arbitrary_bytes_never_panic(raw: Vec<u8>) {
            let _ = Report::decode(raw.into());
        }
    }
}
