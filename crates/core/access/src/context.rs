//! What every call to a backend states about itself.

use synod_consensus::GroupId;
use synod_mvcc::RightsCheck;

/// The group that a call is about, and what was checked before.
#[derive(Clone, PartialEq, Eq, Debug)]
pub struct Context {
    group: GroupId,
    check: RightsCheck,
    only_in_term: Option<u64>,
}

impl Context {
    /// A node's own call to this group.
    #[must_use]
    pub const fn new(group: GroupId) -> Self {
        Self { group, check: RightsCheck::BY_NODE, only_in_term: None }
    }

    /// The same for a client whose rights were checked.
    #[must_use]
    pub const fn checked(&self, check: RightsCheck) -> Self {
        Self { check, ..*self }
    }

    /// The same for commands that are refused unless this node leads the group in `term`.
    #[must_use]
    pub const fn bound_to(&self, term: Option<u64>) -> Self {
        Self { only_in_term: term, ..*self }
    }

    /// See [`Context::bound_to`].
    #[must_use]
    pub const fn only_in_term(&self) -> Option<u64> {
        self.only_in_term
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
