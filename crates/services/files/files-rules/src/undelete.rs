//! Brings back what was deleted in a bucket with versions, as it was at a time.

use crate::limits::PAGE_RESULTS_MAX;
use crate::state::{decoded, name_of};
use crate::{Action, Decision, Error, Name, Now, Object, Refusal, State, VersionId, keys};
use synod_mvcc::KeyRange;

/// The result of one step of [`State::undelete`].
#[derive(Clone, Copy, PartialEq, Eq, Debug)]
pub enum Undeletion {
    /// The name has an object, or was deleted before the time.
    Unchanged,
    /// It was deleted after the time, but had no object at that time.
    TooNew,
    /// A delete marker is removed, and another step must follow.
    Partial,
    /// The object is back.
    Complete,
    /// The name had this version, and newer ones since. The caller copies it, so that those stay.
    Copy(VersionId),
}

impl State {
    /// The deleted names among the next names with versions behind `after`, and the last name that was looked at if more follow.
    ///
    /// # Errors
    /// [`Refusal::NoSuchBucket`] or [`Refusal::NotVersioned`].
    pub fn deleted_names(
        &self,
        bucket: &str,
        prefix: &str,
        after: &str,
    ) -> Result<(Vec<Name>, Option<Name>), Error> {
        if !self.bucket(bucket)?.settings.is_versioned() {
            return Err(Refusal::NotVersioned.into());
        }
        let all = keys::prefixed(&keys::within(keys::VERSIONS, bucket, prefix));
        let (mut names, mut last) = (Vec::new(), None::<Name>);
        for _ in 0..PAGE_RESULTS_MAX {
            let after = last.as_ref().map_or(after, Name::key);
            let start = keys::behind(&keys::next(&keys::within(keys::VERSIONS, bucket, after)));
            let rest = KeyRange { start: start.max(all.start.clone()), end: all.end.clone() };
            let Some(found) = self.first(rest)? else { return Ok((names, None)) };
            let is_deleted = decoded(&found, Object::decode)?.version.replaced_ms.is_none();
            names.extend(Some(last.insert(name_of(&found)?).clone()).filter(|_| is_deleted));
        }
        Ok((names, last))
    }

    /// Takes the next step of bringing back the object that a deleted name had at a time. Unless the caller `may_erase` delete
    /// markers, as [`Action::DELETE_VERSION`] allows, it must copy the object.
    ///
    /// # Errors
    /// [`Refusal::NoSuchBucket`].
    pub fn undelete(
        &self,
        name: &Name,
        at_ms: u64,
        may_erase: bool,
        now: Now,
    ) -> Result<Decision<Undeletion>, Error> {
        let history = self.history(name)?;
        let Some(marker) =
            history.head.as_ref().filter(|it| it.version.is_marker && it.since_ms() > at_ms)
        else {
            return Ok(Decision::Done(Undeletion::Unchanged));
        };
        let mut is_overwritten = false;
        for (newer_count, found) in history.older().enumerate() {
            let found = found?;
            if found.since_ms() > at_ms {
                is_overwritten |= !found.version.is_marker;
                continue;
            }
            // The version that replaced it may have been renamed, or deleted for good.
            if found.version.is_marker || found.version.replaced_ms.is_some_and(|it| it <= at_ms) {
                break;
            }
            if is_overwritten || !may_erase {
                return Ok(Decision::Done(Undeletion::Copy(found.version.id())));
            }
            let step = if newer_count == 0 { Undeletion::Complete } else { Undeletion::Partial };
            // With its old age, the rule that has expired it would do so again.
            let next = history.older().next().transpose()?.map(|next| next.arriving(now));
            let write = Action::PUT_OBJECT.on(name).setting_tags(&found.properties.tags);
            let rights = [write, Action::DELETE_VERSION.on(name)];
            return Ok(Decision::Propose(
                history.erasing_above(marker, next, false, now)?.needing(rights),
                step,
            ));
        }
        Ok(Decision::Done(if is_overwritten { Undeletion::TooNew } else { Undeletion::Unchanged }))
    }
}
