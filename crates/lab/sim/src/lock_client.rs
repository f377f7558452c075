//! A client that uses locks: it claims a lock, waits for it, writes the guarded key, and releases
//! the lock. Now and then it pauses for longer than its session lasts, or dies.
//!
//! # Invariants
//! - A client considers itself the holder only after a grant, and only while its session is safe by
//!   its own clock.
//! - A client carries out what it has decided, however long it paused in between.

mod session;

pub(crate) use session::{Session, Trust};

use crate::network::StoreIndex;
use crate::random::Random;
use crate::time::{MILLISECOND, Micros};
use bytes::Bytes;
use synod_consensus::LogIndex;
use synod_mvcc::{LeaseId, Revision};
use synod_mvcc::{LockName, Mode, Waiter};

/// First lease id of lock clients. Other clients use few and small ids.
const LEASES_FROM: i64 = 1_000_000;
/// Number of lease ids that each client may use in a run.
const LEASES_EACH: i64 = 10_000;
/// Names of the locks. Other clients that delete all keys from some key on also delete the claims
/// of the last lock.
pub(crate) const LOCKS: [&str; 8] = ["j0", "j1", "j2", "j3", "j4", "j5", "j6", "l7"];
/// Number of permits of a semaphore.
const PERMITS: u32 = 2;

/// The next step of a lock client.
#[derive(Clone, Copy, PartialEq, Eq, Debug)]
pub(crate) enum Step {
    /// Does nothing, and then picks a lock.
    Rest,
    /// Opens a session.
    Open,
    /// Adds its claim to the queue, or finds it there.
    Claim,
    /// Requests that its store look at the queue.
    Look,
    /// Waits at a store.
    Wait,
    /// Holds the lock, and decides what to do.
    Hold,
    /// Reads the guarded key.
    Read,
    /// Writes the guarded key.
    Write,
    /// Deletes its claim.
    Release,
    /// Revokes its lease.
    Revoke,
}

/// A client's claim, and the store at which the client waits.
#[derive(Clone, Debug)]
pub(crate) struct PendingClaim {
    pub lock: LockName,
    pub mode: Mode,
    /// Key of the claim.
    pub key: Bytes,
    /// The store at which the client waits, and the waiter there.
    pub waiting: Option<(StoreIndex, Waiter)>,
    /// Log position of the state that was examined last.
    pub looked: LogIndex,
    /// Revision up to which deletions were processed.
    pub heard: Revision,
    /// The revision that created the claim, once it is known.
    pub generation: Revision,
}

/// A lock client.
#[derive(Debug)]
pub(crate) struct LockClient {
    pub random: Random,
    pub step: Step,
    /// Number of the current step. Responses to earlier steps are ignored.
    pub turn: u64,
    pub session: Option<Session>,
    pub wanted: Option<PendingClaim>,
    /// The counter that it read, to be incremented.
    pub read: u64,
    /// Index of its last write in `LockHistory::writes`.
    pub write: usize,
    /// Number of writes that it still intends to make.
    pub writes_left: u64,
    pub paused_until: Micros,
    number: usize,
    sessions: i64,
}

impl LockClient {
    pub(crate) fn new(number: usize, random: Random) -> Self {
        Self {
            random,
            step: Step::Rest,
            turn: 0,
            session: None,
            wanted: None,
            read: 0,
            write: 0,
            writes_left: 0,
            paused_until: Micros(0),
            number,
            sessions: 0,
        }
    }

    /// Returns the lease id of its next session, which is unique in a run.
    pub(crate) fn next_lease(&mut self) -> LeaseId {
        self.sessions += 1;
        LeaseId(LEASES_FROM + self.number as i64 * LEASES_EACH + self.sessions)
    }

    /// Picks a lock to claim in the current session. If `writes`, the client writes the guarded
    /// key.
    pub(crate) fn want(&mut self, locks: u64, lease: LeaseId, writes: bool) {
        // Counted from the last lock, whose claims other clients delete.
        let which = LOCKS.len() - 1 - self.random.below(locks) as usize;
        let lock = LockName::new(LOCKS[which].as_bytes());
        let mode = match self.random.below(8) {
            _ if writes => Mode::Exclusive,
            0 => Mode::Shared,
            1 => Mode::permits(PERMITS).expect("it is a small number"),
            _ => Mode::Exclusive,
        };
        let key = lock.claim_key(lease, mode);
        self.writes_left = self.random.between(u64::from(writes), 2);
        self.wanted = Some(PendingClaim {
            lock,
            mode,
            key,
            waiting: None,
            looked: LogIndex::ZERO,
            heard: Revision(0),
            generation: Revision(0),
        });
    }

    /// Drops the session and the claim. The session lives on in the cluster until it expires.
    pub(crate) fn forget(&mut self) {
        self.session = None;
        self.wanted = None;
        self.step = Step::Rest;
    }

    /// Returns the time until the next step, in microseconds.
    pub(crate) fn think(&mut self) -> u64 {
        self.random.between(MILLISECOND, 30 * MILLISECOND)
    }
}

/// Returns the key that a lock guards. Other clients do not access it.
pub(crate) fn guarded(lock: &LockName) -> Bytes {
    Bytes::from([b"g/", lock.name()].concat())
}
