//! Deletes the ids of commits once their period has ended.
//!
//! The value of an id has its period, so an id costs one key and nothing else, and keeps its period through restores. The leader of
//! the default key space reads all ids in a pass, and then pauses in proportion to those that stay.

use crate::limits::{
    ID_LIFETIME_DEFAULT, ID_PAGE_KEYS_MAX, ID_PASS_PAUSE_MAX, ID_PASS_PAUSE_MIN,
    ID_PASS_PAUSE_PER_ID,
};
use bytes::Bytes;
use std::convert::Infallible;
use std::ops::Range;
use std::time::Duration;
use synod_access::{Access, Failure};
use synod_clock::ConfirmedTime;
use synod_consensus::GroupId;
use synod_mvcc::{
    Command, Compare, CompareOperator, CompareTarget, Delete, KeyRange, KeyValue, ReadError,
    Reader, Revision, Txn, TxnOperation,
};
use synod_service::{Leader, while_leading};
use synod_transaction::{ID_PREFIX, IdPeriod};
use tokio::task::spawn_blocking;
use tracing::debug;

/// How long an id is kept unless its commit says otherwise; `None` for ever.
#[derive(Clone, Copy, PartialEq, Eq, Debug)]
pub struct IdLifetime(pub Option<Duration>);

impl Default for IdLifetime {
    fn default() -> Self {
        Self(Some(ID_LIFETIME_DEFAULT))
    }
}

/// Runs until it is dropped. It works while this node leads the default key space.
pub async fn expire_ids(node: Access) {
    let node = node.in_group(GroupId::DEFAULT);
    while_leading(&node, run_passes).await;
}

async fn run_passes(leader: Leader) -> Infallible {
    let clock = &leader.access().environment().clock;
    loop {
        clock.confirmation().await;
        let kept = pass(&leader).await.unwrap_or_else(|failure| {
            debug!("cannot delete the expired ids of commits now: {failure}");
            0
        });
        let pause = ID_PASS_PAUSE_PER_ID.saturating_mul(kept);
        clock.sleep(pause.clamp(ID_PASS_PAUSE_MIN, ID_PASS_PAUSE_MAX)).await;
    }
}

/// Returns how many ids stay.
async fn pass(leader: &Leader) -> Result<u32, Failure> {
    let access = leader.access();
    let fatal = |error: &dyn std::fmt::Display| Failure::Fatal(error.to_string());
    let mut rest = Some(all_ids());
    let mut kept = 0u32;
    while let Some(keys) = rest
        && let Some(time) = access.environment().clock.confirmed()
    {
        let state = access.reader_now()?;
        let page = spawn_blocking(move || Page::read(&state, keys, time)).await;
        let page = page.map_err(|error| fatal(&error))?.map_err(|error| fatal(&error))?;
        if !page.expired.is_empty() {
            // If a client has changed one of them, the next pass finds the others again.
            access.propose(&delete_unchanged(page.expired)).await?;
        }
        kept = kept.saturating_add(page.kept);
        rest = page.rest;
    }
    Ok(kept)
}

fn all_ids() -> Range<Bytes> {
    let stem = ID_PREFIX.strip_suffix('/').expect("the prefix is a directory");
    // `0` is the byte after `/`.
    Bytes::from_static(ID_PREFIX.as_bytes())..format!("{stem}0").into()
}

/// The first ids of a range.
#[derive(Default)]
struct Page {
    /// Each with the revision that wrote it.
    expired: Vec<(Bytes, Revision)>,
    kept: u32,
    rest: Option<Range<Bytes>>,
}

impl Page {
    fn read(state: &Reader, keys: Range<Bytes>, time: ConfirmedTime) -> Result<Self, ReadError> {
        let mut page = Self::default();
        let end = keys.end.clone();
        state.walk(keys, state.revision(), false, &mut |id| {
            if page.expired.len() + page.kept as usize >= ID_PAGE_KEYS_MAX {
                page.rest = Some(id.key.clone()..end.clone());
                return false;
            }
            if has_expired(id, time) {
                page.expired.push((id.key.clone(), id.mod_revision));
            } else {
                page.kept += 1;
            }
            true
        })?;
        Ok(page)
    }
}

fn has_expired(id: &KeyValue, time: ConfirmedTime) -> bool {
    IdPeriod::of(&id.value)
        .is_some_and(|period| time.now_for_ms(period.since_ms) >= period.until_ms)
}

fn delete_unchanged(ids: Vec<(Bytes, Revision)>) -> Command {
    let mut txn = Txn::default();
    for (key, written) in ids {
        assert!(key.starts_with(ID_PREFIX.as_bytes()), "expiry deletes only the ids of commits");
        let range = KeyRange::single(key);
        let (operator, target) = (CompareOperator::Equal, CompareTarget::Mod(written));
        txn.compares.push(Compare { range: range.clone(), operator, target });
        txn.success.push(TxnOperation::Delete(Delete { range, want_previous: false }));
    }
    Command::Txn(txn)
}
