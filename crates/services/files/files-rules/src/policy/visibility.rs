//! Which buckets and directories a policy shows: those in or below which it allows something.

use super::condition::{Condition, TagKey, Truth};
use super::{Facts, Policy, Requester, Statement, completion, overlaps};
use crate::{Action, Right};

/// The number of prefixes below a directory that are tried for one requester. Each costs a pass over the policy.
const TRIED_PREFIXES_MAX: usize = 32;

impl Policy {
    /// Whether the statements for `principal` let the requester list a directory, or a prefix in it that a condition names.
    pub(super) fn lets_list_within(
        &self,
        principal: &str,
        requester: Requester<'_>,
        directory: &Right,
    ) -> bool {
        let Right { bucket, key, .. } = directory;
        if key.is_empty() {
            // `Statement::shows` decides on the bucket.
            return false;
        }
        let is_meant = |it: &&Statement| it.names(principal) || (!it.allows && it.names("*"));
        let conditions = self.binding(requester).filter(is_meant).flat_map(|it| &it.conditions);
        let patterns =
            conditions.flat_map(Condition::prefixes).filter_map(|it| requester.expand(it));
        let below = patterns.filter_map(|it| Some(format!("{key}{}", completion(&it, key)?)));
        let mut prefixes = std::iter::once(key.clone()).chain(below.take(TRIED_PREFIXES_MAX));
        let may_list = |prefix: &str, delimiter| {
            let listing = Action::LIST_BUCKET.below(bucket, prefix).with_delimiter(delimiter);
            let facts = listing.facts(None);
            self.allows(principal, requester, &listing, facts)
                && !self.denies(requester, &listing, facts)
        };
        prefixes.any(|prefix| may_list(&prefix, "/") || may_list(&prefix, ""))
    }
}

impl Statement {
    /// Whether this `Allow` is for objects in a directory, or with an empty prefix for anything in the bucket.
    pub(super) fn shows(&self, requester: Requester<'_>, prefix: &str) -> bool {
        let holds = |condition: &Condition| match condition {
            Condition::Listing(..) if prefix.is_empty() => true,
            // A directory may have no object with the tag.
            Condition::Tags(key, _) => prefix.is_empty() || !matches!(key, TagKey::Existing(_)),
            _ => condition.evaluate(requester, Facts::default()) == Truth::True,
        };
        let mut patterns = self.keys.iter().filter_map(|key| requester.expand(key));
        let applies = match prefix {
            "" => self.is_on_bucket || patterns.next().is_some(),
            _ => patterns.any(|pattern| overlaps(&pattern, prefix)) && self.has_action_on_objects(),
        };
        applies && self.conditions.iter().all(holds)
    }

    fn has_action_on_objects(&self) -> bool {
        let mut actions = Action::NAMED.iter().filter(|action| action.is_on_objects);
        actions.any(|action| self.has_action(action.name) || self.has_action(action.versioned_name))
    }
}
