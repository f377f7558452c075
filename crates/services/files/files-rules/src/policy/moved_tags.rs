//! Lets the conditions on tags decide on the rename of a directory, whose entry does not name the objects.

use super::Policy;
use crate::{Action, Entry, Error, Path, Right, RightTags, State, Tags};
use std::collections::BTreeSet;
use std::sync::Arc;
use synod_mvcc::{Compare, CompareOperator, CompareTarget, Revision};

/// The number of different sets of tags that a rename checks one by one. With more, the conditions count against its caller.
const TAG_SETS_MAX: usize = 1000;

/// The tags of the objects in a directory, as far as the policies of the source and the target tell them apart.
pub(crate) struct MovedTags {
    /// Those that have conditions on tags.
    policies: Vec<Arc<Policy>>,
    sets: BTreeSet<Tags>,
    has_tags: bool,
    seen: Revision,
}

impl MovedTags {
    pub(crate) fn new(state: &State, from: &Path, to: &Path) -> Result<Self, Error> {
        let policies = [state.policy(from.bucket())?, state.policy(to.bucket())?];
        let policies =
            policies.into_iter().flatten().filter(|policy| policy.reads_tags()).collect();
        Ok(Self { policies, sets: BTreeSet::new(), has_tags: false, seen: state.revision() })
    }

    pub(crate) fn add(&mut self, tags: &Tags) {
        self.has_tags |= !tags.is_empty();
        if self.policies.is_empty() || self.sets.len() > TAG_SETS_MAX {
            return;
        }
        let reduced = tags.iter().map(|(key, value)| {
            let is_read = self.policies.iter().any(|policy| policy.reads_tag(key));
            (key.clone(), if is_read { value.clone() } else { String::new() })
        });
        self.sets.insert(reduced.collect());
    }

    /// Adds the rights to read and to write the objects.
    pub(crate) fn needed_by(self, mut entry: Entry, from: &Path, to: &Path) -> Entry {
        let rights = |has_tags: bool, of_source: RightTags, of_target: RightTags| {
            let count = if has_tags { 2 } else { 1 };
            let below = |action: Action, path: &Path, tags: &RightTags| Right {
                tags: tags.clone(),
                ..action.below(path.bucket(), &path.prefix())
            };
            let reads = [Action::GET_OBJECT, Action::GET_OBJECT_TAGGING]
                .map(|action| below(action, from, &of_source));
            let writes = [Action::PUT_OBJECT, Action::PUT_OBJECT_TAGGING]
                .map(|action| below(action, to, &of_target));
            reads.into_iter().take(count).chain(writes.into_iter().take(count))
        };
        if !self.policies.is_empty() {
            // An object that is written meanwhile may have other tags.
            let (operator, target) = (CompareOperator::Less, CompareTarget::Mod(self.seen.next()));
            entry = entry.only_if(Compare { range: from.below(), operator, target });
        }
        match self.sets.len() {
            0 => entry.needing(rights(self.has_tags, RightTags::Deferred, RightTags::Deferred)),
            1..=TAG_SETS_MAX => self.sets.into_iter().fold(entry, |entry, tags| {
                let existing = RightTags::Existing(tags.clone());
                entry.needing(rights(!tags.is_empty(), existing, RightTags::Requested(tags)))
            }),
            _ => entry.needing(rights(self.has_tags, RightTags::Unknown, RightTags::Unknown)),
        }
    }
}
