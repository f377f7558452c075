//! Visits the keys of a range in either direction, at a cost that depends only on how many are visited.

use super::compare::GoesOn;
use super::live::{STEPS_BEFORE_SEEK, newest_at};
use super::{ReadError, Reader};
use crate::layout::{Layout, VersionRecord};
use crate::{Fatal, KeyRange, Revision};
use bytes::Bytes;
use std::ops::Range;
use synod_storage::Direction;

impl Reader {
    /// Shows the keys that a range has at a revision, for as long as the function returns `true`. Ignores intents.
    pub fn walk(
        &self,
        mut keys: Range<Bytes>,
        at: Revision,
        is_descending: bool,
        goes_on: &mut GoesOn<'_>,
    ) -> Result<(), ReadError> {
        let range = KeyRange::from(keys.clone());
        self.check_shown(&range)?;
        self.check_revision(Some(at))?;
        if !is_descending && !keys.is_empty() {
            return Ok(self.newest().each(&range, at, goes_on)?);
        }
        while !keys.is_empty() {
            let block = self.remembered().counts.block_before(&keys.end);
            let start = block.start.max(keys.start.clone());
            let is_empty = at == self.revision() && block.count.keys == Some(0);
            let next =
                if is_empty { Some(start) } else { self.walk_back(start..keys.end, at, goes_on)? };
            let Some(end) = next else { break };
            keys.end = end;
        }
        Ok(())
    }

    /// Returns the key before which to go on; `None` if the function wants no more.
    fn walk_back(
        &self,
        keys: Range<Bytes>,
        at: Revision,
        goes_on: &mut GoesOn<'_>,
    ) -> Result<Option<Bytes>, Fatal> {
        let versions = self.layout().versions_of(&keys.clone().into());
        let records = self.view().scan_with_removed(versions, Direction::Descending);
        let mut records = records.map(|found| {
            let (key, record) = found?;
            Layout::split_version(&key).map(|(stem, revision)| (stem, revision, record))
        });
        let mut next = records.next().transpose()?;
        while let Some((stem, ..)) = next.clone() {
            let (key, mut newest, mut steps) = (Layout::user_key_of_stem(&stem)?, None, 0);
            // In this direction, the versions of a key come oldest first.
            while let Some((_, revision, record)) = next.take_if(|it| it.0 == stem) {
                steps += 1;
                if steps > STEPS_BEFORE_SEEK {
                    let found = newest_at(self.view(), self.layout(), &key, at)?;
                    return Ok(found.is_none_or(|it| goes_on(&it)).then_some(key));
                }
                if let Some(record) = record.filter(|_| revision <= at) {
                    newest = Some((revision, VersionRecord::new(record)?));
                }
                next = records.next().transpose()?;
            }
            if let Some((revision, record)) = newest.filter(|(_, it)| !it.is_tombstone())
                && !goes_on(&record.key_value(key, revision)?)
            {
                return Ok(None);
            }
        }
        Ok(Some(keys.start))
    }
}
