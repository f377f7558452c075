//! A keeper beside a key space, with one command in flight.

use super::*;
use crate::{
    AttachKind, Attempt, Fate, IntentWrite, KeySpace, Part, Put, Revision, SessionAttach,
    TransactionCommand, TransactionId,
};
use std::sync::Arc;
use synod_consensus::{EntryKind, GroupId};
use synod_storage::MemoryEngine;

const STORE: StoreId = StoreId(1);

/// A keeper that leads, and its store's key space.
struct Host {
    keeper: Keeper,
    space: KeySpace,
}

impl Host {
    fn new() -> Self {
        let space = KeySpace::open(Arc::new(MemoryEngine::new()), GroupId(0), 1).unwrap();
        let mut keeper = Keeper::new(STORE, 1);
        keeper.leadership(Some(Ballot { round: 1, store: STORE }));
        Self { keeper, space }
    }

    fn apply(&mut self, now: Instant, command: &Command, own: bool) -> Applied {
        let entry = entry(self.space.applied().next(), command);
        let applied = self.space.apply(&entry).unwrap().unwrap();
        self.keeper.applied(now, &applied, own, || self.space.reader()).unwrap();
        self.keeper.applied_through(now, entry.index);
        applied
    }

    /// Commits commands after the last applied one, and applies none. Returns the commit index.
    fn commit(&mut self, commands: &[Command]) -> LogIndex {
        let mut index = self.space.applied();
        for command in commands {
            index = index.next();
            self.keeper.preview(&[entry(index, command)]);
        }
        index
    }

    /// Applies the command that the keeper proposes, and returns it.
    fn step(&mut self, now: Instant) -> Option<Command> {
        let command = self.keeper.poll(now)?;
        assert_eq!(self.keeper.poll(now), None, "one command is under way");
        assert_eq!(self.keeper.next_timeout(), Instant::NEVER);
        self.apply(now, &command, true);
        Some(command)
    }
}

fn entry(index: LogIndex, command: &Command) -> Entry {
    let (origin, payload) = (Origin::default(), command.encode());
    Entry { index, ballot: Ballot::ZERO, origin, kind: EntryKind::Command, payload }
}

fn at(seconds: u64) -> Instant {
    Instant(seconds * 1_000_000)
}

#[test]
fn a_leader_claims_the_epoch_and_then_renews_and_expires_leases() {
    let mut host = Host::new();
    host.apply(at(0), &grant(7), false);
    assert_eq!(renews(&mut host, at(1), 7), None, "it is not the lessor yet");
    assert!(matches!(host.step(at(1)), Some(Command::LessorEpoch { .. })));
    assert_eq!(renews(&mut host, at(2), 7), Some(true));
    assert_eq!(host.keeper.answer(at(2), at(2), LogIndex::ZERO, Bytes::from_static(b"?")), None);
    assert!(matches!(host.step(at(20)), Some(Command::LeaseExpire { .. })));
    assert_eq!(host.space.reader().leases().unwrap(), []);
    assert_eq!(host.step(at(20)), None);
}

#[test]
fn a_claim_is_repeated_after_a_failure_and_after_a_snapshot() {
    let mut host = Host::new();
    host.apply(at(0), &grant(7), false);
    assert!(host.keeper.poll(at(1)).is_some());
    host.keeper.failed(at(1));
    assert_eq!(host.keeper.poll(at(1)), None, "the claim waits");
    assert!(matches!(host.step(at(1).after(CLAIM_RETRY)), Some(Command::LessorEpoch { .. })));
    host.keeper.state_replaced(at(2));
    assert_eq!(renews(&mut host, at(2), 7), None);
    assert!(matches!(host.step(at(2)), Some(Command::LessorEpoch { .. })));
}

#[test]
fn a_lease_under_an_intent_ends_once_the_intent_is_resolved() {
    let mut host = Host::new();
    host.step(at(1)).unwrap();
    let (lease, key) = (LeaseId(7), Bytes::from_static(b"k"));
    host.apply(at(1), &Command::LeaseGrant { lease, ttl_seconds: 10, linger_seconds: 0 }, false);
    let put = Put { key: key.clone(), lease, ..Put::default() };
    host.apply(at(1), &Command::Put(put), false);
    let transaction = TransactionId([1; 16]);
    let part = Part { writes: vec![(key, IntentWrite::Delete)], ..Part::default() };
    let attempt = Attempt { transaction, ..Attempt::default() };
    host.apply(at(1), &TransactionCommand::Prepare(attempt, part).into(), false);
    assert!(matches!(host.step(at(12)), Some(Command::LeaseExpire { .. })));
    assert_eq!(host.space.reader().leases().unwrap().len(), 1);
    assert_eq!(host.step(at(12)), None, "after a pause");
    host.apply(at(12), &TransactionCommand::Resolve(transaction, Fate::Aborted).into(), false);
    let due = host.keeper.next_timeout();
    assert!(due > at(12) && due < at(13));
    assert!(matches!(host.step(due), Some(Command::LeaseExpire { .. })));
    assert_eq!(host.space.reader().leases().unwrap(), []);
    assert_eq!(host.space.reader().revision(), Revision(3), "a put, and the deletion");
}

fn grant(lease: i64) -> Command {
    Command::LeaseGrant { lease: LeaseId(lease), ttl_seconds: 10, linger_seconds: 0 }
}

/// Whether a lease can be renewed; `None` if the keeper cannot tell yet.
fn renews(host: &mut Host, now: Instant, lease: i64) -> Option<bool> {
    renews_at(host, now, host.space.applied(), lease)
}

/// The same, with this commit index.
fn renews_at(host: &mut Host, now: Instant, index: LogIndex, lease: i64) -> Option<bool> {
    let answer =
        host.keeper.answer(now, now, index, LeaseQuestion::Renew(LeaseId(lease)).encode())?;
    Some(LeaseTime::decode(answer).unwrap().is_some())
}

#[test]
fn many_leases_are_taken_over_between_other_entries_and_none_is_missed() {
    const MANY: i64 = 10_000;
    let mut host = Host::new();
    for lease in 1..=MANY {
        host.apply(at(0), &grant(lease), false);
    }
    assert!(matches!(host.step(at(1)), Some(Command::LessorEpoch { .. })));
    assert_eq!(renews(&mut host, at(1), 2), Some(true));
    assert_eq!(renews(&mut host, at(1), MANY), None, "it is not said to be gone");
    for lease in [1, MANY] {
        host.apply(at(2), &Command::LeaseRevoke { lease: LeaseId(lease) }, false);
    }
    host.apply(at(2), &grant(MANY + 1), false);
    let mut pieces = 0;
    while host.keeper.next_timeout() == Instant::default() {
        assert_eq!(host.keeper.poll(at(60)), None, "nothing ends before all are there");
        host.keeper.take_over(at(3), || host.space.reader()).unwrap();
        pieces += 1;
    }
    assert!(pieces > 1);
    for (lease, is_there) in
        [(1, false), (2, true), (MANY - 1, true), (MANY, false), (MANY + 1, true)]
    {
        assert_eq!(renews(&mut host, at(3), lease), Some(is_there), "{lease}");
    }
    assert_eq!(host.step(at(10)), None, "each has its full time since the term began");
    let mut now = at(14);
    while !host.space.reader().leases().unwrap().is_empty() {
        assert!(matches!(host.step(now), Some(Command::LeaseExpire { .. })));
        now = host.keeper.next_timeout();
    }
}

/// A lessor since second 0, with these leases.
fn lessor_of(leases: &[i64]) -> Host {
    let mut host = Host::new();
    host.step(at(0)).unwrap();
    for lease in leases {
        host.apply(at(0), &grant(*lease), false);
    }
    host
}

#[test]
fn only_questions_about_leases_that_unapplied_entries_name_wait() {
    let mut host = lessor_of(&[1, 2, 3]);
    let attach =
        SessionAttach { session: LeaseId(5), password: [0; 16], kind: AttachKind::Begin(9000) };
    let commands = [
        Command::LeaseRevoke { lease: LeaseId(2) },
        Command::LeaseExpire {
            epoch: 1,
            granted_through: 3,
            leases: vec![LeaseId(3)],
            lingered: Vec::new(),
        },
        grant(4),
        Command::AttachSessions(vec![attach]),
        Command::Put(Put { key: "key".into(), lease: LeaseId(1), ..Put::default() }),
    ];
    let index = host.commit(&commands);
    let answers = [1, 2, 3, 4, 5, 6].map(|lease| renews_at(&mut host, at(1), index, lease));
    assert_eq!(answers, [Some(true), None, None, None, None, Some(false)]);
    let mut ask = |question| host.keeper.answer(at(1), at(1), index, question);
    assert_eq!(ask(LeaseQuestion::TimeToLive(LeaseId(2)).encode()), None);
    let all = Renewals::decode(ask(RenewAll((1..=6).map(LeaseId).collect()).encode()).unwrap());
    assert_eq!(all, Ok(Renewals { renewed: [LeaseId(1)].into(), gone: [LeaseId(6)].into() }));

    commands[..3].iter().for_each(|command| drop(host.apply(at(2), command, false)));
    let answers = [2, 3, 4, 5].map(|lease| renews_at(&mut host, at(2), index, lease));
    assert_eq!(answers, [Some(false), Some(false), Some(true), None]);
}

#[test]
fn nothing_is_renewed_while_the_claim_of_another_lessor_is_unapplied() {
    let mut host = lessor_of(&[1]);
    let index = host.commit(&[Command::LessorEpoch { claimant: Origin::default() }]);
    assert_eq!(renews_at(&mut host, at(1), index, 1), None);
}

#[test]
fn a_lease_does_not_run_out_while_its_renewal_waits() {
    let mut host = lessor_of(&[1]);
    // The grant is refused, since the lease exists.
    let commands = [grant(1), grant(2)];
    let index = host.commit(&commands);
    assert_eq!(renews_at(&mut host, at(1), index, 1), None);
    assert_eq!(host.keeper.poll(at(30)), None);
    host.apply(at(60), &commands[0], false);
    host.apply(at(90), &commands[1], false);
    assert_eq!(host.keeper.poll(at(99)), None);
    let Some(Command::LeaseExpire { leases, .. }) = host.keeper.poll(at(100)) else { panic!() };
    assert_eq!(leases, [LeaseId(1), LeaseId(2)]);
}
