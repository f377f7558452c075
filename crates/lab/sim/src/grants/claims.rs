//! Collects all claims from the log.

use crate::check::ExecutedCommand;
use crate::lock_client::LOCKS;
use crate::time::Micros;
use bytes::Bytes;
use std::collections::BTreeMap;
use synod_consensus::LogIndex;
use synod_mvcc::{Command, Event, LeaseId, Revision};

/// Which other claims may hold the lock at the same time.
#[derive(Clone, Copy, PartialEq, Eq, Debug)]
pub(super) enum Kind {
    Alone,
    Shared,
    OneOf(usize),
}

/// A claim, from the entry that created it to the one that deleted it.
#[derive(Clone, Debug)]
pub(super) struct Claim {
    pub key: Bytes,
    pub lock: Bytes,
    pub kind: Kind,
    pub lease: LeaseId,
    pub generation: Revision,
    pub born: LogIndex,
    pub end: Option<End>,
}

/// How a claim ended.
#[derive(Clone, Copy, Debug)]
pub(super) struct End {
    pub index: LogIndex,
    pub at: Micros,
    /// Whether its lease expired.
    pub expired: bool,
}

impl Claim {
    /// Returns whether the claim exists in the state after the entry at `index`.
    pub(super) fn is_there(&self, index: LogIndex) -> bool {
        self.born <= index && self.end.is_none_or(|end| end.index > index)
    }

    /// Returns whether both claims may hold the lock at the same time.
    pub(super) fn shares(&self, other: &Self) -> bool {
        self.kind != Kind::Alone && self.kind == other.kind
    }
}

/// Returns all claims of all locks, oldest first.
pub(super) fn claims(executed: &[ExecutedCommand]) -> Vec<Claim> {
    let mut claims: Vec<Claim> = Vec::new();
    let mut there: BTreeMap<Bytes, usize> = BTreeMap::new();
    for done in executed {
        let expired = matches!(done.command, Command::LeaseExpire { .. });
        for event in done.events.iter().filter(|event| is_claim(event.key())) {
            match event {
                Event::Put(kv) if kv.version == 1 => {
                    there.insert(kv.key.clone(), claims.len());
                    claims.push(claim(&kv.key, kv.lease, kv.create_revision, done.index));
                }
                Event::Put(_) => {}
                Event::Delete { key, .. } => {
                    let gone = there.remove(key).expect("a key is created before it is deleted");
                    let (index, at) = (done.index, done.at);
                    claims[gone].end = Some(End { index, at, expired });
                }
            }
        }
    }
    claims
}

fn is_claim(key: &Bytes) -> bool {
    LOCKS
        .iter()
        .any(|lock| key.strip_prefix(lock.as_bytes()).is_some_and(|it| it.starts_with(b"/")))
}

fn claim(key: &Bytes, lease: LeaseId, generation: Revision, born: LogIndex) -> Claim {
    let text = String::from_utf8_lossy(key).into_owned();
    let lock = text.split('/').next().unwrap_or_default().to_owned();
    let kind = match text.split_once("/of/") {
        Some((_, count)) => Kind::OneOf(count.parse().expect("clients write numbers")),
        None if text.ends_with("/shared") => Kind::Shared,
        None => Kind::Alone,
    };
    Claim { key: key.clone(), lock: lock.into(), kind, lease, generation, born, end: None }
}
