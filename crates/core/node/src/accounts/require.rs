//! Makes groups require the rights of a version, so that commands checked with older ones are refused.

use crate::handle::NodeHandle;
use crate::key_spaces::Question;
use crate::limits::{ANSWER_TIMEOUT, MEMBERS_STEP_INTERVAL, RIGHTS_CHECK_INTERVAL};
use crate::tasks::Tasks;
use synod_access::{Backend, Context, Failure, Refused, Unknown};
use synod_auth::{Caller, Change, Realm};
use synod_consensus::GroupId;
use synod_mvcc::Command;
use tokio::task::JoinSet;
use tokio::time::{Instant, sleep, timeout};
use tracing::{debug, warn};

impl NodeHandle {
    /// Completes once every group that `realm` counts for requires this version or a newer one.
    pub(super) async fn require_in_realm(&self, realm: Realm, version: u64) -> Result<(), Failure> {
        let request_timeout = self.host().config().request_timeout;
        if let Realm::KeySpace(group) = realm {
            if self.host().status().group(group).is_some() {
                return self.require_in(group, version).await;
            }
            let required = timeout(request_timeout, self.clone().require_at_hosts(group, version));
            return required.await.unwrap_or(Err(Failure::Unknown(Unknown::Timeout)));
        }
        self.require_in(GroupId::DEFAULT, version).await?;
        let services = self.require_in_services(version);
        let required = timeout(request_timeout, services).await;
        required.unwrap_or(Err(Failure::Unknown(Unknown::Timeout)))
    }

    /// A service that begins later has no client yet, and its nodes learn of the change before they learn of it.
    async fn require_in_services(&self, version: u64) -> Result<(), Failure> {
        self.linearize(&Context::new(GroupId::META)).await?;
        let running = self.labelled_groups()?.into_iter().filter(|it| it.runs);
        let (data, everywhere): (Vec<_>, Vec<_>) =
            running.partition(|it| it.label.data_group.is_some());
        for group in everywhere.into_iter().map(|it| it.id) {
            loop {
                match self.require_in(group, version).await {
                    // This node is about to host the group.
                    Err(Failure::Refused(Refused::UnknownGroup)) => {}
                    required => break required?,
                }
                sleep(MEMBERS_STEP_INTERVAL).await;
            }
        }
        let mut data_groups = JoinSet::new();
        for group in data.into_iter().map(|it| it.id) {
            data_groups.spawn(self.clone().require_at_hosts(group, version));
        }
        data_groups.results().await.into_iter().collect()
    }

    /// Tries the hosts of a group until one succeeds. The caller limits the time.
    async fn require_at_hosts(self, group: GroupId, version: u64) -> Result<(), Failure> {
        loop {
            let route = self.clone().find_route(group).await?;
            let mut hosts = route.reachable;
            hosts.sort_by_key(|host| (*host != self.store(), Some(*host) != route.leader));
            for host in hosts {
                let is_required = if host == self.store() {
                    self.require_in(group, version).await.is_ok()
                } else {
                    let question = Question::RequireRights(group, version);
                    let answer = self.ask_member(host, question, ANSWER_TIMEOUT).await;
                    answer.is_ok_and(|answer| answer.starts_with(&[1]))
                };
                if is_required {
                    return Ok(());
                }
            }
            sleep(MEMBERS_STEP_INTERVAL).await;
        }
    }

    /// Completes once `group` requires this version or a newer one, and the commits that it prepared before have ended.
    pub(crate) async fn require_in(&self, group: GroupId, version: u64) -> Result<(), Failure> {
        let context = Context::new(group);
        let deadline = Instant::now() + self.host().config().request_timeout;
        // The command can be repeated, so a change of rights outlasts the leader of any group.
        while let Err(failure) = self.propose(&context, &Command::RequireRights { version }).await {
            let may_pass = matches!(
                failure,
                Failure::Unknown(_) | Failure::Refused(Refused::NoLeader | Refused::LeaderChanged)
            );
            if !may_pass || Instant::now() > deadline {
                return Err(failure);
            }
            sleep(MEMBERS_STEP_INTERVAL).await;
        }
        if self.reader(&context)?.intents() == 0 {
            return Ok(());
        }
        self.transactions().drain(group).await
    }
}

/// A group never requires a version that group 0 does not have, unless its majority was lost and the cluster
/// continued without it. Then no request could be checked with new enough rights.
async fn continue_after(node: &NodeHandle, group: GroupId, required: u64) {
    let continued = async {
        node.clone().catch_up_accounts(group).await?;
        if node.accounts_of(group)?.accounts.version() >= required {
            return Ok(());
        }
        warn!(required, "the newest users and roles are lost; check those that are left");
        let change = Change::Continue { after: required };
        node.clone().carry_out_accounts(group, change, Caller::Node).await
    };
    if let Err(failure) = continued.await {
        debug!("cannot confirm the users and roles yet: {failure}");
    }
}

/// Completes, while this node leads `group`, the changes of rights that another node has begun. Runs as
/// long as the node.
pub(crate) async fn require_rights(node: NodeHandle, group: GroupId) {
    if !node.await_group_record(group).await {
        return;
    }
    let Some(shared) = node.host().status().group(group) else { return };
    let Ok(copy) = node.accounts_of(group) else { return };
    let accounts = &copy.accounts;
    let mut applied = shared.revision_changed();
    loop {
        applied.mark_unchanged();
        let seen = accounts.version();
        let required = accounts.read().settings().required;
        let known = shared.reader().required_rights();
        if known > seen {
            if shared.leader() == Some(node.store()) {
                continue_after(&node, group, known).await;
            }
            sleep(MEMBERS_STEP_INTERVAL).await;
            continue;
        }
        if known >= required {
            // After a start, the group may learn only later what it requires.
            let next_check = async {
                // `shared` keeps the sender.
                let _ = applied.changed().await;
                sleep(node.host().clock().until_check(RIGHTS_CHECK_INTERVAL)).await;
            };
            tokio::select! {
                () = next_check => {}
                _ = accounts.reach(seen + 1) => {}
            }
            continue;
        }
        if shared.leader() == Some(node.store())
            && let Err(failure) = node.require_in(group, required).await
            // A new group has a leader before it serves requests.
            && !matches!(failure, Failure::Refused(Refused::UnknownGroup))
        {
            warn!(%group, "changed rights are not in force everywhere yet: {failure}");
        }
        sleep(MEMBERS_STEP_INTERVAL).await;
    }
}
