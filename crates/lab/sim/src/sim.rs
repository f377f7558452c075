//! The simulator: a whole cluster in one thread, in simulated time.
//!
//! Events are processed one at a time. A store handles the event, the effects of its groups are
//! carried out, and the invariants are checked. Everything depends on the scenario alone: equal
//! scenarios give equal traces, byte for byte.

mod apply;
mod backups;
mod clients;
mod counters;
mod directed;
mod drivers;
mod effects;
mod group_clients;
mod group_operator;
mod groups;
mod intents;
mod leases;
mod lock_clients;
mod lock_waits;
mod log;
mod operator;
mod power;
mod quorums;
mod step_faults;
mod streams;
mod tables;
mod transactors;
mod tree_clients;
mod users;
mod watchers;
mod withdrawals;

pub use counters::Counters;
pub(crate) use drivers::{TaskEffect, Tasks};
pub(crate) use group_operator::wanted;
pub(crate) use lock_clients::LOCK_CLIENTS_FROM;
pub use step_faults::{FaultAtStep, OUTAGE, StepFault};
pub(crate) use streams::StreamEvent;
pub use tables::{TableCounters, run_tables};

use crate::cost::CopyCounter;
use crate::grants::LockHistory;
use crate::history::History;
use crate::lock_client::LockClient;
use crate::member::Member;
use crate::network::{LinkFaults, Network, StoreIndex};
use crate::plan::Planner;
use crate::random::Random;
use crate::reference_log::ReferenceLog;
use crate::scenario::Scenario;
use crate::schedule::{Event, Schedule};
use crate::store::Store;
use crate::time::{Clock, Micros, SECOND};
use crate::transaction_history::TransactionHistory;
use crate::tree_client::TreeClient;
use crate::violation::{Property, Violation};
use crate::watcher::Watcher;
use crate::workload::RequestGenerator;
use backups::BackupInProgress;
use bytes::Bytes;
use groups::CreatedGroups;
use intents::IntentWaits;
use std::collections::{BTreeMap, BTreeSet};
use step_faults::StepFaults;
use streams::{Streams, Waiter};
use synod_consensus::{CoverageMarks, GroupId, Instant, LogIndex, Membership, Origin, StoreId};
use synod_group::{Input, RequestId, decode_message};
use synod_mvcc::reference_model::ReferenceModel;
use synod_transaction::Tag;
use transactors::Reading;
use users::{Step, Users};
use withdrawals::Rights;

/// How long clients wait for a response, by the clock of their store.
const REQUEST_TIMEOUT: std::time::Duration = std::time::Duration::from_secs(5);
/// Size of the entries that are handed out to be applied at once, in bytes.
const APPLY_BYTES: usize = 4_096;
/// Maximum number of events. A run takes some ten thousand; far more indicate an endless loop.
const EVENTS_MAX: u64 = 2_000_000;
/// Length of an apply queue from which on no more entries are taken.
const APPLY_QUEUE_MAX: usize = 64;
/// Number of events that a garbage collection examines.
const GARBAGE_COLLECTION_EVENTS: usize = 16;

/// A simulated cluster with its clients.
pub struct Sim {
    /// The simulated scenario.
    pub scenario: Scenario,
    /// The simulated time.
    pub now: Micros,
    /// The scheduled events.
    pub schedule: Schedule,
    /// The links between stores.
    pub network: Network,
    /// The stores.
    pub stores: Vec<Store>,
    /// What each group has committed.
    pub reference_logs: BTreeMap<GroupId, ReferenceLog>,
    /// The requests of clients, and the responses to them.
    pub history: History,
    /// The watchers.
    pub watchers: Vec<Watcher>,
    /// Who receives the outcome of each request.
    waiting: BTreeMap<(StoreIndex, RequestId), Waiting>,
    next_request: u64,
    pub(crate) random: Random,
    pub(crate) workloads: BTreeMap<GroupId, RequestGenerator>,
    /// Random choices that only runs with transactions make.
    pub(crate) choices: Random,
    /// Random choices of the operator, and of disk faults.
    pub(crate) operator: Random,
    /// Changes of membership that were refused.
    pub(crate) refused_changes: BTreeSet<(GroupId, Origin)>,
    /// The membership in which each leader counted quorums when it was last checked.
    counted_in: BTreeMap<(StoreIndex, GroupId), (synod_consensus::Ballot, Membership)>,
    pub(crate) planner: Planner,
    /// Operations of clients on several groups.
    pub(crate) transaction_history: TransactionHistory,
    readings: BTreeMap<usize, Reading>,
    next_driver: u64,
    step_faults: StepFaults,
    rights: Rights,
    backup: BackupInProgress,
    /// How long clients wait for intents.
    pub(crate) intent_waits: IntentWaits,
    pub(crate) lock_clients: Vec<LockClient>,
    users: Users,
    /// What is known about groups that were created.
    pub(crate) created: CreatedGroups,
    pub(crate) tree_clients: Vec<TreeClient>,
    pub(crate) streams: Streams,
    /// The names of all sequential znodes.
    numbered_znodes: BTreeSet<String>,
    /// The default group as it should be, and the last entry that it has applied.
    tree_model: ReferenceModel,
    tree_modelled: LogIndex,
    /// What lock clients observed.
    pub(crate) lock_history: LockHistory,
    /// Whether lock clients claim further locks.
    pub(crate) lock_clients_active: bool,
    /// The fault that is planned for a coordinator, until it happens.
    pub fault_at_step: Option<FaultAtStep>,
    /// Whether clients send further requests.
    pub clients_active: bool,
    /// Whether faults happen.
    pub faults_active: bool,
    /// Checksum of everything that happened.
    pub trace: u32,
    /// Number of events.
    pub events: u64,
    /// Event counters, for reports and to tell that a run did any work.
    pub counters: Counters,
    recordings: Vec<Vec<u8>>,
    /// Coverage marks that replicas reached which no longer run.
    reached: CoverageMarks,
    /// Payloads that stores copied, recorded only when costs are measured.
    pub(crate) copies: CopyCounter,
    /// The last position written to each log, to tell overwriting from appending.
    written: BTreeMap<(StoreIndex, GroupId), LogIndex>,
}

#[derive(Clone, Debug)]
enum Waiting {
    Client {
        operation: usize,
    },
    Keeper {
        group: GroupId,
    },
    /// A client that reads a group for a transaction.
    Transactor {
        operation: usize,
    },
    /// A task of a transaction.
    Driver {
        driver: u64,
        tag: Tag,
        operation: usize,
    },
    /// A lock client, for a step or for a renewal.
    LockClient {
        operation: usize,
        lock_client: usize,
        turn: Option<u64>,
    },
    /// An operator, for a change of membership or of the leader.
    Operator {
        group: GroupId,
        origin: Option<Origin>,
    },
    /// A user, who began at this time.
    User {
        user: usize,
        began: Micros,
    },
    /// The administrator of the users.
    Administrator(Step),
    /// The administrator of the key spaces, for a group to require new rights.
    RightsRequired,
    /// A client of the tree, on its connection with this number.
    TreeClient {
        client: usize,
        number: u64,
    },
    /// A store that renews the sessions of its clients.
    Renewals {
        incarnation: u64,
        began: Instant,
    },
    /// A store that leads a group, and is about to take the next step of its membership.
    GroupLeader {
        group: GroupId,
    },
    /// A store, for streams; with the operation if it has proposed a command.
    Streams(Waiter, Option<usize>),
    /// Nobody: a node's own write to the meta group.
    Nobody,
}

type Checked = Result<(), Violation>;

/// Creates the request generator of each group with keys.
fn workloads(scenario: &Scenario, random: &Random) -> BTreeMap<GroupId, RequestGenerator> {
    let name = |group| match group {
        GroupId::DEFAULT => "workload".to_owned(),
        GroupId(other) => format!("workload of {other}"),
    };
    let workload = |group| {
        let lingers = (scenario.lock_clients > 0).then(|| random.split("lingering"));
        let own = RequestGenerator::new(random.split(&name(group)), lingers);
        (group, own.with(scenario.workload.as_ref()))
    };
    scenario.key_groups().map(workload).collect()
}

fn lock_clients(scenario: &Scenario, random: &Random) -> Vec<LockClient> {
    let lock_client = |number| LockClient::new(number, random.split(&format!("locker {number}")));
    (0..scenario.lock_clients).map(lock_client).collect()
}

fn reference_logs(scenario: &Scenario) -> BTreeMap<GroupId, ReferenceLog> {
    let bootstrapped = || ReferenceLog::bootstrapped(scenario.bootstrap_meta().membership);
    scenario.groups().map(|group| (group, bootstrapped())).collect()
}

impl Sim {
    /// Creates a cluster that has never run.
    #[must_use]
    pub fn new(scenario: Scenario) -> Self {
        let random = Random::new(scenario.seed);
        let mut clocks = random.split("clocks");
        let drift = u64::try_from(scenario.drift_per_million).expect("a bound is not negative");
        let stores = (0..scenario.places()).map(|place| {
            let drift_per_million = clocks.below(2 * drift + 1) as i64 - drift as i64;
            let clock = Clock { offset: clocks.below(1 << 40), drift_per_million };
            Store::new(Scenario::store_id(place), scenario.seed ^ (place as u64 + 1), clock)
        });
        let mut sim = Self {
            now: Micros(0),
            schedule: Schedule::default(),
            network: Network::new(random.split("network"), scenario.links),
            stores: stores.collect(),
            reference_logs: reference_logs(&scenario),
            history: History::default(),
            watchers: Vec::new(),
            waiting: BTreeMap::new(),
            next_request: 0,
            workloads: workloads(&scenario, &random),
            choices: random.split("transactions"),
            operator: random.split("operations"),
            refused_changes: BTreeSet::new(),
            counted_in: BTreeMap::new(),
            planner: Planner::new(random.split("plans")),
            transaction_history: TransactionHistory::default(),
            readings: BTreeMap::new(),
            next_driver: 0,
            step_faults: StepFaults::default(),
            rights: Rights::default(),
            backup: BackupInProgress::default(),
            intent_waits: IntentWaits::default(),
            lock_clients: lock_clients(&scenario, &random),
            users: Users::new(scenario.users),
            created: CreatedGroups::default(),
            tree_clients: (0..scenario.tree_clients)
                .map(|number| TreeClient::new(number, random.split(&format!("tree {number}"))))
                .collect(),
            streams: Streams::new(&scenario, &random),
            numbered_znodes: BTreeSet::new(),
            tree_model: ReferenceModel::new(),
            tree_modelled: LogIndex::default(),
            lock_history: LockHistory::default(),
            lock_clients_active: true,
            fault_at_step: None,
            random: random.split("events"),
            clients_active: true,
            faults_active: scenario.fault_every > 0,
            trace: 0,
            events: 0,
            counters: Counters::default(),
            recordings: Vec::new(),
            reached: CoverageMarks::default(),
            copies: CopyCounter::default(),
            written: BTreeMap::new(),
            scenario,
        };
        sim.begin();
        sim
    }

    fn begin(&mut self) {
        for place in 0..self.stores.len() {
            self.schedule.add(Micros(0), Event::Restart(place));
        }
        for client in 0..self.scenario.clients {
            self.schedule.add(Micros(1_000 * client as u64), Event::Client(client));
        }
        for transactor in 0..self.scenario.transactors {
            let client = self.scenario.clients + transactor;
            self.schedule.add(Micros(1_500 * transactor as u64), Event::Transactor(client));
        }
        self.plan_step_faults();
        if self.scenario.transaction_kinds.backups {
            // Late, because the pause of an operator that dies stops all commits for seconds.
            self.schedule.add(Micros(self.scenario.fault_phase * 2 / 3), Event::BackUp);
        }
        if self.scenario.transaction_kinds.rights {
            self.schedule.add(Micros(SECOND), Event::ChangeRights);
        }
        for user in 0..self.scenario.users {
            self.schedule.add(Micros(1_100 * user as u64), Event::User(user));
        }
        for client in 0..self.tree_clients.len() {
            self.schedule.add(Micros(1_300 * client as u64), Event::TreeClient(client));
        }
        if !self.tree_clients.is_empty() {
            for place in 0..self.stores.len() {
                self.schedule.add(Micros(500), Event::RenewSessions(place));
            }
        }
        if self.scenario.users > 0 {
            self.schedule.add(Micros(900), Event::Administrator);
        }
        for lock_client in 0..self.lock_clients.len() {
            self.schedule.add(Micros(700 * lock_client as u64), Event::LockClient(lock_client, 0));
        }
        if self.scenario.created_groups > 0 {
            self.schedule.add(Micros(1_200), Event::ManageGroups);
        }
        self.begin_streams();
        let mut ranges = self.random.split("watchers");
        for watcher in 0..self.scenario.watchers {
            let range = crate::workload::watched_range(&mut ranges, watcher);
            self.watchers.push(Watcher::new(range));
            self.schedule.add(Micros(500), Event::Watcher(watcher));
        }
        if self.faults_active {
            self.schedule.add(Micros(self.scenario.fault_every), Event::Fault);
        }
        if self.faults_active && self.scenario.operator.any() {
            self.schedule.add(Micros(self.scenario.operate_every), Event::Operate);
        }
    }

    /// Processes all events that are due by `until`.
    ///
    /// # Errors
    /// Returns the first violated property.
    pub fn run_until(&mut self, until: Micros) -> Checked {
        while let Some((at, event)) = self.schedule.next() {
            if at > until {
                self.schedule.add(at, event);
                break;
            }
            self.now = self.now.max(at);
            self.events += 1;
            self.trace_event(at, &event);
            if self.events > EVENTS_MAX {
                return Err(
                    self.broken(format!("there are too many events; the last is {event:?}"))
                );
            }
            self.process_event(event)?;
        }
        self.now = self.now.max(until);
        Ok(())
    }

    /// Adds an event to the trace. A message is added as its bytes: messages are most of the
    /// events, and formatting them would take a quarter of a run's time.
    fn trace_event(&mut self, at: Micros, event: &Event) {
        if let Event::Deliver { to, from, group, bytes } = event {
            let header = [at.0, *to as u64, *from as u64, group.0];
            header.iter().for_each(|number| self.extend_trace(&number.to_le_bytes()));
            return self.extend_trace(bytes);
        }
        self.extend_trace(format!("{at:?} {event:?}").as_bytes());
    }

    fn extend_trace(&mut self, bytes: &[u8]) {
        self.trace = synod_codec::extend_checksum(self.trace, bytes);
    }

    fn process_event(&mut self, event: Event) -> Checked {
        if let Some(resume) = self.resumes(&event) {
            self.postpone(event, resume);
            return Ok(());
        }
        match event {
            Event::Deliver { to, from, group, bytes } => self.deliver(to, from, group, bytes),
            Event::Timer(place) => self.timer(place),
            Event::Synced(place, incarnation) if self.runs(place, incarnation) => {
                self.synced(place)
            }
            Event::MakeSpace(place) => {
                self.stores[place].disk.set_capacity_bytes(None);
                Ok(())
            }
            Event::Operate => self.operate(),
            Event::FollowGroups(place, incarnation) if self.runs(place, incarnation) => {
                self.follow_groups(place)
            }
            Event::ManageGroups => self.manage_groups(),
            Event::Apply(place, incarnation, group) if self.runs(place, incarnation) => {
                self.apply_one(place, group)
            }
            Event::Maintain(place, incarnation) if self.runs(place, incarnation) => {
                self.maintain(place)
            }
            Event::LosePower(place, incarnation) if self.runs(place, incarnation) => {
                self.crash(place)
            }
            Event::Answered { place, incarnation, driver, answer }
                if self.runs(place, incarnation) =>
            {
                self.answered(place, driver, answer)
            }
            Event::LogRead(place, incarnation, group, read) if self.runs(place, incarnation) => {
                self.log_read(place, group, read)
            }
            Event::Sweep(place, incarnation) if self.runs(place, incarnation) => self.sweep(place),
            Event::Delayed(place, incarnation, effect) if self.runs(place, incarnation) => {
                self.carry_delayed(place, effect)
            }
            Event::Synced(..)
            | Event::Sweep(..)
            | Event::Delayed(..)
            | Event::LogRead(..)
            | Event::Apply(..)
            | Event::Maintain(..)
            | Event::FollowGroups(..)
            | Event::LosePower(..)
            | Event::Answered { .. } => Ok(()),
            Event::Restart(place) => self.restart(place),
            Event::Client(client) => self.client_acts(client),
            Event::Transactor(client) => self.transactor_begins(client),
            Event::ReuseId(commit) => self.reuse_id(commit),
            Event::BackUp => self.back_up(),
            Event::ChangeRights => self.change_rights(),
            Event::PlanStepFault(fault) => {
                self.fault_at_step = Some(fault);
                Ok(())
            }
            Event::SkipDay => {
                self.skip_day();
                Ok(())
            }
            Event::User(user) => self.user_acts(user),
            Event::Administrator => self.administrator_acts(),
            Event::TreeClient(client) => self.tree_client_acts(client),
            Event::Converse(client, number) => self.converse_again(client, number),
            Event::RenewSessions(place) => self.renew_sessions(place),
            Event::LockClient(lock_client, turn) => self.lock_client_acts(lock_client, turn),
            Event::LockClientRenews(lock_client, lease) => {
                self.lock_client_renews(lock_client, lease)
            }
            Event::Streams(event) => self.stream_event(event),
            Event::Watcher(watcher) => self.watcher_looks(watcher),
            Event::Fault => self.fault(),
            Event::Heal => {
                self.network.heal();
                Ok(())
            }
        }
    }

    /// Returns when the store that processes the event resumes, if it is paused.
    fn resumes(&self, event: &Event) -> Option<Micros> {
        let until = self.stores[event.processed_by()?].paused_until;
        (until > self.now).then_some(until)
    }

    /// Postpones an event until its store resumes.
    fn postpone(&mut self, event: Event, resume: Micros) {
        if let Event::Timer(place) = event
            && self.stores[place].timer_at == Some(self.now)
        {
            self.stores[place].timer_at = Some(resume);
        }
        self.schedule.add(resume, event);
    }

    /// Ends the pause of a store and the stall of its disk.
    fn wake(&mut self, place: StoreIndex) {
        let store = &mut self.stores[place];
        let paused_until = std::mem::take(&mut store.paused_until);
        if paused_until > self.now {
            store.timer_at =
                store.timer_at.map(|at| if at == paused_until { self.now } else { at });
            let of_it = |event: &Event| event.processed_by() == Some(place);
            self.schedule.bring_forward(paused_until, self.now, of_it);
        }
        let stalled_until = std::mem::take(&mut store.disk_state.stalled_until);
        if stalled_until > self.now {
            let sync = |event: &Event| matches!(event, Event::Synced(at, _) if *at == place);
            self.schedule.bring_forward(stalled_until, self.now, sync);
        }
    }

    fn runs(&self, place: StoreIndex, incarnation: u64) -> bool {
        let store = &self.stores[place];
        store.process.is_some() && store.incarnation == incarnation
    }

    /// Returns whether a store is running.
    #[must_use]
    pub fn is_up(&self, place: StoreIndex) -> bool {
        self.stores[place].process.is_some()
    }

    fn member(&mut self, place: StoreIndex, group: GroupId) -> Option<&mut Member> {
        self.stores[place].process.as_mut()?.members.get_mut(&group)
    }

    /// Returns the groups that a store hosts at the moment.
    fn hosted(&self, place: StoreIndex) -> Vec<GroupId> {
        let process = self.stores[place].process.as_ref();
        process.iter().flat_map(|process| process.members.keys().copied()).collect()
    }

    /// Passes an input to a group, and carries out its effects.
    fn input(&mut self, place: StoreIndex, group: GroupId, input: Input) -> Checked {
        let now = self.stores[place].now(self.now);
        if let Some(member) = self.member(place, group) {
            member.handle(now, input);
        }
        self.pump(place, group)
    }

    /// Records that something became durable or was applied. Continues only if the group waits for
    /// that.
    fn progressed(&mut self, place: StoreIndex, group: GroupId, input: Input) -> Checked {
        let Some(member) = self.member(place, group) else { return Ok(()) };
        member.progressed(input);
        if member.awaits_progress() { self.pump(place, group) } else { Ok(()) }
    }

    fn deliver(
        &mut self,
        to: StoreIndex,
        from: StoreIndex,
        group: GroupId,
        bytes: Bytes,
    ) -> Checked {
        if !self.is_up(to) {
            return Ok(());
        }
        self.counters.messages += 1;
        self.copies.received(to, &bytes);
        let message = decode_message(bytes).map_err(|error| self.broken(error.to_string()))?;
        let from = self.stores[from].id;
        self.input(to, group, Input::Receive { from, message })?;
        self.reconsider_deferral(to, group)
    }

    /// A node defers only while nobody reads. Here clients also read and watch meanwhile, which covers more.
    fn reconsider_deferral(&mut self, place: StoreIndex, group: GroupId) -> Checked {
        if !self.scenario.defers || !self.is_up(place) || !self.random.one_in(32) {
            return Ok(());
        }
        let is_allowed = !self.random.one_in(4);
        self.input(place, group, Input::Defer(is_allowed))
    }

    fn timer(&mut self, place: StoreIndex) -> Checked {
        if self.stores[place].timer_at != Some(self.now) {
            return Ok(());
        }
        self.stores[place].timer_at = None;
        for group in self.hosted(place) {
            self.input(place, group, Input::Tick)?;
            let gave_way = self.check_stalled(place, group);
            self.unless_muted(gave_way)?;
        }
        self.tick_drivers(place)
    }

    /// Ignores a violation if the scenario says so.
    pub(crate) fn unless_muted(&self, checked: Checked) -> Checked {
        match checked {
            Err(violation) if self.scenario.muted.contains(&violation.property) => Ok(()),
            checked => checked,
        }
    }

    // Used between the phases of a run.

    /// Ends all faults: restores links, resumes paused stores, and starts those that are down.
    ///
    /// # Errors
    /// Returns the first property that is violated as a result.
    pub fn heal(&mut self) -> Checked {
        self.faults_active = false;
        self.fault_at_step = None;
        self.step_faults.down_until.clear();
        self.network.heal();
        self.network.faults = LinkFaults::QUIET;
        for place in 0..self.stores.len() {
            self.wake(place);
            self.mend_disk(place)?;
            if !self.is_up(place) {
                self.schedule.add(self.now, Event::Restart(place));
            }
        }
        self.lock_clients.iter_mut().for_each(|lock_client| lock_client.paused_until = Micros(0));
        self.leave_watchers_of_others();
        Ok(())
    }

    /// Returns the members of a group, including learners, according to the last committed
    /// membership.
    #[must_use]
    pub fn members(&self, group: GroupId) -> BTreeSet<StoreIndex> {
        let membership = self.reference_logs[&group].membership_tracker.in_force();
        membership.stores().map(index_of).collect()
    }

    /// Returns the stores whose logs are damaged, detected or not. They never return under the same
    /// identity.
    #[must_use]
    pub fn lost(&self) -> BTreeSet<StoreId> {
        let lost = |it: &&Store| it.is_lost || it.disk_state.is_damaged;
        self.stores.iter().filter(lost).map(|store| store.id).collect()
    }

    /// Returns the coverage marks that any replica has reached.
    #[must_use]
    pub fn coverage_marks(&self) -> CoverageMarks {
        let processes = self.stores.iter().filter_map(|store| store.process.as_ref());
        let members = processes.flat_map(|process| process.members.values());
        members.map(Member::coverage_marks).fold(self.reached, CoverageMarks::and)
    }

    /// Returns what each member of a group has applied; `None` for a store that is down.
    pub fn applied(&self, group: GroupId) -> impl Iterator<Item = Option<LogIndex>> {
        let applied = move |place: StoreIndex| {
            self.stores[place].process.as_ref().map(|it| it.applied(group))
        };
        self.members(group).into_iter().map(applied)
    }

    /// Ends all recordings, and returns them together with earlier ones.
    pub fn take_recordings(&mut self) -> Vec<Vec<u8>> {
        for store in &mut self.stores {
            for member in store.process.iter_mut().flat_map(|it| it.members.values_mut()) {
                self.recordings.extend(member.take_recording());
            }
        }
        std::mem::take(&mut self.recordings)
    }

    pub(crate) fn broken(&self, detail: String) -> Violation {
        Violation { property: Property::Integrity, at: self.now, detail }
    }
}

/// Returns the index of a store.
pub(crate) fn index_of(store: StoreId) -> StoreIndex {
    (store.0 - 1) as StoreIndex
}
