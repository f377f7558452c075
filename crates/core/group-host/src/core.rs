//! The core: owns every group of the node. Only the links to peers share its thread.
//!
//! # Invariants
//! - The core never waits for a disk, a peer or a state machine, so heartbeats leave in time.
//! - Groups change only through `RecordedGroup`, so that their inputs can be recorded and replayed.

mod proposal_turns;
mod route;
mod thread;
mod timing;

use proposal_turns::ProposalTurns;
pub(crate) use route::EffectRouter;
use route::committed_bytes;
pub use thread::CoreThread;
use timing::note_taken;

use crate::clock::Clock;
use crate::core_group::CoreGroup;
use crate::departure::Departure;
use crate::inbox::{Inbox, InboxBatch};
use crate::recording::Recording;
use crate::review::{Review, Stall};
use crate::trace_point;
use crate::tuning::Tuning;
use std::collections::{BTreeMap, BTreeSet};
use std::sync::Arc;
use synod_consensus::{Body, GroupId, Instant};
use synod_group::{Awaited, GroupEffects, GroupMessage, Input, Proposal};
use tokio::task::yield_now;

/// See the module's documentation.
pub(crate) struct Core {
    clock: Clock,
    inbox: Arc<Inbox>,
    groups: BTreeMap<GroupId, CoreGroup>,
    /// What each group waits for, as of its last turn.
    waiting: BTreeMap<GroupId, Waiting>,
    /// The groups that may have effects or entries to pass on. The cost of a turn depends on them, and hardly on
    /// how many groups there are.
    active: BTreeSet<GroupId>,
    proposals: ProposalTurns,
    /// The end of a backup's barrier, until which no command is proposed.
    barrier: Option<Instant>,
    /// Has the sizes of batches, and of the queue of committed entries.
    tuning: Tuning,
    router: EffectRouter,
    effects: GroupEffects,
    stall: Stall,
}

/// What a group waits for.
#[derive(Clone, Copy, Debug)]
struct Waiting {
    until: Instant,
    awaited: Awaited,
}

impl Core {
    pub(crate) fn new(
        clock: Clock,
        inbox: Arc<Inbox>,
        groups: BTreeMap<GroupId, CoreGroup>,
        router: EffectRouter,
        tuning: Tuning,
    ) -> Self {
        let active = groups.keys().copied().collect();
        let (waiting, effects) = (BTreeMap::new(), GroupEffects::default());
        let proposals = ProposalTurns::default();
        let stall = Stall::default();
        Self {
            clock,
            inbox,
            groups,
            waiting,
            active,
            proposals,
            barrier: None,
            tuning,
            router,
            effects,
            stall,
        }
    }

    /// Runs until the inbox reports a stop.
    async fn run(mut self) {
        self.route_active();
        loop {
            let batch = if self.proposals.is_empty() || self.barrier.is_some() {
                let wait_max = self.clock.until(self.next_timeout());
                self.inbox.take(wait_max, self.awaited()).await
            } else {
                // The links to peers get their turn.
                yield_now().await;
                self.inbox.take_now()
            };
            if batch.stop {
                return self.groups.values_mut().for_each(CoreGroup::end_recording);
            }
            self.dispatch(batch);
            self.tick();
            self.route_active();
        }
    }

    fn next_timeout(&self) -> Instant {
        let of_groups = self.waiting.values().map(|waiting| waiting.until);
        of_groups.chain(self.barrier).min().unwrap_or(Instant::NEVER)
    }

    /// The progress reports that at least one group waits for.
    fn awaited(&self) -> Awaited {
        self.waiting.values().map(|waiting| waiting.awaited).fold(Awaited::default(), |all, one| {
            Awaited { persisted: all.persisted | one.persisted, applied: all.applied | one.applied }
        })
    }

    /// Passes everything to its group: completions first, then peers' messages, then clients'
    /// requests, with all proposals of a group together.
    fn dispatch(&mut self, batch: InboxBatch) {
        for (id, group) in batch.hosted {
            self.active.insert(id);
            let known = self.groups.insert(id, *group);
            assert!(known.is_none(), "the core has one replica of a group");
        }
        if batch.log_failed {
            let ids: Vec<GroupId> = self.groups.keys().copied().collect();
            ids.into_iter().for_each(|group| self.handle(group, Input::PersistFailed));
        }
        for (group, write, at) in batch.synced {
            self.groups.get_mut(&group).into_iter().for_each(|group| group.times.synced(write, at));
        }
        for (group, write) in batch.persisted {
            self.handle(group, Input::Persisted(write));
        }
        for (group, index) in batch.applied {
            self.handle(group, Input::Applied(index));
        }
        for (group, input) in batch.completions {
            self.handle(group, input);
        }
        for (group, index) in batch.flushed {
            self.handle(group, Input::Flushed(index));
        }
        for message in batch.messages {
            trace_replication(&message.message);
            let input = Input::Receive { from: message.from, message: message.message };
            self.handle(message.group, input);
        }
        self.barrier = batch.hold_proposals_until.or(self.barrier);
        self.propose(batch.proposals);
        note_taken(&self.router.requests, batch.reads.iter().map(|(_, request, _)| *request));
        for (group, request, deadline) in batch.reads {
            self.handle(group, Input::Read { request, deadline });
        }
        for (group, request, question, deadline) in batch.questions {
            self.handle(group, Input::Ask { request, question, deadline });
        }
        for (group, input) in batch.controls {
            self.handle(group, input);
        }
        for (group, departure) in batch.left {
            self.leave(group, departure);
        }
        if let Some(review) = batch.review {
            self.review(review);
        }
    }

    fn propose(&mut self, new: BTreeMap<GroupId, Vec<Proposal>>) {
        self.barrier.take_if(|end| *end <= self.clock.now());
        if self.barrier.is_some() {
            return self.proposals.hold(new);
        }
        for (group, proposals) in self.proposals.take(new, self.tuning.batch_bytes) {
            trace_point::record("core takes proposals");
            note_taken(&self.router.requests, proposals.iter().map(|it| it.request));
            self.handle(group, Input::Propose(proposals));
        }
    }

    /// Publishes who is far behind and whether the disk hangs, divides `catch_up_bytes` among the groups that need them, and
    /// decides which groups defer work.
    fn review(&mut self, Review { catch_up_bytes }: Review) {
        for group in self.groups.values() {
            group.shared.set_backlogs(group.recorded.group().backlogs());
        }
        let groups = self.groups.values().map(|group| group.recorded.group());
        let replicas = groups.clone().map(|group| group.replica());
        self.stall.review(replicas.map(|replica| (replica.durable(), replica.committed())));
        self.router.requests.set_disk_stalled(self.stall.is_confirmed());

        let keeping = groups.filter(|group| group.keeps_log_for_follower()).count();
        let share_bytes = catch_up_bytes / keeping.max(1);
        let ids: Vec<GroupId> = self.groups.keys().copied().collect();
        for id in ids {
            self.handle(id, Input::AllowCatchUp(share_bytes));
            // The node itself follows group 0.
            let may_defer = id != GroupId::META;
            let group = self.groups.get_mut(&id).expect("a review removes no group");
            let defers = group.review_deferral(may_defer);
            self.handle(id, Input::Defer(defers));
        }
    }

    /// Gives up a group: ends its requests, passes on what other threads still need, and forgets it. Does nothing if the
    /// group counts on this node again.
    fn leave(&mut self, id: GroupId, departure: Departure) {
        let Departure { removed, left } = departure;
        let is_needed = |index| {
            let group = self.groups.get(&id);
            group.is_some_and(|group| group.recorded.group().replica().is_member_after(index))
        };
        if removed.is_some_and(is_needed) {
            // The caller may have given up.
            let _ = left.send(None);
            return;
        }
        self.handle(id, Input::PersistFailed);
        let Some(mut group) = self.groups.remove(&id) else { return };
        self.active.remove(&id);
        self.waiting.remove(&id);
        group.route(id, &mut self.effects, &self.router, self.tuning);
        group.end_recording();
        group.recording.take().into_iter().for_each(Recording::end);
        self.router.leave(id, group.recorded.group(), removed, left);
    }

    fn tick(&mut self) {
        let now = self.clock.now();
        // What has just come may have postponed it.
        let still = |id: &GroupId| self.groups[id].recorded.group().next_timeout() <= now;
        let ended = self.waiting.iter().filter(|(_, waiting)| waiting.until <= now);
        let due: Vec<GroupId> = ended.map(|(id, _)| *id).filter(still).collect();
        due.into_iter().for_each(|group| self.handle(group, Input::Tick));
    }

    /// Passes an input to a group; nothing else does. Requests to a group that the node has just left are refused.
    /// Other inputs for groups that it does not host come from peers, and are dropped.
    fn handle(&mut self, id: GroupId, input: Input) {
        let Some(group) = self.groups.get_mut(&id) else {
            return input.requests().into_iter().for_each(|request| self.router.refuse(request));
        };
        group.recorded.handle(self.clock.now(), input);
        self.active.insert(id);
    }

    fn route_active(&mut self) {
        let Self { groups, waiting, active, tuning, router, effects, .. } = self;
        active.retain(|id| {
            let group = groups.get_mut(id).expect("only hosted groups are active");
            let progress = group.route(*id, effects, router, *tuning);
            group.record();
            let replica = group.recorded.group();
            let next = Waiting { until: replica.next_timeout(), awaited: replica.awaited() };
            waiting.insert(*id, next);
            progress == Progress::Blocked
        });
    }
}

/// Whether a group has more to pass on.
#[derive(Clone, Copy, PartialEq, Eq, Debug)]
enum Progress {
    Done,
    /// Its entries wait until others are applied.
    Blocked,
}

impl CoreGroup {
    /// Routes the effects and the committed entries, and publishes the status.
    fn route(
        &mut self,
        id: GroupId,
        effects: &mut GroupEffects,
        router: &EffectRouter,
        tuning: Tuning,
    ) -> Progress {
        let progress = loop {
            self.recorded.take_effects(effects);
            effects.writes.iter().for_each(|write| self.times.queued(write));
            self.published = self.published.filter(|_| effects.writes.is_empty());
            router.route(id, effects);
            if !tuning.may_take_committed(self.shared.bytes_to_apply(), router.apply.bytes()) {
                self.note_blocked();
                break Progress::Blocked;
            }
            let committed = self.recorded.take_committed(tuning.batch_bytes);
            if committed.is_empty() {
                break Progress::Done;
            }
            trace_point::record("core hands out what is committed");
            self.note_committed(&router.requests, &committed);
            let bytes = committed_bytes(&committed);
            self.shared.to_apply(bytes);
            router.apply_committed(id, committed, bytes);
        };
        self.note_confirmed(&router.requests);
        let mark = self.recorded.group().status_mark();
        // Most turns of an idle group are heartbeats, which change nothing.
        if self.published.replace(mark) != Some(mark) {
            self.shared.update_status(self.recorded.group());
        }
        progress
    }
}

/// Records a trace point if the message is one that replicates a write.
fn trace_replication(message: &GroupMessage) {
    match message {
        GroupMessage::Propose { .. } => trace_point::record("core hears a forwarded proposal"),
        GroupMessage::Consensus(message) => match &message.body {
            Body::Append { entries, .. } if !entries.is_empty() => {
                trace_point::record("core hears an append")
            }
            Body::Appended { .. } => trace_point::record("core hears an acknowledgement"),
            Body::Commit { .. } => trace_point::record("core hears of a commit"),
            _ => {}
        },
        _ => {}
    }
}
