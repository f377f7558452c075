//! The handle of a running host, and what it shows of the groups. `submit.rs` has its requests.

use crate::apply::{ApplyQueues, RemovedHistory};
use crate::clock::Clock;
use crate::config::HostConfig;
use crate::engines::Engines;
use crate::inbox::{Inbox, PeerMessage};
use crate::injected::{HostFault, Injected};
use crate::log_thread::LogTask;
use crate::queue::Queue;
use crate::requests::Requests;
use crate::review::Review;
use crate::shared_status::{CoreStatus, SharedGroup, SharedStatus};
use crate::snapshot_thread::SnapshotTask;
use crate::stop_signal::StopSignal;
use crate::timings::{Kind, Timings};
use std::collections::BTreeMap;
use std::sync::{Arc, OnceLock, Weak};
use synod_access::{Failure, Leadership, NodeMetrics, Refused, StateMetrics};
use synod_consensus::{GroupId, LogIndex, StoreId};
use synod_group::{GroupMessage, GroupStatus, Input};
use synod_mvcc::Reader;
use synod_pacer::Pacer;
use tokio::sync::{Mutex, Semaphore};

/// A handle to the groups that a node hosts. Clones refer to the same groups.
#[derive(Clone, Debug)]
pub struct HostHandle {
    pub(crate) shared: Arc<HostShared>,
}

#[derive(Debug)]
pub(crate) struct HostShared {
    pub(crate) config: HostConfig,
    pub(crate) clock: Clock,
    pub(crate) inbox: Arc<Inbox>,
    pub(crate) requests: Arc<Requests>,
    pub(crate) status: Arc<SharedStatus>,
    pub(crate) log: Arc<Queue<LogTask>>,
    /// See [`HostHandle::lost_log_segment`].
    pub(crate) log_damage: Arc<OnceLock<String>>,
    pub(crate) pacer: Pacer,
    pub(crate) timings: Arc<Timings>,
    pub(crate) apply: Arc<ApplyQueues>,
    pub(crate) snapshots: Arc<Queue<SnapshotTask>>,
    /// The history whose space is free, as far as that is known. Locked while space is being freed.
    pub(crate) freed_history: Mutex<BTreeMap<GroupId, RemovedHistory>>,
    /// Weak, so that a handle that outlives its node keeps no files open.
    pub(crate) engines: Weak<Engines>,
    pub(crate) stop_signal: StopSignal,
    pub(crate) in_flight: Arc<Semaphore>,
    pub(crate) injected: Injected,
}

/// The size of a node's data.
#[derive(Clone, Copy, PartialEq, Eq, Debug)]
pub struct NodeSize {
    /// What the engines take on disk and in memory, in bytes.
    pub engine_bytes: u64,
}

impl HostHandle {
    /// The configuration that the host was opened with.
    #[inline]
    #[must_use]
    pub fn config(&self) -> &HostConfig {
        &self.shared.config
    }

    /// The node's clock.
    #[inline]
    #[must_use]
    pub fn clock(&self) -> Clock {
        self.shared.clock
    }

    /// The status and the published state of every hosted group.
    #[inline]
    #[must_use]
    pub fn status(&self) -> &SharedStatus {
        &self.shared.status
    }

    /// The signal that stops the node.
    #[inline]
    #[must_use]
    pub fn stop_signal(&self) -> &StopSignal {
        &self.shared.stop_signal
    }

    /// The pacer of the node's bulk work.
    #[must_use]
    pub fn pacer(&self) -> &Pacer {
        &self.shared.pacer
    }

    /// The engines; `None` once the node has stopped.
    #[must_use]
    pub fn engines(&self) -> Option<Arc<Engines>> {
        self.shared.engines.upgrade()
    }

    /// Passes a peer's message, of `bytes` on the wire, to its group. Drops it if the core's inbox is
    /// full or the replica is suspended or quarantined, as the network might have.
    pub fn deliver(&self, from: StoreId, group: GroupId, message: GroupMessage, bytes: usize) {
        if self.shared.status.group(group).is_some_and(|replica| !replica.hears(&message)) {
            return;
        }
        let _ = self.shared.inbox.message(PeerMessage { group, from, message, bytes });
    }

    /// A group that this node hosts, and that requests may use.
    ///
    /// # Errors
    /// [`Refused::UnknownGroup`]. [`Refused::NoLeader`] for a quarantined replica, so that clients try another member.
    pub fn hosted(&self, group: GroupId) -> Result<Arc<SharedGroup>, Failure> {
        match self.shared.status.group(group) {
            Some(group) if group.serves() => Ok(group),
            Some(group) if group.is_quarantined() => Err(Failure::Refused(Refused::NoLeader)),
            _ => Err(Failure::Refused(Refused::UnknownGroup)),
        }
    }

    /// The groups that this node hosts.
    #[must_use]
    pub fn groups(&self) -> Vec<GroupId> {
        self.shared.status.groups()
    }

    /// The leader of a hosted group, as far as this node knows.
    pub fn leader_of(&self, group: GroupId) -> Option<StoreId> {
        self.shared.status.group(group)?.leader()
    }

    /// The state of this node's member of `group`.
    ///
    /// # Panics
    /// If the node does not host the group.
    #[must_use]
    pub fn group_status(&self, group: GroupId) -> GroupStatus {
        self.status_of(group, |status| status.group.clone())
    }

    /// The last entry that the log of this node's member of `group` no longer holds.
    ///
    /// # Panics
    /// If the node does not host the group.
    #[must_use]
    pub fn log_start(&self, group: GroupId) -> LogIndex {
        self.status_of(group, |status| status.first_index.previous())
    }

    fn status_of<T>(&self, group: GroupId, read: impl FnOnce(&CoreStatus) -> T) -> T {
        let hosted = self.shared.status.group(group);
        hosted.expect("callers name hosted groups only").with_status(read)
    }

    /// The size of the node's data; 0 once the node has stopped.
    #[must_use]
    pub fn size(&self) -> NodeSize {
        let engines = self.shared.engines.upgrade();
        NodeSize { engine_bytes: engines.map_or(0, |engines| engines.bytes()) }
    }

    /// What the node has accepted and will soon write to its disk, in bytes. An entry goes to the log and to an engine.
    #[must_use]
    pub fn unwritten_bytes(&self) -> u64 {
        let queued_bytes = 2 * self.shared.log.bytes() + self.shared.apply.bytes();
        queued_bytes as u64 + self.engines().map_or(0, |engines| engines.unflushed_bytes())
    }

    /// See [`synod_storage::Log::set_low_on_space`].
    pub fn set_low_on_space(&self, is_low: bool) {
        self.shared.log.push(LogTask::LowOnSpace(is_low), 0);
    }

    /// Has the core review its groups. Must be called every [`REVIEW_INTERVAL`](crate::limits::REVIEW_INTERVAL).
    pub fn review(&self, review: Review) {
        self.shared.inbox.review(review);
    }

    /// The published state of a group, for clients and services. The group then defers no work on this node for a second or two.
    ///
    /// # Errors
    /// As [`HostHandle::hosted`].
    pub fn read(&self, group: GroupId) -> Result<Reader, Failure> {
        let hosted = self.hosted(group)?;
        if hosted.readership.note_read() {
            self.shared.inbox.completion(group, Input::Defer(false));
        }
        Ok(hosted.reader())
    }

    /// Whether the log has stored nothing for seconds, in which other members have committed entries. Requests are refused
    /// meanwhile, so that clients try another member.
    #[must_use]
    pub fn is_disk_stalled(&self) -> bool {
        self.shared.requests.is_disk_stalled()
    }

    /// What a group takes on disk and in memory, in bytes. The groups of every cluster count together.
    pub fn size_of(&self, group: GroupId) -> u64 {
        self.shared.engines.upgrade().map_or(0, |engines| engines.bytes_of(group))
    }

    /// A group's own quota, or else the node's, in bytes.
    pub fn quota_of(&self, group: GroupId) -> Option<u64> {
        let own = self.shared.status.group(group).and_then(|group| group.quota());
        own.or_else(|| self.shared.config.data_limits.quota_bytes())
    }

    /// Whether a group is larger than its quota.
    pub fn is_over_quota(&self, group: GroupId) -> bool {
        self.quota_of(group).is_some_and(|quota| self.size_of(group) > quota)
    }

    /// Replaces the injected fault.
    pub fn inject(&self, fault: Option<HostFault>) {
        self.shared.injected.set(fault);
    }

    pub(crate) fn injects(&self, fault: &HostFault) -> bool {
        self.shared.injected.get().as_ref() == Some(fault)
    }

    /// The leader that this node believes in, and its term; none for an unknown group.
    #[must_use]
    pub fn leadership(&self, group: GroupId) -> Leadership {
        let Ok(group) = self.hosted(group) else { return Leadership::default() };
        let is_hidden = self.injects(&HostFault::Fail(Failure::Refused(Refused::NoLeader)));
        group.with_status(|status| {
            let soft_state = status.group.soft_state;
            let leader = soft_state.leader.filter(|_| !is_hidden).map(|leader| leader.0);
            Leadership { leader, term: soft_state.ballot.round }
        })
    }

    fn deferring_groups(&self) -> usize {
        let groups = self.groups().into_iter().filter_map(|group| self.shared.status.group(group));
        groups.filter(|group| group.readership.is_deferring()).count()
    }

    /// The counters of the log and the requests, with the leader changes and the state of `group`. The host knows no peers.
    #[must_use]
    pub fn metrics(&self, group: GroupId) -> NodeMetrics {
        let group = self.hosted(group);
        let reader = group.as_ref().ok().map(|group| group.reader());
        let (proposals_pending, proposals_failed) = self.shared.requests.proposals();
        NodeMetrics {
            leader_changes: group.map_or(0, |group| group.leader_changes()),
            proposals_pending,
            proposals_failed,
            log_queue_bytes: self.shared.log.bytes() as u64,
            deferring_groups: self.deferring_groups() as u64,
            bulk_share: self.shared.pacer.share(),
            bulk_wait_seconds: self.shared.pacer.waited().as_secs_f64(),
            log_syncs: self.shared.timings.log_syncs.histogram(),
            log_delay: self.shared.timings.log_delay(Kind::Write),
            applies: self.shared.timings.applies.histogram(),
            stages: self.shared.timings.stages(),
            peers: Vec::new(),
            state: reader.as_ref().map(|reader| StateMetrics {
                revision: reader.revision().0,
                compact_revision: reader.compact_revision().0.max(0),
                keys: reader.key_count(),
            }),
            intents: reader.as_ref().map_or(0, Reader::intents),
            decisions: reader.and_then(|it| it.ledger().ok()).map_or(0, |it| it.decisions),
        }
    }
}
