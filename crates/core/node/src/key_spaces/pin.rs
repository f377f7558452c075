//! Pins the states of all groups for a backup, within one pause of the commits over several groups.
//!
//! # Invariants
//! - Every commit has taken effect in all or none of the states that are returned together.
//! - They are states of one moment (`moment.rs`), unless the result says otherwise.
//! - A pause ends when the states are pinned. Groups that are down are not asked to pause, so they do not prolong it.

mod data_groups;
mod moment;
mod remote;

use super::META;
use super::export::accounts_in;
use crate::error::UnknownService;
use crate::handle::NodeHandle;
use crate::limits::{
    MOMENT_TIMEOUT, PIN_ATTEMPTS_MAX, PIN_OWN_TIMEOUT, PIN_RETRY_DELAY, PIN_TIMEOUT,
};
use crate::members::unreadable;
use crate::tasks::Tasks;
use std::collections::{BTreeMap, BTreeSet};
use std::time::Duration;
use synod_access::{
    Backend, BackupSource, Failure, KeySpaceSettings, PinnedCluster, PinnedKeySpace, PinnedService,
    PinnedState, Refused,
};
use synod_auth::Realm;
use synod_catalog::{Pinning, Service, unknown_service};
use synod_consensus::GroupId;
use synod_group_host::BOOTSTRAP_GROUPS;
use synod_mvcc::Reader;
use tokio::task::JoinSet;
use tokio::time::{sleep, timeout};

const UNAVAILABLE: Failure = Failure::Refused(Refused::NoLeader);

/// The groups of a backup, except for the default key space.
struct Contents {
    source: BackupSource,
    /// Those of `source` that are not skipped.
    services: Vec<(&'static Service, GroupId)>,
    /// Their data groups, by service group.
    data_groups: BTreeMap<GroupId, Vec<GroupId>>,
}

impl Contents {
    fn key_spaces(&self) -> impl Iterator<Item = GroupId> {
        self.source.key_spaces.iter().map(|it| it.group)
    }

    fn services_in_pause(&self) -> impl Iterator<Item = (&'static Service, GroupId)> {
        self.services.iter().copied().filter(|(it, _)| is_pinned_in_pause(it))
    }

    /// The groups that must pause.
    fn groups(&self) -> BTreeSet<GroupId> {
        let (services, data) =
            (self.services_in_pause().map(|it| it.1), self.data_groups.values().flatten().copied());
        self.key_spaces().chain(services).chain(data).collect()
    }

    fn has_same_groups_as(&self, other: &Self) -> bool {
        self.groups() == other.groups() && self.data_groups == other.data_groups
    }
}

fn is_pinned_in_pause(service: &Service) -> bool {
    service.pinning == Pinning::InPause || service.data_groups().is_some()
}

/// The states that one attempt has pinned.
struct Pins {
    /// The groups that every member hosts.
    own: BTreeMap<GroupId, Reader>,
    /// Key spaces and data groups.
    placed: BTreeMap<GroupId, Box<dyn PinnedState>>,
    is_one_moment: bool,
}

impl Pins {
    fn has(&self, group: GroupId) -> bool {
        self.placed.contains_key(&group) || self.own.contains_key(&group)
    }
}

impl NodeHandle {
    /// See [`synod_access::Administration::pin_cluster`].
    pub(crate) async fn pin_all(
        self,
        skipped: Vec<&'static str>,
    ) -> Result<PinnedCluster, Failure> {
        let mut seeks_moment = true;
        for attempt in 1..=PIN_ATTEMPTS_MAX {
            let before = self.contents(&skipped).await?;
            let available = self.drain_each(before.groups()).await;
            // The last attempt takes what it gets.
            seeks_moment &= attempt < PIN_ATTEMPTS_MAX;
            let Some(pins) = self.pin_in_pause(&before, &available, seeks_moment).await? else {
                // After one failed search for a moment, the other attempts pin the groups in turn.
                seeks_moment = false;
                continue;
            };
            // A group that was created meanwhile was not paused, and may have the other half of a commit.
            let mut after = self.contents(&skipped).await?;
            // A restore may have ended after its files were pinned.
            after.source.is_restore_pending |= before.source.is_restore_pending;
            let is_whole = after.has_same_groups_as(&before)
                && after.groups().intersection(&available).all(|group| pins.has(*group));
            if pins.has(GroupId::DEFAULT) && (is_whole || attempt == PIN_ATTEMPTS_MAX) {
                return self.complete(after, pins).await;
            }
            sleep(PIN_RETRY_DELAY).await;
        }
        Err(UNAVAILABLE)
    }

    async fn contents(&self, skipped: &[&str]) -> Result<Contents, Failure> {
        self.linearize(&META).await?;
        let unknown = unknown_service(&self.reader(&META)?, &self.shared.declared_services);
        if let Some(name) = unknown.map_err(unreadable)? {
            return Err(Failure::Fatal(UnknownService(name).to_string()));
        }
        let source = self.describe_for_backup()?;
        let mut services = source.services.clone();
        services.retain(|(service, _)| !skipped.contains(&service.name));
        let (meta, mut data_groups) = (self.reader(&META)?, BTreeMap::new());
        for (service, group) in &services {
            data_groups.insert(*group, service.running_groups(&meta).map_err(unreadable)?.data);
        }
        Ok(Contents { source, services, data_groups })
    }

    /// Adds the accounts, and the groups that need no pause.
    async fn complete(&self, contents: Contents, mut pins: Pins) -> Result<PinnedCluster, Failure> {
        let source = contents.source;
        let meta = pins.own.remove(&GroupId::META).map_or_else(|| self.reader(&META), Ok)?;
        let key_space = |settings: &KeySpaceSettings| {
            let accounts =
                accounts_in(Realm::KeySpace(settings.group), &meta).map_err(unreadable)?;
            let state = pins.placed.remove(&settings.group);
            Ok(PinnedKeySpace { settings: settings.clone(), accounts, state })
        };
        let key_spaces = source.key_spaces.iter().map(key_space).collect::<Result<_, Failure>>()?;
        let mut services = Vec::new();
        for (service, group) in contents.services {
            let mut state = pins.own.remove(&group);
            if state.is_none() && !is_pinned_in_pause(service) {
                state = self.pin_with_retries(group).await;
                pins.is_one_moment = false;
            }
            let data = contents.data_groups[&group].iter().filter(|_| state.is_some());
            let data = data.map(|it| (*it, pins.placed.remove(it))).collect();
            services.push(PinnedService { service, state: state.ok_or(UNAVAILABLE), data });
        }
        Ok(PinnedCluster {
            source,
            is_one_moment: pins.is_one_moment,
            accounts: accounts_in(Realm::Cluster, &meta).map_err(unreadable)?,
            keys: pins.own.remove(&GroupId::DEFAULT).ok_or(UNAVAILABLE)?,
            key_spaces,
            services,
        })
    }

    async fn pin_with_retries(&self, group: GroupId) -> Option<Reader> {
        for _ in 0..PIN_ATTEMPTS_MAX {
            if let Some(state) = self.pin_own([group]).await.remove(&group) {
                return Some(state);
            }
            sleep(PIN_RETRY_DELAY).await;
        }
        None
    }

    /// Returns the groups that respond and can end their transactions. The pause then need not wait for dead coordinators.
    async fn drain_each(&self, groups: BTreeSet<GroupId>) -> BTreeSet<GroupId> {
        let drain = |group| {
            let node = self.clone();
            async move { node.transactions().drain(group).await.ok().map(|()| group) }
        };
        let drains: JoinSet<_> = groups.into_iter().map(drain).collect();
        drains.results().await.into_iter().flatten().collect()
    }

    /// Returns only states of groups in which the pause has lasted, and of those that need none. `None` if the search for one
    /// moment has used up the pause.
    async fn pin_in_pause(
        &self,
        contents: &Contents,
        groups: &BTreeSet<GroupId>,
        seeks_moment: bool,
    ) -> Result<Option<Pins>, Failure> {
        let pause = self.transactions().pause(groups.iter().copied().collect()).await?;
        let paused = contents.groups();
        let has_all = paused.iter().all(|group| pause.drained.contains(group));
        let pins = if seeks_moment && has_all {
            timeout(MOMENT_TIMEOUT, self.pin_one_moment(contents)).await.ok().flatten()
        } else {
            Some(self.pin_in_turn(contents, &pause.drained).await)
        };
        let lasted = self.transactions().resume(pause).await?;
        let Some(mut pins) = pins else { return Ok(None) };
        for group in paused.iter().filter(|group| !lasted.contains(group)) {
            pins.own.remove(group);
            pins.placed.remove(group);
        }
        Ok(Some(pins))
    }

    /// Pins the services after the keys, so that the backup at least has the objects that keys mention.
    async fn pin_in_turn(&self, contents: &Contents, drained: &[GroupId]) -> Pins {
        let is_drained = |group: &GroupId| drained.contains(group);
        let (mut own, mut placed) = tokio::join!(
            self.pin_own([GroupId::DEFAULT]),
            self.pin_anywhere(contents.key_spaces().filter(is_drained).collect())
        );
        let services: Vec<_> =
            contents.services_in_pause().filter(|it| is_drained(&it.1)).collect();
        for (service, group) in services {
            let data = contents.data_groups[&group].iter().copied().filter(is_drained).collect();
            if let Some((state, data)) = self.pin_service(service, group, data).await {
                own.insert(group, state);
                placed.extend(data);
            }
        }
        Pins { own, placed, is_one_moment: false }
    }

    /// Prefers this node's replicas, unless they lag.
    async fn pin_anywhere(
        &self,
        mut groups: BTreeSet<GroupId>,
    ) -> BTreeMap<GroupId, Box<dyn PinnedState>> {
        let mut own = self.pin_own_within(groups.clone(), PIN_OWN_TIMEOUT).await;
        groups.retain(|group| !own.contains_key(group));
        let mut pinned = self.pin_elsewhere(groups.clone()).await;
        groups.retain(|group| !pinned.contains_key(group));
        own.extend(self.pin_own(groups).await);
        for (group, state) in own {
            pinned.insert(group, Box::new(state));
        }
        pinned
    }

    /// The states of those groups that this node serves and can confirm in time.
    async fn pin_own(
        &self,
        groups: impl IntoIterator<Item = GroupId>,
    ) -> BTreeMap<GroupId, Reader> {
        self.pin_own_within(groups, PIN_TIMEOUT).await
    }

    async fn pin_own_within(
        &self,
        groups: impl IntoIterator<Item = GroupId>,
        limit: Duration,
    ) -> BTreeMap<GroupId, Reader> {
        let serves = |it: &GroupId| self.host().status().group(*it).is_some_and(|it| it.serves());
        let confirm = |group| {
            let node = self.clone();
            async move {
                let state = timeout(limit, node.confirmed_state(group)).await.ok()?.ok()?;
                Some((group, state))
            }
        };
        let wanted = groups.into_iter().filter(|it| BOOTSTRAP_GROUPS.contains(it) || serves(it));
        let confirmations: JoinSet<_> = wanted.map(confirm).collect();
        confirmations.results().await.into_iter().flatten().collect()
    }
}
