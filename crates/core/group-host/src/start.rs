//! Opens the groups that a node's log has, connects the threads, and starts them.

use crate::apply::{ApplyTask, ApplyThreads, StateMachine};
use crate::clock::Clock;
use crate::config::HostConfig;
use crate::core::{Core, CoreThread, EffectRouter};
use crate::core_group::CoreGroup;
use crate::engines::{BOOTSTRAP_GROUPS, Engines};
use crate::error::HostError;
use crate::flush_thread::{FlushThread, FlushThresholds};
use crate::handle::{HostHandle, HostShared};
use crate::host::Host;
use crate::injected::Injected;
use crate::limits::{DISK_PER_TRAILING_BYTES, REQUESTS_IN_FLIGHT_MAX};
use crate::log_thread::LogThread;
use crate::open_group::OpenGroup;
use crate::peer_sender::PeerSender;
use crate::scrub_thread::ScrubThread;
use crate::shared_status::SharedStatus;
use crate::snapshot_thread::SnapshotThread;
use crate::stop_signal::StopSignal;
use crate::transactions::{GroupLocator, Transactions};
use std::collections::BTreeMap;
use std::sync::Arc;
use synod_catalog::{LeftGroup, StreamGroups};
use synod_consensus::GroupId;
use synod_storage::{Generation, GroupLog, Log};
use tokio::sync::{Mutex, Semaphore};

/// A host whose groups are open, and whose threads do not run yet.
#[derive(Debug)]
pub struct OpenHost {
    handle: HostHandle,
    engines: Arc<Engines>,
    groups: BTreeMap<GroupId, CoreGroup>,
    machines: Vec<StateMachine>,
    /// The generation that each hosted group uses.
    newest: BTreeMap<GroupId, Generation>,
    /// The generation that each group which the node has left used last.
    left: BTreeMap<GroupId, Generation>,
}

impl OpenHost {
    /// Opens the groups that the log has, except those that the node has left.
    ///
    /// # Errors
    /// A group's state or recording cannot be opened.
    ///
    /// # Panics
    /// If `logs` lacks one of [`BOOTSTRAP_GROUPS`].
    pub fn open(
        config: HostConfig,
        engines: Arc<Engines>,
        logs: BTreeMap<GroupId, GroupLog>,
    ) -> Result<Self, HostError> {
        let clock = Clock::start();
        let trailing_bytes_max =
            engines.space().map_or(u64::MAX, |it| it.total_bytes / DISK_PER_TRAILING_BYTES);
        let trailing_bytes =
            config.trailing_bytes.min(trailing_bytes_max.try_into().unwrap_or(usize::MAX));
        let config = HostConfig { trailing_bytes, ..config };
        let left = |(group, log): (&GroupId, &GroupLog)| Some((*group, LeftGroup::in_log(log)?));
        let left: BTreeMap<GroupId, LeftGroup> = logs.iter().filter_map(left).collect();
        let (mut newest, mut shared) = (BTreeMap::new(), BTreeMap::new());
        let (mut machines, mut groups) = (Vec::new(), BTreeMap::new());
        for (group, log) in logs.into_iter().filter(|(group, _)| !left.contains_key(group)) {
            let opened = OpenGroup::open(&config, clock, &engines, group, log, 0)?;
            if group == GroupId::META {
                // The node reports a damaged record when it follows the groups.
                let streams = StreamGroups::read_existing(&opened.core.shared.reader());
                engines.note_stream_groups(streams.unwrap_or_default());
            }
            newest.insert(group, opened.generation);
            shared.insert(group, Arc::clone(&opened.core.shared));
            machines.push(opened.machine);
            groups.insert(group, opened.core);
        }
        for group in BOOTSTRAP_GROUPS {
            shared[&group].set_serving(true);
        }
        let generations = left.iter().map(|(group, left)| (*group, left.generation)).collect();
        let handle = new_handle(config, clock, SharedStatus::new(shared, left), &engines);
        Ok(Self { handle, engines, groups, machines, newest, left: generations })
    }

    /// The groups as they were recovered.
    #[must_use]
    pub fn status(&self) -> &SharedStatus {
        self.handle.status()
    }

    /// Starts the threads.
    ///
    /// # Errors
    /// The operating system provides no thread.
    pub fn start(
        self,
        log: Log,
        core_thread: CoreThread,
        sender: PeerSender,
        locator: Box<dyn GroupLocator>,
    ) -> Result<Host, HostError> {
        let Self { handle, engines, groups, machines, newest, left } = self;
        let (shared, transactions) = (&*handle.shared, Transactions::new(handle.clone(), locator));
        let (flush, end_of_scrub, threads) = Default::default();
        let mut host = Host { handle: handle.clone(), transactions, flush, end_of_scrub, threads };

        let log_thread = log_thread(shared, log, sender.clone());
        machines.into_iter().for_each(|machine| shared.apply.host(machine));
        let apply_threads = apply_threads(&host, &engines);
        let snapshot_thread = snapshot_thread(shared, &engines, newest, left);
        let flush_thread = flush_thread(&host, &engines);
        host.spawn("log", move || log_thread.run())?;
        host.spawn("apply", move || apply_threads.run())?;
        host.spawn("snapshot", move || snapshot_thread.run())?;
        host.spawn("flush", move || flush_thread.run())?;
        let scrub_thread = ScrubThread {
            engines: Arc::clone(&engines),
            log: Arc::clone(&shared.log),
            log_damage: Arc::clone(&shared.log_damage),
            end: Arc::clone(&host.end_of_scrub),
        };
        host.spawn("scrub", move || scrub_thread.run())?;
        let (core, stop_signal) = (core(shared, groups, sender), &shared.stop_signal);
        host.threads.push(core_thread.begin(core, shared.config.store, stop_signal.clone()));
        Ok(host)
    }
}

fn new_handle(
    config: HostConfig,
    clock: Clock,
    status: SharedStatus,
    engines: &Arc<Engines>,
) -> HostHandle {
    let shared = HostShared {
        config,
        clock,
        inbox: Arc::default(),
        requests: Arc::default(),
        status: Arc::new(status),
        log: Arc::default(),
        log_damage: Arc::default(),
        pacer: engines.pacer().clone(),
        timings: Arc::default(),
        apply: Arc::default(),
        snapshots: Arc::default(),
        freed_history: Mutex::default(),
        engines: Arc::downgrade(engines),
        stop_signal: StopSignal::new(),
        in_flight: Arc::new(Semaphore::new(REQUESTS_IN_FLIGHT_MAX)),
        injected: Injected::default(),
    };
    HostHandle { shared: Arc::new(shared) }
}

fn core(shared: &HostShared, groups: BTreeMap<GroupId, CoreGroup>, sender: PeerSender) -> Core {
    let router = EffectRouter {
        sender,
        log: Arc::clone(&shared.log),
        apply: Arc::clone(&shared.apply),
        snapshots: Arc::clone(&shared.snapshots),
        requests: Arc::clone(&shared.requests),
    };
    Core::new(shared.clock, Arc::clone(&shared.inbox), groups, router, shared.config.tuning)
}

fn log_thread(shared: &HostShared, log: Log, sender: PeerSender) -> LogThread {
    LogThread {
        log,
        queue: Arc::clone(&shared.log),
        inbox: Arc::clone(&shared.inbox),
        sender,
        stop_signal: shared.stop_signal.clone(),
        timings: Arc::clone(&shared.timings),
        pacer: shared.pacer.clone(),
    }
}

fn apply_threads(host: &Host, engines: &Arc<Engines>) -> ApplyThreads {
    let shared = &host.handle.shared;
    ApplyThreads {
        store: shared.config.store,
        clock: shared.clock,
        tuning: shared.config.tuning,
        engines: Arc::clone(engines),
        queues: Arc::clone(&shared.apply),
        inbox: Arc::clone(&shared.inbox),
        requests: Arc::clone(&shared.requests),
        timings: Arc::clone(&shared.timings),
        flush: Arc::clone(&host.flush),
        snapshots: Arc::clone(&shared.snapshots),
        stop_signal: shared.stop_signal.clone(),
    }
}

fn snapshot_thread(
    shared: &HostShared,
    engines: &Arc<Engines>,
    newest: BTreeMap<GroupId, Generation>,
    left: BTreeMap<GroupId, Generation>,
) -> SnapshotThread {
    let apply = Arc::clone(&shared.apply);
    SnapshotThread {
        engines: Arc::clone(engines),
        queue: Arc::clone(&shared.snapshots),
        remove_unapplied: Box::new(move |group, generation, removing| {
            apply.push(group, ApplyTask::RemoveUnapplied(generation, removing));
        }),
        status: Arc::clone(&shared.status),
        inbox: Arc::clone(&shared.inbox),
        stop_signal: shared.stop_signal.clone(),
        engine_bytes_max: shared.config.tuning.engine_bytes_max(),
        newest,
        left,
    }
}

fn flush_thread(host: &Host, engines: &Arc<Engines>) -> FlushThread {
    let shared = &host.handle.shared;
    FlushThread {
        engines: Arc::clone(engines),
        status: Arc::clone(&shared.status),
        inbox: Arc::clone(&shared.inbox),
        signal: Arc::clone(&host.flush),
        stop_signal: shared.stop_signal.clone(),
        interval: shared.config.flush_interval,
        thresholds: FlushThresholds::of(shared.config.store, shared.config.tuning.flush_bytes),
        urgent_bytes: shared.config.tuning.engine_bytes_urgent(),
    }
}
