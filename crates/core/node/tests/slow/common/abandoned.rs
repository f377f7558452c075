//! A transaction whose coordinator dies at a given step and leaves its intents to the nodes.
//!
//! The coordinator is the one that nodes run, driven from outside.

use super::with_timeout;
use std::hash::{BuildHasher, RandomState};
use std::time::{Duration, Instant as Clock};
use synod_consensus::Instant;
use synod_mvcc::{Command, TransactionCommand, VoteStep};
use synod_node::NodeHandle;
use synod_transaction::{Config, Effect, Machine, Request, Spec, commit};

/// The coordinator dies right before it would propose this.
#[derive(Clone, Copy, PartialEq, Eq, Debug)]
pub(crate) enum DiesBefore {
    /// All participants have prepared.
    Decide,
    /// The commit is decided, and no participant has applied it.
    Resolve,
}

impl DiesBefore {
    fn is_reached(self, effect: &Effect) -> bool {
        let Request::Propose(Command::Transaction(command), _) = &effect.request else {
            return false;
        };
        match **command {
            TransactionCommand::Commit(_)
            | TransactionCommand::Vote { step: VoteStep::Accept(_), .. } => self == Self::Decide,
            TransactionCommand::Resolve(_, synod_mvcc::Fate::Committed)
            | TransactionCommand::Vote { step: VoteStep::Apply(_), .. } => self == Self::Resolve,
            _ => false,
        }
    }
}

/// Runs a transaction through `node` until its coordinator dies. Returns what it would have done next.
pub(crate) async fn abandon(node: &NodeHandle, spec: Spec, dies_before: DiesBefore) -> Effect {
    let next = abandon_before(node, spec, |effect| dies_before.is_reached(effect)).await;
    next.expect("the transaction ended before its coordinator")
}

/// Runs a transaction through `node` until its coordinator would start an effect, and returns that; `None` if the
/// transaction has ended before.
pub(crate) async fn abandon_before(
    node: &NodeHandle,
    spec: Spec,
    mut is_last: impl FnMut(&Effect) -> bool,
) -> Option<Effect> {
    let begun = Clock::now();
    let now = || Instant::default().after(begun.elapsed());
    let mut coordinator = commit(Config::default(), RandomState::new().hash_one(1), now(), spec);
    with_timeout(async {
        loop {
            for effect in coordinator.take_effects() {
                if is_last(&effect) {
                    return Some(effect);
                }
                let answer = node.transactions().carry_out(effect).await;
                coordinator.handle(now(), answer);
            }
            if coordinator.is_done() {
                return None;
            }
            // What was refused is tried again after a pause.
            tokio::time::sleep(Duration::from_millis(1)).await;
            coordinator.tick(now());
        }
    })
    .await
}
