//! Finds the leader of any group. A node knows those of its own groups, and asks a host for the others.

use crate::handle::NodeHandle;
use crate::key_spaces::Question;
use crate::limits::{LEADER_VALID_FOR, LEADERS_TIMEOUT, NEWER_LEADER_TIMEOUT, NO_LEADER_VALID_FOR};
use bytes::Bytes;
use parking_lot::{Mutex, MutexGuard};
use std::collections::BTreeMap;
use synod_access::{Failure, GroupRoute, Refused};
use synod_catalog::{GROUPS_MAX, GroupState};
use synod_codec::{DecodeError, Reader, Writer};
use synod_consensus::{GroupId, StoreId};
use synod_mvcc::Revision;
use tokio::time::{Instant, timeout};

/// What a node remembers between two calls of [`synod_access::Administration::route`].
#[derive(Debug, Default)]
pub(crate) struct Routes {
    known: Mutex<Known>,
    /// Held while a host is asked, so that concurrent requests share its response.
    asking: tokio::sync::Mutex<()>,
}

#[derive(Debug, Default)]
struct Known {
    /// The revision of group 0 that `hosts` is from.
    revision: Revision,
    hosts: BTreeMap<GroupId, Vec<StoreId>>,
    /// What hosts have said, and when.
    leaders: BTreeMap<GroupId, (Option<StoreId>, Instant)>,
}

impl Routes {
    fn lock(&self) -> MutexGuard<'_, Known> {
        self.known.lock()
    }

    fn leader(&self, group: GroupId) -> Option<(Option<StoreId>, Instant)> {
        self.lock().leaders.get(&group).copied()
    }
}

/// The leaders that a member knows, of the groups that it hosts. `docs/format/peer-services.md` has the bytes.
#[derive(Clone, PartialEq, Eq, Debug)]
pub(crate) struct Leaders(BTreeMap<GroupId, StoreId>);

impl Leaders {
    pub(crate) fn encode(&self) -> Bytes {
        let mut out = Writer::new();
        out.varint(self.0.len() as u64);
        for (group, leader) in &self.0 {
            out.u64(group.0).u64(leader.0);
        }
        out.into_bytes()
    }

    /// Ignores fields that later releases append.
    pub(crate) fn decode(bytes: Bytes) -> Result<Self, DecodeError> {
        let mut fields = Reader::new(bytes);
        // Deleted groups stay for a moment.
        let count = fields.count_up_to("leaders", 2 * GROUPS_MAX)?;
        let leaders = (0..count).map(|_| Ok((GroupId(fields.u64()?), StoreId(fields.u64()?))));
        leaders.collect::<Result<_, _>>().map(Self)
    }
}

impl NodeHandle {
    /// See [`synod_access::Administration::route`].
    pub(crate) async fn find_route(self, group: GroupId) -> Result<GroupRoute, Failure> {
        let mut hosts = self.hosts_of(group)?;
        let leader = match self.host().hosted(group) {
            // A replica that has been moved away may have heard its last of the group.
            Ok(own) if hosts.contains(&self.store()) || own.leader() == Some(self.store()) => {
                own.leader()
            }
            _ => self.leader_elsewhere(group, &hosts).await,
        };
        if let Some(leader) = leader
            && let Err(place) = hosts.binary_search(&leader)
        {
            hosts.insert(place, leader);
        }
        let reachable = hosts.iter().copied().filter(|host| self.reaches(*host)).collect();
        Ok(GroupRoute { leader, hosts, reachable })
    }

    /// The members that should have a replica of a running group, by id.
    pub(crate) fn hosts_of(&self, group: GroupId) -> Result<Vec<StoreId>, Failure> {
        let mut known = self.shared.routes.lock();
        let revision = self.host().status().meta().reader().revision();
        if known.revision != revision {
            known.revision = revision;
            known.hosts.clear();
        }
        if let Some(hosts) = known.hosts.get(&group) {
            return Ok(hosts.clone());
        }
        let runs = self.group_record(group)?.is_some_and(|it| it.state == GroupState::Running);
        if !runs && group >= GroupId::FIRST_CREATED {
            return Err(Failure::Refused(Refused::UnknownGroup));
        }
        let members = self.wanted_members(group)?.members.into_iter();
        let hosts: Vec<_> = members.filter(|(_, it)| it.has_joined()).map(|(it, _)| it).collect();
        known.hosts.insert(group, hosts.clone());
        Ok(hosts)
    }

    /// Waits for the hosts only for a moment, so that slow ones do not delay the requests about all other groups.
    async fn leader_elsewhere(&self, group: GroupId, hosts: &[StoreId]) -> Option<StoreId> {
        let last = self.shared.routes.leader(group);
        let is_reached = last.and_then(|it| it.0).is_some_and(|leader| self.reaches(leader));
        let (valid_for, time_limit) = if is_reached {
            (LEADER_VALID_FOR, NEWER_LEADER_TIMEOUT)
        } else {
            (NO_LEADER_VALID_FOR, LEADERS_TIMEOUT)
        };
        if last.is_none_or(|(_, heard)| heard.elapsed() >= valid_for) {
            let refresh = self.clone().refresh_leader(group, hosts.to_vec(), Instant::now());
            // The task goes on, and a later request gets its result.
            let _ = timeout(time_limit, tokio::spawn(refresh)).await;
        }
        self.shared.routes.leader(group)?.0
    }

    /// Asks the hosts in turn, unless another request has done so after `needed`.
    async fn refresh_leader(self, group: GroupId, hosts: Vec<StoreId>, needed: Instant) {
        let routes = &self.shared.routes;
        let _asking = routes.asking.lock().await;
        let last = routes.leader(group);
        if last.is_some_and(|(_, heard)| heard >= needed) {
            return;
        }
        let mut believed = last.and_then(|(leader, _)| leader);
        // The last leader knows best. It is also the host that most likely responds.
        let first = believed.filter(|it| hosts.contains(it));
        for host in first.into_iter().chain(hosts.into_iter().filter(|it| Some(*it) != first)) {
            let Some(Leaders(mut leaders)) = self.ask_for_leaders(host).await else { continue };
            leaders.retain(|_, leader| self.reaches(*leader));
            let now = Instant::now();
            routes.lock().leaders.extend(leaders.iter().map(|(of, it)| (*of, (Some(*it), now))));
            if leaders.contains_key(&group) {
                return;
            }
            believed = None;
        }
        routes.lock().leaders.insert(group, (believed, Instant::now()));
    }

    async fn ask_for_leaders(&self, host: StoreId) -> Option<Leaders> {
        if host == self.store() || !self.reaches(host) {
            return None;
        }
        let answer = self.ask_member(host, Question::Leaders, LEADERS_TIMEOUT).await;
        Leaders::decode(answer.ok()?).ok()
    }

    /// The response to [`Question::Leaders`].
    pub(crate) fn own_leaders(&self) -> Leaders {
        let known = |group| Some((group, self.host().leader_of(group)?));
        Leaders(self.host().groups().into_iter().filter_map(known).collect())
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    /// The bytes of the format's description.
    #[test]
    fn leaders_keep_their_format() {
        let leaders = Leaders([(GroupId(17), StoreId(2))].into());
        let bytes = b"\x01\x11\0\0\0\0\0\0\0\x02\0\0\0\0\0\0\0";
        assert_eq!(leaders.encode(), bytes.as_slice());
        assert_eq!(Leaders::decode(Bytes::from_static(bytes)), Ok(leaders));
    }
}
