//! Evaluates the writes of a transaction, and adds all of them to the drafts of their groups, or none.

use crate::draft::Draft;
use crate::limits::TRANSACTION_BYTES_MAX;
use crate::token::Token;
use crate::write::Write;
use crate::{Action, Error, Reason, Result, Written};
use bytes::Bytes;
use synod_clock::ConfirmedTime;
use synod_items::codec::Field;
use synod_items::{ensure, fields};

/// Writes that take effect together. Most have only one.
#[derive(Clone, Debug)]
pub struct Transaction {
    pub(crate) writes: Vec<Write>,
    /// The key and the record of the client's token.
    pub(crate) token: Option<(Bytes, Token)>,
    /// The version of the rights by which it was authorized.
    pub(crate) rights: u64,
}

fields!(Transaction: writes, token, rights);

impl Transaction {
    /// Adds all writes to the drafts, or none. `draft_of` says which draft the write at a position belongs to.
    ///
    /// The result is empty if the token shows that it has committed before. `now_ms` must be read after the drafts' states.
    pub(crate) fn apply(
        &self,
        drafts: &mut [Draft],
        draft_of: impl Fn(usize) -> usize,
        now_ms: u64,
        token_time: Option<ConfirmedTime>,
    ) -> Result<Vec<Written>> {
        if let Some((key, token)) = &self.token {
            if token.is_too_old(now_ms) {
                return Err(Error::Unknown);
            }
            for draft in &mut *drafts {
                draft.is_strict = true;
            }
            let record = drafts[draft_of(0)].record(key)?;
            if token.has_committed(record, token_time)? {
                return Ok(Vec::new());
            }
        }

        // No write is added before all are evaluated: other transactions may share the draft.
        let mut results = self.evaluate(drafts, &draft_of)?;
        assert_eq!(results.len(), self.writes.len(), "each write is added with its own result");
        for (position, (write, written)) in self.writes.iter().zip(&mut results).enumerate() {
            if write.change.action != Action::Check {
                let draft = &mut drafts[draft_of(position)];
                let table = &draft.writable(&write.key)?.table;
                draft.replace(table, &write.key, written.old.clone(), written.new.clone())?;
            }
            // A transaction of several writes returns items only if it is cancelled.
            let returns_items = write.change.returns_items && self.writes.len() == 1;
            if !returns_items {
                written.old = None;
                written.new = None;
            }
        }
        if let Some((key, token)) = &self.token {
            drafts[draft_of(0)].set(key.clone(), Some(token.encode()));
        }
        Ok(results)
    }

    /// What each write would do. It only reads. If a write cannot be made, the error has the reasons of all that cannot.
    fn evaluate(
        &self,
        drafts: &mut [Draft],
        draft_of: impl Fn(usize) -> usize,
    ) -> Result<Vec<Written>> {
        let mut results = Vec::new();
        let mut bytes = 0;
        for (position, write) in self.writes.iter().enumerate() {
            let result = write.evaluate(&mut drafts[draft_of(position)])?;
            bytes += match &result {
                Ok(written) => written.size,
                Err(Reason::ConditionFailed(Some(item))) => item.len(),
                Err(Reason::ConditionFailed(None) | Reason::Invalid(_)) => 0,
            };
            ensure!(bytes <= TRANSACTION_BYTES_MAX, "{}", Error::too_large());
            results.push(result);
        }
        if results.iter().any(Result::is_err) {
            let reasons = results.into_iter().map(Result::err).collect();
            return Err(Error::Cancelled(reasons));
        }
        Ok(results.into_iter().flatten().collect())
    }
}
