//! Checks the records against each other. This reads all of them, in constant memory.

use crate::limits::REPORTED_NAMES_MAX;
use crate::state::{blob_of, name_of};
use crate::{Blob, Error, Name, Object, State, keys, piece_in};
use std::collections::{BTreeMap, BTreeSet};

/// The result of [`State::check`].
#[derive(Clone, PartialEq, Eq, Debug, Default)]
pub struct RecordCheck {
    /// The number of objects and old versions.
    pub objects: u64,
    /// Their size in bytes.
    pub bytes: u64,
    /// The number of objects that lack a piece or their inline bytes.
    pub broken: u64,
    /// The first of those.
    pub broken_names: Vec<Name>,
    /// The number of blobs that have bytes and no owner.
    pub orphans: u64,
}

impl State {
    /// Checks that every object has its bytes, and that all bytes have an owner.
    ///
    /// # Errors
    /// The state cannot be read.
    pub fn check(&self) -> Result<RecordCheck, Error> {
        let (mut check, mut owned) = (RecordCheck::default(), 0);
        for found in self.versions() {
            let (name, object) = found?;
            check.objects += u64::from(!object.version.is_marker);
            check.bytes += object.size;
            if self.is_whole(&object)? {
                owned += u64::from(object.has_stored_bytes());
            } else {
                check.broken += 1;
                check
                    .broken_names
                    .extend((check.broken_names.len() < REPORTED_NAMES_MAX).then_some(name));
            }
        }
        for found in
            [keys::UPLOADS, keys::DELETED].into_iter().flat_map(|it| self.scan(keys::prefixed(it)))
        {
            let blob = blob_of(&found?)?;
            let has_pieces = self.first(keys::pieces_of(blob))?.is_some();
            owned += u64::from(has_pieces || self.find(keys::inline(blob))?.is_some());
        }
        // A blob has at most one owner more than it has shares, so counting is enough.
        let blobs = self.count(keys::INLINE)? + self.blobs_with_pieces()?;
        check.orphans = (blobs + self.count(keys::SHARES)?).saturating_sub(owned);
        Ok(check)
    }

    /// The first objects and open uploads that have one of these blobs.
    ///
    /// # Errors
    /// The state cannot be read.
    pub fn names_of(&self, blobs: &BTreeSet<Blob>) -> Result<Vec<Name>, Error> {
        let objects = self.versions().map(|found| found.map(|(name, object)| (name, object.blob)));
        let uploads = self.scan(keys::prefixed(keys::UPLOADS)).map(|found| {
            let found = found?;
            Ok((name_of(&found)?, blob_of(&found)?))
        });
        let is_wanted = |found: &Result<(Name, Blob), Error>| {
            found.as_ref().map_or(true, |(_, blob)| blobs.contains(blob))
        };
        let owners: usize = blobs.iter().map(|blob| self.owner_count(*blob)).sum();
        let found = objects.chain(uploads).filter(is_wanted).take(owners.min(REPORTED_NAMES_MAX));
        found.map(|found| Ok(found?.0)).collect()
    }

    /// Those of these blobs that were deleted, and whose pieces only wait for their time.
    ///
    /// # Errors
    /// The state cannot be read.
    pub fn deleted_among(&self, blobs: &BTreeSet<Blob>) -> Result<BTreeSet<Blob>, Error> {
        let mut deletions = BTreeMap::<Blob, usize>::new();
        for found in self.scan(keys::prefixed(keys::DELETED)) {
            let blob = blob_of(&found?)?;
            if blobs.contains(&blob) {
                *deletions.entry(blob).or_default() += 1;
            }
        }
        deletions.retain(|blob, count| *count == self.owner_count(*blob));
        Ok(deletions.into_keys().collect())
    }

    fn owner_count(&self, blob: Blob) -> usize {
        1 + self.scan(keys::shares_of(blob)).count()
    }

    fn is_whole(&self, object: &Object) -> Result<bool, Error> {
        if object.runs.is_empty() {
            return Ok(self.inline_bytes(object).is_ok());
        }
        let stored =
            self.parts(object.blob, 1).map(|it| it.map(|(part, piece)| (part, piece.digests.size)));
        let sizes = stored.collect::<Result<BTreeMap<_, _>, _>>()?;
        Ok(object
            .pieces()
            .all(|(id, bytes)| sizes.get(&id.part) == Some(&(bytes.end - bytes.start))))
    }

    fn blobs_with_pieces(&self) -> Result<u64, Error> {
        let (mut count, mut last) = (0, None);
        for found in self.scan(keys::prefixed(keys::PIECES)) {
            let blob = piece_in(&found?.key).map(|id| id.blob);
            count += u64::from(std::mem::replace(&mut last, blob) != blob);
        }
        Ok(count)
    }
}
