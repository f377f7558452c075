//! How an entry checks, writes and removes intents.

use super::read::{
    Access, IntentSource, all_intents, first_intent_owner, intent_on, transaction_record,
};
use crate::keyspace::{Draft, Outcome};
use crate::{
    Fatal, Intent, KeyRange, KeySpaceFault, ReadError, Refusal, TransactionId, TransactionRecord,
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

    pub(super) fn transaction(
        &mut self,
        transaction: TransactionId,
    ) -> Result<Option<TransactionRecord>, Fatal> {
        let layout = self.layout();
        transaction_record(self.view(), layout, transaction)
    }

    pub(super) fn put_transaction(
        &mut self,
        transaction: TransactionId,
        record: &TransactionRecord,
    ) {
        let at = self.layout().transaction(transaction);
        self.batch_mut().put(at, record.encode());
    }

    pub(super) fn remove_transaction(&mut self, transaction: TransactionId) {
        let at = self.layout().transaction(transaction);
        self.batch_mut().remove(at);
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
