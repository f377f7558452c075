//! Simulated stores that follow the records of group 0.

#![allow(clippy::unwrap_used, reason = "in a test an error is a failure")]
#![allow(clippy::disallowed_macros, reason = "the seed that caught a fault is worth reading")]

mod slots;
mod stores;

use synod_consensus::{Ballot, Entry, EntryKind, Origin};
use synod_mvcc::{Command, KeySpace, Reply};

/// Applies a command to group 0. Returns whether its condition held.
fn apply(meta: &mut KeySpace, command: &Command) -> bool {
    let entry = Entry {
        index: meta.applied().next(),
        ballot: Ballot::ZERO,
        origin: Origin::default(),
        kind: EntryKind::Command,
        payload: command.encode(),
    };
    let applied = meta.apply(&entry).unwrap().unwrap();
    matches!(applied.result, Ok(Reply::Txn(reply)) if reply.succeeded)
}
