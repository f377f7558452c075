//! Finds the members that host a group.

use crate::bootstrap::BootstrapRecord;
use crate::peer_admission::PeerAdmission;
use crate::roster::Roster;
use crate::streams::open_stream;
use std::future::pending;
use std::pin::Pin;
use synod_access::{Opening, Service};
use synod_catalog::{GroupRecord, learners_vote};
use synod_consensus::{GroupId, StoreId};
use synod_group_host::{GroupLocator, SharedStatus};
use synod_mvcc::{ReadError, Reader};
use synod_transport::Transport;

/// Connects transactions to the members that host their groups.
#[derive(Debug)]
pub(crate) struct MemberLocator {
    pub(crate) store: StoreId,
    pub(crate) bootstrap: BootstrapRecord,
    pub(crate) transport: Transport<PeerAdmission>,
}

impl GroupLocator for MemberLocator {
    fn hosts_of(&self, group: GroupId, status: &SharedStatus) -> Vec<StoreId> {
        let wanted = wanted_members(&self.bootstrap, &status.meta().reader(), group);
        let hosts = wanted.unwrap_or_default().members.into_keys();
        let reaches = |host: &StoreId| *host == self.store || self.transport.is_connected(*host);
        let (near, far): (Vec<_>, Vec<_>) = hosts.partition(reaches);
        near.into_iter().chain(far).collect()
    }

    fn connect(&self, host: StoreId) -> Opening {
        Box::pin(open_stream(self.transport.clone(), self.store, host, Service::GROUP))
    }

    fn lost(&self, host: StoreId) -> Pin<Box<dyn Future<Output = ()> + Send>> {
        if host == self.store { Box::pin(pending()) } else { Box::pin(self.transport.lost(host)) }
    }
}

/// The members that should have a replica of a group, as of `meta`, the state of group 0.
pub(super) fn wanted_members(
    bootstrap: &BootstrapRecord,
    meta: &Reader,
    group: GroupId,
) -> Result<Roster, ReadError> {
    let mut roster = Roster::read(bootstrap, meta)?;
    if let Some(hosts) = GroupRecord::read(meta, group)?.and_then(|record| record.hosts) {
        let all_vote = learners_vote(&roster.wanted(), &hosts);
        roster.members.retain(|store, _| hosts.contains(store));
        roster.members.values_mut().for_each(|member| member.learner &= !all_vote);
    }
    Ok(roster)
}
