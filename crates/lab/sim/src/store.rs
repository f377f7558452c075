//! A simulated store: a process with its disk, engine, clock, log and group members.
//!
//! What a node does on several threads is done here in steps on one thread; syncs of the log and
//! applying take simulated time. Everything else is the production code.

use crate::member::{Member, Start};
use crate::scenario::{InjectedFault, Scenario, SetupFault};
use crate::sim::Tasks;
use crate::time::{Clock, Micros};
use crate::tree_client::Line;
use std::cell::RefCell;
use std::collections::BTreeMap;
use std::sync::Arc;
use synod_catalog::LeftGroup;
use synod_consensus::{
    Ballot, Config, GroupId, Instant, LeaseOptions, LogIndex, Origin, StoreId, WriteId,
};
use synod_group::{GroupConfig, LogWrite, Outgoing};
use synod_mvcc::Fatal;
use synod_storage::{
    Disk, Engine, GroupLog, Log, LogError, LogIdentity, LogOptions, LogPosition, MemoryEngine,
    OpenError, Record, SimDisk,
};
use synod_zookeeper_rules::Hub;

/// A store, running or not.
pub struct Store {
    /// Its id.
    pub id: StoreId,
    /// Its disk. What was synced survives crashes.
    pub disk: SimDisk,
    /// The engine of the groups that every store hosts. What was flushed survives crashes.
    pub engine: Arc<MemoryEngine>,
    /// The engine of each group that was created during the run.
    pub group_engines: BTreeMap<GroupId, Arc<MemoryEngine>>,
    /// Its clock.
    pub clock: Clock,
    /// The process, if it runs.
    pub process: Option<Process>,
    /// Number of its starts.
    pub incarnation: u64,
    /// End of its pause. It processes no events before.
    pub paused_until: Micros,
    /// Time of its only valid timer event.
    pub timer_at: Option<Micros>,
    /// Temporary faults of its disk, and what is known about its log.
    pub disk_state: DiskState,
    /// Whether its log was found to be damaged. The store never runs again; an operator replaces
    /// it.
    pub is_lost: bool,
}

/// Temporary faults of a disk, and what is known about the log on it.
#[derive(Default)]
pub struct DiskState {
    /// No sync ends before this time.
    pub stalled_until: Micros,
    /// Syncs take [`crate::disk_faults::SLOW_TIMES`] as long until this time.
    pub slow_until: Micros,
    /// Whether the log is damaged, and the damage not yet detected.
    pub is_damaged: bool,
    /// The log before this position is covered by later durable data, so that damage to it is
    /// detected.
    pub confirmed: LogPosition,
    /// Position at which the last sync ended.
    pub synced: LogPosition,
    /// Durable position of each group's log when the store went down.
    pub durable: BTreeMap<GroupId, LogIndex>,
}

/// Why a store cannot start.
#[derive(Debug)]
pub enum StartError {
    /// The disk does not work at the moment.
    Disk(String),
    /// The log is damaged. The store can never start again.
    Refused(String),
    /// Any other reason, which is a bug.
    Wrong(String),
}

impl From<OpenError> for StartError {
    fn from(error: OpenError) -> Self {
        let why = error.to_string();
        match error {
            OpenError::Io { .. } => Self::Disk(why),
            OpenError::Corrupt { .. } | OpenError::MissingSegment { .. } => Self::Refused(why),
            OpenError::OtherStore { .. } | OpenError::OtherVersion { .. } => Self::Wrong(why),
        }
    }
}

impl From<LogError> for StartError {
    fn from(error: LogError) -> Self {
        Self::Disk(error.to_string())
    }
}

/// A running process.
pub struct Process {
    /// The log that its groups share.
    pub log: Log,
    /// Its group members.
    pub members: BTreeMap<GroupId, Member>,
    /// What it keeps of the groups that it has left.
    pub left: BTreeMap<GroupId, LeftGroup>,
    /// The groups that it is about to host or to leave.
    pub changing: BTreeMap<GroupId, Change>,
    /// The records of these groups, which wait for the log.
    pub group_records: Vec<(GroupId, Vec<Record>)>,
    /// Its tasks of transactions.
    pub(crate) tasks: Tasks,
    /// The connections of its clients of the tree.
    pub(crate) hub: RefCell<Hub<Line>>,
    /// Writes that wait for the log.
    pub log_queue: Vec<(GroupId, LogWrite)>,
    /// The writes that are appended but not synced.
    pub syncing: Option<Syncing>,
}

/// What a store does about a group.
#[derive(Debug)]
pub enum Change {
    /// It begins to host the group, with this log. The process may have left the group so often.
    Host(GroupLog, u64),
    /// It leaves the group.
    Leave(LeftGroup),
}

/// A batch of writes on its way to the disk.
#[derive(Default)]
pub struct Syncing {
    /// The last write of each group.
    pub upto: BTreeMap<GroupId, WriteId>,
    /// The groups that the store hosts, or has left, once this is durable.
    pub changed: Vec<GroupId>,
    /// The entries in it: group, position, origin.
    pub entries: Vec<(GroupId, LogIndex, Origin)>,
    /// The promises in it.
    pub promises: Vec<(GroupId, Ballot)>,
    /// When it was handed to the disk, by the store's clock.
    pub since: Instant,
    /// The messages to send once it is durable.
    pub responses: Vec<(GroupId, Outgoing)>,
    /// Why the disk refused it. As with a log thread, the node learns of it when the batch ends.
    pub failed: Option<String>,
}

/// Bytes by which segments are preallocated: so few that segments are often closed with zeros at
/// their end, and often without.
const PREALLOCATED_BYTES: u64 = 4 << 10;

/// Directory of the log on the simulated disk.
pub(crate) const LOG_DIRECTORY: &str = "log";

impl Store {
    /// Creates a store that has never run.
    #[must_use]
    pub fn new(id: StoreId, seed: u64, clock: Clock) -> Self {
        Self {
            id,
            disk: SimDisk::new(seed),
            engine: Arc::new(MemoryEngine::new()),
            group_engines: BTreeMap::new(),
            clock,
            process: None,
            incarnation: 0,
            paused_until: Micros(0),
            timer_at: None,
            disk_state: DiskState::default(),
            is_lost: false,
        }
    }

    /// Returns the time on the store's clock.
    #[must_use]
    pub fn now(&self, time: Micros) -> Instant {
        self.clock.shows(time)
    }

    /// Returns the engine of a group. Groups that are created have their own, as on a node.
    pub fn engine_of(&mut self, group: GroupId) -> Arc<MemoryEngine> {
        match group {
            group if group < GroupId::FIRST_CREATED => self.engine.clone(),
            group => self.group_engines.entry(group).or_default().clone(),
        }
    }

    /// Returns all engines.
    pub fn engines(&self) -> impl Iterator<Item = &MemoryEngine> {
        std::iter::once(&*self.engine).chain(self.group_engines.values().map(|it| &**it))
    }

    fn open_log(
        &self,
        scenario: &Scenario,
    ) -> Result<(Log, BTreeMap<GroupId, GroupLog>), OpenError> {
        let disk: Arc<dyn Disk> = Arc::new(self.disk.clone());
        let options = LogOptions {
            segment_bytes: scenario.segment_bytes,
            preallocated_bytes: PREALLOCATED_BYTES,
            injected_fault: scenario.injected_fault.log(),
        };
        let identity = LogIdentity { store: self.id, seed: self.id.0 ^ self.incarnation };
        Log::open(disk, LOG_DIRECTORY, options, identity)
    }

    /// Bootstraps the groups that its log does not have yet, as a node's first start does.
    ///
    /// # Errors
    /// If the disk fails.
    pub fn bootstrap(&mut self, scenario: &Scenario) -> Result<(), StartError> {
        let (mut log, groups) = self.open_log(scenario)?;
        let missing: Vec<Record> = scenario
            .groups()
            .filter(|group| !groups.contains_key(group))
            .map(|group| Record::Install(group, scenario.bootstrap_meta(), 0))
            .collect();
        log.append(&missing)?;
        log.sync()?;
        Ok(())
    }

    /// Starts the process from durable state.
    ///
    /// # Errors
    /// If the log or the engine cannot be opened.
    pub fn start(&mut self, scenario: &Scenario, time: Micros) -> Result<(), StartError> {
        self.incarnation += 1;
        self.bootstrap(scenario)?;
        let (log, groups) = self.open_log(scenario)?;
        self.disk_state.confirmed = LogPosition::default();
        self.disk_state.synced = log.stats().position;
        let (mut members, mut left) = (BTreeMap::new(), BTreeMap::new());
        for (id, group_log) in groups {
            if let Some(kept) = LeftGroup::in_log(&group_log) {
                self.group_engines.remove(&id);
                left.insert(id, kept);
                continue;
            }
            let member = self.open_member(scenario, id, (group_log, 0), time);
            members.insert(id, member.map_err(|error| StartError::Wrong(error.to_string()))?);
        }
        if scenario.setup_fault == SetupFault::ForgetLeftGroups {
            left.clear();
        }
        self.process = Some(Process {
            log,
            members,
            left,
            changing: BTreeMap::new(),
            group_records: Vec::new(),
            tasks: Tasks::default(),
            hub: RefCell::default(),
            log_queue: Vec::new(),
            syncing: None,
        });
        self.timer_at = None;
        Ok(())
    }

    /// Opens a member of a group from its log.
    ///
    /// # Errors
    /// If the engine cannot be read.
    pub fn open_member(
        &mut self,
        scenario: &Scenario,
        id: GroupId,
        (log, returns): (GroupLog, u64),
        time: Micros,
    ) -> Result<Member, Fatal> {
        let engine: Arc<dyn Engine> = self.engine_of(id);
        let start = Start {
            id,
            config: GroupConfig { returns, ..self.group_config(id, scenario) },
            log,
            engine,
            options: scenario.key_space_options(),
            core: scenario.core,
            record: scenario.record && scenario.injected_fault == InjectedFault::Nothing,
        };
        Member::start(start, self.now(time))
    }

    fn group_config(&self, group: GroupId, scenario: &Scenario) -> GroupConfig {
        let seed = scenario.seed ^ (self.id.0 << 8) ^ (self.incarnation << 32) ^ group.0;
        let consensus = Config {
            election_timeout: scenario.election_timeout,
            heartbeat_interval: scenario.election_timeout / 5,
            append_bytes_max: scenario.append_bytes_max,
            inflight_appends_max: scenario.inflight_appends_max,
            log_memory_bytes_max: scenario.log_memory_bytes_max,
            planted_bug: scenario.injected_fault.consensus(),
            priority: scenario.priority((self.id.0 - 1) as usize),
            lease: scenario.lease_drift_ppm.map(|drift_ppm| LeaseOptions { drift_ppm }),
            ..Config::local_network(self.id, scenario.protocol, seed)
        };
        GroupConfig {
            group,
            consensus,
            incarnation: self.incarnation,
            returns: 0,
            trailing_bytes: scenario.trailing_bytes,
            injected_fault: scenario.injected_fault.group(),
        }
    }
}

impl Syncing {
    fn note(&mut self, group: GroupId, records: &[Record]) {
        for record in records {
            match record {
                Record::Entries(_, entries) => {
                    self.entries.extend(entries.iter().map(|it| (group, it.index, it.origin)));
                }
                Record::HardState(_, hard_state) => {
                    self.promises.push((group, hard_state.promised));
                }
                _ => {}
            }
        }
    }
}

impl Process {
    /// Returns the member of a group that every store hosts.
    ///
    /// # Panics
    /// If the scenario does not have the group.
    pub fn member(&mut self, group: GroupId) -> &mut Member {
        self.members.get_mut(&group).expect("every store hosts every group of the scenario")
    }

    /// Hands all waiting writes to the log. Returns whether this started a sync.
    pub fn begin_sync(&mut self, now: Instant) -> bool {
        let is_idle = self.log_queue.is_empty() && self.group_records.is_empty();
        if self.syncing.is_some() || is_idle {
            return false;
        }
        let mut batch = Syncing { since: now, ..Syncing::default() };
        let mut records = Vec::new();
        for (group, write) in self.log_queue.drain(..) {
            batch.upto.insert(group, write.id);
            batch.note(group, &write.records);
            records.extend(write.records);
            batch.responses.extend(write.responses.into_iter().map(|it| (group, it)));
        }
        for (group, changed) in self.group_records.drain(..) {
            batch.changed.push(group);
            records.extend(changed);
        }
        if !records.is_empty() {
            batch.failed = self.log.append(&records).err().map(|error| error.to_string());
        }
        self.syncing = Some(batch);
        true
    }

    /// Returns the position up to which a group has applied its log.
    #[must_use]
    pub fn applied(&self, group: GroupId) -> LogIndex {
        self.members.get(&group).map_or(LogIndex::ZERO, |member| member.keyspace.applied())
    }
}
