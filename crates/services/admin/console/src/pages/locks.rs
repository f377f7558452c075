//! Locks and elections, with their holders and waiters. They are found by their claims, which are keys of leases.

use super::key_space::{Snapshot, read, until_full};
use super::leases;
use crate::limits::{PAGE_BYTES_MAX, PAGE_ROWS_MAX, SCANNED_MAX};
use crate::problem::Problem;
use crate::query::Link;
use crate::view::{Cell, Page, Search, Section, Tone};
use crate::visitor::Visitor;
use crate::{shell, text};
use std::collections::BTreeSet;
use synod_mvcc::{ClaimQueue, KeyRange, LockName};

/// What a page may still read of queues.
struct Budget {
    claims: u64,
    bytes: usize,
}

impl Budget {
    const WHOLE: Self = Self { claims: SCANNED_MAX as u64, bytes: PAGE_BYTES_MAX };

    /// The queue of a lock; `None` if it is too long. A part of it would not tell who holds.
    fn queue(
        &mut self,
        snapshot: &Snapshot,
        lock: &LockName,
    ) -> Result<Option<ClaimQueue>, Problem> {
        let (keys, more) = snapshot.keys(&lock.range().into(), self.claims, self.bytes)?;
        self.claims -= keys.len() as u64;
        self.bytes =
            self.bytes.saturating_sub(keys.iter().map(|it| it.key.len() + it.value.len()).sum());
        let claims =
            keys.iter().filter_map(|it| lock.claim_of(&it.key, it.create_revision, it.lease));
        Ok((!more).then(|| ClaimQueue::of(claims)))
    }
}

fn shows(snapshot: &Snapshot, lock: &LockName) -> bool {
    snapshot.reader.shows(&KeyRange::from(lock.range()))
}

pub(crate) async fn list(visitor: Visitor) -> Result<Page, Problem> {
    read(visitor, |visitor, snapshot| {
        let mut locks = BTreeSet::new();
        let next = snapshot.scan_leases(visitor.query.number("from")?, |lease, keys| {
            let claimed = keys.iter().filter_map(|key| LockName::of_claim(key, lease.lease));
            locks.extend(claimed.filter(|lock| shows(snapshot, lock)));
            Ok(until_full(locks.len()))
        })?;
        let (mut budget, mut rows) = (Budget::WHOLE, Vec::new());
        for lock in &locks {
            let name = if lock.name().is_empty() {
                Cell::plain("(no name)")
            } else {
                Cell::data(lock.name())
            };
            let mut row = vec![name.link(Link::to("lock").with_key("name", lock.name()))];
            let queue = budget.queue(snapshot, lock)?;
            if let Some((queue, first)) =
                queue.as_ref().and_then(|it| Some((it, it.claims.first()?)))
            {
                let holders = queue.holders().count() as u64;
                row.extend([
                    Cell::plain(first.mode.to_string()),
                    Cell::count(holders),
                    Cell::count(queue.claims.len() as u64 - holders),
                    leases::cell(first.lease),
                ]);
            }
            row.resize(5, Cell::plain("not read"));
            rows.push(row);
        }
        let section = Section::new("locks", "")
            .search(Search::new("lock", "The lock or election with the name", "name", b""))
            .table(
                &["Lock", "Mode", "Holders", "Waiters", "Lease of the first holder"],
                rows,
                "No lock is held here.",
            )
            .next("Next page", leases::next_page("locks", next))
            .command_if(snapshot.shows_all(), visitor.command(&["lock", "--list"], Vec::new()));
        Ok(Page::new("locks", "Locks").with(section))
    })
    .await
}

pub(crate) async fn one(visitor: Visitor) -> Result<Page, Problem> {
    read(visitor, |visitor, snapshot| {
        let lock = LockName::new(&visitor.query.key("name", snapshot)?);
        if !shows(snapshot, &lock) {
            return Err(visitor.refuse("Lock", text::shortened(lock.name())));
        }
        let section = Section::new("lock", "")
            .fact("Lock", Cell::whole(lock.name()))
            .command(visitor.command(&["lock", "--list"], shell::key(lock.name())));
        let page = Page::new("locks", "Lock");
        let Some(queue) = { Budget::WHOLE }.queue(snapshot, &lock)? else {
            return Ok(page.with(
                section.warning("It has too many claims for a page. The command prints them."),
            ));
        };
        let holders = queue.holders().count();
        let mut rows = Vec::new();
        for (at, claim) in queue.claims.iter().take(PAGE_ROWS_MAX).enumerate() {
            let state = match at < holders {
                true if !snapshot.reader.session_lives(claim.lease)? => {
                    Cell::plain("lingers").tone(Tone::Warning)
                }
                true => Cell::plain("holds").tone(Tone::Good),
                false => Cell::plain("waits"),
            };
            let value = snapshot.get(&claim.key, snapshot.reader.revision())?.map(|it| it.value);
            rows.push(vec![
                Cell::count(at as u64 + 1),
                state,
                Cell::plain(claim.mode.to_string()),
                Cell::number(claim.generation.0),
                leases::cell(claim.lease),
                Cell::data(value.unwrap_or_default()),
            ]);
        }
        let section = section
            .note_if(
                queue.claims.len() > PAGE_ROWS_MAX,
                "These are the oldest claims; the command prints all.",
            )
            .fact("Holders", Cell::count(holders as u64))
            .fact("Waiters", Cell::count((queue.claims.len() - holders) as u64))
            .table(
                &["Place", "State", "Mode", "Generation", "Lease", "Value"],
                rows,
                "The lock is free.",
            );
        Ok(page.with(section))
    })
    .await
}
