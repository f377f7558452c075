//! The names of the children of busy znodes.
//!
//! The engine keeps a mark for each deleted record until it merges its files. Where a million children came and went, a
//! scan for the three that are left would pass a million marks. So the names below such znodes are kept in memory.
//!
//! # Invariants
//! The names that are kept are those of the newest committed state.

use crate::Revision;
use std::collections::{BTreeMap, BTreeSet};
use synod_znodes::{Happened, path};

/// After so many deletions, the names below a znode are kept. A scan passes this many marks in less than a millisecond.
const DELETIONS_MIN: u32 = 1000;
/// A znode with more children than this is not worth it: its scan takes longer than passing the marks.
const CHILDREN_MAX: usize = 10_000;
/// How many names are kept in all: some megabytes.
const NAMES_MAX: usize = 100_000;
/// For how many znodes deletions are counted. Beyond that, counting begins anew.
const COUNTED_MAX: usize = 10_000;

/// See the module's documentation.
#[derive(Debug, Default)]
pub(super) struct ChildNames {
    busy: BTreeMap<String, Busy>,
    /// How many children each znode has lost.
    deletions: BTreeMap<String, u32>,
    names: usize,
}

#[derive(Debug)]
struct Busy {
    names: BTreeSet<String>,
    /// The last revision in which they changed.
    changed: Revision,
}

impl ChildNames {
    /// Follows a change that is committed. Returns the parent if its names should be kept from now on.
    pub(super) fn follow(
        &mut self,
        at: Revision,
        changed: &str,
        happened: Happened,
    ) -> Option<String> {
        let is_deleted = match happened {
            Happened::Created => false,
            Happened::Deleted => true,
            Happened::DataChanged => return None,
        };
        if is_deleted {
            self.forget(changed);
        }
        let (parent, name) = (path::parent(changed)?, path::name(changed));
        if let Some(busy) = self.busy.get_mut(parent) {
            busy.changed = at;
            if is_deleted {
                self.names -= usize::from(busy.names.remove(name));
            } else {
                self.names += usize::from(busy.names.insert(name.to_owned()));
            }
            if busy.names.len() > CHILDREN_MAX || self.names > NAMES_MAX {
                self.forget(parent);
            }
            return None;
        }
        if !is_deleted {
            return None;
        }
        if self.deletions.len() > COUNTED_MAX {
            self.deletions.clear();
        }
        let deletions = self.deletions.entry(parent.to_owned()).or_default();
        *deletions += 1;
        (*deletions).is_multiple_of(DELETIONS_MIN).then(|| parent.to_owned())
    }

    /// Whether a znode with so many children is worth a scan: it may get more without being forgotten at once.
    pub(super) fn is_worth(children: i32) -> bool {
        usize::try_from(children).is_ok_and(|children| children <= CHILDREN_MAX / 2)
    }

    /// Keeps the names below a znode, as of the newest state.
    pub(super) fn keep(&mut self, parent: String, names: Vec<String>, at: Revision) {
        self.forget(&parent);
        if self.names + names.len() > NAMES_MAX {
            return;
        }
        self.names += names.len();
        self.busy.insert(parent, Busy { names: names.into_iter().collect(), changed: at });
    }

    fn forget(&mut self, parent: &str) {
        self.deletions.remove(parent);
        if let Some(busy) = self.busy.remove(parent) {
            self.names -= busy.names.len();
        }
    }

    /// The names below a znode in the state of a revision, if they are kept.
    pub(super) fn at(&self, parent: &str, revision: Revision) -> Option<Vec<String>> {
        let busy = self.busy.get(parent).filter(|busy| busy.changed <= revision)?;
        Some(busy.names.iter().cloned().collect())
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn the_names_below_a_busy_znode_are_kept() {
        let mut names = ChildNames::default();
        let mut at = Revision(1);
        let mut wanted = None;
        for number in 0..DELETIONS_MIN {
            assert_eq!(wanted, None);
            at = at.next();
            names.follow(at, &format!("/queue/{number}"), Happened::Created);
            at = at.next();
            wanted = names.follow(at, &format!("/queue/{number}"), Happened::Deleted);
        }
        assert_eq!(wanted.as_deref(), Some("/queue"));
        names.keep("/queue".into(), vec!["left".into()], at);
        assert_eq!(names.at("/queue", at), Some(vec!["left".to_owned()]));
        names.follow(at.next(), "/queue/new", Happened::Created);
        // An older state is read from the engine.
        assert_eq!(names.at("/queue", at), None);
        assert_eq!(names.at("/queue", at.next()), Some(vec!["left".to_owned(), "new".to_owned()]));
        names.follow(at.next(), "/queue", Happened::Deleted);
        assert_eq!((names.at("/queue", at.next()), names.names), (None, 0));
    }

    #[test]
    fn memory_is_limited() {
        let mut names = ChildNames::default();
        let many = (0..CHILDREN_MAX).map(|number| number.to_string()).collect::<Vec<_>>();
        for parent in 0..NAMES_MAX / CHILDREN_MAX + 3 {
            names.keep(format!("/{parent}"), many.clone(), Revision(1));
        }
        assert_eq!(names.names, NAMES_MAX);
        names.follow(Revision(2), "/0/more", Happened::Created);
        assert_eq!((names.names, names.at("/0", Revision(2))), (NAMES_MAX - CHILDREN_MAX, None));
    }
}
