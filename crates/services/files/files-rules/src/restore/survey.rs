//! Says what a restore needs, and what it cannot bring back. A part is surveyed before its restore, and a whole backup afterwards.

use crate::{Blob, Error, Name, Now, Object, RestoreScope, Right, Saved, State, keys};
use std::collections::BTreeMap;
use synod_mvcc::Revision;

/// How records of a backup relate to a state.
#[derive(Clone, PartialEq, Eq, Debug, Default)]
pub struct Survey {
    /// A sentence for each bucket whose settings differ.
    pub differences: Vec<String>,
    /// The names and ids of the versions that stay absent.
    pub left_out: Vec<String>,
    /// The size of the versions that a restore would add to buckets that exist, in bytes. What they share counts once.
    pub added_bytes: u64,
    /// What the caller of that restore needs.
    pub rights: Vec<Right>,
}

impl State {
    /// # Errors
    /// The state cannot be read.
    pub fn survey(
        &self,
        records: &[Saved],
        scope: RestoreScope,
        now: Now,
    ) -> Result<Survey, Error> {
        let mut survey = Survey::default();
        let mut longest = BTreeMap::new();
        for record in records {
            match record {
                Saved::Bucket(bucket, documents) => {
                    let settings = self.differences(bucket, documents)?.join(", ");
                    if !settings.is_empty() {
                        let name = &bucket.name;
                        survey.differences.push(format!("the bucket {name} keeps these settings, which differ from the backup's: {settings}"));
                    }
                }
                Saved::Object(name, object) => {
                    self.survey_version((&mut survey, &mut longest), (name, object), scope, now)?
                }
                Saved::Definition(_) => {}
            }
        }
        Ok(survey)
    }

    /// `longest` has the most bytes that the restore writes of each saved blob, for the records before this one.
    fn survey_version(
        &self,
        (survey, longest): (&mut Survey, &mut BTreeMap<Blob, u64>),
        (name, saved): (&Name, &Object),
        scope: RestoreScope,
        now: Now,
    ) -> Result<(), Error> {
        if saved.version.is_marker || self.find_bucket(name.bucket())?.is_none() {
            return Ok(());
        }
        let has_place = self.place_of(name, saved.version, scope, now)?.is_some();
        if has_place {
            let known_bytes = longest.entry(saved.blob).or_default();
            if !now.indexes_sharing || saved.size > *known_bytes {
                survey.added_bytes = survey.added_bytes.saturating_add(saved.size);
                *known_bytes = saved.size;
            }
            if scope == RestoreScope::Copies {
                survey.rights.extend(saved.properties.clone().of_copy().rights(name));
            }
        }
        let is_left_out = match scope {
            RestoreScope::Whole if has_place => !self.was_deleted_lately(name, saved)?,
            RestoreScope::Whole => self.lacks(name, saved)?,
            RestoreScope::Part if self.bucket(name.bucket())?.settings.is_versioned() => {
                !has_place && self.lacks(name, saved)?
            }
            // The other restores skip the objects that exist, as their users expect.
            RestoreScope::Part | RestoreScope::Copies => {
                !has_place && !saved.version.is_current() && self.lacks(name, saved)?
            }
        };
        if is_left_out {
            survey.left_out.push(format!(
                "{:?} (version {})",
                name.to_string(),
                saved.version.id()
            ));
        }
        Ok(())
    }

    fn lacks(&self, name: &Name, saved: &Object) -> Result<bool, Error> {
        let history = self.history(name)?;
        let id = history.settings().is_versioned().then(|| saved.version.id());
        Ok(history.find(id)?.is_none_or(|found| found.etag != saved.etag))
    }

    /// Whether a client or a lifecycle rule has removed an absent version, as far as the history goes back.
    fn was_deleted_lately(&self, name: &Name, saved: &Object) -> Result<bool, Error> {
        self.has_changed(&keys::version(name, saved.version), Revision::FIRST)
    }
}
