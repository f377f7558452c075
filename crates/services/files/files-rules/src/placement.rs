//! Which members should have the chunks of a slot, and when a member may rely on their copies.
//!
//! # Invariants
//! - A piece is committed only if a [quorum](Placement::quorum) of its row has each chunk on disk.
//! - A member confirms a copy only while it is in the row, by the version of the row that the asker goes by. The asker frees
//!   its own only while it knows no newer version. So no two members ever rely on each other's copy.

use std::collections::{BTreeMap, BTreeSet};
use synod_catalog::{ChunkLayout, Copies, SlotTable, StoreNote};
use synod_consensus::StoreId;
use synod_mvcc::{ReadError, Reader, Revision};

/// The slot table and the members, as of one state of group 0.
#[derive(Clone, PartialEq, Eq, Debug)]
pub struct Placement {
    rows: Vec<Row>,
    members: BTreeSet<StoreId>,
    copies: Copies,
    version: Revision,
}

#[derive(Clone, PartialEq, Eq, Debug)]
struct Row {
    holders: Vec<StoreId>,
    version: Revision,
}

impl Placement {
    /// `members` are those that have joined and were not removed.
    #[must_use]
    pub fn new(table: &SlotTable, members: BTreeSet<StoreId>, copies: Copies) -> Self {
        let row = |slot| Row {
            holders: table.slot(slot).holders.intersection(&members).copied().collect(),
            version: table.version(slot),
        };
        Self {
            rows: (0..table.slots()).map(row).collect(),
            version: table.newest_version(),
            members,
            copies,
        }
    }

    /// Whether [`Placement::new`] would return this for a table with this newest version.
    #[must_use]
    pub fn is_made_of(
        &self,
        version: Revision,
        members: &BTreeSet<StoreId>,
        copies: Copies,
    ) -> bool {
        self.version == version && self.members == *members && self.copies == copies
    }

    /// The members.
    #[must_use]
    pub fn members(&self) -> &BTreeSet<StoreId> {
        &self.members
    }

    /// The revision of the last change of any row.
    #[must_use]
    pub fn version(&self) -> Revision {
        self.version
    }

    /// The version of a slot's row.
    #[must_use]
    pub fn row_version(&self, slot: u16) -> Revision {
        self.rows.get(usize::from(slot)).map_or(Revision(0), |row| row.version)
    }

    /// The members that should have the chunks of a slot.
    #[must_use]
    pub fn holders(&self, slot: u16) -> &[StoreId] {
        self.rows.get(usize::from(slot)).map_or(&[], |row| &row.holders)
    }

    /// Whether a member has the same rows here as in `other`, among the same members.
    #[must_use]
    pub fn is_the_same_for(&self, member: StoreId, other: &Self) -> bool {
        let is_the_same = |(one, other): (&Row, &Row)| {
            one == other || !(one.holders.contains(&member) || other.holders.contains(&member))
        };
        self.members == other.members && self.rows.iter().zip(&other.rows).all(is_the_same)
    }

    /// What a verdict on the members needs to know, with their notes as of `meta`, a state of group 0.
    ///
    /// # Errors
    /// A note is damaged, or the state cannot be read.
    pub fn layout(&self, meta: &Reader) -> Result<ChunkLayout, ReadError> {
        let mut notes = BTreeMap::new();
        for member in &self.members {
            notes.extend(StoreNote::read(meta, *member)?.map(|(it, _)| (*member, it.fetched_rows)));
        }
        let distinct: BTreeSet<_> = self.rows.iter().map(|row| &row.holders).collect();
        let rows = distinct.into_iter().map(|holders| holders.iter().copied().collect()).collect();
        Ok(ChunkLayout { version: self.version, rows, notes })
    }

    /// The number of copies that a chunk should have.
    #[must_use]
    pub fn copies(&self) -> usize {
        self.copies.among(self.members.len())
    }

    /// The number of copies that a chunk needs before its piece is committed.
    #[must_use]
    pub fn quorum(&self) -> usize {
        self.copies() / 2 + 1
    }

    /// The slot for a new piece: one whose holders all accept chunks, or else one in which a quorum does.
    #[must_use]
    pub fn choose(&self, random: u64, accepting: &BTreeSet<StoreId>) -> Option<u16> {
        let start = usize::try_from(random.checked_rem(self.rows.len() as u64)?).ok()?;
        let first_with = |needed: usize| {
            let accept = |slot: &usize| {
                self.rows[*slot].holders.iter().filter(|it| accepting.contains(it)).count()
                    >= needed
            };
            let mut slots = (start..self.rows.len()).chain(0..start);
            if accepting.len() < needed { None } else { slots.find(accept) }
        };
        u16::try_from(first_with(self.copies()).or_else(|| first_with(self.quorum()))?).ok()
    }

    /// Whether `own` may confirm a copy that it has on disk to a member that goes by this version of the row.
    #[must_use]
    pub fn may_confirm(&self, own: StoreId, slot: u16, version: Revision) -> bool {
        self.row_version(slot) == version && self.holders(slot).contains(&own)
    }

    /// Whether `own` may free a chunk that a piece names, after these members have confirmed their copies for this version
    /// of the row. The placement must be the newest that `own` has ever used since it confirmed a read of group 0.
    #[must_use]
    pub fn may_free(
        &self,
        own: StoreId,
        slot: u16,
        version: Revision,
        confirmed: &[StoreId],
    ) -> bool {
        let holders = self.holders(slot);
        let is_full = holders.len() >= self.copies().max(1) && !holders.contains(&own);
        self.row_version(slot) == version
            && is_full
            && holders.iter().all(|it| confirmed.contains(it))
    }

    /// Whether a chunk is safe without a member that leaves, if so many others have confirmed their copies.
    #[must_use]
    pub fn may_leave(&self, confirmed: usize) -> bool {
        confirmed >= self.members.len().saturating_sub(1).clamp(1, self.copies.majority())
    }
}
