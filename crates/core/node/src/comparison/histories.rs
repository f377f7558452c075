//! Each member checks its own histories against those of the voters, when a connection changes and regularly.
//!
//! Consensus cannot notice this:
//!
//! 1. A and C commit entries while B is away.
//! 2. C loses the end of its log, and commits other entries at the same positions with B.
//! 3. A returns. It takes what it has committed for a prefix of every leader's log.

use super::message::{Digests, Point, Request, call};
use super::verdict::{DISPUTED, Verdict, dispute, judge};
use crate::handle::NodeHandle;
use crate::limits::{ANSWER_TIMEOUT, MEMBERS_CHECK_INTERVAL};
use crate::tasks::Tasks;
use std::collections::{BTreeMap, BTreeSet};
use std::time::Duration;
use synod_access::Context;
use synod_consensus::{GroupId, LogIndex, Membership, StoreId};
use synod_group_host::HistoryPoint;
use synod_mvcc::Command;
use tokio::task::JoinSet;
use tokio::time::{sleep, timeout};
use tracing::debug;

/// The first pause after a connection has changed. It doubles, because a member that returns applies more entries soon.
const PAUSE_MIN: Duration = Duration::from_millis(100);

/// The regular pause. A round opens a stream to each voter, unless nothing was written.
const PAUSE_MAX: Duration = Duration::from_secs(10);

/// How long a member tries to reach a position that it is asked about. Groups without a leader must not hide the others.
const CATCH_UP_TIMEOUT: Duration = Duration::from_secs(1);

/// Proposes the first checkpoint of a group, if this node leads it. Returns once there is one.
pub(crate) async fn begin_digest(node: NodeHandle, group: GroupId) {
    let Some(replica) = node.host().status().group(group) else { return };
    // The replica keeps the sender.
    let mut leader = replica.leader_changed();
    loop {
        let _ = leader.wait_for(|leader| *leader == Some(node.store())).await;
        if replica.reader().history_digest().is_some() {
            return;
        }
        match node.host().propose(&Context::new(group), &Command::Checkpoint { id: 0 }).await {
            Ok(_) => return,
            Err(failure) => debug!(%group, "cannot begin the digest yet: {failure}"),
        }
        sleep(MEMBERS_CHECK_INTERVAL).await;
    }
}

/// Runs as long as the node.
pub(crate) async fn compare_histories(node: NodeHandle) {
    let mut connections = node.shared.transport.connections_changed();
    let mut rounds = Rounds::default();
    let mut pause = PAUSE_MIN;
    loop {
        sleep(PAUSE_MIN).await;
        if timeout(pause - PAUSE_MIN, connections.changed()).await.is_ok() {
            rounds.agreed.clear();
            pause = PAUSE_MIN;
        }
        rounds.run(&node).await;
        pause = if rounds.suspected.is_empty() { PAUSE_MAX.min(2 * pause) } else { PAUSE_MIN };
    }
}

/// What earlier rounds have found.
#[derive(Default)]
struct Rounds {
    /// The points that all voters have confirmed.
    agreed: BTreeMap<GroupId, HistoryPoint>,
    /// The groups in which this member was outvoted in the last round.
    suspected: BTreeSet<GroupId>,
    disputed: BTreeSet<GroupId>,
}

/// The history of a replica on this node.
struct OwnHistory {
    group: GroupId,
    membership: Membership,
    /// The newest first; at least one.
    points: Vec<HistoryPoint>,
}

/// The [digests](Point::digest) of the members that know a position.
type Responses = BTreeMap<(GroupId, LogIndex), BTreeMap<StoreId, Option<u64>>>;

impl Rounds {
    async fn run(&mut self, node: &NodeHandle) {
        let mut histories = node.own_histories();
        self.agreed.retain(|group, _| histories.iter().any(|own| own.group == *group));
        histories.retain(|own| self.agreed.get(&own.group) != own.points.first());
        let responses = node.collect_digests(&histories).await;

        let suspected_before = std::mem::take(&mut self.suspected);
        let mut disputed = BTreeSet::new();
        for own in &histories {
            let digests_at = |point: &HistoryPoint| &responses[&(own.group, point.index)];
            // The newest of the points that most members know.
            let digests =
                own.points.iter().rev().map(digests_at).max_by_key(|digests| digests.len());
            let digests = digests.expect("a history has a point");
            match judge(&own.membership, digests) {
                Verdict::Outvoted(stores) if !stores.contains(&node.store()) => {}
                Verdict::Outvoted(_) if suspected_before.contains(&own.group) => {
                    node.quarantine(own.group)
                }
                Verdict::Outvoted(_) => _ = self.suspected.insert(own.group),
                Verdict::Disputed => _ = disputed.insert(own.group),
                Verdict::Equal => {
                    let newest = digests_at(&own.points[0]);
                    if own.membership.voters.iter().all(|voter| newest.contains_key(voter)) {
                        self.agreed.insert(own.group, own.points[0]);
                    }
                }
            }
        }
        self.report(node, disputed);
    }

    fn report(&mut self, node: &NodeHandle, disputed: BTreeSet<GroupId>) {
        let problems = &node.shared.environment.problems;
        let subject = |group: &GroupId| format!("{} history", group.0);
        for group in self.disputed.difference(&disputed) {
            problems.clear(DISPUTED, &subject(group));
        }
        // In the first round, a third member may have yet to connect.
        for group in self.disputed.intersection(&disputed) {
            let what = format!("history of {}", node.describe_group(*group));
            problems.raise(dispute(subject(group), &what));
        }
        self.disputed = disputed;
    }
}

impl NodeHandle {
    fn own_histories(&self) -> Vec<OwnHistory> {
        let history_of = |group| {
            let replica = self.host().hosted(group).ok().filter(|replica| replica.has_state())?;
            let membership = replica.with_status(|status| status.group.membership.clone());
            Some(OwnHistory { group, membership, points: replica.history().newest() })
        };
        self.host().groups().into_iter().filter_map(history_of).collect()
    }

    /// Asks the voters for their digests at this member's points. The result has its own, too.
    async fn collect_digests(&self, histories: &[OwnHistory]) -> Responses {
        let mut responses = Responses::new();
        let mut requests = BTreeMap::<StoreId, Digests>::new();
        for OwnHistory { group, membership, points } in histories {
            for HistoryPoint { index, digest } in points {
                responses.insert((*group, *index), BTreeMap::from([(self.store(), Some(*digest))]));
                let point = Point { group: group.0, index: index.0, digest: None };
                for voter in membership.voters.union(&membership.outgoing) {
                    requests.entry(*voter).or_default().points.push(point);
                }
            }
        }
        requests.retain(|voter, _| *voter != self.store() && self.reaches(*voter));

        let mut calls = JoinSet::new();
        for (voter, asked) in requests {
            let response =
                call::<Digests>(self.clone(), voter, Request::Digests(asked), ANSWER_TIMEOUT);
            calls.spawn(async move { (voter, response.await.unwrap_or_default()) });
        }
        for (voter, response) in calls.results().await {
            for Point { group, index, digest } in response.points {
                if let Some(digests) = responses.get_mut(&(GroupId(group), LogIndex(index))) {
                    digests.insert(voter, digest);
                }
            }
        }
        responses
    }

    pub(super) async fn own_digests(&self, asked: Digests) -> Digests {
        let lookups: JoinSet<_> =
            asked.points.into_iter().map(|point| self.clone().own_digest(point)).collect();
        Digests { points: lookups.results().await.into_iter().flatten().collect() }
    }

    /// Returns `None` if this member cannot tell.
    async fn own_digest(self, asked: Point) -> Option<Point> {
        let group = GroupId(asked.group);
        let index = LogIndex(asked.index);
        let replica = self.host().hosted(group).ok().filter(|replica| replica.has_state())?;
        if replica.reader().applied() < index {
            timeout(CATCH_UP_TIMEOUT, self.host().linearize(group)).await.ok()?.ok()?;
            // The other member had applied the entry before this read began, so a common history would have it now.
            if self.host().hosted(group).ok()?.reader().applied() < index {
                return Some(Point { digest: None, ..asked });
            }
        }
        Some(Point { digest: Some(replica.history().digest_at(index)?), ..asked })
    }
}
