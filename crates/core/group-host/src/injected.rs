//! Faults that tests inject into a running node. They are run-time switches, so that the tested binary is the one that ships.

use parking_lot::Mutex;
use std::sync::OnceLock;
use synod_access::Failure;
use synod_consensus::GroupId;

/// What a host does wrong. Only tests set one.
#[derive(Clone, PartialEq, Eq, Debug)]
pub enum HostFault {
    /// Every proposal, read and question fails like this. [`Refused::NoLeader`](synod_access::Refused) also hides the leader.
    Fail(Failure),
    /// The same in one group.
    FailIn(GroupId, Failure),
    /// Proposals and questions about leases panic in this group.
    PanicIn(GroupId),
    /// Resolvers do not abort a prepared transaction when its lease expires.
    KeepIntents,
    /// Requests have no deadline, so only the check of the term refuses a late proposal.
    NoDeadline,
    /// Requests have no deadline, and proposals are not bound to a term.
    NoFence,
}

/// The fault of a host. It is empty outside of tests, so that no request takes its lock.
#[derive(Debug, Default)]
pub(crate) struct Injected(OnceLock<Mutex<Option<HostFault>>>);

impl Injected {
    pub(crate) fn set(&self, fault: Option<HostFault>) {
        *self.0.get_or_init(Mutex::default).lock() = fault;
    }

    pub(crate) fn get(&self) -> Option<HostFault> {
        self.0.get()?.lock().clone()
    }

    pub(crate) fn failure_in(&self, group: GroupId) -> Option<Failure> {
        match self.get()? {
            HostFault::Fail(failure) => Some(failure),
            HostFault::FailIn(failing, failure) => (failing == group).then_some(failure),
            _ => None,
        }
    }
}
