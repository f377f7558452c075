//! A group's member on a simulated store: the group, its key space, and the queue between them.

use crate::core::{Core, StartCore};
use std::collections::{BTreeMap, VecDeque};
use std::sync::Arc;
use synod_consensus::{CoverageMarks, GroupId, Instant, Replica, StoreId};
use synod_group::recording::{InitialState, RecordedGroup};
use synod_group::{Committed, Consensus, Group, GroupConfig, GroupEffects, Input};
use synod_mvcc::{Fatal, Keeper, KeySpace, KeySpaceOptions, KeySpaceStore, Reader};
use synod_storage::{Engine, Generation, GroupLog, StateStore, StateView, StateWriter};

/// A member of a group.
pub struct Member {
    /// The group's id.
    pub id: GroupId,
    /// The consensus side, which can record its inputs.
    pub recorded: RecordedGroup<Core>,
    /// The state machine.
    pub keyspace: KeySpace,
    /// The state that clients read.
    pub published: Reader,
    /// What the member does on its own while it leads: maintenance of leases.
    pub keeper: Keeper,
    /// Committed entries that are not yet applied.
    pub queue: VecDeque<Committed>,
    /// Whether the next entry is already scheduled to be applied.
    pub applying: bool,
    /// Whether that entry takes long.
    pub is_applying_long: bool,
    /// The current generation.
    pub generation: Generation,
    /// Where its states are.
    pub states: Arc<dyn StateStore>,
    /// The snapshots that are being sent, by session.
    pub sending: BTreeMap<u64, Arc<dyn StateView>>,
    /// The snapshot that is being received.
    pub receiving: Option<(StoreId, u64, Box<dyn StateWriter>)>,
    /// The highest generation that was ever started.
    pub last_generation: Generation,
    /// Progress that was not yet reported to the group: see [`Member::progressed`].
    pub unreported: Vec<Input>,
}

/// The parameters of [`Member::start`].
pub struct Start {
    /// The group's id.
    pub id: GroupId,
    /// The group's configuration.
    pub config: GroupConfig,
    /// The recovered log.
    pub log: GroupLog,
    /// The store's engine.
    pub engine: Arc<dyn Engine>,
    /// The key space's options.
    pub options: KeySpaceOptions,
    /// Whether to record the group's inputs.
    pub record: bool,
    /// Starts the consensus implementation.
    pub core: StartCore,
}

impl Member {
    /// Starts a member from durable state.
    pub fn start(start: Start, now: Instant) -> Result<Self, Fatal> {
        let Start { id, config, log, engine, options, record, core } = start;
        let generation = log.generation;
        let states = KeySpaceStore::new(Arc::clone(&engine), id).with_fault(options.injected_fault);
        let keyspace = KeySpace::open_with(engine, id, generation, options)?;
        let applied = keyspace.applied();
        let opening = InitialState { config: config.clone(), log, applied, started: now };
        let (store, incarnation) = (config.consensus.store, config.incarnation);
        Ok(Self {
            id,
            recorded: RecordedGroup::begin_with(&opening, record, core),
            published: keyspace.reader(),
            keyspace,
            keeper: Keeper::new(store, incarnation).with_fault(options.injected_fault),
            queue: VecDeque::new(),
            applying: false,
            is_applying_long: false,
            generation,
            states: Arc::new(states),
            sending: BTreeMap::new(),
            receiving: None,
            last_generation: generation,
            unreported: Vec::new(),
        })
    }

    /// Returns the group.
    #[must_use]
    pub fn group(&self) -> &Group<Core> {
        self.recorded.group()
    }

    /// Passes an input to the group, after any unreported progress.
    pub fn handle(&mut self, now: Instant, input: Input) {
        self.report_progress(now);
        self.recorded.handle(now, input);
    }

    /// Records that something became durable or was applied. As in a node, this is reported to the
    /// group when it waits for it, or before the next input.
    pub fn progressed(&mut self, input: Input) {
        self.unreported.push(input);
    }

    /// Returns whether the group waits for unreported progress.
    pub fn awaits_progress(&self) -> bool {
        let awaited = self.group().awaited();
        self.unreported.iter().any(|input| match input {
            Input::Applied(_) => awaited.applied,
            _ => awaited.persisted,
        })
    }

    /// Reports all progress to the group.
    pub fn report_progress(&mut self, now: Instant) {
        for input in std::mem::take(&mut self.unreported) {
            self.recorded.handle(now, input);
        }
    }

    /// Takes the group's effects.
    pub fn take_effects(&mut self) -> GroupEffects {
        let mut effects = GroupEffects::default();
        self.recorded.take_effects(&mut effects);
        effects
    }

    /// Takes committed entries.
    pub fn take_committed(&mut self, bytes_max: usize) -> Vec<Committed> {
        self.recorded.take_committed(bytes_max)
    }

    /// Returns the coverage marks that the replica has reached. Other cores have none.
    #[must_use]
    pub fn coverage_marks(&self) -> CoverageMarks {
        self.group().replica().as_replica().map(Replica::coverage_marks).unwrap_or_default()
    }

    /// Ends the recording and returns it, if there is one.
    pub fn take_recording(&mut self) -> Option<Vec<u8>> {
        Some(self.recorded.end_recording()).filter(|recording| !recording.is_empty())
    }
}
