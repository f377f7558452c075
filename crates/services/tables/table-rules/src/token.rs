//! The records that make a transaction with a client's token commit only once.

use crate::layout::{self, TOKEN};
use crate::limits::{TOKEN_AGE_MS_MAX, TOKEN_LIFETIME_MS};
use crate::{Error, ItemWrite, Result, version_of};
use bytes::Bytes;
use synod_clock::ConfirmedTime;
use synod_items::codec::Field;
use synod_items::fields;

/// A request's token. It is stored with the transaction's writes, so a stored one proves the commit. It is in the group of the first
/// item, and moves with that.
#[derive(Clone, Debug)]
pub(crate) struct Token {
    /// The id of the first item's table.
    pub(crate) table: u64,
    /// The hash of the first item's partition key.
    pub(crate) hash: u64,
    /// A hash of all writes. It tells a retry from another transaction with the same token.
    contents: Bytes,
    /// When the call began, by the cluster time.
    time_ms: u64,
}

fields!(Token: table, hash, contents, time_ms);

impl Token {
    /// The key and the record for the token `name` of a transaction whose first item is stored under `first_key`.
    pub(crate) fn new(
        name: &str,
        writes: &[ItemWrite],
        first_key: &[u8],
        time_ms: u64,
    ) -> (Bytes, Self) {
        let hashes: Bytes =
            writes.iter().flat_map(|write| version_of(Some(&write.encode()))).collect();
        let token = Self {
            table: layout::table_of(first_key),
            hash: layout::hash_of(first_key),
            contents: version_of(Some(&hashes)),
            time_ms,
        };
        let key = [&[TOKEN], name.as_bytes()].concat().into();
        (key, token)
    }

    /// Whether its lifetime is over. Time that the clocks have skipped does not count.
    pub(crate) fn has_expired(&self, time: ConfirmedTime) -> bool {
        time.now_for_ms(self.time_ms) >= self.end_ms()
    }

    fn end_ms(&self) -> u64 {
        self.time_ms + TOKEN_LIFETIME_MS
    }

    /// Whether its call began so long ago that a retry may have committed, and the record of that may be gone again.
    pub(crate) fn is_too_old(&self, now_ms: u64) -> bool {
        now_ms > self.time_ms + TOKEN_AGE_MS_MAX
    }

    /// Whether `stored`, the record under this token's key, shows that the transaction has committed before. Fails if it is the record
    /// of another transaction. Without a [time](crate::Cluster::token_time), every record counts.
    pub(crate) fn has_committed(
        &self,
        stored: Option<Self>,
        time: Option<ConfirmedTime>,
    ) -> Result<bool> {
        let counts = |earlier: &Self| {
            self.time_ms < earlier.end_ms() || !time.is_some_and(|time| earlier.has_expired(time))
        };
        match stored.filter(counts) {
            None => Ok(false),
            Some(earlier) if earlier.contents == self.contents => Ok(true),
            Some(_) => Err(Error::TokenReused),
        }
    }
}
