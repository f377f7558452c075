//! Checks linearizability: every response must be one that a single copy of the key space could
//! have given.
//!
//! The committed log is replayed on the reference model, which gives the result of every command
//! and the state at every log position. A history is linearizable if every response equals the
//! model's at the position that the response names, and if positions respect real time: what ended
//! before a request began precedes it. The log itself is then the order that linearizability
//! requires (Herlihy and Wing, 1990), so no search is needed.

use crate::history::{ClientRequest, History, Operation, Response};
use crate::reference_log::{Chosen, ReferenceLog};
use crate::time::Micros;
use crate::violation::{Property, Violation};
use bytes::Bytes;
use std::collections::BTreeMap;
use synod_consensus::{EntryKind, GroupId, LogIndex, Origin};
use synod_group::Outcome;
use synod_mvcc::reference_model::ReferenceModel;
use synod_mvcc::{
    Applied, Command, Event, Fate, KeyRange, LeaseId, Range, Refusal, Reply, Revision,
    TransactionId,
};
use synod_transaction::{Found, Query, Response as TaskResponse, Snapshot};

/// A group's log, replayed on the reference model.
#[derive(Debug)]
pub(crate) struct ReplayedLog {
    /// The reference model after the last entry.
    pub model: ReferenceModel,
    /// Every event, in order.
    pub events: Vec<Event>,
    /// Every command, in order.
    pub executed: Vec<ExecutedCommand>,
}

/// A committed command, and its result on the reference model.
#[derive(Debug)]
pub(crate) struct ExecutedCommand {
    /// Its log position.
    pub index: LogIndex,
    /// When the first store handed it out to be applied.
    pub at: Micros,
    /// The origin of the proposal.
    pub origin: Origin,
    /// The command.
    pub command: Command,
    /// Its result.
    pub applied: Applied,
    /// The events that it produced.
    pub events: Vec<Event>,
}

type Checked = Result<(), Violation>;

fn violation(property: Property, operation: &Operation, detail: String) -> Violation {
    let detail = format!(
        "{detail}; request {:?}, response {:?}",
        operation.client_request, operation.response
    );
    Violation { property, at: operation.ended.unwrap_or(operation.invoked), detail }
}

/// Checks the responses of a group against its reference log. Clocks may be wrong by
/// `drift_per_million`.
///
/// # Errors
/// Returns the first wrong response.
pub(crate) fn check(
    history: &History,
    group: GroupId,
    reference_log: &ReferenceLog,
    drift_per_million: i64,
) -> Result<ReplayedLog, Violation> {
    let mut reads: BTreeMap<LogIndex, Vec<&Operation>> = BTreeMap::new();
    let mut commands: BTreeMap<LogIndex, &Operation> = BTreeMap::new();
    for operation in history.of(group) {
        check_fate(operation, reference_log)?;
        check_time(operation)?;
        match &operation.response {
            Response::Read { index, .. } | Response::Queried { index, .. } => {
                reads.entry(*index).or_default().push(operation);
            }
            Response::Applied { index, .. } => _ = commands.insert(*index, operation),
            _ => {}
        }
    }
    let mut model = ReferenceModel::new();
    let mut executed = Vec::new();
    let mut leases = Leases::new(history, group, drift_per_million);
    check_reads(&model, reads.remove(&LogIndex::ZERO))?;
    for (place, chosen) in reference_log.chosen().iter().enumerate() {
        let index = LogIndex(place as u64 + 1);
        if let Some(done) = carry_out(&mut model, index, chosen) {
            if let Some(operation) = commands.get(&index) {
                check_applied(operation, chosen, &done.applied)?;
            }
            leases.applied(&done.command, &done.applied, chosen.at)?;
            executed.push(done);
        }
        check_reads(&model, reads.remove(&index))?;
    }
    history.of(group).try_for_each(|operation| leases.check_renewal(operation))?;
    let events = model.history().to_vec();
    Ok(ReplayedLog { model, events, executed })
}

fn carry_out(
    model: &mut ReferenceModel,
    index: LogIndex,
    chosen: &Chosen,
) -> Option<ExecutedCommand> {
    if chosen.kind != EntryKind::Command {
        return None;
    }
    let decoded = Command::decode_checked(chosen.payload.clone());
    let (command, check) = decoded.expect("it was encoded by a client");
    let known = model.history().len();
    let applied = model.apply_checked(&command, check.version);
    let events = model.history()[known..].to_vec();
    let (at, origin) = (chosen.at, chosen.origin);
    Some(ExecutedCommand { index, at, origin, command, applied, events })
}

/// Checks that a refused command was never committed.
fn check_fate(operation: &Operation, reference_log: &ReferenceLog) -> Checked {
    let ClientRequest::Command { origin: Some(origin), .. } = &operation.client_request else {
        return Ok(());
    };
    if matches!(operation.response, Response::Ended(Outcome::Refused(_)))
        && reference_log.holds(*origin)
    {
        let detail = "it was refused, but is committed".to_owned();
        return Err(violation(Property::ProposalFate, operation, detail));
    }
    Ok(())
}

/// Checks that a response is at least as new as every response received before the request. A
/// command must follow all of them.
fn check_time(operation: &Operation) -> Checked {
    let in_time = match &operation.response {
        Response::Applied { index, .. } => *index > operation.not_before,
        response => response.index().is_none_or(|index| index >= operation.not_before),
    };
    if in_time {
        return Ok(());
    }
    let detail = format!(
        "the response is older than {}, which was known before the request",
        operation.not_before
    );
    Err(violation(Property::Linearizability, operation, detail))
}

fn check_applied(operation: &Operation, chosen: &Chosen, expected: &Applied) -> Checked {
    let ClientRequest::Command { origin, .. } = &operation.client_request else { return Ok(()) };
    if *origin != Some(chosen.origin) {
        let detail = format!("the response is the result of {:?}", chosen.origin);
        return Err(violation(Property::Linearizability, operation, detail));
    }
    match &operation.response {
        Response::Applied { applied, .. } if applied != expected => {
            let detail = format!("the reference model returns {expected:?}");
            Err(violation(Property::Linearizability, operation, detail))
        }
        _ => Ok(()),
    }
}

fn check_reads(model: &ReferenceModel, reads: Option<Vec<&Operation>>) -> Checked {
    for operation in reads.into_iter().flatten() {
        let response = expected(model, operation);
        if response.as_ref().is_some_and(|response| *response != operation.response) {
            let detail = format!("the reference model returns {response:?}");
            return Err(violation(Property::Linearizability, operation, detail));
        }
    }
    Ok(())
}

/// Returns the response that a read should have received: that of the reference model at the same
/// position.
fn expected(model: &ReferenceModel, operation: &Operation) -> Option<Response> {
    let index = operation.response.index()?;
    let revision = model.revision();
    match &operation.client_request {
        ClientRequest::Read(range) => {
            Some(Response::Read { index, revision, reply: model.range(range) })
        }
        ClientRequest::Query(query) => {
            Some(Response::Queried { index, response: TaskResponse::Found(found(model, query)) })
        }
        // `grants` checks the responses to lock clients.
        ClientRequest::Command { .. } | ClientRequest::Renew(_) | ClientRequest::Look { .. } => {
            None
        }
    }
}

fn found(model: &ReferenceModel, query: &Query) -> Found {
    let prepared = || model.all_prepared().into_iter().map(|record| record.attempt);
    match query {
        Query::Start => Found::Start(model.ledger().sequence),
        Query::Prepared(id) => Found::Prepared(prepared().find(|it| it.transaction == *id)),
        Query::AllPrepared => Found::AllPrepared(prepared().map(|it| it.transaction).collect()),
        Query::Fate(id, start) => {
            let is_committed = model.all_decisions().iter().any(|it| it.attempt.transaction == *id);
            let aborted = (*start < model.ledger().closed).then_some(Fate::Aborted);
            Found::Fate(if is_committed { Some(Fate::Committed) } else { aborted })
        }
        Query::Keys(keys) => Found::Keys(model_keys(model, keys)),
        Query::Page(_) => unreachable!("no simulated client scans"),
    }
}

fn model_keys(model: &ReferenceModel, wanted: &[Bytes]) -> Result<Snapshot, TransactionId> {
    let (mut keys, mut last_change) = (Vec::new(), Revision(0));
    for key in wanted {
        let found = match model.range(&Range::of(KeyRange::single(key.clone()))) {
            Ok(mut reply) => reply.keys.pop(),
            Err(Refusal::BlockedByIntent(owner)) => return Err(owner),
            Err(refusal) => {
                unreachable!("only intents block a read of the newest revision: {refusal:?}")
            }
        };
        let changed = model.history().iter().rfind(|event| event.key() == key).map(Event::revision);
        let compacted = found.is_none().then(|| model.compact_revision());
        last_change = changed.into_iter().chain(compacted).fold(last_change, Revision::max);
        keys.push(found);
    }
    let (revision, required_rights) = (model.revision(), model.required_rights());
    Ok(Snapshot { revision, last_change, required_rights, keys })
}

/// Checks responses about leases against the times at which leases began and ended.
struct Leases {
    /// Acknowledged grants and renewals of each lease: request time, response time, time to live in
    /// seconds.
    renewals: BTreeMap<LeaseId, Vec<(Micros, Micros, i64)>>,
    /// When each existing lease was granted.
    granted: BTreeMap<LeaseId, Micros>,
    /// Each time that a lease lived: from its grant until it ended or began to linger, if it did.
    lives: BTreeMap<LeaseId, Vec<(Micros, Option<Micros>)>>,
    drift_per_million: i64,
}

impl Leases {
    fn new(history: &History, group: GroupId, drift_per_million: i64) -> Self {
        let mut renewals: BTreeMap<LeaseId, Vec<_>> = BTreeMap::new();
        for operation in history.of(group) {
            let Some(ended) = operation.ended else { continue };
            let (lease, seconds) = match (&operation.client_request, &operation.response) {
                (ClientRequest::Renew(lease), Response::Renewed(Some(seconds))) => {
                    (*lease, *seconds)
                }
                (ClientRequest::Command { .. }, Response::Applied { applied, .. }) => {
                    match applied.result {
                        Ok(Reply::LeaseGrant { lease, ttl_seconds, .. }) => (lease, ttl_seconds),
                        _ => continue,
                    }
                }
                _ => continue,
            };
            renewals.entry(lease).or_default().push((operation.invoked, ended, seconds));
        }
        Self { renewals, granted: BTreeMap::new(), lives: BTreeMap::new(), drift_per_million }
    }

    fn applied(&mut self, command: &Command, applied: &Applied, at: Micros) -> Checked {
        match &applied.result {
            Ok(Reply::LeaseGrant { lease, .. }) => {
                self.granted.insert(*lease, at);
                self.lives.entry(*lease).or_default().push((at, None));
            }
            Ok(Reply::LeaseEnd(end)) => {
                for lease in end.lingering.iter().chain(&end.ended) {
                    if let Some((_, over)) = self.lives.get_mut(lease).and_then(|it| it.last_mut())
                    {
                        over.get_or_insert(at);
                    }
                }
                for lease in &end.lingering {
                    self.check_expiry(*lease, at)?;
                }
                for lease in &end.ended {
                    if matches!(command, Command::LeaseExpire { .. }) {
                        self.check_expiry(*lease, at)?;
                    }
                    self.granted.remove(lease);
                }
            }
            _ => {}
        }
        Ok(())
    }

    /// Checks that a lease which was renewed lived at some time during the request, and that one which was reported as gone did not
    /// live all the time.
    fn check_renewal(&self, operation: &Operation) -> Checked {
        let (ClientRequest::Renew(lease), Response::Renewed(known), Some(ended)) =
            (&operation.client_request, &operation.response, operation.ended)
        else {
            return Ok(());
        };
        let (invoked, lives) =
            (operation.invoked, self.lives.get(lease).map_or(&[][..], Vec::as_slice));
        let is_right = if known.is_some() {
            lives.iter().any(|(began, over)| *began <= ended && over.is_none_or(|it| it >= invoked))
        } else {
            !lives.iter().any(|(began, over)| *began < invoked && over.is_none_or(|it| it > ended))
        };
        if is_right {
            return Ok(());
        }
        let detail = format!("it was sent at {invoked:?}, and the lease lived {lives:?}");
        Err(violation(Property::SessionGrace, operation, detail))
    }

    /// Allows for twice the drift: both the lessor's clock and the one it is compared with may be
    /// wrong.
    fn check_expiry(&self, lease: LeaseId, at: Micros) -> Checked {
        let granted = self.granted.get(&lease).copied().unwrap_or_default();
        for (requested, received, seconds) in self.renewals.get(&lease).into_iter().flatten() {
            let full = *seconds * (1_000_000 - 2 * self.drift_per_million);
            let promised = requested.plus(u64::try_from(full).unwrap_or(0));
            if *received < at && *requested >= granted && at < promised {
                let detail = format!(
                    "{lease:?} was renewed at {requested:?} for {seconds} s, but ended at {at:?}"
                );
                return Err(Violation { property: Property::LeaseSafety, at, detail });
            }
        }
        Ok(())
    }
}
