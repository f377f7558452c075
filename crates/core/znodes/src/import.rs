//! Takes over the znodes of another tree.

use crate::draft::{Before, Draft, Happened, Moment, Source, Stop};
use crate::{Change, Done, Identity, Kind, Refusal, Totals, Znode, Zxid, path};
use bytes::Bytes;

/// A znode as another tree has it.
#[derive(Clone, PartialEq, Eq, Hash, Debug)]
pub struct Import {
    /// Its path.
    pub path: String,
    /// Its record and data; `None` if it was deleted. Its transactions and the number of its children do not count: those
    /// of this tree do.
    pub znode: Option<(Znode, Bytes)>,
}

impl Draft {
    /// Takes over a znode. Its parent must be there. A refused one has no effect, but a transaction must drop the whole
    /// draft.
    ///
    /// # Errors
    /// The source cannot be read.
    pub fn import<S: Source>(
        &mut self,
        source: &mut S,
        zxid: Zxid,
        import: &Import,
    ) -> Result<Result<(), Refusal>, S::Error> {
        let done = match &import.znode {
            Some((znode, data)) => self.take_over(source, zxid, (&import.path, znode, data)),
            None => match self.import_deletion(source, zxid, &import.path) {
                // It was never taken over, or is one that every tree has.
                Ok(Err(Refusal::NoNode | Refusal::BadArguments)) => Ok(()),
                Ok(Err(refusal)) => Err(refusal.into()),
                Ok(Ok(_)) => Ok(()),
                Err(error) => Err(Stop::Failed(error)),
            },
        };
        match done {
            Ok(()) => Ok(Ok(())),
            Err(Stop::Refused(refusal)) => Ok(Err(refusal)),
            Err(Stop::Failed(error)) => Err(error),
        }
    }

    fn import_deletion<S: Source>(
        &mut self,
        source: &mut S,
        zxid: Zxid,
        path: &str,
    ) -> Result<Result<Done, Refusal>, S::Error> {
        let moment = Moment { zxid, time_ms: 0, session: 0, identities: &[Identity::Super] };
        let path = Bytes::copy_from_slice(path.as_bytes());
        self.carry_out(source, moment, &Change::Delete { path, version: None })
    }

    fn take_over<S: Source>(
        &mut self,
        source: &mut S,
        zxid: Zxid,
        (path, znode, data): (&str, &Znode, &Bytes),
    ) -> Result<(), Stop<S::Error>> {
        path::check(path.as_bytes()).map_err(|_| Refusal::BadArguments)?;
        let before = self.find(source, path)?;
        let is_written = before
            .as_ref()
            .is_none_or(|it| (it.version, it.modified_ms) != (znode.version, znode.modified_ms));
        let own = before.clone().unwrap_or_else(|| Znode {
            created: zxid,
            children_changed: zxid,
            ..Znode::default()
        });
        let imported = Znode {
            created: own.created,
            modified: if is_written { zxid } else { own.modified },
            children_changed: own.children_changed,
            children: own.children,
            ..znode.clone()
        };
        if let Some(before) = &before {
            self.grow(Totals::of(path, before).negated());
        }
        self.grow(Totals::of(path, &imported));
        let parent = path::parent(path).map(|parent| self.get(source, parent)).transpose()?;
        let parent_acl = parent.as_ref().map(|parent| parent.acl.clone()).unwrap_or_default();
        match (&before, parent) {
            (None, Some(parent)) if parent.kind == Kind::Ephemeral => {
                return Err(Refusal::NoChildrenForEphemerals.into());
            }
            (None, Some(mut parent)) => {
                let parent_before = Before::of(&parent);
                // The parent has counted its children already.
                parent.children += 1;
                parent.children_changed = zxid;
                let parent_path = path::parent(path).expect("it has a parent");
                self.set(parent_path.to_owned(), Some(parent), Some(parent_before));
                self.note(path, Happened::Created, &imported.acl, &parent_acl);
            }
            (None, None) => return Err(Refusal::NoNode.into()),
            (Some(_), _) if is_written => {
                self.note(path, Happened::DataChanged, &imported.acl, &[]);
            }
            (Some(_), _) => {}
        }
        let changed = self.set(path.to_owned(), Some(imported), before.as_ref().map(Before::of));
        if is_written {
            changed.data = Some(data.clone());
        }
        Ok(())
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::AclEntry;
    use std::collections::BTreeMap;
    use std::convert::Infallible;

    struct Memory(BTreeMap<String, Znode>);

    impl Source for Memory {
        type Error = Infallible;

        fn znode(&mut self, path: &str) -> Result<Option<Znode>, Infallible> {
            Ok(self.0.get(path).cloned())
        }
    }

    impl Memory {
        fn import(&mut self, zxid: Zxid, imports: &[Import]) -> Result<Vec<Happened>, Refusal> {
            let mut draft = Draft::default();
            for import in imports {
                let Ok(done) = draft.import(self, zxid, import);
                done?;
            }
            let outcome = draft.finish();
            for effect in outcome.effects {
                match effect.znode {
                    Some(znode) => self.0.insert(effect.path, znode),
                    None => self.0.remove(&effect.path),
                };
            }
            Ok(outcome.occurrences.into_iter().map(|it| it.happened).collect())
        }
    }

    fn import(path: &str, version: i32, children_ever: i32) -> Import {
        let acl = vec![AclEntry::anyone()];
        let znode =
            Znode { version, children_ever, acl: acl.into(), created: 900, ..Znode::default() };
        Import { path: path.to_owned(), znode: Some((znode, Bytes::new())) }
    }

    #[test]
    fn versions_and_counters_are_taken_over() {
        let root = Znode { acl: crate::AccessList::OPEN, ..Znode::default() };
        let mut tree = Memory(BTreeMap::from([("/".to_owned(), root)]));
        let all = [import("/", 0, 5), import("/a", 7, 40), import("/a/b", 0, 0)];
        assert_eq!(tree.import(2, &all), Ok(vec![Happened::Created, Happened::Created]));
        let parent = &tree.0["/a"];
        let numbers = (parent.version, parent.children_ever, parent.children, parent.created);
        assert_eq!(numbers, (7, 40, 1, 2));
        assert_eq!(tree.0["/"].children_ever, 5);
        // The same again changes nothing, and a write is one.
        assert_eq!(tree.import(3, &all), Ok(vec![]));
        assert_eq!(tree.import(3, &[import("/a", 8, 41)]), Ok(vec![Happened::DataChanged]));
        assert_eq!((tree.0["/a"].children, tree.0["/a"].created, tree.0["/a"].modified), (1, 2, 3));
        let gone = |path: &str| Import { path: path.to_owned(), znode: None };
        assert_eq!(tree.import(4, &[gone("/a")]), Err(Refusal::NotEmpty));
        let gone = [gone("/a/b"), gone("/a"), gone("/never")];
        assert_eq!(tree.import(4, &gone), Ok(vec![Happened::Deleted, Happened::Deleted]));
        assert_eq!((tree.0["/"].children, tree.0["/"].children_ever), (0, 5));
        assert_eq!(tree.import(5, &[import("/x/y", 0, 0)]), Err(Refusal::NoNode));
    }

    /// A client of the new tree may have created the parent. It could not go with its session.
    #[test]
    fn an_ephemeral_znode_gets_no_children() {
        let parent = Znode { kind: Kind::Ephemeral, owner: 1, ..Znode::default() };
        let mut tree = Memory(BTreeMap::from([
            ("/".to_owned(), Znode { children: 1, ..Znode::default() }),
            ("/a".to_owned(), parent),
        ]));
        let refused = tree.import(2, &[import("/a/b", 0, 0)]);
        assert_eq!(refused, Err(Refusal::NoChildrenForEphemerals));
    }
}
