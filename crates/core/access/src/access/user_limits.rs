//! Finds the limits of a caller.

use crate::{Access, AccessControl};
use synod_auth::UserLimits;

impl AccessControl {
    /// Whether any user has limits. It costs one atomic load.
    #[must_use]
    pub fn has_limits(&self) -> bool {
        self.0.accounts.has_limits()
    }
}

impl Access {
    /// The limits of the caller, as far as this node knows; `None` if there are none.
    #[must_use]
    pub fn limits(&self) -> Option<UserLimits> {
        if !self.access_control.has_limits() {
            return None;
        }
        self.access_control.0.accounts.read().limits_of(self.user()?)
    }
}
