//! What every call to a backend states about itself.

use synod_consensus::GroupId;
use synod_mvcc::RightsCheck;

/// The group that a call is about, and what was checked before.
#[derive(Clone, PartialEq, Eq, Debug)]
pub struct Context {
    group: GroupId,
    check: RightsCheck,
}

impl Context {
    /// A node's own call to this group.
    #[must_use]
    pub const fn new(group: GroupId) -> Self {
        Self { group, check: RightsCheck::BY_NODE }
    }

    /// The same for a client whose rights were checked.
    #[must_use]
    pub const fn checked(&self, check: RightsCheck) -> Self {
        Self { group: self.group, check }
    }

    /// The group.
    #[must_use]
    pub const fn group(&self) -> GroupId {
        self.group
    }

    /// What was checked.
    #[must_use]
    pub const fn check(&self) -> RightsCheck {
        self.check
    }
}
