//! Continues a cluster that has lost its majority for good, from one surviving member.
//!
//! The member gets a new cluster id, so that it and the members of the old cluster refuse each other,
//! and becomes the only voter of every group. It keeps its whole log: entries that it does not know to
//! be committed may be acknowledged writes. What only the lost members had is gone, so every group
//! skips revisions, as after a restore (`last_replica.rs`).
//!
//! A key space that has lost its majority, while the cluster has one, is continued in the same way within the cluster.
//!
//! # Invariants
//! - Nothing changes while enough members answer to form a majority with this one.
//! - A key space of which the member has no replica is dropped only if the operator names it. The same holds for the groups of services.
//! - Writes that another survivor is known to have are dropped only if the operator names that survivor (`survivors.rs`).
//! - The identity file changes first, and as a whole. A start completes what a crash has interrupted.

mod last_replica;
mod stopped;
mod survivors;

pub use crate::error::AbsentKeySpace;
pub(crate) use last_replica::complete;
pub use stopped::StoppedMember;
pub(crate) use survivors::note_survivors;
pub use survivors::{LogEnd, OtherSurvivor};

use crate::bootstrap::{BootstrapMember, BootstrapRecord};
use crate::cluster_version::ClusterVersion;
use crate::config::NodeConfig;
use crate::data::{Data, newest_membership};
use crate::error::StartErrorCause;
use crate::identity::IdentityFile;
use crate::limits::ANSWER_TIMEOUT;
use crate::roster::{Roster, host_port};
use last_replica::continue_group;
use std::collections::BTreeMap;
use std::error::Error;
use std::net::{TcpStream, ToSocketAddrs};
use std::sync::Arc;
use stopped::state_after_log;
use synod_access::ClusterKind;
use synod_catalog::{GroupLabel, LabelledGroup, LeftGroup, Service};
use synod_consensus::{GroupId, LogIndex, StoreId};
use synod_group_host::random;
use synod_mvcc::{Command, KeySpace, Reader};
use synod_storage::{GroupLog, RealDisk};
use synod_transport::ClusterId;
use tracing::{info, warn};

/// The peer URL of a member whose log ends before it joined. It announces its own when it starts.
const UNKNOWN_URL: &str = "http://127.0.0.1:2380";

/// What a member has, and whether its cluster can be continued from it.
#[derive(Clone, Debug)]
pub struct Survivor {
    /// The cluster that the member belongs to.
    pub cluster: ClusterId,
    /// How far each group's log reaches. Continue from the member whose log reaches furthest.
    pub groups: Vec<GroupPosition>,
    /// The key spaces that continuing from this member would lose.
    pub absent_key_spaces: Vec<AbsentKeySpace>,
    /// The groups of services.
    pub labelled_groups: Vec<LabelledGroup>,
    /// The groups of services that continuing from this member would lose.
    pub absent_groups: Vec<GroupLabel>,
    /// The other members that vote.
    pub others: Vec<OtherMember>,
    /// The members that have answered this one since the cluster lost its majority.
    pub other_survivors: Vec<OtherSurvivor>,
    /// The peer URL that the cluster knows the member by, if any.
    pub peer_url: Option<String>,
}

/// What the operator agrees to lose by continuing a cluster from one member.
#[derive(Clone, Debug, Default)]
pub struct AcceptedLoss {
    /// The names of key spaces.
    pub key_spaces: Vec<String>,
    /// Of these services, the groups that the member lacks. Without its service group, all data of a service is lost.
    pub services: Vec<&'static Service>,
    /// The names of other survivors, whose newer writes are lost.
    pub writes_of: Vec<String>,
}

/// How far a group's log reaches on one member. Compare the terms first, then the indexes.
#[derive(Clone, PartialEq, Eq, Debug)]
pub struct GroupPosition {
    /// The group.
    pub group: GroupId,
    /// The team's key space that it stores, if it does.
    pub key_space: Option<String>,
    /// The term of the last entry.
    pub term: u64,
    /// The index of the last entry.
    pub last: LogIndex,
    /// The last entry that the member knows to be committed.
    pub committed: LogIndex,
}

/// Another member of the cluster.
#[derive(Clone, PartialEq, Eq, Debug)]
pub struct OtherMember {
    /// Its name.
    pub name: String,
    /// Whether one of its peer URLs accepts connections.
    pub answers: bool,
}

impl Survivor {
    /// Whether the cluster could have a majority with the members that answer.
    #[must_use]
    pub fn has_majority(&self) -> bool {
        let answering = self.others.iter().filter(|other| other.answers).count() + 1;
        answering > self.others.len().div_ceil(2)
    }

    /// The groups of this member in which another survivor may have acknowledged writes that this one lacks.
    #[must_use]
    pub fn groups_behind(&self, other: &OtherSurvivor) -> Vec<&GroupPosition> {
        let is_behind =
            |own: &&GroupPosition| other.ends.get(&own.group.0).is_some_and(|end| *end > own.end());
        self.groups.iter().filter(is_behind).collect()
    }

    /// The survivor that lacks the least, unless this member lacks no more. A missing replica counts as lacking.
    ///
    /// Groups 0 and 1 count first, and then those of services. Key spaces count last, because another survivor can save them.
    #[must_use]
    pub fn better_survivor(&self) -> Option<&OtherSurvivor> {
        let own: BTreeMap<u64, LogEnd> =
            self.groups.iter().map(|own| (own.group.0, own.end())).collect();
        let mut longest = own.clone();
        for (group, end) in self.other_survivors.iter().flat_map(|other| &other.ends) {
            let known = longest.entry(*group).or_default();
            *known = (*known).max(*end);
        }
        let rank_of = |group: GroupId| match group {
            GroupId::META | GroupId::DEFAULT => 0,
            _ if self.labelled_groups.iter().any(|labelled| labelled.id == group) => 1,
            _ => 2,
        };
        let lacks = |ends: &BTreeMap<u64, LogEnd>| {
            let mut groups_by_rank = [0; 3];
            for (group, end) in &longest {
                if ends.get(group) != Some(end) {
                    groups_by_rank[rank_of(GroupId(*group))] += 1;
                }
            }
            groups_by_rank
        };
        let best = self.other_survivors.iter().min_by_key(|other| lacks(&other.ends))?;
        (lacks(&best.ends) < lacks(&own)).then_some(best)
    }
}

impl GroupPosition {
    fn end(&self) -> LogEnd {
        LogEnd { term: self.term, index: self.last.0 }
    }
}

/// Shows what the member in a data directory has, without changing its membership.
///
/// # Errors
/// The directory has no member of a cluster, is in use, or is damaged.
pub fn survey(config: &NodeConfig) -> Result<Survivor, StartErrorCause> {
    let member = StoppedMember::open(config)?;
    let (data, roster) = (&member.data, member.roster()?);
    let key_spaces = member.source()?.key_spaces;
    let own = data.identity.identity().store;
    let itself = roster.members.get(&own).map(|member| &member.node);
    let itself = itself.or_else(|| roster.removed.get(&own));
    let peer_url = itself.and_then(|node| node.peer_urls.first().cloned());
    let others = roster
        .members
        .into_iter()
        .filter(|(store, member)| *store != own && member.has_joined() && !member.learner);
    let others = others.map(|(_, member)| OtherMember {
        answers: member.node.peer_urls.iter().any(|url| answers(url)),
        name: member.node.name,
    });
    let position = |(group, log): (&GroupId, &GroupLog)| {
        let last = log.entries.last();
        GroupPosition {
            group: *group,
            key_space: key_spaces.iter().find(|it| it.group == *group).map(|it| it.name.clone()),
            term: last.map_or(log.snapshot.ballot, |entry| entry.ballot).round,
            last: last.map_or(log.snapshot.index, |entry| entry.index),
            committed: log.hard_state.committed.max(log.snapshot.index),
        }
    };
    let groups = data.groups.iter().filter(|(_, log)| LeftGroup::in_log(log).is_none());
    let groups = groups.map(position).collect();
    let (cluster, absent_key_spaces) = (member.record.cluster, member.absent_key_spaces()?);
    Ok(Survivor {
        cluster,
        groups,
        absent_key_spaces,
        labelled_groups: member.labelled_groups()?,
        absent_groups: member.absent_groups()?,
        others: others.collect(),
        other_survivors: survivors::read(&config.data_directory, cluster)?,
        peer_url,
    })
}

fn answers(url: &str) -> bool {
    let Ok(mut addresses) = host_port(url).to_socket_addrs() else { return false };
    addresses.any(|address| TcpStream::connect_timeout(&address, ANSWER_TIMEOUT).is_ok())
}

/// Continues the cluster from the member in a data directory, and returns the id of the new cluster.
///
/// # Errors
/// See [`survey`]. [`StartErrorCause::MajorityAnswers`] if the cluster is not lost,
/// [`StartErrorCause::WritesWouldBeLost`], [`StartErrorCause::KeySpacesWouldBeLost`] and [`StartErrorCause::ServiceWouldBeLost`].
pub fn continue_alone(
    config: &NodeConfig,
    accepted: &AcceptedLoss,
) -> Result<ClusterId, StartErrorCause> {
    let survivor = survey(config)?;
    if survivor.has_majority() {
        let answering = survivor.others.into_iter().filter(|other| other.answers);
        return Err(StartErrorCause::MajorityAnswers(answering.map(|other| other.name).collect()));
    }
    let ahead =
        survivor.other_survivors.iter().filter(|other| !survivor.groups_behind(other).is_empty());
    let ahead: Vec<String> = ahead.map(|other| other.name.clone()).collect();
    if ahead.iter().any(|name| !accepted.writes_of.contains(name)) {
        return Err(StartErrorCause::WritesWouldBeLost(ahead));
    }
    if survivor.absent_key_spaces.iter().any(|absent| !accepted.key_spaces.contains(&absent.name)) {
        return Err(StartErrorCause::KeySpacesWouldBeLost(survivor.absent_key_spaces));
    }
    let absent = &survivor.absent_groups;
    if let Some(lost) = absent.iter().find(|it| !accepted.services.contains(&it.service)) {
        return Err(StartErrorCause::ServiceWouldBeLost(lost.service));
    }
    let mut data = Data::open(config)?;
    let is_kept =
        |it: &&LabelledGroup| it.label.data_group.is_some() && !absent.contains(&it.label);
    remove_unapplied_batches(
        &data,
        survivor.labelled_groups.iter().filter(is_kept).map(|it| &it.id),
    )?;
    let cluster = ClusterId(random::draw().map_err(StartErrorCause::System)?);
    let own = BootstrapMember {
        name: config.name.clone(),
        store: data.identity.identity().store,
        peer_url: config
            .peer_urls
            .first()
            .cloned()
            .or(survivor.peer_url)
            .unwrap_or(UNKNOWN_URL.to_owned()),
    };
    let record = BootstrapRecord {
        cluster,
        consensus: config.consensus,
        members: vec![own],
        // A record of version 1 cannot name the lost cluster. The next start migrates the directory.
        cluster_version: data.identity.identity().cluster_version.max(ClusterVersion::V2),
        continues: survivor.cluster,
        absent: Vec::new(),
        restored_from: None,
        kind: continued_kind(data.identity.identity()),
    };
    data.identity.save_continued(record).map_err(StartErrorCause::Identity)?;
    info!(old = %survivor.cluster, new = %cluster, "this node continues its cluster alone");
    Ok(cluster)
}

/// The kind with which a recovered cluster keeps its defaults, although it begins with a later version than the lost one did.
fn continued_kind(identity: &crate::identity::Identity) -> ClusterKind {
    let Some(lost) = &identity.bootstrap else { return ClusterKind::Upgraded };
    match lost.kind {
        ClusterKind::New if lost.cluster_version < identity.cluster_version => {
            ClusterKind::Continued(lost.cluster_version.number())
        }
        kind => kind,
    }
}

/// Continues one key space that has lost its majority, while its cluster still has one. The member in a data directory
/// becomes its only voter, and keeps all entries that it has. The running cluster then gives it further members.
///
/// # Errors
/// [`StartErrorCause::KeySpaceElsewhere`] and [`StartErrorCause::KeySpaceShared`].
pub fn continue_key_space(config: &NodeConfig, name: &str) -> Result<(), StartErrorCause> {
    let mut member = StoppedMember::open(config)?;
    let elsewhere = || StartErrorCause::KeySpaceElsewhere(name.to_owned());
    let key_spaces = member.source()?.key_spaces;
    let group = key_spaces.iter().find(|it| it.name == name).ok_or_else(elsewhere)?.group;
    let log = member.replica(group).ok_or_else(elsewhere)?;
    let others = other_hosts(member.data.identity.identity().store, log, &member.roster()?);
    if !others.is_empty() {
        return Err(StartErrorCause::KeySpaceShared(others));
    }
    continue_group(&mut member.data, group, &[])?;
    info!(key_space = name, %group, "this node continues the key space alone");
    Ok(())
}

/// Returns the commands that make a data group fit its service group, given the state of that, and the id and state of the data group.
pub type FitDataGroup =
    fn(&Service, &Reader, GroupId, &Reader) -> Result<Vec<Command>, Box<dyn Error + Send + Sync>>;

/// Like [`continue_key_space`], for the data groups of services: continues each one whose other hosts were all removed, and returns their ids.
///
/// # Errors
/// [`StartErrorCause::NoMessagesToContinue`] if there is none.
pub fn continue_messages(
    config: &NodeConfig,
    fit: FitDataGroup,
) -> Result<Vec<GroupId>, StartErrorCause> {
    let mut member = StoppedMember::open(config)?;
    let (own, roster) = (member.data.identity.identity().store, member.roster()?);
    let is_last = |log: &GroupLog| other_hosts(own, log, &roster).is_empty();
    let labelled = member.labelled_groups()?.into_iter();
    let (mut last, mut service_groups): (Vec<_>, Vec<_>) =
        labelled.partition(|group| group.label.data_group.is_some());
    last.retain(|group| member.replica(group.id).is_some_and(is_last));
    service_groups.retain(|group| member.replica(group.id).is_some());
    if last.is_empty() {
        return Err(StartErrorCause::NoMessagesToContinue);
    }
    remove_unapplied_batches(&member.data, last.iter().map(|group| &group.id))?;
    for group in &last {
        let service = group.label.service;
        let mut commands = Vec::new();
        if let Some(service_group) =
            service_groups.iter().find(|other| other.label.service == service)
        {
            let read = |id| state_after_log(&member.data, id).map(|state| state.reader());
            commands = fit(service, &read(service_group.id)?, group.id, &read(group.id)?)
                .map_err(|error| StartErrorCause::Unreadable(error.to_string()))?;
        }
        continue_group(&mut member.data, group.id, &commands)?;
    }
    let mut groups: Vec<GroupId> = last.iter().map(|group| group.id).collect();
    groups.sort();
    info!(?groups, "this node continues data groups alone");
    Ok(groups)
}

/// An unfinished snapshot may have left the batches of entries that only lost members had. New messages take their offsets.
fn remove_unapplied_batches<'a>(
    data: &Data,
    groups: impl Iterator<Item = &'a GroupId>,
) -> Result<(), StartErrorCause> {
    for group in groups {
        let engine = data.engines.of(*group).map_err(StartErrorCause::Engine)?;
        let state = KeySpace::open(Arc::clone(&engine), *group, data.groups[group].generation);
        state.and_then(|it| it.remove_unapplied_batches()).map_err(StartErrorCause::State)?;
        engine.flush().map_err(StartErrorCause::Engine)?;
    }
    Ok(())
}

/// The names of the other members of a group that still belong to the cluster.
fn other_hosts(own: StoreId, log: &GroupLog, roster: &Roster) -> Vec<String> {
    let membership = newest_membership(log);
    let others = membership.stores().filter(|store| *store != own);
    others.filter_map(|store| Some(roster.members.get(&store)?.node.name.clone())).collect()
}

/// Like [`continue_alone`], but only if the member has data, and has not continued a cluster before:
/// the setting may stay on its command line.
pub(crate) fn continue_once(config: &NodeConfig) -> Result<(), StartErrorCause> {
    let Ok(disk) = RealDisk::open(&config.data_directory) else { return Ok(()) };
    let identity = IdentityFile::peek(&disk).map_err(StartErrorCause::Identity)?;
    let Some(record) = identity.and_then(|identity| identity.bootstrap) else { return Ok(()) };
    if record.continues == ClusterId::NONE {
        return continue_alone(config, &AcceptedLoss::default()).map(drop);
    }
    warn!(cluster = %record.cluster, "this node has continued its cluster before: remove --force-new-cluster");
    Ok(())
}

#[cfg(test)]
mod tests {
    use super::*;

    /// Each replica is a group with the index of its last entry.
    fn survivor(own: &[(u64, u64)], other: &[(u64, u64)]) -> Survivor {
        let position = |&(group, index): &(u64, u64)| GroupPosition {
            group: GroupId(group),
            key_space: None,
            term: 1,
            last: LogIndex(index),
            committed: LogIndex::ZERO,
        };
        let ends = other.iter().map(|&(group, index)| (group, LogEnd { term: 1, index })).collect();
        Survivor {
            cluster: ClusterId(1),
            groups: own.iter().map(position).collect(),
            absent_key_spaces: Vec::new(),
            labelled_groups: Vec::new(),
            absent_groups: Vec::new(),
            others: Vec::new(),
            other_survivors: vec![OtherSurvivor { ends, ..OtherSurvivor::default() }],
            peer_url: None,
        }
    }

    #[test]
    fn the_newest_keys_count_more_than_key_spaces() {
        let newest_keys = [(0, 5), (1, 9)];
        let more_key_spaces = [(0, 5), (1, 8), (20, 3), (21, 3)];
        assert!(survivor(&newest_keys, &more_key_spaces).better_survivor().is_none());
        assert!(survivor(&more_key_spaces, &newest_keys).better_survivor().is_some());
        assert!(survivor(&newest_keys, &newest_keys).better_survivor().is_none());
        assert!(survivor(&more_key_spaces[..2], &more_key_spaces).better_survivor().is_some());
    }
}
