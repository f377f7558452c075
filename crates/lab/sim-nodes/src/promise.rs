//! What a run checks.

/// The same as those of the swarm.
#[derive(Clone, Copy, PartialEq, Eq, Debug)]
pub(crate) enum Promise {
    /// Clients see one order of all writes, and no acknowledged one is lost.
    History,
    /// All replicas and chunks are equal and intact.
    Replicas,
    /// A restored state has existed.
    Backup,
    /// Health names a member that does nothing.
    Health,
    /// Clients succeed while a majority is able.
    Progress,
    /// The cluster becomes healthy after its faults.
    Healing,
    /// No node ends without a fault that explains it.
    NoCrash,
    /// Deleted data leaves no chunks, and hardly any records.
    NoLeak,
}

/// Ends the run unless a condition holds.
macro_rules! require {
    ($promise:ident, $condition:expr, $($text:tt)+) => {
        assert!($condition, "{:?}: {}", $crate::promise::Promise::$promise, format_args!($($text)+))
    };
}
