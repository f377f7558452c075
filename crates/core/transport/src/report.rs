//! Suppresses repeated log messages, since a misconfigured peer fails for a long time and would
//! bury other messages.

use crate::limits::REPORTS_REMEMBERED_MAX;
use parking_lot::Mutex;
use std::collections::BTreeMap;

/// The last message about each subject.
#[derive(Debug, Default)]
pub(crate) struct Reports {
    said: Mutex<BTreeMap<String, String>>,
}

impl Reports {
    /// Returns whether `text` differs from the last message about `subject`, and remembers it.
    pub(crate) fn is_new(&self, subject: &str, text: &str) -> bool {
        let mut said = self.said.lock();
        if said.get(subject).is_some_and(|last| last == text) {
            return false;
        }
        if said.len() >= REPORTS_REMEMBERED_MAX {
            said.clear();
        }
        said.insert(subject.to_owned(), text.to_owned());
        true
    }

    /// Forgets the last message about `subject`, so that it is logged if it occurs again.
    pub(crate) fn forget(&self, subject: &str) {
        self.said.lock().remove(subject);
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn the_same_complaint_is_said_once_until_it_changes_or_is_over() {
        let reports = Reports::default();
        assert!(reports.is_new("b", "unreachable"));
        assert!(!reports.is_new("b", "unreachable"));
        assert!(reports.is_new("c", "unreachable"));
        assert!(reports.is_new("b", "refused"));
        reports.forget("b");
        assert!(reports.is_new("b", "refused"));
    }
}
