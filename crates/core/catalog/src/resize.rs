//! Brings groups to the cluster's number of [copies](crate::Copies), a few at a time.
//!
//! The leader of group 0 decides this, unlike a [repair](GroupRecords::repair): a new setting concerns all groups at once, and
//! their own leaders would all choose the same members.

use crate::place::{better_hosts, fewer_hosts};
use crate::{GroupRecord, GroupRecords, GroupState, MOVES_MAX, REPLICAS};
use std::collections::BTreeSet;
use synod_consensus::{GroupId, StoreId};
use synod_mvcc::Command;

impl GroupRecords {
    /// Whether no group waits for [`GroupRecords::next_resize`].
    #[must_use]
    pub fn are_resized(&self, members: &BTreeSet<StoreId>) -> bool {
        self.of_wrong_size(members).next().is_none()
    }

    /// The command that gives the next group more or fewer hosts; `None` while enough groups move, or no group can change.
    /// `usable` are the members that can be reached and have space.
    #[must_use]
    pub fn next_resize(
        &self,
        members: &BTreeSet<StoreId>,
        usable: &BTreeSet<StoreId>,
    ) -> Option<Command> {
        let moving =
            self.on_few().filter(|(it, hosts)| it.is_moving() && self.can_move(hosts, members));
        if moving.count() >= MOVES_MAX {
            return None;
        }
        let mut resting = self.of_wrong_size(members).filter(|(_, record, _)| !record.is_moving());
        resting.find_map(|(group, record, hosts)| {
            let resized = if hosts.len() > self.places().copies().count() {
                fewer_hosts(hosts, record.leader, usable, self)
            } else {
                better_hosts(hosts, members, usable, self)
            };
            (resized.len() != hosts.len()).then(|| self.replace(group, &record.with_hosts(resized)))
        })
    }

    /// Leaves out the groups that need a repair or a recovery first.
    fn of_wrong_size(
        &self,
        members: &BTreeSet<StoreId>,
    ) -> impl Iterator<Item = (GroupId, &GroupRecord, &BTreeSet<StoreId>)> {
        let wanted = self.places().copies().among(members.len());
        self.iter().filter_map(move |(group, record)| {
            let hosts = record.hosts.as_ref().filter(|hosts| hosts.len() != wanted)?;
            let is_whole = hosts.len() >= REPLICAS && hosts.is_subset(members);
            let runs = record.state == GroupState::Running && self.can_move(hosts, members);
            (is_whole && runs).then_some((group, record, hosts))
        })
    }
}
