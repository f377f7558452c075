//! Logs changes of each group's leader: what operators look for first.
//!
//! A task does it, because the core thread must not wait for the log's reader. Changes that follow
//! each other faster than the task runs are logged as one.

use crate::handle::NodeHandle;
use synod_consensus::{GroupId, Role, SoftState, StoreId};
use synod_group_host::CoreStatus;
use tracing::info;

/// Runs as long as the node.
pub(crate) async fn log_leader_changes(node: NodeHandle, group: GroupId) {
    let Some(shared) = node.host().status().group(group) else { return };
    let status = || shared.with_status(CoreStatus::clone);
    let mut changed = shared.leader_changed();
    let mut old_role = status().group.soft_state.role;
    while changed.changed().await.is_ok() {
        let status = status();
        log_change(&node, group, old_role, &status);
        old_role = status.group.soft_state.role;
    }
}

/// Logs a change, with the reason if the replica's state shows it.
fn log_change(node: &NodeHandle, group: GroupId, old_role: Role, status: &CoreStatus) {
    let SoftState { role, leader, ballot } = status.group.soft_state;
    let change = match leader {
        _ if role == Role::Leader => "this node leads",
        _ if old_role == Role::Leader => "this node no longer leads",
        Some(_) => "another node leads",
        None => "no leader is known",
    };
    let reason = match role {
        _ if leader.is_some() => None,
        _ if status.group.stopped.is_some() => status.group.stopped,
        Role::Canvasser => Some("the leader was silent for an election timeout"),
        Role::Candidate => Some("the leader asked this node to take over"),
        _ if status.promised > ballot => Some("another node has a higher term"),
        _ => Some("no quorum answered in time, or the disk stalled"),
    };
    // Following a new leader is no event.
    if role == Role::Leader {
        let (name, term) = (node.describe_group(group), ballot.round);
        node.note("leader", &name, format!("leads {name} in term {term}"));
    } else if leader.is_none() {
        let reason = reason.map_or(String::new(), |reason| format!(": {reason}"));
        let name = node.describe_group(group);
        node.note("no-leader", &name, format!("knows no leader of {name}{reason}"));
    }
    let leader = leader.unwrap_or(StoreId::NONE);
    info!(%group, term = ballot.round, %leader, reason, "{change}");
}
