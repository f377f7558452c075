//! Evaluates the compares of a transaction, all of them before any write.

use super::ReadError;
use crate::transactions::{Access, IntentSource};
use crate::{
    Compare, CompareOperator, CompareTarget, Fatal, KeyRange, KeyValue, RangeEnd, Revision, Txn,
    TxnOperation,
};
use bytes::Bytes;
use std::cmp::Ordering;

/// The state before a transaction, as its compares read it.
pub(crate) trait CompareSource: IntentSource {
    /// The value of one key, if it exists.
    fn one(&mut self, key: &Bytes) -> Result<Option<KeyValue>, Fatal>;
    /// Shows the keys of a range, in order, for as long as the function returns `true`.
    fn each(&mut self, range: &KeyRange, goes_on: &mut GoesOn<'_>) -> Result<(), Fatal>;
    /// See [`CompareTarget::LastChange`].
    fn last_change(&mut self, range: &KeyRange) -> Result<Revision, Fatal>;
}

/// Looks at a key, and returns whether it wants the next one.
pub(crate) type GoesOn<'a> = dyn FnMut(&KeyValue) -> bool + 'a;

/// The branches that a transaction takes, decided once, before its first operation.
#[derive(Clone, PartialEq, Eq, Debug)]
pub(crate) struct TakenBranch {
    pub(crate) succeeded: bool,
    /// The branches of the nested transactions in the branch that is taken, in order.
    pub(crate) nested: Vec<TakenBranch>,
}

impl TakenBranch {
    /// The branch of `txn` that is taken.
    pub(crate) fn branch<'a>(&self, txn: &'a Txn) -> &'a [TxnOperation] {
        if self.succeeded { &txn.success } else { &txn.failure }
    }
}

/// Evaluates the compares of `txn`, and of every transaction in the branches that are taken.
/// Refused if a compared key has an intent, whether or not another compare fails.
pub(crate) fn choose_branches(
    txn: &Txn,
    source: &mut dyn CompareSource,
) -> Result<TakenBranch, ReadError> {
    for compare in &txn.compares {
        source.check_intents(&compare.range, Access::Read)?;
    }
    let mut taken = TakenBranch { succeeded: all_hold(&txn.compares, source)?, nested: Vec::new() };
    for operation in taken.branch(txn) {
        if let TxnOperation::Txn(txn) = operation {
            taken.nested.push(choose_branches(txn, source)?);
        }
    }
    Ok(taken)
}

fn all_hold(compares: &[Compare], source: &mut dyn CompareSource) -> Result<bool, Fatal> {
    for compare in compares {
        if !holds(compare, source)? {
            return Ok(false);
        }
    }
    Ok(true)
}

/// Whether a compare holds for every key of its range. The first one for which it does not decides.
pub(crate) fn holds(compare: &Compare, source: &mut dyn CompareSource) -> Result<bool, Fatal> {
    if let CompareTarget::LastChange(_) = compare.target {
        let mod_revision = source.last_change(&compare.range)?;
        return Ok(holds_for(compare, &KeyValue { mod_revision, ..KeyValue::default() }));
    }
    if let CompareTarget::Count(given) = compare.target {
        let mut count = 0;
        each(source, &compare.range, &mut |_| {
            count += 1;
            count <= given
        })?;
        return Ok(satisfies(compare.operator, count.cmp(&given)));
    }
    let mut all_hold = None;
    let mut check = |kv: &KeyValue| {
        let holds = holds_for(compare, kv);
        all_hold = Some(holds);
        holds
    };
    each(source, &compare.range, &mut check)?;
    Ok(all_hold.unwrap_or_else(|| {
        // There is no value to compare; all other fields are zero.
        let on_value = matches!(compare.target, CompareTarget::Value(_));
        !on_value && holds_for(compare, &KeyValue::default())
    }))
}

fn each(
    source: &mut dyn CompareSource,
    range: &KeyRange,
    goes_on: &mut GoesOn<'_>,
) -> Result<(), Fatal> {
    match range.end {
        RangeEnd::Single => _ = source.one(&range.start)?.as_ref().map(goes_on),
        _ => source.each(range, goes_on)?,
    }
    Ok(())
}

fn holds_for(compare: &Compare, kv: &KeyValue) -> bool {
    let order = match &compare.target {
        CompareTarget::Version(version) => kv.version.cmp(version),
        CompareTarget::Create(revision) => kv.create_revision.cmp(revision),
        CompareTarget::Mod(revision) | CompareTarget::LastChange(revision) => {
            kv.mod_revision.cmp(revision)
        }
        CompareTarget::Value(value) => kv.value.cmp(value),
        CompareTarget::Lease(lease) => kv.lease.cmp(lease),
        CompareTarget::KeyBytes(bytes) => (kv.key.len() as u64).cmp(bytes),
        CompareTarget::Count(_) => unreachable!("a count is not a field of one key"),
    };
    satisfies(compare.operator, order)
}

fn satisfies(operator: CompareOperator, order: Ordering) -> bool {
    match operator {
        CompareOperator::Equal => order == Ordering::Equal,
        CompareOperator::NotEqual => order != Ordering::Equal,
        CompareOperator::Greater => order == Ordering::Greater,
        CompareOperator::Less => order == Ordering::Less,
    }
}
