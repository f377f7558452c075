//! Finds the writes and deletions of one key among its versions.

use super::{ReadError, Reader};
use crate::layout::{Layout, State, VersionRecord};
use crate::{Event, Fatal, KEY_BYTES_MAX, KeyRange, RangeEnd, Refusal, Revision};
use bytes::Bytes;
use std::ops::Bound;
use synod_storage::View;

/// See [`crate::CompareTarget::LastChange`].
pub(crate) fn last_change(
    view: &dyn View,
    layout: &Layout,
    state: &State,
    range: &KeyRange,
) -> Result<Revision, Fatal> {
    if range.end != RangeEnd::Single {
        return Ok(state.revision);
    }
    let oldest = state.compact_revision.max(Revision(0));
    if range.start.len() > KEY_BYTES_MAX {
        return Ok(oldest);
    }
    let versions = Layout::versions_up_to(&layout.stem(&range.start), state.revision);
    let Some(newest) = view.scan(versions).next() else { return Ok(oldest) };
    Ok(Layout::split_version(&newest?.0)?.1.max(oldest))
}

impl Reader {
    /// See [`crate::CompareTarget::LastChange`].
    pub fn last_change(&self, key: &Bytes) -> Result<Revision, Fatal> {
        last_change(self.view(), self.layout(), self.state(), &KeyRange::single(key.clone()))
    }

    /// The first write or deletion of a key after a revision; `None` if there is none in this state.
    ///
    /// # Errors
    /// [`Refusal::Compacted`] if the revision is below the compact revision.
    pub fn first_change_after(
        &self,
        key: &Bytes,
        after: Revision,
    ) -> Result<Option<Event>, ReadError> {
        self.check_shown(&KeyRange::single(key.clone()))?;
        if after < self.compact_revision() {
            return Err(Refusal::Compacted { at: self.compact_revision() }.into());
        }
        if after >= self.revision() || key.len() > KEY_BYTES_MAX {
            return Ok(None);
        }
        // The versions of a key are stored newest first.
        let newest = Bound::Included(self.layout().version(key, self.revision()));
        let end = Bound::Included(self.layout().version(key, after.next()));
        let Some(found) = self.view().scan_back((newest, end)).next() else { return Ok(None) };
        let (version, record) = found.map_err(Fatal::from)?;
        let (revision, record) = (Layout::split_version(&version)?.1, VersionRecord::new(record)?);
        if record.is_tombstone() {
            return Ok(Some(Event::Delete { key: key.clone(), revision }));
        }
        Ok(Some(Event::Put(record.key_value(key.clone(), revision)?)))
    }
}
