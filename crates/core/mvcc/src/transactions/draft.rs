//! How an entry checks, writes and removes intents and records. An entry does not read a record that it has written.

use super::layout::Record;
use super::read::{Access, IntentSource, all_intents, first_intent_owner, intent_on, record_at};
use crate::keyspace::{Draft, Outcome};
use crate::{
    DecisionRecord, Fatal, Intent, KeyRange, KeySpaceFault, Ledger, PreparedRecord, ReadError,
    Refusal, TransactionId,
};
use bytes::Bytes;

impl Draft<'_> {
    /// Refuses to write a key that has an intent.
    pub(crate) fn check_key_intent(&mut self, key: &Bytes) -> Outcome<()> {
        if self.before().intents == 0 {
            return Ok(());
        }
        self.check_intents(&KeyRange::single(key.clone()), Access::Write)
    }

    /// All intents and guards, by key. Reads nothing while there are none.
    pub(crate) fn intents(&mut self) -> Result<Vec<(Bytes, Intent)>, Fatal> {
        if self.before().intents == 0 {
            return Ok(Vec::new());
        }
        let layout = self.layout();
        all_intents(self.view(), layout)
    }

    /// Puts an intent on a key that has none.
    pub(super) fn put_intent(&mut self, key: &Bytes, intent: &Intent) {
        let at = self.layout().intent(key);
        self.batch_mut().put(at, intent.encode());
        self.state_mut().intents += 1;
    }

    /// Removes a transaction's own intent and returns it, to be applied or dropped.
    pub(super) fn take_intent(
        &mut self,
        key: &Bytes,
        transaction: TransactionId,
    ) -> Result<Option<Intent>, Fatal> {
        let layout = self.layout();
        let found = intent_on(self.view(), layout, key)?;
        let forgets = self.has_fault(KeySpaceFault::ForgetIntentOnRestart);
        let Some(intent) = found.filter(|intent| intent.transaction == transaction) else {
            let corrupt = Fatal::corrupt("an intent of a prepared transaction is missing");
            return if forgets { Ok(None) } else { Err(corrupt) };
        };
        self.batch_mut().remove(layout.intent(key));
        let intents = &mut self.state_mut().intents;
        match intents.checked_sub(1) {
            Some(left) => *intents = left,
            None if forgets => {}
            None => {
                return Err(Fatal::corrupt("there are more intents than the state record counts"));
            }
        }
        Ok(Some(intent))
    }

    pub(super) fn prepared(&mut self, id: TransactionId) -> Result<Option<PreparedRecord>, Fatal> {
        let at = self.layout().prepared(id);
        record_at(self.view(), &at)
    }

    pub(super) fn put_prepared(&mut self, record: &PreparedRecord) {
        let at = self.layout().prepared(record.attempt.transaction);
        self.batch_mut().put(at, record.encode());
    }

    pub(super) fn remove_prepared(&mut self, id: TransactionId) {
        let at = self.layout().prepared(id);
        self.batch_mut().remove(at);
    }

    pub(super) fn decision(&mut self, id: TransactionId) -> Result<Option<DecisionRecord>, Fatal> {
        let at = self.layout().decision(id);
        record_at(self.view(), &at)
    }

    pub(super) fn put_decision(&mut self, record: &DecisionRecord) {
        let at = self.layout().decision(record.attempt.transaction);
        self.batch_mut().put(at, record.encode());
    }

    pub(super) fn remove_decision(&mut self, id: TransactionId) {
        let at = self.layout().decision(id);
        self.batch_mut().remove(at);
    }

    pub(super) fn ledger(&mut self) -> Result<Ledger, Fatal> {
        let at = self.layout().ledger();
        Ok(record_at(self.view(), &at)?.unwrap_or_default())
    }

    pub(super) fn put_ledger(&mut self, ledger: &Ledger) {
        let at = self.layout().ledger();
        self.batch_mut().put(at, ledger.encode());
    }
}

impl IntentSource for Draft<'_> {
    fn check_intents(&mut self, range: &KeyRange, access: Access) -> Result<(), ReadError> {
        let passes = access == Access::Read && self.has_fault(KeySpaceFault::ReadPastIntent);
        if self.before().intents == 0 || passes {
            return Ok(());
        }
        let layout = self.layout();
        match first_intent_owner(self.view(), layout, range, access)? {
            Some(owner) => Err(Refusal::BlockedByIntent(owner).into()),
            None => Ok(()),
        }
    }
}
