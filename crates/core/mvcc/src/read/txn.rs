//! Read-only transactions, evaluated on a state without a log entry.

use super::{
    CompareSource, GoesOn, ReadError, Reader, TakenBranch, check_revision_in_txn, choose_branches,
    newest_at,
};
use crate::layout::State;
use crate::transactions::{Access, IntentSource, check_txn_intents};
use crate::{
    Fatal, KeyRange, KeyUse, KeyValue, Refusal, Txn, TxnOperation, TxnOperationReply, TxnReply,
};
use bytes::Bytes;

impl Reader {
    /// Evaluates a read-only transaction. Refused if a key that it compares, or reads at the newest
    /// revision, has an intent.
    ///
    /// # Panics
    /// If the transaction can write: see [`Txn::is_read_only`].
    pub fn read_only_txn(&self, txn: &Txn) -> Result<TxnReply, ReadError> {
        self.evaluate(txn, &mut ReaderSource { reader: self, stale: false })
    }

    /// Evaluates a read-only transaction as [`Reader::read_only_txn`] does, but ignores intents:
    /// see [`Reader::range_stale`].
    ///
    /// # Panics
    /// If the transaction can write.
    pub fn read_only_txn_stale(&self, txn: &Txn) -> Result<TxnReply, ReadError> {
        self.evaluate(txn, &mut ReaderSource { reader: self, stale: true })
    }

    fn evaluate(&self, txn: &Txn, source: &mut ReaderSource<'_>) -> Result<TxnReply, ReadError> {
        assert!(txn.is_read_only(), "a reader cannot write; propose the transaction instead");
        txn.each_use(&mut |used| match used {
            KeyUse::Read(range) => self.check_shown(range),
            _ => Ok(()),
        })?;
        let taken = choose_branches(txn, source)?;
        check_txn_intents(txn, &taken, source)?;
        check_ranges(txn, &taken, self.state())?;
        Ok(self.read_branch(txn, &taken)?)
    }

    fn read_branch(&self, txn: &Txn, taken: &TakenBranch) -> Result<TxnReply, Fatal> {
        let mut nested = taken.nested.iter();
        let mut replies = Vec::new();
        for operation in taken.branch(txn) {
            replies.push(match operation {
                TxnOperation::Range(range) => TxnOperationReply::Range(self.selection(range)?),
                TxnOperation::Txn(txn) => {
                    let taken = nested.next().expect("every nested transaction has its branch");
                    TxnOperationReply::Txn(self.read_branch(txn, taken)?)
                }
                TxnOperation::Put(_) | TxnOperation::Delete(_) | TxnOperation::Move(_) => {
                    unreachable!("a read-only transaction has no writes")
                }
            });
        }
        Ok(TxnReply { succeeded: taken.succeeded, replies })
    }
}

/// Refuses a transaction that reads at a revision at which `state`, the state before it, cannot be
/// read.
pub(crate) fn check_ranges(txn: &Txn, taken: &TakenBranch, state: &State) -> Result<(), Refusal> {
    let mut nested = taken.nested.iter();
    for operation in taken.branch(txn) {
        match operation {
            TxnOperation::Range(range) => check_revision_in_txn(state, range.revision)?,
            TxnOperation::Txn(txn) => {
                let taken = nested.next().expect("every nested transaction has its branch");
                check_ranges(txn, taken, state)?;
            }
            TxnOperation::Put(_) | TxnOperation::Delete(_) | TxnOperation::Move(_) => {}
        }
    }
    Ok(())
}

struct ReaderSource<'a> {
    reader: &'a Reader,
    /// Ignores intents.
    stale: bool,
}

impl IntentSource for ReaderSource<'_> {
    fn check_intents(&mut self, range: &KeyRange, _: Access) -> Result<(), ReadError> {
        if self.stale { Ok(()) } else { self.reader.check_intents(range) }
    }
}

impl CompareSource for ReaderSource<'_> {
    fn one(&mut self, key: &Bytes) -> Result<Option<KeyValue>, Fatal> {
        newest_at(self.reader.view(), self.reader.layout(), key, self.reader.revision())
    }

    fn each(&mut self, range: &KeyRange, goes_on: &mut GoesOn<'_>) -> Result<(), Fatal> {
        self.reader.newest().each(range, self.reader.revision(), goes_on)
    }

    fn last_change(&mut self, range: &KeyRange) -> Result<crate::Revision, Fatal> {
        super::last_change(self.reader.view(), self.reader.layout(), self.reader.state(), range)
    }
}
