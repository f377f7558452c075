//! Places the data groups of a service, which have three or five replicas each. `docs/format/groups.md` has the records.
//!
//! Topics and tables name their data groups by id, so a data group that has run keeps its id for good, also across a restore.

use crate::place::{better_hosts, by_load};
use crate::service_groups::{data_group_key, exists, runs};
use crate::{
    GroupRecord, GroupRecords, NoNewGroup, NoPlan, PutIfUnchanged, REPLICAS, Service, ServiceGroups,
};
use bytes::Bytes;
use std::collections::BTreeSet;
use synod_consensus::{GroupId, StoreId};
use synod_mvcc::{Command, ReadError, Reader};

/// The maximum number of data groups that a service gets for its members. Each costs its hosts an engine, and heartbeats while it is idle.
pub const DATA_GROUPS_MAX: usize = 16;

/// The maximum number that it gets for the size of its data. A query of a global index may ask each.
const GROWN_DATA_GROUPS_MAX: usize = 64;

/// Finds the groups of streams. The core knows them because it paces them, and limits their disk space.
#[derive(Debug)]
pub struct StreamGroups;

impl StreamGroups {
    /// The [name](crate::Service::name) of their service.
    pub const SERVICE: &str = "streams";

    /// The [prefix](crate::DataGroups::prefix) of their data groups.
    pub const PREFIX: &str = "stream-data/";

    /// The groups that run, as of `meta`, a state of group 0.
    ///
    /// # Errors
    /// A record is damaged, or the state cannot be read.
    pub fn read(meta: &Reader) -> Result<ServiceGroups, ReadError> {
        ServiceGroups::read(meta, (Self::SERVICE, Some(Self::PREFIX)), runs)
    }

    /// The groups that run or are being founded.
    ///
    /// # Errors
    /// See [`StreamGroups::read`].
    pub fn read_existing(meta: &Reader) -> Result<ServiceGroups, ReadError> {
        ServiceGroups::read(meta, (Self::SERVICE, Some(Self::PREFIX)), exists)
    }
}

impl Service {
    /// Decides on the data groups that the cluster lacks for its members, or to have `at_least` so many; `None` if it lacks none. `members` may have replicas, and `reachable`
    /// are those of them that can be reached.
    ///
    /// A majority of its replicas suffices to found a group. It gets the others later.
    ///
    /// # Errors
    /// The state cannot be read. See [`NoNewGroup`] for the inner error.
    pub fn create_data_groups(
        &self,
        meta: &Reader,
        members: &BTreeSet<StoreId>,
        reachable: &BTreeSet<StoreId>,
        at_least: usize,
    ) -> Result<Option<Result<Command, NoNewGroup>>, ReadError> {
        self.data_groups().map_or(Ok(None), |it| {
            create_missing(
                it.prefix,
                self.existing_groups(meta)?.data,
                meta,
                members,
                reachable,
                at_least,
            )
        })
    }
}

fn create_missing(
    prefix: &str,
    mut data: Vec<GroupId>,
    meta: &Reader,
    members: &BTreeSet<StoreId>,
    reachable: &BTreeSet<StoreId>,
    at_least: usize,
) -> Result<Option<Result<Command, NoNewGroup>>, ReadError> {
    let mut records = GroupRecords::read(meta)?;
    let open = members.iter().filter(|store| records.places().is_open(**store)).count();
    let for_members = if members.len() == 1 { 1 } else { open.clamp(REPLICAS, DATA_GROUPS_MAX) };
    let wanted = for_members.max(at_least.min(GROWN_DATA_GROUPS_MAX));
    if data.len() >= wanted {
        return Ok(None);
    }
    let mut change =
        PutIfUnchanged::default().only_if_unchanged(GroupRecord::all(), records.revision());
    while data.len() < wanted {
        let record = match new_record(&records, &data, members, reachable) {
            Ok(record) => record,
            Err(reason) => return Ok(Some(Err(reason))),
        };
        let (bytes, group) = (record.encode(), records.assume(record));
        let mark = data_group_key(prefix, group);
        change = change.and_put(GroupRecord::key(group), bytes).and_put(mark, Bytes::new());
        data.push(group);
    }
    Ok(Some(Ok(change.command())))
}

/// Places a data group around the member that leads the fewest of them.
fn new_record(
    records: &GroupRecords,
    data: &[GroupId],
    members: &BTreeSet<StoreId>,
    reachable: &BTreeSet<StoreId>,
) -> Result<GroupRecord, NoNewGroup> {
    records.check_count()?;
    let copies = records.places().copies();
    let needed = copies.among(members.len()) / 2 + 1;
    if reachable.len() < needed {
        return Err(NoNewGroup::MembersAway);
    }
    // If every member will be a host, one that is down can lead once it is back.
    let candidates = if members.len() <= copies.count() { members } else { reachable };
    let leads = |store: &StoreId| {
        let is_led =
            |group: &&GroupId| records.get(**group).and_then(|it| it.leader) == Some(*store);
        (*store, data.iter().filter(is_led).count())
    };
    let open = candidates.iter().filter(|store| records.places().is_open(**store));
    let leader = open.map(leads).min_by(|one, other| by_load(records.places(), *one, *other));
    let leader = leader.map(|(store, _)| store);
    let hosts = better_hosts(&leader.into_iter().collect(), reachable, reachable, records);
    if hosts.len() < needed {
        return Err(NoNewGroup::NoPlace(NoPlan::TooFewMembers { needed, open: hosts.len() }));
    }
    Ok(GroupRecord { leader, ..GroupRecord::founding(hosts.clone(), Some(hosts)) })
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::records::tests::{Meta, members};
    use synod_mvcc::{KeyRange, Range};

    fn decide(meta: &Meta, count: u64, reachable: u64) -> Option<Result<Command, NoNewGroup>> {
        let data = StreamGroups::read_existing(&meta.reader()).unwrap().data;
        create_missing(
            StreamGroups::PREFIX,
            data,
            &meta.reader(),
            &members(count),
            &members(reachable),
            0,
        )
        .unwrap()
    }

    /// Creates what is missing, and returns the records of all data groups.
    fn create(meta: &mut Meta, count: u64, reachable: u64) -> Vec<GroupRecord> {
        let command = decide(meta, count, reachable).unwrap().unwrap();
        assert!(meta.apply(&command));
        assert!(!meta.apply(&command), "another node was faster");
        assert_eq!(decide(meta, count, reachable), None);
        let data = StreamGroups::read_existing(&meta.reader()).unwrap().data;
        data.into_iter().map(|it| GroupRecord::read(&meta.reader(), it).unwrap().unwrap()).collect()
    }

    fn leaders(records: &[GroupRecord]) -> BTreeSet<StoreId> {
        records.iter().filter_map(|record| record.leader).collect()
    }

    #[test]
    fn each_member_leads_a_data_group() {
        for (count, groups) in [(1, 1), (2, 3), (3, 3), (5, 5), (16, 16), (20, 16)] {
            let records = create(&mut Meta::new(), count, count);
            assert_eq!(records.len(), groups);
            assert_eq!(leaders(&records).len(), groups.min(count as usize));
            for record in records {
                assert_eq!(record.founders.len(), REPLICAS.min(count as usize));
                assert!(record.founders.contains(&record.leader.unwrap()));
            }
        }
    }

    #[test]
    fn new_members_lead_the_groups_that_they_bring() {
        let mut meta = Meta::new();
        for count in [1, 3, 5] {
            assert_eq!(leaders(&create(&mut meta, count, count)), members(count));
        }
    }

    #[test]
    fn a_majority_suffices() {
        let mut meta = Meta::new();
        assert_eq!(decide(&meta, 3, 1), Some(Err(NoNewGroup::MembersAway)));
        let records = create(&mut meta, 3, 2);
        assert!(records.iter().all(|record| record.founders == members(2)));
        assert_eq!(leaders(&records), members(3));
    }

    #[test]
    fn only_running_groups_are_used_and_one_that_was_given_up_is_replaced() {
        let mut meta = Meta::new();
        create(&mut meta, 1, 1);
        assert_eq!(StreamGroups::read(&meta.reader()), Ok(ServiceGroups::default()));
        let records = GroupRecords::read(&meta.reader()).unwrap();
        assert!(meta.apply(&records.delete(GroupId(16)).unwrap()));
        let running = create(&mut meta, 1, 1)[0].confirmed_by(StoreId(1)).unwrap();
        let records = GroupRecords::read(&meta.reader()).unwrap();
        assert!(meta.apply(&records.replace(GroupId(17), &running)));
        assert_eq!(StreamGroups::read(&meta.reader()).unwrap().data, [GroupId(17)]);
    }

    #[test]
    fn a_record_keeps_its_format() {
        let mut meta = Meta::new();
        create(&mut meta, 1, 1);
        let found = meta.reader().range(&Range::of(KeyRange::prefix("stream"))).unwrap().keys;
        assert_eq!(found[0].key, b"stream-data/0000000000000010".as_slice());
        assert!(found[0].value.is_empty());
    }
}
