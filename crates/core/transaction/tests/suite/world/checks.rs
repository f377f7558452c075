//! Checks at the end of a run.

use super::Groups;
use synod_consensus::GroupId;
use synod_transaction::Outcome;

/// A request that writes `value` in these groups must be in all that are left once, or in none, and as the clients of its
/// copies were told. Returns whether it is in them.
pub(crate) fn is_atomic(
    groups: &Groups,
    (participants, value): (&[GroupId], &str),
    told: &[Option<Outcome>],
) -> Result<bool, String> {
    let left = participants.iter().filter(|group| !groups.deleted.contains(group));
    let written: Vec<usize> = left.map(|group| groups.writes_of(*group, value).len()).collect();
    let is_written = written.contains(&1);
    let agrees = |told: &Outcome| match told {
        Outcome::Committed { .. } => is_written,
        Outcome::Failed { .. } => !is_written,
        Outcome::IdTaken => false,
        Outcome::Aborted(..) | Outcome::Unknown => true,
    };
    let may_have_written = |told: &Option<Outcome>| !matches!(told, Some(Outcome::Aborted(..)));
    let is_first = |told: &&Outcome| matches!(told, Outcome::Committed { is_repeated: false, .. });
    let holds = written.iter().all(|times| *times == usize::from(is_written))
        && told.iter().flatten().all(agrees)
        && told.iter().flatten().filter(is_first).count() <= 1
        && (!is_written || told.is_empty() || told.iter().any(may_have_written));
    if holds {
        return Ok(is_written);
    }
    Err(format!("{value} was written {written:?} times, and its clients were told {told:?}"))
}

/// No group has an intent, a record or a pause.
pub(crate) fn nothing_is_left(groups: &Groups) -> Result<(), String> {
    for group in groups.living() {
        let reader = groups.reader(group);
        let (intents, ledger) = (reader.intents(), reader.ledger().unwrap());
        if intents > 0 || ledger.decisions > 0 || !ledger.pauses.is_empty() {
            return Err(format!("group {group} is left with {intents} intents and {ledger:?}"));
        }
    }
    Ok(())
}
