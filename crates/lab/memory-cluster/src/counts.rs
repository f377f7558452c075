//! What the members have asked of each other.

/// The work that would cost nodes messages and syncs, since the start of the cluster.
#[derive(Clone, Copy, PartialEq, Eq, Default, Debug)]
pub struct Counts {
    /// Proposals, each of which would be an entry of a log.
    pub entries: u64,
    /// Other calls that wait for a majority, such as linearizable reads.
    pub quorum_calls: u64,
    /// Writes to streams between two members. Consecutive writes count once if the writer does not wait between them.
    pub stream_writes: u64,
}
