//! The rounds of a transaction in its participants.

use crate::task::{Io, in_each};
use crate::{Lost, Reason};
use synod_consensus::GroupId;
use synod_mvcc::{Attempt, Fate, Part, RightsCheck, TransactionCommand, TransactionId};

/// The result of a round of prepares.
#[derive(Debug, Default)]
pub(crate) struct Prepared {
    /// The groups that may hold intents.
    pub(crate) touched: Vec<GroupId>,
    /// The groups that have not prepared, as far as is known.
    pub(crate) failures: Vec<(GroupId, Reason)>,
}

/// Prepares in all participants at once. It is never retried: a second copy could arrive after the transaction has ended.
pub(crate) async fn prepare(
    io: &Io,
    attempt: &Attempt,
    part_of: impl Fn(GroupId) -> (Part, RightsCheck),
) -> Prepared {
    let propose = |group| {
        let (part, check) = part_of(group);
        io.propose(group, TransactionCommand::Prepare(attempt.clone(), part).into(), check)
    };
    let mut prepared = Prepared::default();
    for (group, applied) in in_each(&attempt.participants, propose).await {
        let result = applied.map(|applied| applied.result);
        if matches!(result, Ok(Ok(_)) | Err(Lost::Unknown)) {
            prepared.touched.push(group);
        }
        match result {
            Ok(Ok(_)) => {}
            Ok(Err(refusal)) => prepared.failures.push((group, Reason::Refused(refusal))),
            Err(lost) => prepared.failures.push((group, lost.into())),
        }
    }
    prepared
}

/// Applies a decision in groups. Those that do not answer are left to their resolvers.
pub(crate) async fn resolve_in(io: &Io, groups: &[GroupId], id: TransactionId, fate: Fate) {
    let resolve = |group| io.retry(move || io.step(group, TransactionCommand::Resolve(id, fate)));
    in_each(groups, resolve).await;
}
