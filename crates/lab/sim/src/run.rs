//! The phases of a run: safety under faults, liveness without faults, and durability over a power
//! loss.

mod groups;
mod locking;
mod repair;
mod streams;
mod transactions;

use crate::check::{ReplayedLog, check};
use crate::core::StartCore;
use crate::history::{ClientRequest, Response};
use crate::network::StoreIndex;
use crate::scenario::{Scenario, SetupFault};
use crate::sim::{Counters, Sim};
use crate::time::{MILLISECOND, Micros, SECOND};
use crate::violation::{Property, Violation};
use bytes::Bytes;
use std::collections::BTreeMap;
use std::panic::{AssertUnwindSafe, catch_unwind};
use synod_consensus::{CoverageMarks, GroupId};
use synod_mvcc::{Command, Put};

/// Time within which the cluster must converge when all faults have ended, in microseconds.
const CONVERGENCE_TIME_MAX: u64 = 30 * SECOND;
/// How many of the slowest syncs fit into an election timeout while leaders must stay.
const SYNCS_IN_AN_ELECTION: u128 = 10;
/// How long clients continue after the faults, in microseconds.
const CALM: u64 = SECOND;
/// Minimum number of committed entries of a valid run.
const COMMITTED_MIN: u64 = 30;
/// Minimum number of committed transactions over several groups, in valid runs that have them.
const TRANSACTIONS_MIN: u64 = 5;

/// The result of a run.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Report {
    /// Seed of the run.
    pub seed: u64,
    /// The violated property, if there is one.
    pub violation: Option<Violation>,
    /// Number of entries that the default group committed.
    pub committed: u64,
    /// Number of requests.
    pub operations: u64,
    /// Number of requests that received a result.
    pub answered: u64,
    /// Number of simulated events.
    pub events: u64,
    /// Simulated time.
    pub simulated: Micros,
    /// Checksum of everything that happened.
    pub trace: u32,
    /// Whether clients committed transactions over several groups.
    pub transactional: bool,
    /// Event counters.
    pub counters: Counters,
    /// Coverage marks that any replica has reached.
    pub coverage_marks: CoverageMarks,
    /// Number of stores that bootstrapped the cluster.
    pub stores: usize,
    /// Number of operations of each store's disk.
    pub disk_operations: Vec<u64>,
}

impl Report {
    /// Returns whether the run did enough work to be meaningful.
    #[must_use]
    pub fn is_valid(&self) -> bool {
        let transacted = !self.transactional || self.counters.transactions >= TRANSACTIONS_MIN;
        self.violation.is_some() || (self.committed >= COMMITTED_MIN && transacted)
    }
}

/// Runs a scenario. A panic of the code under test is a violation, too.
#[must_use]
pub fn run(scenario: Scenario) -> Report {
    let seed = scenario.seed;
    let mut sim = Sim::new(scenario);
    let ended = catch_unwind(AssertUnwindSafe(|| phases(&mut sim)));
    let violation = match ended {
        Ok(Ok(())) => None,
        Ok(Err(violation)) => Some(violation),
        Err(panic) => Some(sim.broken(message_of(&*panic))),
    };
    report(seed, &sim, violation)
}

pub(crate) fn message_of(panic: &(dyn std::any::Any + Send)) -> String {
    let text = panic.downcast_ref::<String>().cloned();
    let text = text.or_else(|| panic.downcast_ref::<&str>().map(|text| (*text).to_owned()));
    format!("panic: {}", text.unwrap_or_else(|| "without a message".to_owned()))
}

fn report(seed: u64, sim: &Sim, violation: Option<Violation>) -> Report {
    let operations = sim.history.operations();
    let answered = operations.iter().filter(|operation| {
        matches!(
            operation.response,
            Response::Applied { .. } | Response::Read { .. } | Response::Renewed(_)
        )
    });
    Report {
        seed,
        violation,
        committed: sim.reference_logs[&GroupId::DEFAULT].last().0,
        operations: operations.len() as u64,
        answered: answered.count() as u64,
        events: sim.events,
        simulated: sim.now,
        trace: sim.trace,
        transactional: sim.scenario.has_transactions(),
        counters: sim.counters,
        coverage_marks: sim.coverage_marks(),
        stores: sim.scenario.stores,
        disk_operations: sim.stores.iter().map(|store| store.disk.operations()).collect(),
    }
}

type Checked = Result<(), Violation>;

fn phases(sim: &mut Sim) -> Checked {
    sim.run_until(Micros(sim.scenario.fault_phase))?;
    finish(sim)
}

/// Ends all faults, runs the remaining phases, and checks everything that has happened.
///
/// # Errors
/// Returns the first violated property.
pub fn finish(sim: &mut Sim) -> Checked {
    if sim.scenario.setup_fault == SetupFault::CutOff {
        sim.scenario.cut_off_first_store(&mut sim.network);
    } else {
        sim.heal()?;
        sim.operator_repairs()?;
    }
    sim.begin_calm();
    let calm = sim.now.plus(CALM);
    sim.run_until(calm)?;
    sim.clients_active = false;
    locking::wait_for_all_grants(sim)?;
    streams::wait_until_consumed(sim)?;
    converge(sim, "after the faults")?;
    every_store_serves(sim)?;
    converge(sim, "after every store has served")?;
    let groups = key_groups(sim);
    groups.into_iter().try_for_each(|group| leases_run_out(sim, group))?;
    if sim.scenario.has_transactions() {
        transactions::settle_ids(sim)?;
        transactions::wait_until_nothing_is_left(sim)?;
    }
    lose_power(sim)?;
    conclude(sim)
}

/// Runs the cluster until all stores are up to date and every request has its response.
fn converge(sim: &mut Sim, when: &str) -> Checked {
    let limit = sim.now.plus(CONVERGENCE_TIME_MAX);
    while sim.now < limit {
        let until = sim.now.plus(100 * MILLISECOND);
        sim.run_until(until)?;
        // Damage is detected when it is read, which may be as late as now.
        sim.replace_lost()?;
        if has_converged(sim) {
            return Ok(());
        }
    }
    let applied: Vec<_> = sim.applied(GroupId::DEFAULT).collect();
    let last = sim.reference_logs[&GroupId::DEFAULT].last();
    let open = sim.history.operations().iter().filter(|it| it.ended.is_none()).count();
    let detail = format!(
        "not converged {when}: committed {last}, applied {applied:?}, {open} requests open, {}, {}",
        roles(sim),
        groups::unsettled(sim).unwrap_or_default()
    );
    Err(Violation { property: Property::Liveness, at: sim.now, detail })
}

fn roles(sim: &Sim) -> String {
    let role = |store: &crate::store::Store| {
        let process = store.process.as_ref()?;
        let status = process.members[&GroupId::DEFAULT].group().status();
        Some(format!("{:?} {:?}", status.soft_state.role, status.soft_state.ballot))
    };
    format!("{:?}", sim.stores.iter().map(role).collect::<Vec<_>>())
}

fn has_converged(sim: &Sim) -> bool {
    let agreed = sim.scenario.groups().all(|group| {
        let last = sim.reference_logs[&group].last();
        let membership = sim.reference_logs[&group].membership_tracker.in_force();
        let rests = !membership.is_joint() && membership.promoting.is_empty();
        rests && sim.applied(group).all(|applied| applied == Some(last))
    });
    agreed
        && groups::unsettled(sim).is_none()
        && !sim.is_transacting()
        && sim.history.operations().iter().all(|operation| operation.ended.is_some())
}

/// Checks that every store carries out a write. If a leader changes meanwhile, the outcome may be
/// unknown; then another write is made.
fn every_store_serves(sim: &mut Sim) -> Checked {
    for (place, group) in every_place_and_group(sim) {
        let limit = sim.now.plus(CONVERGENCE_TIME_MAX);
        while !serves(sim, place, group, limit)? {
            if sim.now >= limit {
                let detail = format!("store {} does not serve requests, {}", place + 1, roles(sim));
                return Err(Violation { property: Property::Liveness, at: sim.now, detail });
            }
        }
    }
    Ok(())
}

fn every_place_and_group(sim: &Sim) -> Vec<(StoreIndex, GroupId)> {
    let members = |group| sim.members(group).into_iter().map(move |place| (place, group));
    key_groups(sim).into_iter().flat_map(members).collect()
}

/// Returns the groups with keys that clients can use now.
fn key_groups(sim: &Sim) -> Vec<GroupId> {
    sim.key_spaces().into_iter().chain(groups::running(sim)).collect()
}

fn serves(
    sim: &mut Sim,
    place: StoreIndex,
    group: GroupId,
    limit: Micros,
) -> Result<bool, Violation> {
    if !sim.is_up(place) {
        let until = sim.now.plus(10 * MILLISECOND);
        return sim.run_until(until).map(|()| false);
    }
    let index = sim.history.operations().len();
    let (key, value) = (Bytes::from_static(b"k0"), Bytes::from_static(b"served"));
    let command = Command::Put(Put { key, value, ..Put::default() });
    sim.send_request(0, place, group, ClientRequest::Command { command, origin: None })?;
    while sim.history.operations()[index].ended.is_none() && sim.now < limit {
        let until = sim.now.plus(10 * MILLISECOND);
        sim.run_until(until)?;
    }
    Ok(matches!(sim.history.operations()[index].response, Response::Applied { .. }))
}

/// Checks that every lease expires, now that clients no longer renew them.
fn leases_run_out(sim: &mut Sim, group: GroupId) -> Checked {
    // If a sync takes as long as an election, leaders change again and again, and each gives leases their full time.
    let sync_max = sim.scenario.election_timeout.as_micros() / SYNCS_IN_AN_ELECTION;
    sim.scenario.sync_max = sim.scenario.sync_max.min(u64::try_from(sync_max).unwrap_or(u64::MAX));
    let limit = sim.now.plus(CONVERGENCE_TIME_MAX);
    loop {
        let until = sim.now.plus(500 * MILLISECOND);
        sim.run_until(until)?;
        let place = sim.members(group).into_iter().find(|it| sim.is_up(*it)).unwrap_or(0);
        let Some(process) = &sim.stores[place].process else { continue };
        let reader = process.members[&group].keyspace.reader();
        let leases = reader.leases().map_err(|fatal| sim.broken(fatal.to_string()))?;
        if leases.is_empty() {
            return converge(sim, "after all leases expired");
        }
        if sim.now >= limit {
            let detail = format!("{leases:?} do not expire, {}", roles(sim));
            let stay = Violation { property: Property::Liveness, at: sim.now, detail };
            return sim.unless_muted(Err(stay));
        }
    }
}

/// Cuts the power of all stores at once, and checks that every one still has all committed entries
/// afterwards.
fn lose_power(sim: &mut Sim) -> Checked {
    for place in 0..sim.stores.len() {
        sim.crash(place)?;
        if sim.scenario.setup_fault == SetupFault::WipeDisks {
            sim.wipe(place);
        }
    }
    // A converged cluster holds everything that was ever committed.
    converge(sim, "after all stores lost power")
        .map_err(|violation| Violation { property: Property::Durability, ..violation })?;
    every_store_serves(sim)?;
    converge(sim, "at the end")
}

fn conclude(sim: &mut Sim) -> Checked {
    sim.check_streams()?;
    let mut replayed_logs = BTreeMap::new();
    for group in sim.scenario.key_groups() {
        let drift = sim.scenario.drift_assumed_per_million;
        let replayed_log = check(&sim.history, group, &sim.reference_logs[&group], drift)?;
        let same = same_state(sim, group, &replayed_log);
        sim.unless_muted(same)?;
        replayed_logs.insert(group, replayed_log);
    }
    groups::hold(sim)?;
    // The keys that locks guard have the prefix of consumer groups.
    if !sim.scenario.has_streams() {
        locking::hold(sim, &replayed_logs[&GroupId::DEFAULT])?;
    }
    if sim.scenario.has_transactions() {
        transactions::hold(sim, &replayed_logs)?;
    }
    sim.check_operator()?;
    watchers_complete(sim, &replayed_logs[&GroupId::DEFAULT])?;
    recordings_replay(sim)
}

/// Checks that all stores have the same state, at the revisions of the reference model.
fn same_state(sim: &Sim, group: GroupId, replayed_log: &ReplayedLog) -> Checked {
    let mut first = None;
    for place in sim.members(group) {
        let store = &sim.stores[place];
        let Some(process) = &store.process else { continue };
        let reader = process.members[&group].keyspace.reader();
        let hash = reader.hash_everything().map_err(|fatal| sim.broken(fatal.to_string()))?;
        let state = (reader.revision(), reader.compact_revision(), hash);
        let expected = *first.get_or_insert(state);
        let model = (replayed_log.model.revision(), replayed_log.model.compact_revision());
        if state != expected || (state.0, state.1) != model {
            let detail = format!(
                "{:?} has {state:?}, expected {expected:?}, reference model {model:?}",
                store.id
            );
            return Err(Violation { property: Property::ReplicaEquality, at: sim.now, detail });
        }
    }
    Ok(())
}

fn watchers_complete(sim: &mut Sim, replayed_log: &ReplayedLog) -> Checked {
    // Long enough for every watcher to reconnect, and once more after a compaction.
    let until = sim.now.plus(2 * SECOND);
    sim.run_until(until)?;
    sim.watchers.iter().try_for_each(|watcher| watcher.check(&replayed_log.events, sim.now))
}

fn recordings_replay(sim: &mut Sim) -> Checked {
    let (at, core) = (sim.now, sim.scenario.core);
    let mut recordings = sim.take_recordings();
    if sim.scenario.setup_fault == SetupFault::CutRecordings {
        recordings.iter_mut().for_each(|recording| recording.truncate(recording.len() - 1));
    }
    let differs = recordings.into_iter().position(|it| !replays(it, core));
    match differs {
        None => Ok(()),
        Some(which) => {
            let detail = format!("recording {which} does not replay exactly");
            Err(Violation { property: Property::Replay, at, detail })
        }
    }
}

/// Returns whether a recording replays to its end with the same fingerprints.
fn replays(recording: Vec<u8>, core: StartCore) -> bool {
    let replayed = synod_group::recording::replay_with(recording.into(), core);
    replayed.is_ok_and(|replayed| replayed.cut_short.is_none() && replayed.compared > 0)
}
