//! Last phase of runs with lock clients: waits until all clients are granted their locks, and
//! checks the guarantees of locks.

use super::{CONVERGENCE_TIME_MAX, Checked};
use crate::check::ReplayedLog;
use crate::grants::{LockEvidence, check};
use crate::sim::{LOCK_CLIENTS_FROM, Sim};
use crate::time::MILLISECOND;
use crate::violation::{Property, Violation};
use synod_consensus::GroupId;

/// Runs until every waiting client has been granted its lock. Clients claim no further locks.
/// Meanwhile the sessions of dead clients expire and linger, which starts anew with every leader,
/// of which there may be many if disks are slow.
pub(super) fn wait_for_all_grants(sim: &mut Sim) -> Checked {
    sim.lock_clients_active = false;
    let limit = sim.now.plus(CONVERGENCE_TIME_MAX);
    while !sim.lock_clients_are_done() {
        if sim.now >= limit {
            let detail = format!("clients still wait for locks: {}", sim.lock_clients_steps());
            let waits = Violation { property: Property::HandOver, at: sim.now, detail };
            sim.unless_muted(Err(waits))?;
            return Ok(());
        }
        let until = sim.now.plus(100 * MILLISECOND);
        sim.run_until(until)?;
        sim.replace_lost()?;
    }
    Ok(())
}

/// Checks the guarantees of locks.
pub(super) fn hold(sim: &mut Sim, replayed_log: &ReplayedLog) -> Checked {
    let operations = sim.history.of(GroupId::DEFAULT).filter(|it| it.client >= LOCK_CLIENTS_FROM);
    let evidence = LockEvidence {
        executed: &replayed_log.executed,
        operations: operations.collect(),
        lock_history: &sim.lock_history,
        drift_per_million: sim.scenario.drift_assumed_per_million,
    };
    let findings = check(&evidence);
    sim.counters.late_writes = findings.late_writes;
    sim.counters.late_refused = findings.late_refused;
    sim.counters.lost_updates = findings.lost_updates;
    findings.broken.into_iter().try_for_each(|violation| sim.unless_muted(Err(violation)))
}
