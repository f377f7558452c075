//! Kinds of faults and of operator actions in a run, and faults of the test setup.

/// A fault in the test setup, outside of what is guaranteed, to show that the checks detect it.
#[derive(Clone, Copy, PartialEq, Eq, Debug)]
pub enum SetupFault {
    /// None.
    Nothing,
    /// One store stays cut off when all other faults end.
    CutOff,
    /// The power loss of all stores at the end erases their disks.
    WipeDisks,
    /// Every power loss of the first store erases its disk. It returns under its old id, and votes.
    WipeFirstDisk,
    /// The first store runs an older release, but clients already send commands that only the newer
    /// one knows.
    NewerCommands,
    /// Groups do not learn that rights were withdrawn.
    ForgetToRequire,
    /// Stores go on by the rights that they know, however old these are.
    TrustOldRights,
    /// A group is created without regard to what happened since that was decided, so that its id may be taken.
    CreateBlindly,
    /// Stores that restart do not know which groups they have left.
    ForgetLeftGroups,
    /// A store gives up its replica of a group that has moved although it was added again.
    LeaveHastily,
    /// A group gives up a copy before the next store has one.
    RemoveFirst,
    /// Clients are sent to a store as soon as it hosts a group.
    ServeAtOnce,
    /// A group gets other hosts while it is on its way.
    MoveTwice,
    /// Requests are sent to a second host whatever became of them at the first.
    RepeatRequests,
    /// A store publishes the reader of an entry before it applies the entry.
    PublishBeforeApply,
    /// Recordings lose their last byte before they are replayed.
    CutRecordings,
    /// A change of rights does not wait for the transactions that are prepared.
    ForgetToDrain,
    /// Backups read the key spaces without pausing them.
    BackUpWithoutPause,
    /// Lock clients write the guarded key without comparing their sequencer.
    Unguarded,
    /// After the fault phase, clients that wait for a lock are not notified of anything.
    ForgetWaiters,
    /// Coordinators of consumer groups write without comparing their claim, so a deposed one decides from an old state.
    DecideFromOldState,
    /// Coordinators expel members without confirming their claim.
    ExpelUnconfirmed,
    /// Offsets are written without comparing the record that permitted them.
    CommitUnfenced,
    /// An unknown producer continues at any sequence, without a retry.
    ResumeAtOnce,
    /// Compaction removes tombstones without regard to their retention.
    DropTombstonesEarly,
    /// Compaction goes beyond the last stable offset.
    CompactOpenTransactions,
    /// The leader of a data group removes the endings of transactions before their markers are committed.
    FinishBeforeMarkers,
    /// An abort publishes the offsets of its transaction.
    PublishOffsetsOnAbort,
    /// A coordinator serves the request of a transactional producer as if it had just arrived.
    ServeLateRequests,
    /// Commits append without locking their partition, so their messages can overtake each other.
    AppendWithoutLock,
    /// Feeds append without comparing their position.
    FollowUnchecked,
    /// A feed whose next change is compacted continues behind it.
    SkipCompacted,
    /// Reads return a wrong revision. Every run must detect this; if one does not, the checks are
    /// broken.
    Canary,
}

/// The kinds of faults that a run draws from.
#[derive(Clone, Copy, PartialEq, Eq, Debug, Default)]
pub struct FaultKinds {
    /// A store loses power.
    pub crash: bool,
    /// Some stores cannot reach the others.
    pub partition: bool,
    /// Links work in one direction only.
    pub one_way: bool,
    /// A process is paused.
    pub pause: bool,
    /// A sync fails.
    pub failed_sync: bool,
    /// All stores lose power at the same time.
    pub blackout: bool,
    /// A store loses power right after it was elected.
    pub leader_crash: bool,
    /// A disk is slow for a while.
    pub slow_disk: bool,
    /// A disk stalls for a while, which may be longer than an election timeout.
    pub stalled_disk: bool,
    /// A disk is full for a while.
    pub full_disk: bool,
    /// A durable log is damaged: a bit flips, a file or the write of a sector is lost, or a write
    /// goes to the wrong place. The undamaged stores always include a quorum.
    pub rot: bool,
}

/// What happens to transactions over several groups, beside the faults of stores and links.
#[derive(Clone, Copy, PartialEq, Eq, Debug, Default)]
pub struct TransactionKinds {
    /// One step of a commit or a read in this many gets a fault; 0 for none.
    pub step_fault_odds: u64,
    /// A key space is down for a day.
    pub outage: bool,
    /// Up to so many key spaces are deleted.
    pub deletions: usize,
    /// An administrator changes the rights of key spaces.
    pub rights: bool,
    /// An operator takes backups.
    pub backups: bool,
    /// Commits also append messages, and change feeds follow the default key space.
    pub messages: bool,
}

/// What an operator does during the fault phase.
#[derive(Clone, Copy, PartialEq, Eq, Debug, Default)]
pub struct OperatorKinds {
    /// Adds, promotes, demotes, replaces and removes stores.
    pub membership: bool,
    /// Transfers leadership.
    pub transfer: bool,
    /// Changes quorum sizes. Multi-Paxos only.
    pub quorums: bool,
}

impl OperatorKinds {
    /// Returns whether the operator does anything.
    #[must_use]
    pub fn any(self) -> bool {
        self.membership || self.transfer || self.quorums
    }
}
