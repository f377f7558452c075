//! A simulated lock, sessions that claim it, and a checker that sees the whole state after every
//! step.

use proptest::prelude::*;
use std::collections::BTreeMap;
use std::sync::Arc;
use synod_consensus::{Ballot, Entry, EntryKind, GroupId, Origin, StoreId};
use synod_mvcc::{
    CachedQueue, Claim, ClaimStatus, Command, Delete, Event, KeyRange, KeySpace, LeaseId, LockName,
    Mode, Put, QueueFault, Reader, Revision, Sequencer, SequencerStanding, Waiter,
};
use synod_storage::MemoryEngine;

/// So many sessions meet.
const SESSIONS: i64 = 5;

/// What happens next.
#[derive(Clone, Debug)]
pub enum Act {
    /// A session makes a claim, unless it has one.
    Claim { session: i64, mode: Mode },
    /// A session deletes its claim, whether it holds or waits.
    Release(i64),
    /// A session's lease is revoked.
    End(i64),
    /// A session's lease runs out, or has lingered for long enough.
    Expire(i64),
    /// A session that waits is told what was deleted.
    Tell(i64),
    /// Somebody writes beside the queue, and deletes it again.
    Beside,
}

pub fn act() -> impl Strategy<Value = Act> {
    let session = || 1..=SESSIONS;
    let mode = prop_oneof![
        3 => Just(Mode::Exclusive),
        2 => Just(Mode::Shared),
        2 => Just(Mode::permits(2).unwrap()),
    ];
    prop_oneof![
        4 => (session(), mode).prop_map(|(session, mode)| Act::Claim { session, mode }),
        2 => session().prop_map(Act::Release),
        1 => session().prop_map(Act::End),
        2 => session().prop_map(Act::Expire),
        3 => session().prop_map(Act::Tell),
        1 => Just(Act::Beside),
    ]
}

/// Every other session leaves a lock-delay behind it.
fn linger_seconds(session: i64) -> u32 {
    if session % 2 == 0 { 5 } else { 0 }
}

/// The table in `docs/guides/locks.md`, word for word.
pub fn holds_naively(claims: &[Claim], own: &Claim) -> bool {
    let older = || claims.iter().filter(|claim| claim.place() < own.place());
    match own.mode {
        Mode::Exclusive => older().count() == 0,
        Mode::Shared => older().all(|claim| claim.mode == Mode::Shared),
        Mode::Permits(count) => {
            older().count() < count.get() as usize && older().all(|claim| claim.mode == own.mode)
        }
    }
}

/// One who waits, and what it has been told so far.
struct Session {
    waiter: Waiter,
    told_through: Revision,
    granted: bool,
    lost: bool,
}

pub struct World {
    space: KeySpace,
    lock: LockName,
    sessions: BTreeMap<i64, Session>,
    /// The greatest generation that ever held alone.
    newest_holder: Revision,
    /// Follows from look to look, and must always be what the state says.
    known: CachedQueue,
    fault: Option<QueueFault>,
}

impl World {
    /// Runs the acts, tells everybody everything at the end, and judges; what was wrong, if anything.
    pub fn run(acts: &[Act], fault: Option<QueueFault>) -> Result<(), String> {
        let engine = Arc::new(MemoryEngine::new());
        let space = KeySpace::open(engine, GroupId(1), 0).unwrap();
        let lock = LockName::new(b"q");
        let newest_holder = Revision(0);
        let known = CachedQueue::read(&space.reader(), lock.clone()).unwrap();
        let mut world =
            Self { space, lock, sessions: BTreeMap::new(), newest_holder, known, fault };
        assert!(world.apply(&Command::LessorEpoch { claimant: Origin::default() }));
        for act in acts {
            world.take(act)?;
            world.judge_state()?;
        }
        world.settle()
    }

    fn apply(&mut self, command: &Command) -> bool {
        let entry = Entry {
            index: self.space.applied().next(),
            ballot: Ballot::new(1, StoreId(1)),
            origin: Origin::default(),
            kind: EntryKind::Command,
            payload: command.encode(),
        };
        self.space.apply(&entry).unwrap().unwrap().result.is_ok()
    }

    /// A session's lease runs out; or, if it lingers already, its lingering is over.
    fn expire(&mut self, session: i64) {
        let (epoch, granted_through) = (self.reader().lessor_epoch(), self.reader().grants());
        let lease = vec![LeaseId(session)];
        let (leases, lingered) =
            if self.lingers(LeaseId(session)) { (vec![], lease) } else { (lease, vec![]) };
        self.apply(&Command::LeaseExpire { epoch, granted_through, leases, lingered });
    }

    fn lingers(&self, lease: LeaseId) -> bool {
        self.reader().lease(lease).unwrap().is_some_and(|info| info.lingering)
    }

    fn reader(&self) -> Reader {
        self.space.reader()
    }

    fn claims(&self) -> Vec<Claim> {
        self.reader().queue(&self.lock).unwrap().claims
    }

    fn put(&mut self, key: bytes::Bytes, lease: LeaseId) {
        let value = bytes::Bytes::new();
        let put =
            Put { key, value, lease, want_previous: false, keep_value: false, keep_lease: false };
        assert!(self.apply(&Command::Put(put)));
    }

    fn delete(&mut self, key: bytes::Bytes) {
        let range = KeyRange::single(key);
        assert!(self.apply(&Command::Delete(Delete { range, want_previous: false })));
    }

    fn take(&mut self, act: &Act) -> Result<(), String> {
        match act {
            Act::Claim { session, mode } => self.claim(*session, *mode),
            Act::Release(session) => {
                if let Some(ended) = self.sessions.remove(session) {
                    self.delete(ended.waiter.sequencer().claim().clone());
                }
                Ok(())
            }
            Act::End(session) | Act::Expire(session) => {
                match act {
                    Act::Expire(session) => self.expire(*session),
                    _ => _ = self.apply(&Command::LeaseRevoke { lease: LeaseId(*session) }),
                }
                if self.sessions.get(session).is_some_and(|session| session.granted) {
                    self.sessions.remove(session);
                }
                Ok(())
            }
            Act::Tell(session) => self.tell(*session),
            Act::Beside => {
                self.put("q0".into(), LeaseId::NONE);
                self.delete("q0".into());
                Ok(())
            }
        }
    }

    fn claim(&mut self, session: i64, mode: Mode) -> Result<(), String> {
        let lease = LeaseId(session);
        if self.sessions.contains_key(&session) || self.lingers(lease) {
            return Ok(());
        }
        // Refused if it is there already, which is as good.
        self.apply(&Command::LeaseGrant {
            lease,
            ttl_seconds: 10,
            linger_seconds: linger_seconds(session),
        });
        let key = self.lock.claim_key(lease, mode);
        self.put(key.clone(), lease);
        let generation = self.reader().revision();
        let waiter =
            Waiter::new(self.lock.clone(), key, generation).unwrap().with_fault(self.fault);
        let new = Session { waiter, told_through: generation, granted: false, lost: false };
        self.sessions.insert(session, new);
        self.look(session, None)
    }

    /// Hands one session what was deleted since it was told the last time.
    fn tell(&mut self, number: i64) -> Result<(), String> {
        let reader = self.reader();
        let Some(session) = self.sessions.get_mut(&number) else { return Ok(()) };
        if session.granted || session.lost {
            return Ok(());
        }
        let from = session.told_through.next();
        session.told_through = reader.revision();
        for (event, _) in reader.events(from, reader.revision()).unwrap() {
            let Event::Delete { key, revision } = event else { continue };
            let before = self.sessions[&number].waiter.checked_at();
            let hears = |session: &mut Session| session.waiter.observe_deletion(&key, revision);
            if self.sessions.get_mut(&number).is_some_and(hears) {
                return self.look(number, Some(before));
            }
        }
        Ok(())
    }

    /// Lets one session look, and judges what it saw.
    fn look(&mut self, number: i64, woken_after: Option<Revision>) -> Result<(), String> {
        let claims = self.claims();
        let reader = self.reader();
        if !self.known.follow(&reader).unwrap() || self.known.queue().claims != claims {
            return Err(format!("{:?} is known in place of {claims:?}", self.known));
        }
        let session = self.sessions.get_mut(&number).unwrap();
        let look = session.waiter.check_with(&self.known, &reader).unwrap();
        let own = session.waiter.sequencer().clone();
        let is_own =
            |claim: &&Claim| claim.key == own.claim() && claim.generation == own.generation();
        let claim = claims.iter().find(is_own);
        let holds = claim.is_some_and(|claim| holds_naively(&claims, claim));
        session.granted = matches!(look, ClaimStatus::Granted(_));
        session.lost = look == ClaimStatus::Lost;
        match look {
            ClaimStatus::Granted(_) if !holds => {
                Err(format!("{own} was granted, and does not hold"))
            }
            ClaimStatus::Granted(sequencer) => self.judge_grant(&sequencer),
            ClaimStatus::Waits if holds => Err(format!("{own} holds, and waits")),
            ClaimStatus::Waits => woken_after.map_or(Ok(()), |since| self.judge_wake(&own, since)),
            ClaimStatus::Lost => match claim {
                Some(claim) if !self.lingers(claim.lease) => {
                    Err(format!("{own} is there, and was lost"))
                }
                _ => Ok(()),
            },
        }
    }

    fn judge_grant(&self, sequencer: &Sequencer) -> Result<(), String> {
        match self.reader().check_sequencer(sequencer).unwrap() {
            SequencerStanding::Valid => Ok(()),
            worth => Err(format!("{sequencer} was granted, and is {worth:?}")),
        }
    }

    /// Who waits on and does not want a permit was woken for nothing if what it waited for is still
    /// there: the nearest older claim that is in its way.
    fn judge_wake(&self, own: &Sequencer, since: Revision) -> Result<(), String> {
        let at = |revision| {
            let mut range = synod_mvcc::Range::of(self.lock.range().into());
            range.revision = Some(revision);
            let keys = self.reader().range(&range).unwrap().keys;
            let claims = keys
                .iter()
                .filter_map(|kv| self.lock.claim_of(&kv.key, kv.create_revision, kv.lease));
            let older = claims.filter(|claim| claim.generation < own.generation());
            let in_the_way =
                older.filter(|claim| !(own.mode() == Mode::Shared && claim.mode == Mode::Shared));
            in_the_way.max_by_key(|claim| claim.generation)
        };
        let permit = matches!(own.mode(), Mode::Permits(_));
        if !permit && at(since) == at(self.reader().revision()) {
            return Err(format!("{own} was woken for nothing"));
        }
        Ok(())
    }

    /// What holds in every state.
    fn judge_state(&mut self) -> Result<(), String> {
        let claims = self.claims();
        let holders: Vec<_> = claims.iter().filter(|claim| holds_naively(&claims, claim)).collect();
        let Some(first) = holders.first() else { return Ok(()) };
        if first.mode == Mode::Exclusive {
            if first.generation < self.newest_holder {
                return Err(format!("generation {} came back", first.generation));
            }
            self.newest_holder = first.generation;
        }
        Ok(())
    }

    /// Tells everybody everything: whoever holds then knows, and whoever is gone does.
    fn settle(&mut self) -> Result<(), String> {
        for number in 1..=SESSIONS {
            self.tell(number)?;
        }
        let claims = self.claims();
        for session in self.sessions.values() {
            let own = session.waiter.sequencer();
            let claim = claims.iter().find(|claim| claim.generation == own.generation());
            match claim {
                Some(claim) if self.lingers(claim.lease) => {}
                Some(claim) if holds_naively(&claims, claim) && !session.granted => {
                    return Err(format!("{own} was forgotten"));
                }
                None if !session.lost && !session.granted => {
                    return Err(format!("{own} waits for ever"));
                }
                _ => {}
            }
        }
        Ok(())
    }
}
