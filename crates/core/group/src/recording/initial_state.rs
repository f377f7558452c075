//! The header of a recording: the initial state of the group.

use super::{framed, unframed};
use crate::wire::{get_ballot, get_entries, get_index, get_meta};
use crate::wire::{put_ballot, put_entries, put_meta};
use crate::{Consensus, Group, GroupConfig};
use bytes::Bytes;
use std::time::Duration;
use synod_codec::{DecodeError, Reader, Writer};
use synod_consensus::{
    Config, GroupId, HardState, Instant, LeaseOptions, LogIndex, PRIORITY_HIGHEST, Protocol,
    Replica, Restored, StoreId,
};
use synod_storage::GroupLog;

/// Identifies the file type and version.
const MAGIC: &[u8; 8] = b"SYNODJN1";

/// The initial state of a group.
#[derive(Clone, PartialEq, Eq, Debug)]
pub struct InitialState {
    /// The group's configuration.
    pub config: GroupConfig,
    /// The recovered log.
    pub log: GroupLog,
    /// Index of the last entry that the state machine had applied.
    pub applied: LogIndex,
    /// The time at the start.
    pub started: Instant,
}

impl InitialState {
    /// Starts the group.
    #[must_use]
    pub fn begin(&self) -> Group {
        self.begin_with(Replica::new)
    }

    /// Starts the group with a consensus implementation that `start` creates.
    pub fn begin_with<C: Consensus>(
        &self,
        start: impl FnOnce(Config, Restored, Instant) -> C,
    ) -> Group<C> {
        let (config, log) = (self.config.clone(), self.log.clone());
        Group::with_consensus(config, log, self.applied, self.started, start)
    }

    /// Encodes the header.
    ///
    /// # Panics
    /// If a fault is injected: only production configurations are recorded.
    #[must_use]
    pub fn encode(&self) -> Bytes {
        let mut out = Writer::new();
        out.raw(MAGIC);
        put_config(&mut out, &self.config);
        put_log(&mut out, &self.log);
        out.varint(self.applied.0).varint(self.started.0);
        put_preferences(&mut out, &self.config, self.log.removed_before);
        framed(out)
    }

    /// Reads the header at the beginning of a recording.
    pub fn read(input: &mut Reader) -> Result<Self, DecodeError> {
        let mut body = unframed(input)?;
        if body.take(MAGIC.len())? != MAGIC.as_slice() {
            return Err(DecodeError::Invalid("the file is not a recording in this format"));
        }
        let mut config = get_config(&mut body)?;
        let mut log = get_log(&mut body)?;
        let (applied, started) = (get_index(&mut body)?, Instant(body.varint()?));
        if body.remaining() > 0 {
            get_preferences(&mut body, &mut config.consensus)?;
        }
        if body.remaining() > 0 {
            log.removed_before = get_index(&mut body)?;
            config.returns = body.varint()?.min(u64::from(u16::MAX));
        }
        body.finish()?;
        Ok(Self { config, log, applied, started })
    }
}

fn put_config(out: &mut Writer, config: &GroupConfig) {
    let consensus = &config.consensus;
    assert!(
        config.injected_fault.is_none() && consensus.planted_bug.is_none(),
        "a fault is injected"
    );
    out.varint(config.group.0).varint(config.incarnation).varint(config.trailing_bytes as u64);
    out.u64(consensus.store.0).bool(consensus.protocol == Protocol::Paxos).u64(consensus.seed);
    put_duration(out, consensus.election_timeout);
    put_duration(out, consensus.heartbeat_interval);
    out.varint(consensus.append_bytes_max as u64);
    out.varint(consensus.inflight_appends_max as u64);
    out.varint(consensus.uncommitted_bytes_max as u64);
}

/// Writes the settings that differ from the defaults, and whether the store has been away from the group; nothing if none
/// does, and it has not.
fn put_preferences(out: &mut Writer, group: &GroupConfig, removed_before: LogIndex) {
    let config = &group.consensus;
    let was_removed = removed_before > LogIndex::ZERO;
    let bounded = config.log_memory_bytes_max != usize::MAX || was_removed;
    if config.priority != PRIORITY_HIGHEST || config.lease.is_some() || bounded {
        out.u8(config.priority).bool(config.lease.is_some());
        out.u32(config.lease.map_or(0, |lease| lease.drift_ppm));
    }
    if bounded {
        out.varint(config.log_memory_bytes_max as u64);
    }
    if was_removed {
        out.varint(removed_before.0).varint(group.returns);
    }
}

fn get_preferences(input: &mut Reader, config: &mut Config) -> Result<(), DecodeError> {
    config.priority = input.u8()?;
    let (leases, drift_ppm) = (input.bool()?, input.u32()?);
    config.lease = leases.then_some(LeaseOptions { drift_ppm });
    if input.remaining() > 0 {
        config.log_memory_bytes_max = get_size(input)?;
    }
    Ok(())
}

fn get_config(input: &mut Reader) -> Result<GroupConfig, DecodeError> {
    let group = GroupId(input.varint()?);
    let incarnation = input.varint()?;
    let trailing_bytes = get_size(input)?;
    let store = StoreId(input.u64()?);
    let protocol = if input.bool()? { Protocol::Paxos } else { Protocol::Raft };
    let seed = input.u64()?;
    let consensus = Config {
        store,
        protocol,
        seed,
        election_timeout: get_duration(input)?,
        heartbeat_interval: get_duration(input)?,
        append_bytes_max: get_size(input)?,
        inflight_appends_max: get_size(input)?,
        uncommitted_bytes_max: get_size(input)?,
        log_memory_bytes_max: usize::MAX,
        priority: PRIORITY_HIGHEST,
        lease: None,
        planted_bug: None,
    };
    Ok(GroupConfig {
        group,
        consensus,
        incarnation,
        returns: 0,
        trailing_bytes,
        injected_fault: None,
    })
}

fn put_duration(out: &mut Writer, duration: Duration) {
    out.varint(u64::try_from(duration.as_micros()).expect("timeouts are far below 500,000 years"));
}

/// The longest duration that a recording may contain: longer than any timeout, and short enough
/// that sums of a few cannot overflow.
const DURATION_MAX: Duration = Duration::from_secs(1 << 32);

fn get_duration(input: &mut Reader) -> Result<Duration, DecodeError> {
    let duration = Duration::from_micros(input.varint()?);
    if duration > DURATION_MAX || duration.is_zero() {
        return Err(DecodeError::Invalid("a timeout is zero or too long"));
    }
    Ok(duration)
}

fn get_size(input: &mut Reader) -> Result<usize, DecodeError> {
    let size = input.varint()?;
    usize::try_from(size).map_err(|_| DecodeError::OverLimit("size", size))
}

fn put_log(out: &mut Writer, log: &GroupLog) {
    put_ballot(out, log.hard_state.promised);
    out.varint(log.hard_state.committed.0).varint(log.generation);
    put_meta(out, &log.snapshot);
    put_entries(out, &log.entries);
}

fn get_log(input: &mut Reader) -> Result<GroupLog, DecodeError> {
    let promised = get_ballot(input)?;
    let hard_state = HardState { promised, committed: get_index(input)? };
    let generation = input.varint()?;
    let snapshot = get_meta(input)?;
    let entries = get_entries(input)?;
    if entries.first().is_some_and(|first| first.index != snapshot.index.next()) {
        return Err(DecodeError::Invalid("the entries do not follow the snapshot"));
    }
    let removed_before = LogIndex::ZERO;
    Ok(GroupLog { hard_state, snapshot, generation, entries, removed_before })
}
