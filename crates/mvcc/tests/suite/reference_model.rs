//! The key space behaves like its reference model, through crashes, replays, garbage collection and
//! snapshots.

use crate::common;
use crate::common::generate::command;
use crate::common::rig::{Rig, Step, copy, same, step, step_with_rights};
use proptest::collection::vec;
use proptest::prelude::*;
use proptest::strategy::ValueTree;
use proptest::test_runner::TestRunner;
use synod_mvcc::reference_model::ReferenceModel;
use synod_mvcc::{Applied, Command, Fate, KeySpace, KeySpaceOptions, LeaseId, Refusal, Reply};
use synod_storage::MemoryEngine;

/// Large caches, tiny ones, and none.
fn options() -> impl Strategy<Value = KeySpaceOptions> {
    let bytes = || prop_oneof![Just(0usize), Just(1500), Just(1 << 20)];
    (bytes(), bytes(), bytes()).prop_map(|(events, values, znodes)| KeySpaceOptions {
        recent_events_bytes_max: events,
        value_cache_bytes_max: values,
        znode_cache_bytes_max: znodes,
        ..KeySpaceOptions::default()
    })
}

fn check(verdict: Result<(), String>) -> Result<(), TestCaseError> {
    verdict.map_err(TestCaseError::fail)
}

proptest! {
    #![proptest_config(common::config(600))]

    #[test]
    fn a_key_space_does_what_its_model_does(options in options(), steps in vec(step_with_rights(), 1..80)) {
        let mut rig = Rig::new(options);
        for step in &steps {
            check(rig.take(step))?;
        }
        check(rig.compare())?;
        rig.collect_all_garbage();
        check(rig.compare())?;
    }

    #[test]
    fn replicas_agree_however_much_garbage_they_collected(commands in vec(command(), 1..60), budget in 1usize..4) {
        let mut eager = Rig::new(KeySpaceOptions::default());
        let mut lazy = Rig::new(KeySpaceOptions::default());
        for command in &commands {
            check(eager.apply(command))?;
            check(eager.take(&Step::CollectGarbage(budget)))?;
            check(lazy.apply(command))?;
        }
        let hash = |rig: &Rig| rig.reader().hash_everything().unwrap();
        check(same("the hash", &hash(&eager), &hash(&lazy)))?;
        check(same("the hash of keys", &eager.reader().hash(None), &lazy.reader().hash(None)))?;
        lazy.collect_all_garbage();
        check(same("the hash after garbage collection", &hash(&eager), &hash(&lazy)))?;
    }

    #[test]
    fn states_that_differ_have_other_hashes(commands in vec(command(), 1..30), extra in command()) {
        let mut rig = Rig::new(KeySpaceOptions::default());
        for command in &commands {
            check(rig.apply(command))?;
        }
        let (before, model) = (rig.reader().hash_everything().unwrap(), rig.model.clone());
        check(rig.apply(&extra))?;
        if rig.model != model {
            prop_assert_ne!(rig.reader().hash_everything().unwrap(), before);
        }
    }

    #[test]
    fn a_snapshot_is_the_state_it_was_taken_of(
        commands in vec(command(), 1..60), bytes in 1usize..400, later in vec(command(), 0..10),
    ) {
        let mut rig = Rig::new(KeySpaceOptions::default());
        for command in &commands {
            check(rig.apply(command))?;
        }
        let reader = rig.reader();
        let hash = reader.hash_everything().unwrap();
        for command in &later {
            check(rig.apply(command))?;
        }
        rig.collect_all_garbage();
        let other = MemoryEngine::new();
        let applied = copy(&reader, &other, 5, bytes);
        let space = KeySpace::open(std::sync::Arc::new(other), common::rig::GROUP, 5).unwrap();
        prop_assert_eq!(space.applied(), applied);
        prop_assert_eq!(space.reader().hash_everything().unwrap(), hash);
    }
}

/// What the random runs must reach, or they would say nothing about it.
#[derive(Default, Debug, PartialEq)]
struct Reached {
    prepared: bool,
    committed_with_events: bool,
    aborted: bool,
    poisoned: bool,
    resolved_with_events: bool,
    forgotten: bool,
    put_blocked: bool,
    delete_blocked: bool,
    txn_blocked: bool,
    revoke_blocked: bool,
    expiry_blocked: bool,
    linger_began: bool,
    linger_ended: bool,
    linger_revoked: bool,
    linger_refused_a_put: bool,
    linger_too_long: bool,
    read_changed: bool,
    came_late: bool,
    not_prepared: bool,
}

impl Reached {
    const ALL: Self = Self {
        prepared: true,
        committed_with_events: true,
        aborted: true,
        poisoned: true,
        resolved_with_events: true,
        forgotten: true,
        put_blocked: true,
        delete_blocked: true,
        txn_blocked: true,
        revoke_blocked: true,
        expiry_blocked: true,
        linger_began: true,
        linger_ended: true,
        linger_revoked: true,
        linger_refused_a_put: true,
        linger_too_long: true,
        read_changed: true,
        came_late: true,
        not_prepared: true,
    };

    fn note(&mut self, command: &Command, before: &ReferenceModel, applied: &Applied) {
        let changed = applied.revision > before.revision();
        let result = &applied.result;
        let blocked = matches!(result, Err(Refusal::BlockedByIntent(_)));
        match command {
            Command::Put(put) => {
                self.put_blocked |= blocked;
                self.linger_refused_a_put |=
                    lingers(before, put.lease) && *result == Err(Refusal::LeaseNotFound);
            }
            Command::LeaseGrant { .. } => {
                self.linger_too_long |= *result == Err(Refusal::LingerTooLong);
            }
            Command::Delete(_) => self.delete_blocked |= blocked,
            Command::Txn(_) => self.txn_blocked |= blocked,
            Command::LeaseRevoke { lease } => {
                self.revoke_blocked |= blocked;
                self.linger_revoked |= lingers(before, *lease) && result.is_ok();
            }
            Command::LeaseExpire { .. } => {
                let Ok(Reply::LeaseEnd(end)) = result else { return };
                self.expiry_blocked |= !end.blocked.is_empty();
                self.linger_began |= !end.lingering.is_empty();
                self.linger_ended |= end.ended.iter().any(|lease| lingers(before, *lease));
            }
            Command::Prepare(_) => {
                self.prepared |= result.is_ok();
                self.read_changed |= *result == Err(Refusal::ReadChanged);
                self.came_late |= matches!(result, Err(Refusal::TransactionDecided(_)));
            }
            Command::Decide { transaction, fate, .. } => {
                let known = before.transaction(*transaction).is_some();
                self.committed_with_events |= changed;
                self.aborted |= known && *result == Ok(Reply::Decided { fate: Fate::Aborted });
                self.poisoned |= !known && *fate == Fate::Aborted;
                self.not_prepared |= *result == Err(Refusal::NotPrepared);
            }
            Command::Resolve { .. } => self.resolved_with_events |= changed,
            Command::Forget { transaction } => {
                self.forgotten |= before.transaction(*transaction).is_some() && result.is_ok();
            }
            _ => {}
        }
    }
}

fn lingers(model: &ReferenceModel, lease: LeaseId) -> bool {
    model.leases().iter().any(|info| info.lease == lease && info.lingering)
}

#[test]
fn random_runs_reach_everything_that_a_prepared_write_can_meet() {
    let mut runner = TestRunner::deterministic();
    let mut reached = Reached::default();
    for _ in 0..4000 {
        if reached == Reached::ALL {
            break;
        }
        let steps = vec(step(), 80).new_tree(&mut runner).expect("steps are never refused");
        let mut rig = Rig::new(KeySpaceOptions::default());
        for step in &steps.current() {
            let (before, applied) = (rig.model.clone(), rig.space.applied());
            rig.take(step).expect("the two agree");
            if rig.space.applied() > applied
                && let Some((command, applied)) = rig.last_applied()
            {
                reached.note(&command, &before, applied);
            }
        }
    }
    assert_eq!(reached, Reached::ALL);
}
