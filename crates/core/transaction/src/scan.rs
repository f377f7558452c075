//! Reads a range of keys in pages, at one revision of its group.
//!
//! # Invariants
//! The revision that a scan chooses has every write that was acknowledged before it began. A commit over several groups is
//! acknowledged before its intents are resolved, so the scan first ends the transactions that are prepared. It does not wait
//! for later ones, which a busy group always has.

use crate::resolver::end_all;
use crate::task::Io;
use crate::{
    Config, Found, IntentResolution, Lost, Query, Reason, Response, SCAN_PAGE_BYTES_MAX,
    SCAN_PAGE_KEYS_MAX, Task,
};
use synod_consensus::{GroupId, Instant};
use synod_mvcc::{Fatal, KeyRange, KeyValue, Range, ReadError, Reader, Refusal, Revision};

/// The keys that a scan has yet to read.
#[derive(Clone, PartialEq, Eq, Debug)]
pub struct Scan {
    /// The keys.
    pub range: KeyRange,
    /// The revision of an earlier page of this group; `None` chooses one.
    pub revision: Option<Revision>,
}

/// The first keys of a [`Scan`].
#[derive(Clone, PartialEq, Eq, Debug)]
pub struct Page {
    /// The revision at which they were read.
    pub revision: Revision,
    /// See [`crate::Snapshot::required_rights`].
    pub required_rights: u64,
    /// The keys, ascending.
    pub keys: Vec<KeyValue>,
    /// Whether more follow.
    pub more: bool,
}

impl Scan {
    /// What is left after a page; `None` at the end.
    #[must_use]
    pub fn after(self, page: &Page) -> Option<Self> {
        let last = page.keys.last().filter(|_| page.more)?;
        let range = KeyRange { start: [&last.key[..], &[0]].concat().into(), ..self.range };
        Some(Self { range, revision: Some(page.revision) })
    }

    pub(crate) fn answer(&self, reader: &Reader) -> Result<Response, Fatal> {
        let revision = self.revision.unwrap_or_else(|| reader.revision());
        let range = Range {
            revision: Some(revision),
            limit: SCAN_PAGE_KEYS_MAX,
            ..Range::of(self.range.clone())
        };
        let required_rights = reader.required_rights();
        Ok(Response::Found(Found::Page(match reader.page(&range, SCAN_PAGE_BYTES_MAX) {
            Ok(read) => Ok(Page { revision, required_rights, keys: read.keys, more: read.more }),
            Err(ReadError::Refused(Refusal::Compacted { at })) => Err(at),
            Err(ReadError::Refused(_)) => return Ok(Response::Lost(Lost::Refused)),
            Err(ReadError::Fatal(fatal)) => return Err(fatal),
        })))
    }
}

/// Reads the next page of a scan.
#[must_use]
pub fn scan(
    config: Config,
    seed: u64,
    now: Instant,
    group: GroupId,
    scan: Scan,
) -> Task<Result<Page, Reason>> {
    Task::start(config, seed, now, move |io, _| async move { next_page(&io, group, scan).await })
}

async fn next_page(io: &Io, group: GroupId, scan: Scan) -> Result<Page, Reason> {
    if scan.revision.is_none() && end_all(io, group).await == IntentResolution::GaveUp {
        return Err(Reason::Unreachable);
    }
    match io.retry(|| io.query(group, Query::Page(scan.clone()))).await? {
        Found::Page(page) => page.map_err(|at| Reason::Refused(Refusal::Compacted { at })),
        _ => Err(Reason::Unreachable),
    }
}
