//! Opens a group: its state, its replica and its recording.

use crate::apply::StateMachine;
use crate::clock::Clock;
use crate::config::HostConfig;
use crate::core_group::CoreGroup;
use crate::engines::{BOOTSTRAP_GROUPS, Engines};
use crate::error::HostError;
use crate::random;
use crate::recording::Recording;
use crate::shared_status::CoreStatus;
use std::sync::Arc;
use synod_consensus::{Config, EntryKind, GroupId, Instant, LogIndex};
use synod_group::GroupConfig;
use synod_group::recording::{InitialState, RecordedGroup};
use synod_mvcc::{Keeper, KeySpace};
use synod_storage::{Engine, EngineError, Generation, GroupLog, MemoryEngine};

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
        let keeper = Keeper::new(config.store, config.incarnation);
        let generation = log.generation;
        let (is_lost, (engine, key_space)) = match open_state(config, engines, group, &log) {
            Ok(state) => (false, state),
            Err(error) => (true, stand_in(config, engines, group, &log, error)?),
        };
        let applied = key_space.applied();
        let last = log.entries.last().map_or(log.snapshot.index, |entry| entry.index);
        if applied > last {
            return Err(HostError::LogShort { group, engine: applied, log: last });
        }
        let recording = config.journal.as_deref();
        let recording = recording.map(|at| Recording::begin(at, config.incarnation, group));
        let recording = recording.transpose().map_err(HostError::Recording)?;
        let config = GroupConfig { returns, ..group_config(config, group)? };
        let started = start_of_election_timer(&config.consensus, &log, clock);
        let opening = InitialState { config, log, applied, started };
        let recorded = RecordedGroup::begin(&opening, recording.is_some());
        let status = CoreStatus::of(recorded.group());
        let machine = StateMachine::new(group, (engine, generation), key_space, keeper, status);
        let machine = if is_lost { machine.halted() } else { machine };
        let core = CoreGroup::new(recorded, recording, machine.shared());
        Ok(Self { generation, machine, core })
    }
}

/// A replica waits one to two election timeouts for a leader. A group's only member can hear from none, so it starts with an expired
/// timer and campaigns at once.
fn start_of_election_timer(config: &Config, log: &GroupLog, clock: Clock) -> Instant {
    let was_alone = log.snapshot.membership.stores().eq([config.store]);
    let has_changed = log.entries.iter().any(|entry| entry.kind == EntryKind::Membership);
    if was_alone && !has_changed { clock.ago(2 * config.election_timeout) } else { clock.now() }
}

/// A key space with its engine.
type State = (Arc<dyn Engine>, KeySpace);

fn open_key_space(
    config: &HostConfig,
    engine: Arc<dyn Engine>,
    group: GroupId,
    log: &GroupLog,
) -> Result<State, HostError> {
    let key_space =
        KeySpace::open_with(Arc::clone(&engine), group, log.generation, config.key_space);
    Ok((engine, key_space.map_err(HostError::State)?))
}

fn open_state(
    config: &HostConfig,
    engines: &Engines,
    group: GroupId,
    log: &GroupLog,
) -> Result<State, HostError> {
    let state = open_key_space(config, engines.of(group).map_err(HostError::Engine)?, group, log)?;
    let (applied, first) = (state.1.applied(), log.snapshot.index);
    if applied < first {
        return Err(HostError::EngineLost { group, engine: applied, log: first });
    }
    Ok(state)
}

/// The state to publish until a damaged or lost one is rebuilt. Returns `error` if the node must not start like that.
fn stand_in(
    config: &HostConfig,
    engines: &Engines,
    group: GroupId,
    log: &GroupLog,
    error: HostError,
) -> Result<State, HostError> {
    let is_damaged = engines.damage_of(group).is_some();
    if log.snapshot.membership.stores().all(|member| member == config.store) {
        return Err(error);
    }
    if BOOTSTRAP_GROUPS.contains(&group) {
        // The node needs its members and rights. After an interrupted rebuild, it has older ones.
        return match error {
            HostError::EngineLost { engine, .. } if is_damaged && engine > LogIndex::ZERO => {
                open_key_space(config, engines.of(group).map_err(HostError::Engine)?, group, log)
            }
            error => Err(error),
        };
    }
    if !is_damaged && !matches!(error, HostError::EngineLost { .. }) {
        return Err(error);
    }
    engines
        .note_lost(group, EngineError("its files are missing, or older than its log".to_owned()));
    open_key_space(config, Arc::new(MemoryEngine::new()), group, log)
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
