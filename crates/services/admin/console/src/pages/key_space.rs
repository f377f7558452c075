//! Reads the key space for a page: one state, as far as the visitor may read it.

use crate::limits::{
    CONFIRMATION_TIMEOUT, CONTENT_TIMEOUT, LEASE_KEYS_MAX, PAGE_ROWS_MAX, SCANNED_MAX,
};
use crate::problem::Problem;
use crate::view::{Page, Section};
use crate::visitor::Visitor;
use bytes::Bytes;
use std::ops::ControlFlow;
use std::sync::Arc;
use synod_mvcc::{KeyRange, KeyValue, LeaseId, LeaseInfo, Range, Reader, Revision};
use tokio::time::timeout;

/// The keys that begin with `prefix`.
pub(crate) fn with_prefix(prefix: &Bytes) -> KeyRange {
    KeyRange { start: prefix.clone(), ..KeyRange::below(prefix) }
}

pub(crate) struct Snapshot {
    pub(crate) reader: Reader,
}

/// Makes a page of this member's newest state, on a thread that serves no clients.
pub(crate) async fn read(
    visitor: Visitor,
    make: impl FnOnce(&Visitor, &Snapshot) -> Result<Page, Problem> + Send + 'static,
) -> Result<Page, Problem> {
    let confirmed = timeout(CONFIRMATION_TIMEOUT, visitor.access.linearize()).await;
    let ready = async {
        let turn = Arc::clone(&visitor.console.readers).acquire_owned().await;
        visitor.access.reader().await.map(|reader| (turn, reader))
    };
    let (turn, reader) =
        timeout(CONTENT_TIMEOUT, ready).await.map_err(|_| Problem::timeout())??;
    let made = tokio::task::spawn_blocking(move || {
        let _turn = turn;
        make(&visitor, &Snapshot { reader })
    });
    let mut page = made.await.map_err(|error| Problem::Unavailable(error.to_string()))??;
    if !matches!(confirmed, Ok(Ok(()))) {
        let note =
            "This member reaches no leader. This is its last known state, which may be outdated.";
        page.sections.insert(0, Section::new("outdated", "").warning(note));
    }
    Ok(page)
}

impl Snapshot {
    /// The first keys of a range that the visitor may read, and whether there may be more.
    pub(crate) fn keys(
        &self,
        range: &KeyRange,
        count_max: u64,
        bytes_max: usize,
    ) -> Result<(Vec<KeyValue>, bool), Problem> {
        let (mut keys, mut bytes) = (Vec::new(), 0);
        for part in self.reader.shown_within(range) {
            let limit = count_max - keys.len() as u64;
            if limit == 0 || bytes >= bytes_max {
                return Ok((keys, true));
            }
            // A read at a revision does not wait for open transactions.
            let range = Range { limit, revision: Some(self.reader.revision()), ..Range::of(part) };
            let page = self.reader.page(&range, bytes_max - bytes)?;
            bytes += page.keys.iter().map(|it| it.key.len() + it.value.len()).sum::<usize>();
            keys.extend(page.keys);
            if page.more {
                return Ok((keys, true));
            }
        }
        Ok((keys, false))
    }

    pub(crate) fn shows_all(&self) -> bool {
        self.reader.shows(&KeyRange::all())
    }

    pub(crate) fn shows(&self, key: &Bytes) -> bool {
        self.reader.shows(&KeyRange::single(key.clone()))
    }

    /// A key at a revision that is not compacted.
    pub(crate) fn get(&self, key: &Bytes, at: Revision) -> Result<Option<KeyValue>, Problem> {
        let range = Range { revision: Some(at), ..Range::of(KeyRange::single(key.clone())) };
        Ok(self.reader.range_stale(&range)?.keys.pop())
    }

    /// The first keys of a lease that the visitor may read, and how many keys were looked at.
    pub(crate) fn lease_keys(&self, lease: LeaseId) -> Result<(Vec<Bytes>, usize), Problem> {
        Ok(self.reader.first_lease_keys(lease, LEASE_KEYS_MAX)?)
    }

    /// Visits the leases from `first` on with their keys, until `visit` has enough or [`SCANNED_MAX`] is reached. Returns the lease
    /// with which the next page begins.
    pub(crate) fn scan_leases(
        &self,
        first: Option<i64>,
        mut visit: impl FnMut(&LeaseInfo, Vec<Bytes>) -> Result<ControlFlow<()>, Problem>,
    ) -> Result<Option<LeaseId>, Problem> {
        let (mut first, mut scanned) = (LeaseId(first.unwrap_or(i64::MIN)), 0);
        loop {
            let leases = self.reader.leases_from(first, PAGE_ROWS_MAX + 1)?;
            for (at, lease) in leases.iter().take(PAGE_ROWS_MAX).enumerate() {
                let (keys, looked_at) = self.lease_keys(lease.lease)?;
                scanned += 1 + looked_at;
                if visit(lease, keys)?.is_break() || scanned >= SCANNED_MAX {
                    return Ok(leases.get(at + 1).map(|next| next.lease));
                }
            }
            let Some(next) = leases.get(PAGE_ROWS_MAX) else { return Ok(None) };
            first = next.lease;
        }
    }
}

/// Ends a scan once a page has its rows.
pub(crate) fn until_full(rows: usize) -> ControlFlow<()> {
    if rows >= PAGE_ROWS_MAX { ControlFlow::Break(()) } else { ControlFlow::Continue(()) }
}
