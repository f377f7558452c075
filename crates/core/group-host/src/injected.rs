//! Faults that tests inject into a running node. They are run-time switches, so that the tested binary is the one that ships.

use crate::handle::HostHandle;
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
    /// Nobody aborts a transaction whose coordinator is silent.
    KeepIntents,
    /// Requests never time out. So only its term keeps a late proposal from taking effect.
    NoDeadline,
    /// Neither does its term.
    NoFence,
}

impl HostHandle {
    /// Replaces the injected fault.
    pub fn inject(&self, fault: Option<HostFault>) {
        *self.shared.injected.get_or_init(Default::default).lock() = fault;
    }

    fn injected(&self) -> Option<HostFault> {
        self.shared.injected.get()?.lock().clone()
    }

    pub(crate) fn injects(&self, fault: &HostFault) -> bool {
        self.injected().as_ref() == Some(fault)
    }

    pub(crate) fn injected_failure(&self, group: GroupId) -> Option<Failure> {
        match self.injected()? {
            HostFault::Fail(failure) => Some(failure),
            HostFault::FailIn(failing, failure) => (failing == group).then_some(failure),
            _ => None,
        }
    }
}
