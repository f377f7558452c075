//! The parameters of a run with files, and what it counts.

use crate::random::Random;
use crate::scenario::Scenario;
use synod_catalog::Copies;

/// The parameters of a run with files. The rest is drawn from the seed.
#[derive(Clone, Copy, PartialEq, Eq, Debug)]
pub struct FilesScenario {
    /// Seed of the run.
    pub seed: u64,
    /// Number of members at the start.
    pub stores: usize,
    /// A rule that the nodes break, to show that the checks detect it.
    pub fault: Option<FilesFault>,
}

impl FilesScenario {
    /// Returns the scenario of a seed, without an injected fault.
    #[must_use]
    pub fn draw(seed: u64) -> Self {
        Self { seed, stores: Scenario::stores_of(seed), fault: None }
    }

    /// Whether the operator destroys every member that the verdict permits. No disk fails by itself then.
    #[must_use]
    pub fn destroys_members(self) -> bool {
        self.seed % 8 == 7
    }

    /// The fewest copies that the cluster is ever set to keep.
    #[must_use]
    pub fn copies(self) -> Copies {
        let has_five = self.seed % 7 == 4 && self.stores >= Copies::Five.count();
        if has_five { Copies::Five } else { Copies::Three }
    }

    /// Whether the operator switches between three and five copies.
    #[must_use]
    pub fn changes_copies(self) -> bool {
        self.seed % 11 == 9 && self.copies() == Copies::Three
    }

    /// Whether the bucket has versioning enabled.
    #[must_use]
    pub fn keeps_versions(self) -> bool {
        self.seed % 3 == 1
    }
}

/// An injected fault of gateways or stores.
#[derive(Clone, Copy, PartialEq, Eq, Debug)]
pub enum FilesFault {
    /// A store decides on garbage by its local state.
    GarbageByUnconfirmedState,
    /// A store decides on garbage by a state that it took before it listed its chunks.
    StateBeforeIndex,
    /// The entry that commits a piece does not require the key of its writer.
    CommitWithoutWriter,
    /// A writer gives all its pieces the same stamp.
    StampTwice,
    /// A gateway commits a piece once one store has each chunk.
    CommitBeforeQuorum,
    /// Nodes take two copies for a quorum, although the cluster keeps five.
    IgnoreCopies,
    /// A store acknowledges chunks that it has not synced.
    AcknowledgeBeforeSync,
    /// A store confirms a copy, and then frees it by the row that it had asked with.
    ConfirmFreedCopy,
    /// A store frees a misplaced chunk once enough members have it, within the row or not.
    CountCopyOutsideRow,
    /// A member leaves without asking whether others have its chunks.
    LeaveUnconfirmed,
    /// Entries compare the mod revision, which does not show deletions.
    CompareModRevision,
    /// The entry that deletes pieces ignores the holds of backups.
    CollectDespiteHold,
    /// A deletion is decided on the local state, so an older deletion can pass for its unknown outcome.
    DeleteByUnconfirmedState,
    /// The entry that replaces an object gives up its pieces, although it keeps the old version.
    FreeOldVersion,
    /// The verdict on members knows only their groups.
    VerdictWithoutChunks,
    /// The verdict on members takes every replica for current, and with it the pieces that a store has compared.
    VerdictWithoutLag,
}

/// Event counters of a run with files.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub struct FileCounters {
    /// Requests that changed an object or an upload.
    pub writes: u64,
    /// Uploads that were completed.
    pub completions: u64,
    /// Entries whose unknown outcome was looked up in the history of a key.
    pub resolved: u64,
    /// Puts that were refused because the lease of their writer had expired.
    pub writers_ended: u64,
    /// Chunks that were freed as garbage.
    pub garbage: u64,
    /// Chunks that were freed because their holders had them.
    pub handed_over: u64,
    /// Missing copies that were fetched.
    pub fetched: u64,
    /// Damaged copies that were replaced.
    pub replaced: u64,
    /// Members that were removed.
    pub removed: u64,
    /// Members whose disks were destroyed because the verdict permitted it.
    pub destroyed: u64,
    /// Backups whose hold lasted.
    pub backups: u64,
}

/// The part of a scenario that only its seed determines. Odds are 1 in so many; 0 is never.
#[derive(Clone, Copy, Debug)]
pub(super) struct Settings {
    /// Few keys have many conflicts; with more, a late entry finds its key unchanged.
    pub(super) keys: u64,
    pub(super) clients: u64,
    /// Odds that a message or a step takes longer than a lease may last.
    pub(super) stall_odds: u64,
    /// Odds that a message between stores is lost.
    pub(super) loss_odds: u64,
    /// Odds that a proposal has an unknown outcome.
    pub(super) unknown_odds: u64,
    /// Odds that a gateway pauses between its last chunk and its entry, until its lease has expired.
    pub(super) pause_odds: u64,
    pub(super) changes_members: bool,
    pub(super) moves_rows: bool,
}

impl Settings {
    pub(super) fn draw(random: &mut Random) -> Self {
        Self {
            keys: *random.pick(&[2, 3, 8, 20]),
            clients: random.between(3, 5),
            stall_odds: *random.pick(&[25, 60, 300]),
            loss_odds: *random.pick(&[0, 8, 30]),
            unknown_odds: *random.pick(&[3, 8, 30]),
            pause_odds: *random.pick(&[0, 8, 20]),
            changes_members: !random.one_in(3),
            moves_rows: !random.one_in(3),
        }
    }
}
