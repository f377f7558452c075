//! The commands of leases, and the reply to their end.

use crate::key_use::Visit;
use crate::{Command, KeyUse, LeaseId, TransactionId};

/// A pattern that matches the commands of leases.
macro_rules! commands {
    () => {
        $crate::Command::LeaseGrant { .. }
            | $crate::Command::LeaseRevoke { .. }
            | $crate::Command::LeaseExpire { .. }
            | $crate::Command::LessorEpoch { .. }
    };
}
pub(crate) use commands;

/// As [`Command::is_of_clients`].
pub(crate) const fn is_of_clients(command: &Command) -> bool {
    matches!(command, Command::LeaseGrant { .. } | Command::LeaseRevoke { .. })
}

/// As [`Command::each_use`].
pub(crate) fn each_use<E>(command: &Command, visit: Visit<'_, E>) -> Result<(), E> {
    match command {
        Command::LeaseRevoke { lease } => visit(KeyUse::End(*lease)),
        // A new lease has no keys, and the others are commands of nodes.
        Command::LeaseGrant { .. } | Command::LeaseExpire { .. } | Command::LessorEpoch { .. } => {
            Ok(())
        }
        _ => unreachable!("the caller passes only commands of leases"),
    }
}

/// The result of a revocation or an expiry. Leases that an expiry skipped are not listed.
#[derive(Clone, PartialEq, Eq, Hash, Debug, Default)]
pub struct LeaseEnd {
    /// The leases that ended, together with their keys.
    pub ended: Vec<LeaseId>,
    /// The leases that linger from now on.
    pub lingering: Vec<LeaseId>,
    /// The owners of the intents that kept an expiry from ending other leases, each once, in the
    /// order of the leases. Resolve these intents, and the next expiry ends the leases.
    pub blocked: Vec<TransactionId>,
    /// The expiry reached [`crate::EXPIRE_KEYS_MAX`] deleted keys, and left the remaining leases to
    /// the next one.
    pub postponed: bool,
}
