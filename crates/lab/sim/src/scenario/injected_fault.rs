//! Faults that are injected into the code under test.

use synod_consensus::ConsensusFault;
use synod_group::GroupFault;
use synod_mvcc::KeySpaceFault;
use synod_mvcc::QueueFault;
use synod_storage::LogFault;
use synod_transaction::TransactionFault;
use synod_zookeeper_rules::SessionFault;

/// A fault in the code under test, to show that the checks detect it.
#[derive(Clone, Copy, PartialEq, Eq, Debug)]
pub enum InjectedFault {
    /// None.
    Nothing,
    /// In consensus.
    Consensus(ConsensusFault),
    /// In the group.
    Group(GroupFault),
    /// In the log.
    Log(LogFault),
    /// In the key space.
    KeySpace(KeySpaceFault),
    /// In transactions over several groups.
    Transaction(TransactionFault),
    /// In the queue of a lock.
    Queue(QueueFault),
    /// In the sessions of ZooKeeper's clients.
    Session(SessionFault),
}

impl InjectedFault {
    /// Returns the fault if it is in consensus.
    #[must_use]
    pub fn consensus(self) -> Option<ConsensusFault> {
        if let Self::Consensus(fault) = self { Some(fault) } else { None }
    }

    /// Returns the fault if it is in the group.
    #[must_use]
    pub fn group(self) -> Option<GroupFault> {
        if let Self::Group(fault) = self { Some(fault) } else { None }
    }

    /// Returns the fault if it is in the log.
    #[must_use]
    pub fn log(self) -> Option<LogFault> {
        if let Self::Log(fault) = self { Some(fault) } else { None }
    }

    /// Returns the fault if it is in transactions over several groups.
    #[must_use]
    pub fn transaction(self) -> Option<TransactionFault> {
        if let Self::Transaction(fault) = self { Some(fault) } else { None }
    }

    /// Returns the fault if it is in the queue of a lock.
    #[must_use]
    pub fn queue(self) -> Option<QueueFault> {
        if let Self::Queue(fault) = self { Some(fault) } else { None }
    }

    /// Returns the fault if it is in the sessions of ZooKeeper's clients.
    #[must_use]
    pub fn session(self) -> Option<SessionFault> {
        if let Self::Session(fault) = self { Some(fault) } else { None }
    }

    /// Returns the fault if it is in the key space.
    #[must_use]
    pub fn key_space(self) -> Option<KeySpaceFault> {
        if let Self::KeySpace(fault) = self { Some(fault) } else { None }
    }
}
