//! Removes the members of a lost cluster from group 0, once the survivor leads the new one.
//!
//! Until then the records of the old members do not count: see [`is_settled`].

use crate::handle::NodeHandle;
use crate::members::unreadable;
use crate::roster::settled::{CLUSTER_KEY, is_settled, value_of};
use crate::roster::{MemberRecord, MemberState, member_record, node_record, store_of_key};
use bytes::Bytes;
use std::collections::BTreeSet;
use synod_access::{Backend, Context, Failure, Refused};
use synod_catalog::{GroupRecord, GroupState, store_keys};
use synod_consensus::{GroupId, StoreId};
use synod_mvcc::{Command, Delete, KeyRange, Put, Range, Txn, TxnOperation};

const META: Context = Context::new(GroupId::META);

impl NodeHandle {
    /// Refuses changes of members until the old ones are removed.
    pub(super) fn check_settled(&self) -> Result<(), Failure> {
        let meta = self.host().status().meta().reader();
        let settled = is_settled(self.bootstrap_record(), &meta).map_err(unreadable)?;
        if settled { Ok(()) } else { Err(Failure::Refused(Refused::LeaderChanged)) }
    }

    /// Whether this node has the state of a group, and the only vote.
    fn continues_alone(&self, group: GroupId) -> bool {
        let membership = self.host().status().memberships().remove(&group);
        membership.is_some_and(|it| it.voters.iter().eq([&self.store()]))
    }

    /// Removes every other member from group 0, and the groups of which this node has nothing, once in the life of a cluster that continues another
    /// one. Called on its first member, which has the only vote.
    pub(super) async fn settle_members(&self) -> Result<(), Failure> {
        self.linearize(&META).await?;
        let meta = self.reader(&META)?;
        let record = self.bootstrap_record();
        if is_settled(record, &meta).map_err(unreadable)? {
            return Ok(());
        }
        let mut others = BTreeSet::new();
        for prefix in [member_record::PREFIX, node_record::PREFIX] {
            let found = meta.range(&Range::of(KeyRange::prefix(prefix))).map_err(unreadable)?.keys;
            others.extend(found.iter().filter_map(|found| store_of_key(prefix, &found.key)));
        }
        others.remove(&self.store());
        let removed = MemberRecord {
            state: MemberState::Removed,
            learner: false,
            name: String::new(),
            peer_urls: Vec::new(),
        };
        let put =
            |key: Bytes, value: Bytes| TxnOperation::Put(Put { key, value, ..Put::default() });
        let removals =
            others.iter().map(|store: &StoreId| put(MemberRecord::key(*store), removed.encode()));
        let settled = put(CLUSTER_KEY, value_of(record.cluster));
        let groups = self.group_records()?;
        let lost = groups.iter().filter(|(group, _)| !self.continues_alone(*group));
        let deletions = lost.map(|(group, record)| {
            let deleted = GroupRecord { state: GroupState::Deleted, ..record.clone() };
            put(GroupRecord::key(group), deleted.encode())
        });
        // The survivor is the founder now, whatever it was before: perhaps a learner, or removed.
        let founder = MemberRecord::key(self.store());
        let notes = others.iter().flat_map(|store| store_keys(*store));
        let delete = |key| {
            TxnOperation::Delete(Delete { range: KeyRange::single(key), want_previous: false })
        };
        let obsolete = notes.chain([founder]).map(delete);
        let success = removals.chain(deletions).chain(obsolete).chain([settled]).collect();
        let txn = Txn { compares: Vec::new(), success, failure: Vec::new() };
        self.propose(&META, &Command::Txn(txn)).await.map(drop)
    }
}
