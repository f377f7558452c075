//! Finds the intents that block a request.
//!
//! # Invariants
//! - While the key space counts no intents, no request looks for any.
//! - Intents are found in key order, so that every replica refuses with the same one.

use crate::layout::{Kind, Layout};
use crate::read::{TakenBranch, asked_revision};
use crate::{
    Fatal, Intent, IntentOwner, KEY_BYTES_MAX, KeyRange, RangeEnd, ReadError, Reader, Refusal,
    TransactionId, TransactionRecord, Txn, TxnOperation,
};
use bytes::Bytes;
use synod_storage::View;

/// What a request is about to do with keys.
#[derive(Clone, Copy, PartialEq, Eq, Debug)]
pub(crate) enum Access {
    /// Blocked by intents, but not by guards: a guarded key does not change.
    Read,
    /// Blocked by intents and guards.
    Write,
}

/// Where transactions look for intents.
pub(crate) trait IntentSource {
    /// Refuses with the first intent in the range that blocks the access.
    fn check_intents(&mut self, range: &KeyRange, access: Access) -> Result<(), ReadError>;
}

/// Refuses a transaction if an intent blocks an operation in the branches that are taken.
pub(crate) fn check_txn_intents(
    txn: &Txn,
    taken: &TakenBranch,
    source: &mut dyn IntentSource,
) -> Result<(), ReadError> {
    let mut nested = taken.nested.iter();
    for operation in taken.branch(txn) {
        match operation {
            TxnOperation::Range(range) => {
                if asked_revision(range.revision).is_none() {
                    source.check_intents(&range.range, Access::Read)?;
                }
            }
            TxnOperation::Put(put) => {
                source.check_intents(&KeyRange::single(put.key.clone()), Access::Write)?;
            }
            TxnOperation::Delete(delete) => source.check_intents(&delete.range, Access::Write)?,
            TxnOperation::Txn(txn) => {
                let taken = nested.next().expect("every nested transaction has its branch");
                check_txn_intents(txn, taken, source)?;
            }
        }
    }
    Ok(())
}

/// The owner of the first intent in the range that blocks the access.
pub(super) fn first_intent_owner(
    view: &dyn View,
    layout: &Layout,
    range: &KeyRange,
    access: Access,
) -> Result<Option<IntentOwner>, Fatal> {
    let in_the_way = |intent: &Intent| access == Access::Write || !intent.write.is_guard();
    if range.end == RangeEnd::Single {
        let intent = intent_on(view, layout, &range.start)?;
        return Ok(intent.filter(in_the_way).map(|intent| intent.owner()));
    }
    for found in view.scan(layout.intents_of(range)) {
        let intent = Intent::read(found?.1)?;
        if in_the_way(&intent) {
            return Ok(Some(intent.owner()));
        }
    }
    Ok(None)
}

/// The intent or guard on a key.
pub(super) fn intent_on(
    view: &dyn View,
    layout: &Layout,
    key: &[u8],
) -> Result<Option<Intent>, Fatal> {
    if key.len() > KEY_BYTES_MAX {
        return Ok(None);
    }
    view.get(&layout.intent(key))?.map(Intent::read).transpose()
}

/// All intents and guards, by key.
pub(super) fn all_intents(view: &dyn View, layout: &Layout) -> Result<Vec<(Bytes, Intent)>, Fatal> {
    let scan = view.scan(layout.all_of(Kind::Intent));
    scan.map(|found| {
        let (key, value) = found?;
        Ok((Layout::user_key_of_stem(&key)?, Intent::read(value)?))
    })
    .collect()
}

/// A transaction's record, if there is one.
pub(super) fn transaction_record(
    view: &dyn View,
    layout: &Layout,
    transaction: TransactionId,
) -> Result<Option<TransactionRecord>, Fatal> {
    view.get(&layout.transaction(transaction))?.map(TransactionRecord::read).transpose()
}

impl Reader {
    /// The number of intents and guards.
    #[must_use]
    pub fn intents(&self) -> u64 {
        self.state().intents
    }

    /// The intent or guard on a key.
    pub fn intent(&self, key: &[u8]) -> Result<Option<Intent>, Fatal> {
        intent_on(self.view(), self.layout(), key)
    }

    /// This group's record of a cross-group transaction. In the primary, it holds the decision once
    /// there is one.
    pub fn transaction(
        &self,
        transaction: TransactionId,
    ) -> Result<Option<TransactionRecord>, Fatal> {
        transaction_record(self.view(), self.layout(), transaction)
    }

    /// This group's records of all cross-group transactions, by id. Reads all of them.
    pub fn transactions(&self) -> Result<Vec<(TransactionId, TransactionRecord)>, Fatal> {
        let scan = self.view().scan(self.layout().all_of(Kind::Transaction));
        scan.map(|found| {
            let (key, value) = found?;
            Ok((Layout::split_transaction(&key)?, TransactionRecord::read(value)?))
        })
        .collect()
    }

    /// Refuses a linearizable read of a range that has an intent.
    pub(crate) fn check_intents(&self, range: &KeyRange) -> Result<(), ReadError> {
        if !self.looks_for_intents() {
            return Ok(());
        }
        match first_intent_owner(self.view(), self.layout(), range, Access::Read)? {
            Some(owner) => Err(Refusal::BlockedByIntent(owner).into()),
            None => Ok(()),
        }
    }
}
