//! What services beside etcd's share with them: calls, headers, leases, and the queues of locks.

pub use crate::call::Call;
pub use crate::convert::{allowed_by, compare, key_value, type_allowing};
pub use crate::grant::{Granted, grant};
pub use crate::queue::{Grant, LockPort, LockService, Outcome, PendingClaim, deletion};
pub use crate::service_base::{ServiceBase, Shared};
pub use crate::validate::size as check_size;

/// The header of every response.
pub mod header {
    pub use crate::header::{at, now, without_revision};
}
