//! Opens a group: its state, its replica and its recording.

use crate::apply::StateMachine;
use crate::clock::Clock;
use crate::config::HostConfig;
use crate::core_group::CoreGroup;
use crate::engines::Engines;
use crate::error::HostError;
use crate::random;
use crate::recording::Recording;
use crate::shared_status::CoreStatus;
use std::sync::Arc;
use synod_consensus::{Config, GroupId};
use synod_group::GroupConfig;
use synod_group::recording::{InitialState, RecordedGroup};
use synod_mvcc::{Keeper, KeySpace};
use synod_storage::{Generation, GroupLog};

/// A group that is ready to run, in the parts that the node's threads own.
pub(crate) struct OpenGroup {
    pub(crate) generation: Generation,
    pub(crate) machine: StateMachine,
    pub(crate) core: CoreGroup,
}

impl OpenGroup {
    /// Opens the state of a group, and restores what its log has. `returns` says how often this process has returned to the
    /// group.
    pub(crate) fn open(
        config: &HostConfig,
        clock: Clock,
        engines: &Engines,
        group: GroupId,
        log: GroupLog,
        returns: u64,
    ) -> Result<Self, HostError> {
        let engine = engines.of(group).map_err(HostError::Engine)?;
        let keeper = Keeper::new(config.store, config.incarnation);
        let generation = log.generation;
        let key_space = KeySpace::open(Arc::clone(&engine), group, generation);
        let key_space = key_space.map_err(HostError::State)?;
        let (applied, first) = (key_space.applied(), log.snapshot.index);
        if applied < first {
            return Err(HostError::EngineLost { group, engine: applied, log: first });
        }
        let recording = config.journal.as_deref();
        let recording = recording.map(|at| Recording::begin(at, config.incarnation, group));
        let recording = recording.transpose().map_err(HostError::Recording)?;
        let config = GroupConfig { returns, ..group_config(config, group)? };
        let opening = InitialState { config, log, applied, started: clock.now() };
        let recorded = RecordedGroup::begin(&opening, recording.is_some());
        let status = CoreStatus::of(recorded.group());
        let machine = StateMachine::new(group, (engine, generation), key_space, keeper, status);
        let core = CoreGroup::new(recorded, recording, machine.shared());
        Ok(Self { generation, machine, core })
    }
}

fn group_config(config: &HostConfig, group: GroupId) -> Result<GroupConfig, HostError> {
    let seed = random::draw().map_err(HostError::System)?;
    Ok(GroupConfig {
        group,
        consensus: Config {
            election_timeout: config.election_timeout,
            heartbeat_interval: config.heartbeat_interval,
            log_memory_bytes_max: config.log_memory_bytes,
            ..Config::local_network(config.store, config.consensus, seed)
        },
        incarnation: config.incarnation,
        returns: 0,
        trailing_bytes: config.trailing_bytes,
        injected_fault: None,
    })
}
