//! The status that the node's threads share: role and leader, state and revision of each group.

use crate::admission::Admission;
use crate::history::History;
use crate::readership::Readership;
use parking_lot::{RwLock, RwLockReadGuard, RwLockWriteGuard};
use std::collections::BTreeMap;
use std::sync::Arc;
use std::sync::atomic::{AtomicBool, AtomicU64, AtomicUsize, Ordering};
use synod_catalog::{GroupRecords, Holding, LeftGroup};
use synod_consensus::{Ballot, GroupId, LogIndex, Membership, StoreId};
use synod_group::{Backlog, Group, GroupMessage, GroupStatus};
use synod_mvcc::Reader;
use synod_storage::StateView;
use tokio::sync::watch;

/// The shared status of every group that the node hosts.
#[derive(Debug)]
pub struct SharedStatus {
    /// Group 0, which every node hosts as long as it runs.
    meta: Arc<SharedGroup>,
    groups: RwLock<Groups>,
}

#[derive(Debug)]
struct Groups {
    /// Group 0 included.
    hosted: BTreeMap<GroupId, Arc<SharedGroup>>,
    /// What the node keeps of those that it has left.
    left: BTreeMap<GroupId, LeftGroup>,
}

/// What the core publishes of a group.
#[derive(Clone, Debug)]
pub struct CoreStatus {
    /// The replica's role, membership and progress.
    pub group: GroupStatus,
    /// The first entry that the log still holds; the next one to come if it is empty.
    pub(crate) first_index: LogIndex,
    /// The highest ballot that this node has promised.
    pub promised: Ballot,
    /// The term of the last entry of the log.
    pub last_term: u64,
}

impl CoreStatus {
    pub(crate) fn of(group: &Group) -> Self {
        let replica = group.replica();
        let (first_index, promised) = (replica.first_index(), replica.promised());
        Self {
            group: group.status(),
            first_index,
            promised,
            last_term: replica.last_ballot().round,
        }
    }

    fn update(&mut self, group: &Group) {
        let replica = group.replica();
        assert!(replica.promised() >= self.promised, "the published promise never decreases");
        assert!(
            replica.committed() >= self.group.committed,
            "the published commit index never decreases"
        );

        group.update_status(&mut self.group);
        self.first_index = replica.first_index();
        self.promised = replica.promised();
        self.last_term = replica.last_ballot().round;
    }
}

/// The shared status of one group. It keeps its last state after the node has left the group.
#[derive(Debug)]
pub struct SharedGroup {
    status: RwLock<CoreStatus>,
    reader: RwLock<Reader>,
    revision: watch::Sender<u64>,
    leader: watch::Sender<Option<StoreId>>,
    leader_changes: AtomicU64,
    /// Whether clients may use it: not while it is being founded.
    serves: AtomicBool,
    /// Whether the reader shows the group's state: not if that was lost before the start.
    has_state: AtomicBool,
    is_quarantined: AtomicBool,
    is_vote_needed: AtomicBool,
    is_suspended: AtomicBool,
    has_no_room_to_catch_up: AtomicBool,
    history: History,
    pub(crate) readership: Readership,
    admission: RwLock<Admission>,
    backlogs: RwLock<Vec<(StoreId, Backlog)>>,
    is_data_group: AtomicBool,
    /// The size of the entries that the state machine has and has not applied yet.
    bytes_to_apply: AtomicUsize,
    /// The size of all entries that it has applied since the node's start.
    applied_bytes: AtomicU64,
    /// How large the group may become, in bytes; 0 if it has no quota of its own.
    quota: AtomicU64,
}

impl SharedStatus {
    /// The shared status of a node that hosts these groups, which include group 0, and has left others.
    pub(crate) fn new(
        hosted: BTreeMap<GroupId, Arc<SharedGroup>>,
        left: BTreeMap<GroupId, LeftGroup>,
    ) -> Self {
        let meta = Arc::clone(&hosted[&GroupId::META]);
        Self { meta, groups: RwLock::new(Groups { hosted, left }) }
    }

    fn lock(&self) -> RwLockReadGuard<'_, Groups> {
        self.groups.read()
    }

    fn lock_to_change(&self) -> RwLockWriteGuard<'_, Groups> {
        self.groups.write()
    }

    /// The hosted groups.
    pub(crate) fn groups(&self) -> Vec<GroupId> {
        self.lock().hosted.keys().copied().collect()
    }

    /// Group 0.
    #[inline]
    pub fn meta(&self) -> &SharedGroup {
        &self.meta
    }

    /// A group; `None` if the node does not host it.
    pub fn group(&self, group: GroupId) -> Option<Arc<SharedGroup>> {
        self.lock().hosted.get(&group).cloned()
    }

    /// Adds a group that the node hosts from now on.
    pub(crate) fn add(&self, group: GroupId, shared: Arc<SharedGroup>) {
        let mut groups = self.lock_to_change();
        groups.left.remove(&group);
        let known = groups.hosted.insert(group, shared);
        assert!(known.is_none(), "a node hosts a group once");
    }

    /// Forgets a group that the node leaves, but for what it must keep.
    pub(crate) fn leave(&self, group: GroupId, left: LeftGroup) {
        let mut groups = self.lock_to_change();
        let hosted = groups.hosted.remove(&group);
        assert!(hosted.is_some(), "a node leaves only a group that it hosts");
        groups.left.insert(group, left);
    }

    /// What the node keeps of a group that it has left.
    pub(crate) fn left(&self, group: GroupId) -> Option<LeftGroup> {
        self.lock().left.get(&group).copied()
    }

    /// What the node has of a group.
    pub fn holding(&self, group: GroupId) -> Holding {
        let groups = self.lock();
        if groups.hosted.contains_key(&group) {
            Holding::Replica
        } else {
            groups.left.get(&group).map_or(Holding::Nothing, LeftGroup::holding)
        }
    }

    /// The members of each hosted group, as far as this node's log shows.
    pub fn memberships(&self) -> BTreeMap<GroupId, Membership> {
        let membership =
            |group: &SharedGroup| group.with_status(|status| status.group.membership.clone());
        self.lock().hosted.iter().map(|(id, group)| (*id, membership(group))).collect()
    }

    /// Whether a group still counts on `store`, as far as this node knows.
    pub fn has_member(&self, store: StoreId) -> bool {
        let memberships = self.memberships();
        memberships.values().any(|membership| membership.stores().any(|it| it == store))
            || self.is_host(store)
    }

    /// Whether `store` has a replica of a group that may be on other nodes only.
    pub fn is_host(&self, store: StoreId) -> bool {
        // A record that cannot be read could be about this store.
        GroupRecords::read(&self.meta.reader()).map_or(true, |records| records.has_host(store))
    }

    /// The last entry that the published state of each of these groups contains, if the node hosts it.
    pub(crate) fn applied_in(&self, groups: &[GroupId]) -> BTreeMap<GroupId, LogIndex> {
        let hosted = &self.lock().hosted;
        let applied = |id: &GroupId| Some((*id, hosted.get(id)?.reader().applied()));
        groups.iter().filter_map(applied).collect()
    }
}

impl SharedGroup {
    pub(crate) fn new(status: CoreStatus, reader: Reader) -> Self {
        let history = History::default();
        history.begin_with(&reader);
        let revision = watch::Sender::new(revision_of(&reader));
        let leader = watch::Sender::new(status.group.soft_state.leader);
        let (status, reader) = (RwLock::new(status), RwLock::new(reader));
        let (leader_changes, serves) = (AtomicU64::new(0), AtomicBool::new(false));
        let (bytes_to_apply, applied_bytes, quota) = Default::default();
        Self {
            status,
            reader,
            revision,
            leader,
            leader_changes,
            serves,
            has_state: AtomicBool::new(true),
            is_quarantined: AtomicBool::new(false),
            is_vote_needed: AtomicBool::new(false),
            is_suspended: AtomicBool::new(false),
            has_no_room_to_catch_up: AtomicBool::new(false),
            history,
            readership: Readership::default(),
            admission: RwLock::default(),
            backlogs: RwLock::default(),
            is_data_group: AtomicBool::default(),
            bytes_to_apply,
            applied_bytes,
            quota,
        }
    }

    /// Sets whether clients may use the group on this node.
    pub fn set_serving(&self, serves: bool) {
        self.serves.store(serves, Ordering::Release);
    }

    /// Whether the reader shows the group's state. An empty one stands in for a lost state until that is rebuilt.
    pub fn has_state(&self) -> bool {
        self.has_state.load(Ordering::Acquire)
    }

    pub(crate) fn set_has_state(&self, has_state: bool) {
        self.has_state.store(has_state, Ordering::Release);
    }

    /// What comparisons with other replicas need.
    pub fn history(&self) -> &History {
        &self.history
    }

    /// Keeps all requests from a replica that differs from the majority. It also drops the messages of its peers, so that their
    /// entries do not overwrite what only it has.
    pub fn quarantine(&self) {
        self.is_quarantined.store(true, Ordering::Release);
    }

    /// See [`SharedGroup::quarantine`].
    pub fn is_quarantined(&self) -> bool {
        self.is_quarantined.load(Ordering::Acquire)
    }

    /// Sets whether a quarantined replica votes and stores entries, because its group has no majority without it.
    pub fn set_vote_needed(&self, is_needed: bool) {
        self.is_vote_needed.store(is_needed, Ordering::Relaxed);
    }

    /// Whether the replica takes this message of a peer.
    pub(crate) fn hears(&self, message: &GroupMessage) -> bool {
        if self.is_suspended() {
            return false;
        }
        let reads_state =
            matches!(message, GroupMessage::SnapshotFetch { .. } | GroupMessage::Ask { .. });
        !self.is_quarantined() || (self.is_vote_needed.load(Ordering::Relaxed) && !reads_state)
    }

    /// Sets whether the replica drops all messages of its peers, as a partition would. It then stores and acknowledges nothing.
    pub fn set_suspended(&self, is_suspended: bool) {
        self.is_suspended.store(is_suspended, Ordering::Relaxed);
    }

    /// See [`SharedGroup::set_suspended`].
    pub fn is_suspended(&self) -> bool {
        self.is_suspended.load(Ordering::Relaxed)
    }

    /// Notes that what the replica lacks does not fit on the disk beside its state.
    pub fn note_no_room_to_catch_up(&self) {
        self.has_no_room_to_catch_up.store(true, Ordering::Relaxed);
    }

    /// Whether [`SharedGroup::note_no_room_to_catch_up`] was called since the last call of this.
    pub fn take_no_room_to_catch_up(&self) -> bool {
        self.has_no_room_to_catch_up.swap(false, Ordering::Relaxed)
    }

    /// Sets which commands this node proposes to the group.
    pub fn set_admission(&self, admission: Admission) {
        *self.admission.write() = admission;
    }

    /// Lets the group take commands up to the size of an entry. Its service bounds them.
    pub fn mark_as_data_group(&self) {
        self.is_data_group.store(true, Ordering::Relaxed);
    }

    pub(crate) fn is_data_group(&self) -> bool {
        self.is_data_group.load(Ordering::Relaxed)
    }

    pub(crate) fn admission(&self) -> Admission {
        *self.admission.read()
    }

    /// [`Group::backlogs`], as of the last [review](crate::HostHandle::review).
    pub fn backlogs(&self) -> Vec<(StoreId, Backlog)> {
        self.backlogs.read().clone()
    }

    pub(crate) fn set_backlogs(&self, backlogs: Vec<(StoreId, Backlog)>) {
        *self.backlogs.write() = backlogs;
    }

    /// See [`Group::is_up_to_date`].
    pub fn is_up_to_date(&self) -> bool {
        let takes_part = !self.is_quarantined() && !self.is_suspended();
        takes_part && self.with_status(|status| status.group.is_up_to_date)
    }

    /// Whether clients may use the group on this node.
    #[inline]
    pub fn serves(&self) -> bool {
        self.serves.load(Ordering::Acquire) && !self.is_quarantined()
    }

    /// Gives the group a quota of its own, or removes it.
    pub fn set_quota(&self, quota_bytes: Option<u64>) {
        self.quota.store(quota_bytes.unwrap_or(0), Ordering::Relaxed);
    }

    /// How large the group may become, in bytes, if it has a quota of its own.
    pub(crate) fn quota(&self) -> Option<u64> {
        Some(self.quota.load(Ordering::Relaxed)).filter(|quota| *quota > 0)
    }

    /// Counts entries that the core passes to the state machine.
    pub(crate) fn to_apply(&self, bytes: usize) {
        self.bytes_to_apply.fetch_add(bytes, Ordering::Relaxed);
    }

    /// Counts entries that are applied.
    pub(crate) fn applied(&self, bytes: usize) {
        let before = self.bytes_to_apply.fetch_sub(bytes, Ordering::Relaxed);
        assert!(before >= bytes, "only entries that the core has passed on are applied");
    }

    /// Counts entries that the core has been told are applied. It ignores a report that later ones are flushed.
    pub(crate) fn count_applied(&self, bytes: usize) {
        self.applied_bytes.fetch_add(bytes as u64, Ordering::Release);
    }

    pub(crate) fn applied_bytes(&self) -> u64 {
        self.applied_bytes.load(Ordering::Acquire)
    }

    pub(crate) fn bytes_to_apply(&self) -> usize {
        self.bytes_to_apply.load(Ordering::Relaxed)
    }

    pub(crate) fn update_status(&self, group: &Group) {
        let leader = group.replica().soft_state().leader;
        self.status.write().update(group);
        let changed =
            self.leader.send_if_modified(|last| std::mem::replace(last, leader) != leader);
        if changed && leader.is_some() {
            self.leader_changes.fetch_add(1, Ordering::Relaxed);
        }
    }

    /// The leader, as far as this node knows.
    pub fn leader(&self) -> Option<StoreId> {
        *self.leader.borrow()
    }

    /// The leader, and every change of it.
    pub fn leader_changed(&self) -> watch::Receiver<Option<StoreId>> {
        self.leader.subscribe()
    }

    /// How often a leader became known: another one, or any after none.
    pub(crate) fn leader_changes(&self) -> u64 {
        self.leader_changes.load(Ordering::Relaxed)
    }

    /// Reads the status under its lock, so `read` must be short.
    pub fn with_status<T>(&self, read: impl FnOnce(&CoreStatus) -> T) -> T {
        read(&self.status.read())
    }

    /// Publishes a newer state: the reader first, so that it is never older than the revision.
    pub(crate) fn set_reader(&self, reader: Reader) {
        let revision = revision_of(&reader);
        self.replace_reader(reader);
        self.revision.send_replace(revision);
    }

    /// Replaces the reader. Drops the old one after the lock: it may be the last that keeps a large table in
    /// memory, and freeing that takes time.
    pub(crate) fn replace_reader(&self, reader: Reader) {
        let mut published = self.reader.write();
        let old = std::mem::replace(&mut *published, reader);
        drop(published);
        drop(old);
    }

    /// The published state, as snapshots need it.
    pub(crate) fn state(&self) -> Arc<dyn StateView> {
        Arc::new(self.reader())
    }

    /// The published state.
    pub fn reader(&self) -> Reader {
        self.reader.read().clone()
    }

    /// The revision of the published state, and every change of it.
    pub fn revision_changed(&self) -> watch::Receiver<u64> {
        self.revision.subscribe()
    }
}

fn revision_of(reader: &Reader) -> u64 {
    u64::try_from(reader.revision().0).expect("revisions start at 1 and grow")
}
