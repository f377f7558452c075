//! Routes a group's effects to the threads and peers that carry them out.

use crate::apply::{ApplyQueues, ApplyTask, KeeperTask};
use crate::departure::Leftover;
use crate::log_thread::LogTask;
use crate::peer_sender::PeerSender;
use crate::queue::Queue;
use crate::requests::Requests;
use crate::snapshot_thread::SnapshotTask;
use std::sync::Arc;
use std::time::Instant;
use synod_consensus::{GroupId, LogIndex, SnapshotMeta};
use synod_group::{
    Committed, Group, GroupEffects, GroupStatus, LogWrite, Outcome, RefusedReason, RequestId,
    SnapshotEffect,
};
use tokio::sync::oneshot;

/// The size that a queue counts for an item without its payload, in bytes.
const TASK_BYTES: usize = 64;

/// The effect router: the ways out of the core, none of which blocks.
pub(crate) struct EffectRouter {
    pub(crate) sender: PeerSender,
    pub(crate) log: Arc<Queue<LogTask>>,
    pub(crate) apply: Arc<ApplyQueues>,
    pub(crate) snapshots: Arc<Queue<SnapshotTask>>,
    pub(crate) requests: Arc<Requests>,
}

impl EffectRouter {
    /// Routes all effects, and leaves `effects` empty.
    pub(crate) fn route(&self, group: GroupId, effects: &mut GroupEffects) {
        for effect in effects.snapshots.drain(..) {
            self.snapshot(group, effect);
        }
        for outgoing in effects.messages.drain(..) {
            self.sender.send(group, &outgoing);
        }
        for write in effects.writes.drain(..) {
            self.log_write(group, write);
        }
        for read in effects.log_reads.drain(..) {
            self.log.push(LogTask::Read { group, read }, 0);
        }
        if let Some(soft_state) = effects.soft_state.take() {
            self.apply.push_for_keeper(group, KeeperTask::Role(soft_state));
        }
        for evaluate in effects.evaluate.drain(..) {
            self.apply.push_for_keeper(group, KeeperTask::Evaluate(evaluate));
        }
        for (request, answer) in effects.answers.drain(..) {
            self.requests.answer(request, answer);
        }
        for request in self.requests.finish_all(effects.outcomes.drain(..)) {
            self.apply.push(group, ApplyTask::KeeperFailed(request));
        }
        effects.clear();
    }

    /// Has the apply threads forget a group, after everything that was passed on before.
    pub(super) fn leave(
        &self,
        id: GroupId,
        group: &Group,
        removed: Option<LogIndex>,
        left: oneshot::Sender<Option<Leftover>>,
    ) {
        let GroupStatus { applied, membership, .. } = group.status();
        let end = SnapshotMeta { index: applied, ballot: group.replica().promised(), membership };
        let (removed_before, departures) = (group.removed_before(removed), group.returns() + 1);
        let leftover = Leftover { end, generation: 0, removed_before, departures };
        self.apply.push(id, ApplyTask::Leave(leftover, left));
    }

    /// Refuses a request that no group takes.
    pub(super) fn refuse(&self, request: RequestId) {
        // The lease keeper of a group that was left needs no answer.
        self.requests.finish(request, Outcome::Refused(RefusedReason::NoLeader));
    }

    fn snapshot(&self, group: GroupId, effect: SnapshotEffect) {
        match effect {
            SnapshotEffect::Switch { generation, index } => {
                self.apply.push(group, ApplyTask::Switch(generation, index));
            }
            SnapshotEffect::SwitchToRebuilt { generation, index } => {
                self.apply.push(group, ApplyTask::SwitchToRebuilt(generation, index));
            }
            SnapshotEffect::WriteChunk { ref chunk, .. } => {
                let bytes = chunk.len();
                self.snapshots.push(SnapshotTask::Effect { group, effect, bytes }, bytes);
            }
            effect => self.snapshots.push(SnapshotTask::Effect { group, effect, bytes: 0 }, 0),
        }
    }

    fn log_write(&self, group: GroupId, write: LogWrite) {
        let bytes = crate::log_thread::weight_bytes(&write);
        self.log.push(LogTask::Write { group, write, bytes, queued: Instant::now() }, bytes);
    }

    /// Has entries of this size applied.
    pub(crate) fn apply_committed(&self, group: GroupId, committed: Vec<Committed>, bytes: usize) {
        self.apply.push(group, ApplyTask::Committed(committed, bytes));
    }
}

/// The size that the queue counts for entries, in bytes.
pub(super) fn committed_bytes(committed: &[Committed]) -> usize {
    committed.iter().map(|committed| committed.entry.weight_bytes() + TASK_BYTES).sum()
}
