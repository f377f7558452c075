//! Last phase of runs with transactions over several groups.

use super::{CONVERGENCE_TIME_MAX, Checked, converge};
use crate::atomicity::{self, Evidence};
use crate::check::ReplayedLog;
use crate::serializability;
use crate::sim::Sim;
use crate::time::MILLISECOND;
use crate::violation::{Property, Violation};
use std::collections::BTreeMap;
use synod_consensus::GroupId;
use synod_mvcc::Fatal;
use synod_transaction::Outcome;

/// Checks that a client can learn the outcome of every id.
pub(super) fn settle_ids(sim: &mut Sim) -> Checked {
    let limit = sim.now.plus(CONVERGENCE_TIME_MAX);
    loop {
        let ids = sim.transaction_history.unsettled_ids();
        if ids.is_empty() {
            return Ok(());
        }
        if sim.now >= limit {
            let detail = format!("{ids:?} get no outcome");
            return Err(Violation { property: Property::Liveness, at: sim.now, detail });
        }
        let place = (0..sim.stores.len()).find(|place| sim.is_up(*place));
        for (place, id) in place.into_iter().cycle().zip(ids) {
            sim.ask_outcome(place, id)?;
        }
        converge(sim, "after the outcomes of ids were asked for")?;
    }
}

/// Checks that the sweepers remove everything that transactions have left, without any request.
pub(super) fn wait_until_nothing_is_left(sim: &mut Sim) -> Checked {
    let limit = sim.now.plus(CONVERGENCE_TIME_MAX);
    loop {
        converge(sim, "while records were removed")?;
        let left = left_behind(sim).map_err(|fatal| sim.broken(fatal.to_string()))?;
        let Some(detail) = left else { return Ok(()) };
        if sim.now >= limit {
            return Err(Violation { property: Property::IntentsEnd, at: sim.now, detail });
        }
        sim.wait(400 * MILLISECOND)?;
    }
}

/// Describes the first replica that has an intent, a decision, a vote or a pause.
fn left_behind(sim: &Sim) -> Result<Option<String>, Fatal> {
    for process in sim.stores.iter().filter_map(|store| store.process.as_ref()) {
        for group in sim.key_spaces() {
            let reader = process.members[&group].keyspace.reader();
            let (intents, ledger) = (reader.intents(), reader.ledger()?);
            if intents > 0 || ledger.decisions > 0 || !ledger.pauses.is_empty() {
                return Ok(Some(format!(
                    "{group:?} is left with {intents} intents and {ledger:?}"
                )));
            }
        }
    }
    Ok(None)
}

/// Checks the guarantees of transactions over several groups.
pub(super) fn hold(sim: &mut Sim, replayed_logs: &BTreeMap<GroupId, ReplayedLog>) -> Checked {
    let (history, transaction_history) = (&sim.history, &sim.transaction_history);
    let evidence = Evidence { replayed_logs, history, transaction_history };
    let committed = atomicity::check(evidence, sim.now)?;
    sim.counters.streams.orders = sim.check_orders(&committed)?;
    sim.counters.streams.changes = sim.check_feeds(&replayed_logs[&GroupId::DEFAULT].events)?;
    let is_repeated = |outcome| matches!(outcome, Outcome::Committed { is_repeated: true, .. });
    let outcomes = transaction_history.commits.iter().filter_map(|request| request.outcome());
    let counters = &mut sim.counters;
    counters.transactions = committed.iter().filter(|it| it.checked.len() > 1).count() as u64;
    counters.three_phase_commits = committed.iter().filter(|it| it.is_three_phase).count() as u64;
    counters.repeated_commits = outcomes.filter(|it| is_repeated(*it)).count() as u64;
    counters.snapshot_reads =
        transaction_history.reads.iter().filter(|it| it.response.is_some()).count() as u64;
    serializability::check(evidence, &committed, sim.now)
}
