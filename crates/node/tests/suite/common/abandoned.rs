//! A transaction whose coordinator dies at a given step and leaves its intents to the nodes.
//!
//! The coordinator is the one that nodes run, driven from outside through the interface for client
//! protocols.

use super::with_timeout;
use std::hash::{BuildHasher, RandomState};
use std::time::{Duration, Instant as Clock};
use synod_consensus::Instant;
use synod_mvcc::{Command, TransactionId};
use synod_node::NodeHandle;
use synod_node::limits::TRANSACTION_LEASE;
use synod_transaction::{Config, Coordinator, Effect, Machine, Spec};

/// The coordinator dies right before it would propose this.
#[derive(Clone, Copy, PartialEq, Eq, Debug)]
pub(crate) enum DiesBefore {
    /// All participants have prepared.
    Decide,
    /// The decision stands, in the primary group alone.
    Resolve,
}

impl DiesBefore {
    fn is_reached(self, effect: &Effect) -> bool {
        let Effect::Propose { command, .. } = effect else { return false };
        match self {
            Self::Decide => matches!(command, Command::Decide { .. }),
            Self::Resolve => matches!(command, Command::Resolve { .. }),
        }
    }
}

/// Runs a transaction through `node` until its coordinator dies.
pub(crate) async fn abandon(node: &NodeHandle, spec: Spec, dies_before: DiesBefore) {
    let ended = abandon_before(node, spec, |effect| dies_before.is_reached(effect)).await;
    assert!(!ended, "the transaction ended before its coordinator");
}

/// Runs a transaction through `node` until its coordinator would start an effect. Returns whether the transaction ended
/// before that.
pub(crate) async fn abandon_before(
    node: &NodeHandle,
    spec: Spec,
    mut is_last: impl FnMut(&Effect) -> bool,
) -> bool {
    let (begun, random) = (Clock::now(), RandomState::new());
    let now = || Instant::default().after(begun.elapsed());
    let id = [random.hash_one(1).to_le_bytes(), random.hash_one(2).to_le_bytes()].concat();
    let id = TransactionId(id.try_into().expect("twice eight bytes"));
    let config = Config { lease: TRANSACTION_LEASE, ..Config::default() };
    let mut coordinator = Coordinator::new(config, id, random.hash_one(3), spec, now());
    with_timeout(async {
        loop {
            for effect in coordinator.take_effects() {
                if is_last(&effect) {
                    return false;
                }
                let answer = node.transactions().carry_out(effect).await;
                coordinator.handle(now(), answer);
            }
            if coordinator.is_done() {
                return true;
            }
            // What was refused is tried again after a pause.
            tokio::time::sleep(Duration::from_millis(1)).await;
            coordinator.tick(now());
        }
    })
    .await
}
