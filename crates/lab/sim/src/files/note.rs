//! Keeps a member's note in group 0, as in `repair/note.rs` of `synod-files-server`.

use super::log::Group;
use super::node::{Error, Node};
use crate::time::{Micros, SECOND};
use std::rc::Rc;
use synod_catalog::{HandOver, StoreNote, asked_to_leave, stay};
use synod_mvcc::{Reply, Revision};

/// How long a member stays ready to leave, in microseconds.
const LEAVING_TIMEOUT: u64 = SECOND;

/// Whether group 0 lets a store take chunks.
#[derive(Clone, Copy, PartialEq, Eq, Debug)]
pub(super) enum Admission {
    Unnoted,
    Open,
    Leaving,
}

struct Keeper {
    node: Rc<Node>,
    /// The last request to leave, and when it was seen.
    asked: Option<(Revision, Micros)>,
}

pub(super) async fn keep_note(node: Rc<Node>) {
    let mut keeper = Keeper { node, asked: None };
    loop {
        // If this fails, the next step tries again.
        let _ = keeper.step().await;
        keeper.node.world.sleep_ms(20, 200).await;
    }
}

impl Keeper {
    async fn step(&mut self) -> Result<(), Error> {
        let node = Rc::clone(&self.node);
        let (meta, is_member) =
            (node.local(Group::Meta), || node.placement().members().contains(&node.id));
        let stored = StoreNote::read(&meta, node.id).expect("the note is valid");
        let asked = asked_to_leave(&meta, node.id).expect("the state is readable");
        if !is_member() {
            node.admission.set(Admission::Leaving);
            return Ok(());
        }
        if stored.is_none() && !node.needs_note.get() && node.list().is_empty() {
            node.admission.set(Admission::Unnoted);
            return Ok(());
        }
        let (note, seen) = stored.unwrap_or_default();
        let mut wanted =
            StoreNote { fetched_rows: node.walked.get().max(note.fetched_rows), hand_over: None };
        if let Some(asked) = asked {
            node.admission.set(Admission::Leaving);
            if self.since(asked).plus(LEAVING_TIMEOUT) < node.world.now() {
                return node.propose(Group::Meta, stay(node.id, asked), None).await.map(drop);
            }
            wanted.hand_over = Some(self.hand_over(note.hand_over.clone()).await?);
        }
        if wanted == note && (node.admission.get() == Admission::Open || asked.is_some()) {
            return Ok(());
        }
        let applied = node.propose(Group::Meta, wanted.write(node.id, seen), None).await?;
        if !matches!(applied.result, Ok(Reply::Txn(txn)) if txn.succeeded) {
            return node.confirm(Group::Meta).await;
        }
        // The removal of this member may have come just before its note.
        if asked.is_none() && is_member() {
            node.admission.set(Admission::Open);
        }
        Ok(())
    }

    async fn hand_over(&self, noted: Option<HandOver>) -> Result<HandOver, Error> {
        let placement = self.node.placement();
        let (rows, members) = (placement.version(), placement.members().clone());
        match noted.filter(|it| *it == HandOver { unconfirmed: 0, rows, members }) {
            Some(done) => Ok(done),
            None => self.node.count_unconfirmed().await,
        }
    }

    fn since(&mut self, asked: Revision) -> Micros {
        let known = self.asked.filter(|(known, _)| *known == asked);
        self.asked.insert(known.unwrap_or((asked, self.node.world.now()))).1
    }
}
