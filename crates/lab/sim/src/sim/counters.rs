//! Event counters of a run.

use crate::files::FileCounters;
use crate::streams::StreamCounters;

/// Event counters, for reports and to tell that a run did any work.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub struct Counters {
    /// Stores that lost power.
    pub crashes: u64,
    /// Leaders elected in the default group.
    pub leaders: u64,
    /// Snapshots installed.
    pub snapshots: u64,
    /// Events of a run with files.
    pub files: FileCounters,
    /// Events of a run with streams.
    pub streams: StreamCounters,
    /// Messages sent, including lost ones.
    pub sent: u64,
    /// Encoded size of the messages sent, in bytes, without frames.
    pub sent_bytes: u64,
    /// Log syncs.
    pub syncs: u64,
    /// Messages delivered.
    pub messages: u64,
    /// Log segments reclaimed.
    pub segments_reclaimed: u64,
    /// Writes that truncated a log.
    pub cuts: u64,
    /// Committed transactions over several groups.
    pub transactions: u64,
    /// Those of them that had three phases.
    pub three_phase_commits: u64,
    /// Clients that learned from an id that its commit had taken effect.
    pub repeated_commits: u64,
    /// Reads of several groups that succeeded.
    pub snapshot_reads: u64,
    /// Faults between two steps of a commit or a read.
    pub step_faults: u64,
    /// Key spaces that were down for a day.
    pub outages: u64,
    /// Backups of two or more key spaces.
    pub backups: u64,
    /// Writes that replaced entries without truncating the log.
    pub overwrites: u64,
    /// Changes of membership that were confirmed to the operator.
    pub changes: u64,
    /// Changes of membership that were refused.
    pub changes_refused: u64,
    /// Transfers of leadership that were confirmed to the operator.
    pub transfers: u64,
    /// Reads sent to a store that held a leader lease.
    pub lease_reads: u64,
    /// Questions about leases that a leader answered before it had applied all committed entries.
    pub answered_early: u64,
    /// Entries that a store applied while another of its groups was busy with a long one.
    pub applied_beside_long: u64,
    /// Disks that were slow, stalled or full for a while.
    pub disk_faults: u64,
    /// Logs that were damaged.
    pub damaged: u64,
    /// Stores that refused to start from a damaged log.
    pub refused: u64,
    /// Grants of locks that clients received.
    pub grants: u64,
    /// Successful writes under a lock.
    pub guarded_writes: u64,
    /// Writes under a lock that were refused because the claim had ended.
    pub fenced_writes: u64,
    /// Writes under a lock that were requested after the claim had ended.
    pub late_writes: u64,
    /// Late writes that were refused.
    pub late_refused: u64,
    /// Updates under locks that another client overwrote without having read them.
    pub lost_updates: u64,
    /// Times that a client found its session expired by its own clock, but possibly still alive.
    pub jeopardies: u64,
    /// Pauses of lock clients.
    pub stalls: u64,
    /// Lock clients that died.
    pub lock_client_deaths: u64,
    /// Batches of clients of the tree that were applied.
    pub tree_batches: u64,
    /// Groups that were deleted.
    pub groups_deleted: u64,
    /// How often a store left a group that had moved to others.
    pub moved_out: u64,
    /// How often a store returned to a group that it had left.
    pub moved_back: u64,
    /// Answered requests to groups that were created.
    pub answered_by_created: u64,
    /// Changes of rights that returned.
    pub changes_of_rights: u64,
    /// Reads and writes that a user had the right to.
    pub uses_of_rights: u64,
    /// Reads of entries from disk that had left memory.
    pub log_reads: u64,
}
