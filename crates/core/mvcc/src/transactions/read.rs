//! Reads intents and records, and finds the intents that block a request.
//!
//! # Invariants
//! - While the key space counts no intents, no request looks for any.
//! - Intents are found in key order, so that every replica refuses with the same one.

use super::layout::Record;
use crate::layout::{Kind, Layout};
use crate::read::{TakenBranch, asked_revision};
use crate::{
    DecisionRecord, Fatal, Intent, KEY_BYTES_MAX, KeyRange, Ledger, PreparedRecord, RangeEnd,
    ReadError, Reader, Refusal, TransactionId, Txn, TxnOperation,
};
use bytes::Bytes;
use std::collections::BTreeSet;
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
            TxnOperation::Move(moved) => {
                for range in moved.ranges() {
                    source.check_intents(&range, Access::Write)?;
                }
            }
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
) -> Result<Option<TransactionId>, Fatal> {
    let in_the_way = |intent: &Intent| access == Access::Write || !intent.write.is_guard();
    if range.end == RangeEnd::Single {
        let intent = intent_on(view, layout, &range.start)?;
        return Ok(intent.filter(in_the_way).map(|intent| intent.transaction));
    }
    for found in view.scan(layout.intents_of(range)) {
        let intent = Intent::read(found?.1)?;
        if in_the_way(&intent) {
            return Ok(Some(intent.transaction));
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

/// The record with this key, if there is one.
pub(super) fn record_at<R: Record>(view: &dyn View, key: &Bytes) -> Result<Option<R>, Fatal> {
    view.get(key)?.map(R::decode).transpose()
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

    /// The transactions that will change keys of a range if they commit.
    pub fn intent_owners(&self, range: &KeyRange) -> Result<BTreeSet<TransactionId>, Fatal> {
        let mut owners = BTreeSet::new();
        if self.intents() > 0 {
            for found in self.view().scan(self.layout().intents_of(range)) {
                let intent = Intent::read(found?.1)?;
                owners.extend((!intent.write.is_guard()).then_some(intent.transaction));
            }
        }
        Ok(owners)
    }

    /// The state that all transactions of this group share.
    pub fn ledger(&self) -> Result<Ledger, Fatal> {
        Ok(record_at(self.view(), &self.layout().ledger())?.unwrap_or_default())
    }

    /// The record of a transaction that is prepared here.
    pub fn prepared(&self, transaction: TransactionId) -> Result<Option<PreparedRecord>, Fatal> {
        record_at(self.view(), &self.layout().prepared(transaction))
    }

    /// The records of all transactions that are prepared here, by id.
    pub fn all_prepared(&self) -> Result<Vec<PreparedRecord>, Fatal> {
        if self.intents() == 0 { Ok(Vec::new()) } else { self.all_records(Kind::Prepared) }
    }

    /// This group's decision or vote on a transaction.
    pub fn decision(&self, transaction: TransactionId) -> Result<Option<DecisionRecord>, Fatal> {
        record_at(self.view(), &self.layout().decision(transaction))
    }

    /// All decisions and votes of this group, by id.
    pub fn all_decisions(&self) -> Result<Vec<DecisionRecord>, Fatal> {
        if self.ledger()?.decisions == 0 {
            Ok(Vec::new())
        } else {
            self.all_records(Kind::Decision)
        }
    }

    fn all_records<R: Record>(&self, kind: Kind) -> Result<Vec<R>, Fatal> {
        self.view().scan(self.layout().all_of(kind)).map(|found| R::decode(found?.1)).collect()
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
