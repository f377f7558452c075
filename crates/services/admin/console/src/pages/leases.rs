//! Leases and their keys.

use super::key_space::{read, until_full};
use crate::limits::{CONFIRMATION_TIMEOUT, LEASE_KEYS_MAX, PAGE_ROWS_MAX};
use crate::problem::Problem;
use crate::query::Link;
use crate::text;
use crate::view::{Cell, Page, Search, Section};
use crate::visitor::Visitor;
use bytes::Bytes;
use synod_mvcc::LeaseId;
use tokio::time::timeout;

/// A link to a lease; empty for a key without one.
pub(super) fn cell(lease: LeaseId) -> Cell {
    if lease == LeaseId::NONE {
        return Cell::default();
    }
    let id = format!("{:x}", lease.0);
    Cell::plain(&id).link(Link::to("lease").with("id", id))
}

/// The link to the page that begins with this lease.
pub(super) fn next_page(page: &'static str, next: Option<LeaseId>) -> Option<Link> {
    next.map(|next| Link::to(page).with("from", next.0.to_string()))
}

fn key_cell(key: &Bytes) -> Cell {
    Cell::data(key).link(Link::to("key").with_key("key", key))
}

pub(crate) async fn list(visitor: Visitor) -> Result<Page, Problem> {
    read(visitor, |visitor, snapshot| {
        let (mut rows, shows_all) = (Vec::new(), snapshot.shows_all());
        let next = snapshot.scan_leases(visitor.query.number("from")?, |lease, keys| {
            if !lease.lingering && (shows_all || !keys.is_empty()) {
                let more = if keys.len() == LEASE_KEYS_MAX { " or more" } else { "" };
                let count = keys.len() as u64;
                rows.push(vec![
                    cell(lease.lease),
                    Cell::duration(lease.ttl_seconds.unsigned_abs()),
                    Cell::plain(text::count(count) + more).ordered(count),
                    keys.first().map(key_cell).unwrap_or_default(),
                ]);
            }
            Ok(until_full(rows.len()))
        })?;
        let section = Section::new("leases", "")
            .search(Search::new("lease", "The lease with the id", "id", b""))
            .table(
                &["Lease", "Time to live", "Keys", "First key"],
                rows,
                "There are no leases here.",
            )
            .next("Next page", next_page("leases", next))
            .command_if(shows_all, visitor.command(&["lease", "list"], Vec::new()));
        Ok(Page::new("leases", "Leases").with(section))
    })
    .await
}

pub(crate) async fn one(visitor: Visitor) -> Result<Page, Problem> {
    let id = u64::from_str_radix(visitor.query.text("id").trim().trim_start_matches("0x"), 16);
    let wrong = |_| Problem::BadLink("The id of a lease has up to 16 hexadecimal digits.".into());
    let id = LeaseId(id.map_err(wrong)?.cast_signed());
    let left = timeout(CONFIRMATION_TIMEOUT, visitor.access.time_to_live(id)).await;
    let left = left.ok().and_then(Result::ok).flatten();
    read(visitor, move |visitor, snapshot| {
        let gone = || Problem::NotFound("There is no such lease. It may have expired.".into());
        let lease = snapshot.reader.lease(id)?.ok_or_else(gone)?;
        let (keys, looked_at) = snapshot.lease_keys(id)?;
        let id = format!("{:x}", id.0);
        let left = match left {
            _ if lease.lingering => Cell::plain("none: its keys stay for its lock-delay"),
            Some(time) => Cell::duration(time.left_seconds.max(0).unsigned_abs()),
            None => Cell::plain("not known without a leader"),
        };
        let rows = keys.iter().take(PAGE_ROWS_MAX).map(|key| vec![key_cell(key)]);
        let section = Section::new("lease", "")
            .note_if(
                keys.len() > PAGE_ROWS_MAX,
                "These are its first keys; the command prints all.",
            )
            .fact("Lease", Cell::plain(&id))
            .fact("Time to live", Cell::duration(lease.ttl_seconds.unsigned_abs()))
            .fact("Time left", left)
            .table(&["Key"], rows, "It has no keys that your user may read.")
            .command_if(
                keys.len() == looked_at,
                visitor.command(&["lease", "ttl", "--keys", &id], Vec::new()),
            );
        Ok(Page::new("leases", "Lease").with(section))
    })
    .await
}
