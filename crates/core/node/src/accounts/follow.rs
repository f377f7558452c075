//! Keeps the node's copies of the accounts, and of the alarms beside them, up to date.

use super::NameSearch;
use crate::alarms::read_alarms;
use crate::handle::NodeHandle;
use bytes::Bytes;
use parking_lot::{Mutex, MutexGuard};
use std::collections::BTreeMap;
use std::sync::{Arc, OnceLock};
use synod_access::{SharedAccounts, SharedAlarms};
use synod_auth::{ACCOUNTS_PREFIX, Accounts, Realm};
use synod_catalog::{GroupRecord, Service};
use synod_consensus::GroupId;
use synod_group_host::{BOOTSTRAP_GROUPS, StopReason};
use synod_mvcc::{
    Event, KeyRange, Range, ReadError, Reader, Revision, WatchLimits, WatchMessage, WatchPoll,
    WatchRequest, WatchStream,
};
use tokio::sync::{mpsc, watch};

/// The copies of all realms that count for this node.
#[derive(Debug)]
pub(crate) struct Realms {
    cluster: Arc<AccountsCopy>,
    key_spaces: Mutex<BTreeMap<GroupId, Arc<AccountsCopy>>>,
    /// See [`NodeHandle::record_deleted_users`].
    pub(super) name_searches: OnceLock<mpsc::Sender<NameSearch>>,
}

/// The copy of one realm, and the revision of group 0 up to which it has everything.
#[derive(Debug)]
pub(crate) struct AccountsCopy {
    pub(crate) realm: Realm,
    pub(crate) accounts: SharedAccounts,
    pub(crate) alarms: SharedAlarms,
    followed: watch::Sender<Revision>,
}

/// Something that the copy cannot be made of. The node must stop.
pub(crate) type Unreadable = String;

impl Realms {
    /// The copies as of `meta`, the state of group 0.
    pub(crate) fn load(meta: &Reader) -> Result<Self, Unreadable> {
        let cluster = Arc::new(AccountsCopy::load(Realm::Cluster, meta)?);
        Ok(Self { cluster, key_spaces: Mutex::default(), name_searches: OnceLock::new() })
    }

    fn lock(&self) -> MutexGuard<'_, BTreeMap<GroupId, Arc<AccountsCopy>>> {
        self.key_spaces.lock()
    }

    pub(crate) fn cluster(&self) -> &Arc<AccountsCopy> {
        &self.cluster
    }

    /// The copy that counts for a group. It is made from `meta` when it is first needed.
    pub(crate) fn of(
        &self,
        group: GroupId,
        meta: &Reader,
        services: &[&Service],
    ) -> Result<Arc<AccountsCopy>, Unreadable> {
        // Before the known copies: one may be from a time when `meta` lacked the service's record.
        if BOOTSTRAP_GROUPS.contains(&group)
            || is_of_service(group, meta, services).map_err(|error| error.to_string())?
        {
            return Ok(Arc::clone(&self.cluster));
        }
        let mut key_spaces = self.lock();
        if let Some(known) = key_spaces.get(&group) {
            return Ok(Arc::clone(known));
        }
        let copy = Arc::new(AccountsCopy::load(Realm::KeySpace(group), meta)?);
        key_spaces.insert(group, Arc::clone(&copy));
        Ok(copy)
    }

    /// Forgets the copy of a group that was deleted.
    pub(crate) fn forget(&self, group: GroupId) {
        self.lock().remove(&group);
    }
}

fn is_of_service(group: GroupId, meta: &Reader, services: &[&Service]) -> Result<bool, ReadError> {
    for service in services {
        if service.has_data_group(meta, group)? {
            return Ok(true);
        }
    }
    // Spares key spaces, which are on few members, the records of all groups.
    if GroupRecord::read(meta, group)?.is_none_or(|record| record.hosts.is_some()) {
        return Ok(false);
    }
    services.iter().try_fold(false, |found, it| Ok(found || it.group(meta)? == Some(group)))
}

impl AccountsCopy {
    fn load(realm: Realm, meta: &Reader) -> Result<Self, Unreadable> {
        let (accounts, followed) = (SharedAccounts::default(), watch::Sender::default());
        let copy = Self { realm, accounts, alarms: SharedAlarms::default(), followed };
        copy.reload(meta)?;
        Ok(copy)
    }

    fn records(&self) -> KeyRange {
        KeyRange::prefix(self.realm.key(ACCOUNTS_PREFIX.as_bytes()))
    }

    /// Whether `meta` lacks the realm because its key space is gone. The copy then stays as it is: without its records,
    /// authentication would be off until this node has left the group.
    fn is_forgotten(&self, meta: &Reader) -> Result<bool, Unreadable> {
        let Realm::KeySpace(group) = self.realm else { return Ok(false) };
        GroupRecord::is_forgotten(meta, group).map_err(|error| error.to_string())
    }

    fn reload(&self, meta: &Reader) -> Result<(), Unreadable> {
        if self.is_forgotten(meta)? {
            return self.complete(meta);
        }
        let found = meta.range(&Range::of(self.records())).map_err(|error| error.to_string())?;
        let mut accounts = Accounts::default();
        for found in found.keys {
            let key = self.realm.record(&found.key).unwrap_or_default();
            accounts.apply(&key, Some(found.value)).map_err(|error| error.to_string())?;
        }
        self.accounts.replace(accounts);
        self.complete(meta)
    }

    /// Adds the alarms to accounts that are as of `meta`.
    fn complete(&self, meta: &Reader) -> Result<(), Unreadable> {
        if *self.followed.borrow() != meta.revision() {
            self.alarms.replace(read_alarms(self.realm, meta).map_err(|error| error.to_string())?);
            self.followed.send_replace(meta.revision());
        }
        Ok(())
    }

    /// Waits until the copy has everything up to a revision. The caller limits the time.
    pub(crate) async fn reach(&self, revision: Revision) {
        let mut followed = self.followed.subscribe();
        // The sender lives as long as the copy.
        let _ = followed.wait_for(|followed| *followed >= revision).await;
    }

    /// Applies what is new in `meta`. Returns `false` if that is no longer in its history.
    fn advance(&self, stream: &mut WatchStream, meta: &Reader) -> Result<bool, Unreadable> {
        if self.is_forgotten(meta)? {
            return self.complete(meta).map(|()| true);
        }
        loop {
            match stream.poll(meta).map_err(|fatal| fatal.to_string())? {
                WatchPoll::Message(WatchMessage::Events { events, .. }) => {
                    let writes = events.into_iter().map(|(event, _)| self.write_of(event));
                    self.accounts.apply(writes).map_err(|error| error.to_string())?;
                }
                WatchPoll::Message(WatchMessage::Canceled { .. }) => return Ok(false),
                WatchPoll::Message(_) | WatchPoll::Busy => {}
                WatchPoll::Idle => return self.complete(meta).map(|()| true),
            }
        }
    }

    fn write_of(&self, event: Event) -> (Bytes, Option<Bytes>) {
        let record = |key: Bytes| self.realm.record(&key).unwrap_or_default();
        match event {
            Event::Put(kv) => (record(kv.key), Some(kv.value)),
            Event::Delete { key, .. } => (record(key), None),
        }
    }
}

/// Runs as long as the realm exists. Stops the node if a record cannot be read: it would otherwise
/// go on by old rights.
pub(crate) async fn follow_accounts(node: NodeHandle, copy: Arc<AccountsCopy>) {
    if let Err(error) = follow(&node, &copy).await {
        node.host().stop_signal().send(StopReason::State(format!("the users and roles: {error}")));
    }
}

async fn follow(node: &NodeHandle, copy: &AccountsCopy) -> Result<(), Unreadable> {
    let mut changed = node.host().status().meta().revision_changed();
    let meta = || node.host().status().meta().reader();
    loop {
        let loaded = meta();
        copy.reload(&loaded)?;
        let mut stream = WatchStream::new(WatchLimits::default());
        let start = Some(loaded.revision().next());
        stream.create(WatchRequest { start, ..WatchRequest::new(copy.records()) }, &loaded);
        while copy.advance(&mut stream, &meta())? {
            if changed.changed().await.is_err() {
                return Ok(());
            }
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use std::collections::BTreeSet;
    use synod_consensus::{Ballot, Entry, EntryKind, Origin, StoreId};
    use synod_files_rules::FILES;
    use synod_mvcc::KeySpace;
    use synod_storage::MemoryEngine;

    /// After a restart, a node may host the group before it has applied the group's record again.
    #[test]
    fn the_group_of_files_has_the_accounts_of_the_cluster_once_its_record_is_known() {
        let mut meta = KeySpace::open(Arc::new(MemoryEngine::new()), GroupId::META, 0).unwrap();
        let realms = Realms::load(&meta.reader()).unwrap();
        let new = FILES.create(&meta.reader(), 1, &BTreeSet::from([StoreId(1)]));
        let new = new.unwrap().unwrap().unwrap();
        realms.of(new.group, &meta.reader(), &[&FILES]).unwrap();
        let entry = Entry {
            index: meta.applied().next(),
            ballot: Ballot::new(1, StoreId(1)),
            origin: Origin::default(),
            kind: EntryKind::Command,
            payload: new.change.command().encode(),
        };
        meta.apply(&entry).unwrap();
        assert_eq!(realms.of(new.group, &meta.reader(), &[&FILES]).unwrap().realm, Realm::Cluster);
    }
}
