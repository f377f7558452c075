//! A running node: its background tasks, and how it stops them and its host.

use crate::accounts::follow_accounts;
use crate::availability::watch_ability;
use crate::catch_up::review_groups;
use crate::cluster_version::Support;
use crate::comparison;
use crate::config::NodeConfig;
use crate::free_space::{rejoin_without_room, watch_space};
use crate::gossip::{NodeFacts, run_gossip};
use crate::groups::follow_groups;
use crate::handle::NodeHandle;
use crate::identity::{IdentityFile, SharedIdentityFile};
use crate::join::answer_joining_nodes;
use crate::key_spaces::host_key;
use crate::leadership::pass_on_leaderships;
use crate::members::{follow_members, watch_members};
use crate::recovery::note_survivors;
use crate::roster::NodeRecord;
use crate::time::keep_time;
use crate::upgrade::{adopt_raised_version, finish_upgrade};
use std::sync::Arc;
use synod_access::{Peers, Service};
use synod_catalog::PlaceSettings;
use synod_group_host::{Host, StopReason, publish};
use synod_storage::DirectoryLock;
use tokio::task::AbortHandle;

/// A running node. [`Node::stop`] stops it and waits for its threads; dropping it does not wait.
#[derive(Debug)]
pub struct Node {
    handle: NodeHandle,
    host: Host,
    background: Vec<AbortHandle>,
    identity: SharedIdentityFile,
    /// Released last.
    lock: Option<DirectoryLock>,
}

impl Node {
    pub(crate) fn new(
        handle: NodeHandle,
        host: Host,
        lock: DirectoryLock,
        identity: IdentityFile,
        config: &NodeConfig,
    ) -> Self {
        let own = NodeRecord {
            name: config.name.clone(),
            peer_urls: config.peer_urls.clone(),
            client_urls: config.client_urls.clone(),
            release: config.release.clone(),
        };
        let (store, incarnation) = (handle.store(), identity.identity().incarnation);
        let draw = identity.identity().starts.first().copied().unwrap_or_default();
        let support = Support::of_this_release(incarnation, draw);
        let identity = SharedIdentityFile::new(identity);
        let facts = NodeFacts {
            name: config.name.clone(),
            zone: config.place.zone.clone(),
            release: config.release.clone(),
            ..NodeFacts::default()
        };
        let tasks = handle.host().stop_signal();
        let publishing = |key, value| publish(handle.host().clone(), key, value);
        let realm = Arc::clone(handle.shared.realms.cluster());
        let place = PlaceSettings::key(store);
        let requests = handle.take_streams(Service::GROUP);
        let mut background = vec![
            tasks.spawn("publishing", publishing(NodeRecord::key(store), own.encode())),
            tasks.spawn("publishing", publishing(Support::key(store), support.encode())),
            tasks.spawn("version", adopt_raised_version(handle.clone(), identity.clone())),
            tasks.spawn("upgrade", finish_upgrade(handle.clone(), config.auto_upgrade)),
            tasks.spawn("membership", watch_membership(handle.clone())),
            tasks.spawn("members", follow_members(handle.clone(), config.initial_cluster.clone())),
            tasks.spawn("join", answer_joining_nodes(handle.clone())),
            tasks.spawn(
                "groups of others",
                handle.transactions().clone().answer_other_nodes(requests),
            ),
            tasks.spawn("accounts", follow_accounts(handle.clone(), realm)),
            tasks.spawn("publishing", publishing(place, config.place.encode())),
            tasks.spawn("absences", watch_members(handle.clone(), config.repair_after.clone())),
            tasks.spawn("groups", follow_groups(handle.clone())),
            tasks.spawn("gossip", run_gossip(handle.clone(), facts, incarnation)),
            tasks.spawn(
                "room",
                watch_space(handle.clone(), config.streams.clone(), config.services_reserve_bytes),
            ),
            tasks.spawn("rejoin", rejoin_without_room(handle.clone())),
            tasks.spawn("replicas", handle.clone().answer_about_replicas()),
            tasks.spawn("survivors", note_survivors(handle.clone())),
            tasks.spawn("time", keep_time(handle.clone())),
            tasks.spawn("clock", handle.clone().tell_clock()),
            tasks.spawn("ability", watch_ability(handle.clone())),
            tasks.spawn("leadership", pass_on_leaderships(handle.clone())),
            tasks.spawn("reviews", review_groups(handle.clone())),
            tasks.spawn("events", handle.clone().tell_events()),
            tasks.spawn("comparisons", comparison::answer_members(handle.clone())),
            tasks.spawn("histories", comparison::compare_histories(handle.clone())),
            tasks.spawn(
                "contents",
                comparison::compare_regularly(handle.clone(), config.compare_interval),
            ),
            tasks.spawn("disputes", comparison::review_disputes(handle.clone())),
            tasks.spawn("quarantine", comparison::stop_if_quarantined(handle.clone())),
            tasks.spawn("stopped members", comparison::report_stopped_members(handle.clone())),
        ];
        if let Some(host) = &config.key_space_host {
            let publishing = publishing(host_key(store), host.clone().into());
            background.push(tasks.spawn("publishing", publishing));
        }
        Self { handle, host, background, identity, lock: Some(lock) }
    }

    /// The handle for client protocols.
    #[must_use]
    pub fn handle(&self) -> NodeHandle {
        self.handle.clone()
    }

    /// Stops the node and waits for its threads. As in a crash, only what was not acknowledged may
    /// be lost.
    pub async fn stop(mut self) {
        self.end();
        let threads = self.host.take_threads();
        let lock = self.lock.take();
        let joining = tokio::task::spawn_blocking(move || {
            threads.into_iter().for_each(|thread| {
                // A panic was reported by the thread's guard.
                let _ = thread.join();
            });
            drop(lock);
        });
        // Only a panic in the closure could fail it, and it has none.
        let _ = joining.await;
    }

    fn end(&self) {
        self.host.handle().stop_signal().send(StopReason::Requested);
        self.background.iter().for_each(AbortHandle::abort);
        self.handle.shared.transport.local().services().withdraw_all();
        self.handle.shared.transport.close();
        self.host.close();
        self.identity.close();
    }
}

impl Drop for Node {
    fn drop(&mut self) {
        self.end();
    }
}

/// Stops a member that its cluster refuses for good, because its disk lost what it had promised.
async fn watch_membership(handle: NodeHandle) {
    let admission = handle.shared.transport.local().clone();
    loop {
        let failure = admission.bootstrap().failure().cloned();
        if let Some(failure) = failure {
            let reason = if failure.is_removal() {
                StopReason::Removed
            } else {
                StopReason::Bootstrap(failure.to_string())
            };
            handle.host().stop_signal().send(reason);
            return;
        }
        admission.progressed().await;
    }
}
