//! Does what group 0 asks of this node: begins to host groups, confirms them, and leaves them. Runs the tasks of every
//! hosted group.

mod damage;

use crate::accounts::{follow_accounts, require_rights};
use crate::comparison::begin_digest;
use crate::error::{StartError, StartErrorCause};
use crate::handle::NodeHandle;
use crate::leader_log::log_leader_changes;
use crate::limits::{MEMBERS_CHECK_INTERVAL, MOVING_CHECK_INTERVAL};
use crate::members::{reconcile, unreadable};
use std::collections::btree_map::Entry;
use std::collections::{BTreeMap, BTreeSet};
use synod_access::{Failure, Refused};
use synod_auth::Realm;
use synod_catalog::{Creation, Duty, GroupRecords, GroupState, StreamGroups};
use synod_consensus::{GroupId, Instant};
use synod_group_host::{StopReason, compact_automatically};
use synod_mvcc::{KeyRange, Retention};
use tokio::task::JoinSet;
use tokio::time::timeout;
use tracing::{debug, info};

/// What a node has done of what the records ask.
enum Followed {
    /// One thing. There may be more.
    One,
    /// Everything that is possible now: a group is on its way from or to this node.
    Waits,
    Everything,
}

/// Runs as long as the node. The groups' tasks end with it.
pub(crate) async fn follow_groups(node: NodeHandle) {
    let mut changed = node.host().status().meta().revision_changed();
    let (mut tasks, mut foundings) = (BTreeMap::new(), BTreeMap::new());
    // The state of group 0 that asks for nothing more, whether this node led then, and which replicas were hosted and usable.
    let (mut done, mut moves) = (None, false);
    let (mut told, mut realms) = (None, BTreeMap::new());
    let mut watcher = JoinSet::new();
    watcher.spawn(node.host().stop_signal().guard("damage", damage::watch_damage(node.clone())));
    loop {
        changed.mark_unchanged();
        let leads = node.host().status().meta().leader() == Some(node.store());
        let revision = node.host().status().meta().reader().revision();
        let hosted = node.host().groups();
        let state = (revision, leads, hosted, node.usable_groups());
        if told != Some(state.0) {
            // Members that do not store a key space have a port for it, too.
            node.tell_key_spaces();
            told = Some(state.0);
        }
        // Wrong records could make the node delete replicas.
        let is_trusted = !node.host().status().meta().is_quarantined();
        if is_trusted && done.as_ref() != Some(&state) {
            tasks.retain(|group, _| node.host().status().group(*group).is_some());
            for group in node.host().groups() {
                tasks.entry(group).or_insert_with(|| begin_tasks(&node, group));
            }
            if let Err(failure) = follow_realms(&node, &mut realms) {
                node.host().stop_signal().send(StopReason::State(failure.to_string()));
            }
            let managed = if leads { node.see_to_groups(&mut foundings).await } else { Ok(true) };
            let is_managed = managed.unwrap_or_else(|failure| {
                debug!("cannot create or give up a group yet: {failure}");
                false
            });
            match node.follow_records().await {
                // What was done may ask for more.
                Ok(Followed::One) => continue,
                Ok(followed) => {
                    let is_done = is_managed && matches!(followed, Followed::Everything);
                    done = is_done.then_some(state);
                    moves = matches!(followed, Followed::Waits);
                }
                Err(failure) => debug!("cannot do yet what group 0 asks for: {failure}"),
            }
        }
        let pause = if moves { MOVING_CHECK_INTERVAL } else { MEMBERS_CHECK_INTERVAL };
        if let Ok(Err(_)) = timeout(pause, changed.changed()).await {
            return;
        }
    }
}

/// Runs the tasks of a group on this node until the set is dropped.
fn begin_tasks(node: &NodeHandle, group: GroupId) -> JoinSet<()> {
    let mut tasks = JoinSet::new();
    let stop_signal = node.host().stop_signal();
    tasks.spawn(stop_signal.guard("leader log", log_leader_changes(node.clone(), group)));
    tasks.spawn(stop_signal.guard("members", reconcile(node.clone(), group)));
    tasks.spawn(stop_signal.guard("digest", begin_digest(node.clone(), group)));
    // Group 0 has a few records of the cluster itself, which rarely change. It has the rights.
    if group != GroupId::META {
        tasks.spawn(stop_signal.guard("transactions", node.transactions().clone().sweep(group)));
        tasks.spawn(stop_signal.guard("rights", require_rights(node.clone(), group)));
        let compacting = compact_history(node.clone(), group);
        tasks.spawn(stop_signal.guard("automatic compaction", compacting));
    }
    tasks
}

/// Follows the users of every key space, also of those on other members: a coordinator decides on all parts of a commit.
fn follow_realms(
    node: &NodeHandle,
    tasks: &mut BTreeMap<GroupId, JoinSet<()>>,
) -> Result<(), Failure> {
    let mut groups: BTreeSet<GroupId> = node.host().groups().into_iter().collect();
    groups.extend(node.read_key_spaces()?.iter().map(|(_, record, _)| record.group));
    for (group, _) in tasks.extract_if(.., |group, _| !groups.contains(group)) {
        node.shared.realms.forget(group);
    }
    for group in groups {
        let Entry::Vacant(entry) = tasks.entry(group) else { continue };
        let (copy, task) = (node.accounts_of(group)?, entry.insert(JoinSet::new()));
        // The task of the cluster's own runs as long as the node.
        if copy.realm != Realm::Cluster {
            let following = follow_accounts(node.clone(), copy);
            task.spawn(node.host().stop_signal().guard("accounts", following));
        }
    }
    Ok(())
}

/// Compacts the history of a group: that of a service always, that of the others as the node's limits say.
async fn compact_history(node: NodeHandle, group: GroupId) {
    if !node.await_group_record(group).await {
        return;
    }
    let labelled = node.labelled_groups().unwrap_or_default().into_iter().find(|it| it.id == group);
    let own = labelled.map(|it| Retention::Period(it.label.service.history));
    let environment = &node.shared.environment;
    let compact =
        |retention| compact_automatically(node.host().clone(), group, retention, environment);
    if let Some(retention) = own {
        return compact(retention).await;
    }
    let mut configured = environment.data_limits.watch_history();
    loop {
        let retention = *configured.borrow_and_update();
        let compacting = async {
            match retention {
                Some(retention) => compact(retention).await,
                None => std::future::pending().await,
            }
        };
        // A new retention counts its first period from now.
        tokio::select! {
            biased;
            changed = configured.changed() => changed.expect("the node has the sender"),
            () = compacting => return,
        }
    }
}

impl NodeHandle {
    /// Waits until this node knows what a hosted group is for: after a restart, group 0 may have yet to apply the entry
    /// that created it. Returns `false` if the node stops first.
    pub(crate) async fn await_group_record(&self, group: GroupId) -> bool {
        let mut changed = self.host().status().meta().revision_changed();
        while group >= GroupId::FIRST_CREATED && !matches!(self.group_record(group), Ok(Some(_))) {
            if changed.changed().await.is_err() {
                return false;
            }
        }
        true
    }

    /// Does what only the leader of group 0 does. Returns whether nothing is left to do.
    async fn see_to_groups(
        &self,
        foundings: &mut BTreeMap<GroupId, Instant>,
    ) -> Result<bool, Failure> {
        let is_founded = self.give_up_foundings(foundings).await?;
        let mut services = true;
        for service in &self.shared.declared_services {
            if service.creation == Creation::WithCluster {
                services &= self.begin_service_group(service.name).await?;
            }
        }
        let is_forgotten = self.forget_deleted_group().await?;
        let is_resized = self.resize_group().await?;
        Ok(self.carry_out_plan().await? && is_resized && services && is_founded && is_forgotten)
    }

    /// Removes the record and the users of one deleted group. Returns whether there was none.
    async fn forget_deleted_group(&self) -> Result<bool, Failure> {
        let Some((group, change)) = self.group_records()?.forget_one() else { return Ok(true) };
        let users = KeyRange::prefix(Realm::KeySpace(group).prefix());
        self.host().change_meta(&change.and_delete_all(users).command()).await?;
        Ok(false)
    }

    /// Does one thing that the records ask of this node.
    async fn follow_records(&self) -> Result<Followed, Failure> {
        let records = self.group_records()?.with_forgotten(self.host().groups());
        self.follow_quotas()?;
        if let Some(engines) = self.host().engines() {
            let streams = StreamGroups::read_existing(&self.host().status().meta().reader());
            engines.note_stream_groups(streams.map_err(unreadable)?);
        }
        let mut waits = self.serve_clients(&records);
        for (group, record) in records.iter() {
            waits |= self.end_abandoned_restore(group, record).await?;
            match record.duty(self.store(), self.host().status().holding(group)) {
                Duty::Nothing => continue,
                Duty::Begin => {
                    let hosted = self.host().begin_hosting(group, record.first()).await;
                    if !hosted.map_err(|cause| self.give_up(cause.into()))? {
                        waits = true;
                        continue;
                    }
                    info!(%group, "this node begins to host a group");
                }
                Duty::Confirm => {
                    // A removed founder may have left group 0 already. If it then led this group, it would never hand it over.
                    let members = self.roster().map_err(unreadable)?.members;
                    let can_run = record.founders.iter().all(|it| members.contains_key(it));
                    if let Some(confirmed) = record.confirmed_by(self.store()).filter(|_| can_run) {
                        self.host().change_meta(&records.replace(group, &confirmed)).await?;
                        return Ok(Followed::One);
                    }
                    continue;
                }
                // It may have the only copy of acknowledged writes.
                Duty::Leave { .. } if self.shared.quarantined.borrow().contains(&group) => continue,
                Duty::Leave(removed) => {
                    let left = self.host().leave(group, removed).await;
                    if !left.map_err(|cause| self.give_up(cause.into()))? {
                        waits = true;
                        continue;
                    }
                    info!(%group, "this node has left a group");
                }
                Duty::Stop => {
                    return Err(self.give_up(StartErrorCause::LogLost(group)));
                }
            }
            return Ok(Followed::One);
        }
        Ok(if waits { Followed::Waits } else { Followed::Everything })
    }

    /// The groups whose replicas here are whole and up to date. Damage changes them without a change in group 0.
    fn usable_groups(&self) -> Vec<GroupId> {
        let status = self.host().status();
        let is_usable = |group: &GroupId| {
            status.group(*group).is_some_and(|it| it.has_state() && it.is_up_to_date())
        };
        self.host().groups().into_iter().filter(is_usable).collect()
    }

    /// Lets clients use the groups whose data this node has. Returns whether a group is on its way from or to this node.
    fn serve_clients(&self, records: &GroupRecords) -> bool {
        let (mut has_changed, mut moves) = (false, false);
        for (group, record) in records.iter().filter(|(_, it)| it.state == GroupState::Running) {
            let Some(shared) = self.host().status().group(group) else { continue };
            let is_intact = shared.has_state() && !shared.is_quarantined();
            let serves = is_intact && (record.hosts.is_none() || shared.is_up_to_date());
            has_changed |= shared.serves() != serves;
            let awaits_vote = || !serves && self.should_vote(group);
            moves |= record.is_moving() || awaits_vote();
            shared.set_serving(serves);
        }
        if has_changed {
            self.tell_key_spaces();
        }
        moves
    }

    /// Has the ports of key spaces follow what this node serves.
    pub(crate) fn tell_key_spaces(&self) {
        self.shared.serving.send_modify(|changes| *changes += 1);
    }

    /// Stops the node, unless it stops already: it can neither host a group nor go on without it.
    pub(crate) fn give_up(&self, cause: StartErrorCause) -> Failure {
        if let StartErrorCause::Stopped = cause {
            return Failure::Refused(Refused::Stopped);
        }
        let error = StartError { data_directory: self.shared.data_directory.clone(), cause };
        let reason = if error.is_io() {
            StopReason::Disk(error.to_string())
        } else {
            StopReason::State(error.to_string())
        };
        self.host().stop_signal().send(reason);
        Failure::Fatal(error.to_string())
    }
}
