//! Alarms, which make a key space refuse its clients' writes.

use crate::Refused;
use parking_lot::RwLock;
use std::collections::BTreeSet;
use std::fmt;
use std::sync::Arc;
use std::sync::atomic::{AtomicBool, Ordering};
use synod_mvcc::{Command, Part, Txn, TxnOperation};

/// How many alarms can be raised in one key space: more than both kinds for each of 7 voters and 32 learners.
pub const ALARMS_MAX: usize = 100;

/// What an alarm is about.
#[derive(Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Debug)]
pub enum AlarmKind {
    /// Writes that add data are refused.
    NoSpace,
    /// All writes are refused.
    Corrupt,
}

impl AlarmKind {
    /// All kinds.
    pub const ALL: [Self; 2] = [Self::NoSpace, Self::Corrupt];

    /// Its name in records, metrics and health checks.
    #[must_use]
    pub const fn name(self) -> &'static str {
        match self {
            Self::NoSpace => "NOSPACE",
            Self::Corrupt => "CORRUPT",
        }
    }
}

/// An alarm.
#[derive(Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Debug)]
pub struct Alarm {
    /// The member that it is about. It need not exist: a raised alarm applies to all members.
    pub member: u64,
    /// What it is about.
    pub kind: AlarmKind,
}

/// A change of the alarms.
#[derive(Clone, Copy, PartialEq, Eq, Debug)]
pub enum AlarmChange {
    /// Raise one.
    Raise(Alarm),
    /// Disarm one.
    Disarm(Alarm),
}

/// Why an alarm is not raised.
#[derive(Clone, Copy, PartialEq, Eq, Debug)]
pub enum AlarmRefusal {
    /// There are [`ALARMS_MAX`] already.
    TooMany,
}

impl fmt::Display for AlarmRefusal {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match self {
            Self::TooMany => {
                write!(f, "{ALARMS_MAX} alarms are raised already: disarm some of them first")
            }
        }
    }
}

/// A node's copy of the alarms that were raised in one key space. Clones share it.
#[derive(Clone, Debug, Default)]
pub struct SharedAlarms(Arc<State>);

#[derive(Debug, Default)]
struct State {
    raised: RwLock<BTreeSet<Alarm>>,
    /// Spares every write the lock while there is no alarm.
    is_any_raised: AtomicBool,
}

impl SharedAlarms {
    /// The alarms.
    #[must_use]
    pub fn raised(&self) -> BTreeSet<Alarm> {
        self.0.raised.read().clone()
    }

    /// Replaces the alarms by those that group 0 has.
    pub fn replace(&self, alarms: BTreeSet<Alarm>) {
        let mut raised = self.0.raised.write();
        self.0.is_any_raised.store(!alarms.is_empty(), Ordering::Release);
        *raised = alarms;
    }

    /// Refuses a client's command if an alarm forbids it.
    pub(crate) fn check(&self, command: &Command) -> Result<(), Refused> {
        if !self.0.is_any_raised.load(Ordering::Acquire) {
            return Ok(());
        }
        match self.raised().iter().map(|alarm| alarm.kind).max() {
            Some(AlarmKind::Corrupt) => Err(Refused::Corrupt),
            Some(AlarmKind::NoSpace) if adds_data(command) => Err(Refused::DiskFull),
            Some(AlarmKind::NoSpace) | None => Ok(()),
        }
    }
}

/// Whether a command may add data. Commands that only free space are accepted while there is no room.
#[must_use]
pub fn adds_data(command: &Command) -> bool {
    match command {
        Command::Put(_) | Command::LeaseGrant { .. } => true,
        Command::Transaction(command) => command.part().is_some_and(Part::adds_data),
        Command::Txn(txn) => puts(txn),
        Command::Tree(batch) => batch.adds_data(),
        Command::FoundTree { .. } | Command::ImportTree(_) | Command::RestoreTree(_) => true,
        // Only who has a session can delete znodes.
        Command::AttachSessions(_) | Command::SweepTree(_) => false,
        // Streams have a quota of their own.
        Command::Partitions(_) => false,
        Command::Delete(_)
        | Command::Compact { .. }
        | Command::LeaseRevoke { .. }
        | Command::LeaseExpire { .. }
        | Command::LessorEpoch { .. }
        | Command::RaiseRevision(_)
        | Command::Checkpoint { .. }
        | Command::RequireRights { .. } => false,
    }
}

fn puts(txn: &Txn) -> bool {
    txn.success.iter().chain(&txn.failure).any(|operation| match operation {
        TxnOperation::Put(_) | TxnOperation::Move(_) => true,
        TxnOperation::Txn(nested) => puts(nested),
        TxnOperation::Range(_) | TxnOperation::Delete(_) => false,
    })
}
