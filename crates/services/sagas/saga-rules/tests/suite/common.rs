//! Transactions to test with, and their group without replication.

use std::sync::Arc;
use synod_consensus::{Ballot, Entry, EntryKind, GroupId, Origin};
use synod_mvcc::{Command, KeySpace, Reader};
use synod_saga_rules::{Definition, Kind, Request, Step, Transaction, store};
use synod_storage::MemoryEngine;

pub(crate) struct Group(KeySpace);

impl Group {
    pub(crate) fn new() -> Self {
        Self(KeySpace::open(Arc::new(MemoryEngine::new()), GroupId::FIRST_CREATED, 1).unwrap())
    }

    pub(crate) fn state(&self) -> Reader {
        self.0.reader()
    }

    pub(crate) fn apply(&mut self, command: &Command) -> bool {
        let entry = Entry {
            index: self.0.applied().next(),
            ballot: Ballot::ZERO,
            origin: Origin::default(),
            kind: EntryKind::Command,
            payload: command.encode(),
        };
        store::took_effect(&self.0.apply(&entry).unwrap().unwrap())
    }
}

pub(crate) fn step(index: usize) -> Step {
    let (forward, backward) = (format!("http://s{index}/do"), format!("http://s{index}/undo"));
    Step { id: index.to_string(), forward, backward, payload: "{}".into(), after: Vec::new() }
}

pub(crate) fn definition(kind: Kind, steps: usize) -> Definition {
    Definition { steps: (0..steps).map(step).collect(), ..Definition::new(kind, 0) }
}

pub(crate) fn submitted(definition: Definition) -> Transaction {
    Request::Submit(definition).decide(None, 0).unwrap()
}
