//! What a node reports about itself, its groups and its cluster.

use std::time::Duration;
use synod_metrics::Histogram;
use synod_transport::LinkMetrics;

/// The cluster and the node that answer.
#[derive(Clone, Copy, PartialEq, Eq, Debug)]
pub struct Identity {
    /// The cluster; never 0.
    pub cluster_id: u64,
    /// The member; never 0.
    pub member_id: u64,
}

/// The version of the cluster, which decides what its members may send and store.
#[derive(Clone, PartialEq, Eq, Debug)]
pub struct ClusterVersions {
    /// The version in force, from 1.
    pub version: u32,
    /// The newest version that the answering node supports. An upgrade raises the cluster to it.
    pub newest: u32,
    /// What each member supports.
    pub members: Vec<MemberVersion>,
}

/// What a member of the cluster supports.
#[derive(Clone, PartialEq, Eq, Debug)]
pub struct MemberVersion {
    /// The identity of its store.
    pub id: u64,
    /// Its name.
    pub name: String,
    /// The newest version that it supports; `None` if the answering node has no connection to it.
    pub supported: Option<u32>,
}

impl ClusterVersions {
    /// Whether there is a newer version, and every member is ready for it.
    #[must_use]
    pub fn can_be_raised(&self) -> bool {
        let is_ready = |member: &MemberVersion| member.supported >= Some(self.newest);
        self.version < self.newest && self.members.iter().all(is_ready)
    }
}

/// The leader of a group.
#[derive(Clone, Copy, PartialEq, Eq, Debug, Default)]
pub struct Leadership {
    /// The leader's member id, if one is known.
    pub leader: Option<u64>,
    /// Raft's term, or the round of the ballot.
    pub term: u64,
}

/// The state of one member. Sizes are in bytes.
#[derive(Clone, PartialEq, Eq, Debug, Default)]
pub struct Status {
    /// The last log index that it knows to be committed.
    pub committed_index: u64,
    /// The last log index that it has applied.
    pub applied_index: u64,
    /// The size of its data on disk.
    pub database_bytes: u64,
    /// The part of that which holds live data.
    pub database_used_bytes: u64,
    /// Whether its data exceeds the quota, so that it refuses writes that add data.
    pub is_over_quota: bool,
    /// The cluster version that it has adopted.
    pub cluster_version: u32,
    /// Whether it follows without a vote.
    pub learner: bool,
    /// The consensus protocol: `raft` or `paxos`.
    pub protocol: &'static str,
    /// What is wrong with it, for its operator.
    pub errors: Vec<String>,
}

/// The counters of a node since its process started.
#[derive(Clone, PartialEq, Debug, Default)]
pub struct NodeMetrics {
    /// How often the node learnt of another leader of the group.
    pub leader_changes: u64,
    /// Proposals of this node's clients that wait for their outcome, in all groups.
    pub proposals_pending: u64,
    /// Proposals that were refused, or whose outcome is not known.
    pub proposals_failed: u64,
    /// Bytes that wait to be written to the log.
    pub log_queue_bytes: u64,
    /// The groups that defer the work for their commits, because they are busy and not read on this node.
    pub deferring_groups: u64,
    /// The share of the time that bulk work gets beside small writes, up to 1.
    pub bulk_share: f64,
    /// For how long bulk work has waited because of small writes.
    pub bulk_wait_seconds: f64,
    /// The duration of the log's syncs, in seconds.
    pub log_syncs: Histogram,
    /// How long the oldest write that the log is busy with has waited.
    pub log_delay: Duration,
    /// The time to apply each batch of entries, in seconds.
    pub applies: Histogram,
    /// The stages of the node's requests, in all groups.
    pub stages: Vec<StageDurations>,
    /// The links to the other members.
    pub peers: Vec<LinkMetrics>,
    /// The group's key space, if the node hosts it.
    pub state: Option<StateMetrics>,
    /// The keys of the group that open transactions hold.
    pub intents: u64,
    /// The decisions and votes on transactions that the group keeps.
    pub decisions: u64,
}

/// The time that one kind of request spends in one stage.
#[derive(Clone, PartialEq, Debug)]
pub struct StageDurations {
    /// `write` or `read`.
    pub kind: &'static str,
    /// One of [`Stages::NAMES`](synod_metrics::Stages::NAMES).
    pub stage: &'static str,
    /// In seconds.
    pub durations: Histogram,
}

/// The size and age of a key space.
#[derive(Clone, Copy, PartialEq, Eq, Debug)]
pub struct StateMetrics {
    /// Its revision.
    pub revision: i64,
    /// That of its last compaction; 0 without one.
    pub compact_revision: i64,
    /// Its keys; `None` while they are being counted.
    pub keys: Option<u64>,
}
