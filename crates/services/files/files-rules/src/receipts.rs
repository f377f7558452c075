//! Short-lived records of renames, deletions, replaced outputs and changes of definitions.
//!
//! Hadoop's client retries a request at another node if the first one dies, and would then find its source gone. A receipt
//! tells that node who carried the request out.

use crate::entry::deletion;
use crate::limits::{DEFINITION_RECEIPT_MS, ENTRY_KEYS_MAX, OUTPUT_RECEIPT_MS, RECEIPT_MS};
use crate::{Entry, Error, Now, Path, State, keys, md5};
use bytes::Bytes;
use std::time::Duration;
use synod_mvcc::{Command, Txn};

/// The size of the gateway's id and the random number, with which the value of a receipt begins.
const HEAD_BYTES: usize = 16;

/// What an entry records of its request.
#[derive(Clone, Copy, PartialEq, Eq, Debug)]
pub struct Receipt {
    request: [u8; 16],
    gateway: u64,
    lifetime_ms: u64,
    /// Whether only a retry can be the same request. Otherwise a later one may be another client's, so the age of the receipt matters.
    has_id: bool,
}

impl Receipt {
    /// For a request that these texts identify, at the member with the id `gateway`.
    #[must_use]
    pub fn new(texts: &[&str], gateway: u64) -> Self {
        let request = md5(texts.join("\0").as_bytes());
        Self { request, gateway, lifetime_ms: RECEIPT_MS, has_id: false }
    }

    /// The same for a change of a definition, which is kept longer. The texts must have the id of its request.
    #[must_use]
    pub fn of_definition(texts: &[&str], gateway: u64) -> Self {
        Self { lifetime_ms: DEFINITION_RECEIPT_MS, has_id: true, ..Self::new(texts, gateway) }
    }

    /// For the replacement of an output by a job, at any member.
    pub(crate) fn of_output(output: &Path, job: &str) -> Self {
        Self {
            lifetime_ms: OUTPUT_RECEIPT_MS,
            has_id: true,
            ..Self::new(&[&output.to_string(), job], 0)
        }
    }

    /// A receipt that identifies only this entry, and matches no retry.
    pub(crate) fn unique(now: Now) -> Self {
        Self {
            request: u128::from(now.write_id).to_le_bytes(),
            gateway: 0,
            lifetime_ms: RECEIPT_MS,
            has_id: true,
        }
    }

    /// How long a retry finds it at least.
    #[must_use]
    pub const fn lifetime(self) -> Duration {
        Duration::from_millis(self.lifetime_ms)
    }

    /// The key and the value. No other decision has this value.
    pub(crate) fn record(self, now: Now) -> (Bytes, Bytes) {
        let value = [self.gateway.to_le_bytes(), now.write_id.to_le_bytes()].concat();
        (keys::receipt(end_of(now.time_ms, self.lifetime_ms), self.request), value.into())
    }

    /// A fenced entry that is recognized by this receipt.
    pub(crate) fn entry(self, state: &State, now: Now) -> Entry {
        self.entry_with(&[], state, now)
    }

    /// Like [`Receipt::entry`], with a note for those who find the receipt.
    pub(crate) fn entry_with(self, note: &[u8], state: &State, now: Now) -> Entry {
        let (key, head) = self.record(now);
        Entry::putting(state, key, [&head, note].concat().into()).fenced(now)
    }
}

/// When the receipts of this time may be deleted. It is rounded, so that few keys have to be tried.
fn end_of(time_ms: u64, lifetime_ms: u64) -> u64 {
    (time_ms / lifetime_ms + 2) * lifetime_ms
}

/// The key in which the entry of this decision records its refusal.
pub(crate) fn fence(now: Now) -> Bytes {
    keys::receipt(end_of(now.time_ms, RECEIPT_MS), u128::from(now.write_id).to_be_bytes())
}

impl State {
    /// The member that has lately carried out the same request.
    ///
    /// # Errors
    /// The state cannot be read.
    pub fn gateway_of(&self, receipt: Receipt, time_ms: u64) -> Result<Option<u64>, Error> {
        let value = self.value_of(receipt, time_ms)?;
        Ok(value.and_then(|value| value.first_chunk().copied()).map(u64::from_le_bytes))
    }

    /// The note of an entry that has lately carried out the same request.
    pub(crate) fn note_of(&self, receipt: Receipt, time_ms: u64) -> Result<Option<Bytes>, Error> {
        let value = self.value_of(receipt, time_ms)?;
        Ok(value.map(|value| value.slice(HEAD_BYTES.min(value.len())..)))
    }

    fn value_of(&self, receipt: Receipt, time_ms: u64) -> Result<Option<Bytes>, Error> {
        if receipt.has_id {
            return self.value_of_any_time(receipt);
        }
        let own_ms = end_of(time_ms, receipt.lifetime_ms);
        // Its clock may be ahead.
        for end_ms in [own_ms + receipt.lifetime_ms, own_ms, own_ms - receipt.lifetime_ms] {
            if let Some(found) = self.find(keys::receipt(end_ms, receipt.request))? {
                return Ok(Some(found.value));
            }
        }
        Ok(None)
    }

    /// Tries each time that has receipts, so no jump of the clocks hides one.
    fn value_of_any_time(&self, receipt: Receipt) -> Result<Option<Bytes>, Error> {
        let mut from_ms = 0;
        loop {
            let rest = keys::receipt(from_ms, [0; 16])..keys::receipt(u64::MAX, [0; 16]);
            let Some(first) = self.page(rest.into(), 1)?.keys.pop() else { return Ok(None) };
            let end_ms = keys::end_of_receipt(&first.key).next_multiple_of(receipt.lifetime_ms);
            if let Some(found) = self.find(keys::receipt(end_ms, receipt.request))? {
                return Ok(Some(found.value));
            }
            from_ms = end_ms + 1;
        }
    }

    /// The command that deletes the next receipts whose time has passed; `None` if there are none.
    ///
    /// # Errors
    /// The state cannot be read.
    pub fn collect_receipts(&self, time_ms: u64) -> Result<Option<Command>, Error> {
        let start = keys::receipt(0, [0; 16]);
        let due =
            self.page((start.clone()..keys::receipt(time_ms, [0; 16])).into(), ENTRY_KEYS_MAX)?;
        Ok(due.keys.last().map(|last| {
            let success = vec![deletion((start..keys::next(&last.key)).into())];
            Command::Txn(Txn { success, ..Txn::default() })
        }))
    }
}
