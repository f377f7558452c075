//! Finds replaced and deleted objects in the history of the group, for jobs that had listed them before.

use crate::limits::FORMER_RECORDS_MAX;
use crate::state::decoded;
use crate::{Error, Name, Object, State, keys};
use bytes::Bytes;
use synod_mvcc::{ReadError, Revision};

impl State {
    /// The newest wanted object that a name has had before its last change, with its [inline bytes](State::inline_bytes).
    /// `None` if the history no longer has it, or the name was absent in between. Its pieces may be gone.
    ///
    /// # Errors
    /// The state cannot be read.
    pub fn former_object(
        &self,
        name: &Name,
        is_wanted: impl Fn(&Object) -> bool,
    ) -> Result<Option<(Object, Option<Bytes>)>, Error> {
        let key = keys::object(name);
        let oldest = self.0.compact_revision().max(Revision(1));
        let mut changed = self.0.last_change(&key).map_err(ReadError::Fatal)?;
        for _ in 0..FORMER_RECORDS_MAX {
            if changed <= oldest {
                break;
            }
            let before = Some(Revision(changed.0 - 1));
            let Some(found) = self.find_at(key.clone(), before)? else { break };
            let object = decoded(&found, Object::decode)?;
            if is_wanted(&object) {
                let inline = self.inline_bytes_at(&object, before)?;
                return Ok(Some((object, inline)));
            }
            changed = found.mod_revision;
        }
        Ok(None)
    }
}
