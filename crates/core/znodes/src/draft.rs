//! Carries out changes, in memory.

use crate::change::{Change, Create, Done, Kind};
use crate::znode::{Znode, Zxid};
use crate::{
    AclEntry, Identity, Permission, Readers, Refusal, Totals, allows, founding, path, resolve,
};
use bytes::Bytes;
use std::collections::BTreeMap;

/// Where the znodes are.
pub trait Source {
    /// Why one cannot be read.
    type Error;

    /// The record of a znode; `None` if there is none with this path.
    ///
    /// # Errors
    /// It cannot be read.
    fn znode(&mut self, path: &str) -> Result<Option<Znode>, Self::Error>;
}

/// When and by whom a change is made.
#[derive(Clone, Copy, Debug)]
pub struct Moment<'a> {
    /// The transaction.
    pub zxid: Zxid,
    /// The time, in milliseconds since 1970.
    pub time_ms: i64,
    /// The session.
    pub session: i64,
    /// Who the client is.
    pub identities: &'a [Identity],
}

/// What happened to a znode.
#[derive(Clone, Copy, PartialEq, Eq, Hash, Debug)]
pub enum Happened {
    /// It was created.
    Created,
    /// Its data was written.
    DataChanged,
    /// It was deleted.
    Deleted,
}

/// Something that happened to a znode, for those who watch it.
#[derive(Clone, PartialEq, Eq, Debug)]
pub struct Occurrence {
    /// Its path.
    pub path: String,
    /// What happened.
    pub happened: Happened,
    /// Who may know.
    pub readers: Readers,
    /// Who may know that the parent has other children.
    pub parent_readers: Readers,
}

/// What a transaction did to the data of a znode, as a whole.
#[derive(Clone, Copy, PartialEq, Eq, Debug)]
pub enum Net {
    /// It was written, in a new znode or in one that was there.
    Written,
    /// The znode was deleted and created again.
    Replaced,
    /// The znode was deleted.
    Deleted,
    /// The znode was created and deleted again.
    PassedBy,
}

/// What matters of a znode's record from before a transaction.
#[derive(Clone, Copy, PartialEq, Eq, Debug)]
pub struct Before {
    /// Whether it [could be swept](Znode::is_swept).
    pub was_swept: bool,
    /// The transaction that had written its data last.
    pub modified: Zxid,
}

impl Before {
    pub(crate) fn of(znode: &Znode) -> Self {
        Self { was_swept: znode.is_swept(), modified: znode.modified }
    }
}

/// How a transaction leaves a znode.
#[derive(Clone, PartialEq, Eq, Debug)]
pub struct Effect {
    /// Its path.
    pub path: String,
    /// What it was before; `None` if it did not exist.
    pub before: Option<Before>,
    /// Its record; `None` if there is none any more.
    pub znode: Option<Znode>,
    /// Its data, if that was written.
    pub data: Option<Bytes>,
    /// `None` if only counters or its access list changed.
    pub net: Option<Net>,
}

/// The changes of one transaction. Dropping it undoes them.
#[derive(Debug, Default)]
pub struct Draft {
    changed: BTreeMap<String, Changed>,
    occurrences: Vec<Occurrence>,
    growth: Totals,
}

/// What a transaction did.
#[derive(Clone, PartialEq, Eq, Debug)]
pub struct Outcome {
    /// How it leaves each znode, by path.
    pub effects: Vec<Effect>,
    /// What happened, in order.
    pub occurrences: Vec<Occurrence>,
    /// By how much the tree grew.
    pub growth: Totals,
}

#[derive(Debug)]
pub(crate) struct Changed {
    before: Option<Before>,
    was_deleted: bool,
    znode: Option<Znode>,
    pub(crate) data: Option<Bytes>,
}

/// Why a change ends early.
pub(crate) enum Stop<E> {
    Refused(Refusal),
    Failed(E),
}

impl<E> From<Refusal> for Stop<E> {
    fn from(refusal: Refusal) -> Self {
        Self::Refused(refusal)
    }
}

impl Draft {
    /// Carries out a change. A refused one has no effect, but a transaction must drop the whole draft.
    ///
    /// # Errors
    /// The source cannot be read.
    pub fn carry_out<S: Source>(
        &mut self,
        source: &mut S,
        moment: Moment<'_>,
        change: &Change,
    ) -> Result<Result<Done, Refusal>, S::Error> {
        let done = match change {
            Change::Create(create) => self.create(source, moment, create),
            Change::Delete { path, version } => self.delete(source, moment, path, *version),
            Change::SetData { path, data, version } => {
                self.set_data(source, moment, path, (data.as_ref(), *version))
            }
            Change::SetAcl { path, acl, version } => {
                self.set_acl(source, moment, path, (acl, *version))
            }
            Change::Check { path, version } => self.check(source, moment, path, *version),
        };
        match done {
            Ok(done) => Ok(Ok(done)),
            Err(Stop::Refused(refusal)) => Ok(Err(refusal)),
            Err(Stop::Failed(error)) => Err(error),
        }
    }

    /// The record of a znode, as the changes so far leave it.
    ///
    /// # Errors
    /// The source cannot be read.
    pub fn peek<S: Source>(&self, source: &mut S, path: &str) -> Result<Option<Znode>, S::Error> {
        match self.changed.get(path) {
            Some(changed) => Ok(changed.znode.clone()),
            None => source.znode(path),
        }
    }

    /// What the changes did.
    #[must_use]
    pub fn finish(self) -> Outcome {
        let effects = self.changed.into_iter().map(|(path, changed)| {
            let net = changed.net();
            let Changed { before, znode, data, .. } = changed;
            Effect { path, before, znode, data, net }
        });
        let (occurrences, growth) = (self.occurrences, self.growth);
        Outcome { effects: effects.collect(), occurrences, growth }
    }

    pub(crate) fn grow(&mut self, growth: Totals) {
        self.growth += growth;
    }

    /// Notes what happened to a znode, below a parent with an access list.
    pub(crate) fn note(
        &mut self,
        path: &str,
        happened: Happened,
        acl: &[AclEntry],
        parent: &[AclEntry],
    ) {
        let last = self.occurrences.last();
        let readers = Readers::of_like(acl, last.map(|last| &last.readers));
        let parent_readers = Readers::of_like(parent, last.map(|last| &last.parent_readers));
        let path = path.to_owned();
        self.occurrences.push(Occurrence { path, happened, readers, parent_readers });
    }

    pub(crate) fn find<S: Source>(
        &mut self,
        source: &mut S,
        path: &str,
    ) -> Result<Option<Znode>, Stop<S::Error>> {
        self.peek(source, path).map_err(Stop::Failed)
    }

    pub(crate) fn get<S: Source>(
        &mut self,
        source: &mut S,
        path: &str,
    ) -> Result<Znode, Stop<S::Error>> {
        Ok(self.find(source, path)?.ok_or(Refusal::NoNode)?)
    }

    /// `before` is about the znode before this change; `None` if it did not exist.
    pub(crate) fn set(
        &mut self,
        path: String,
        znode: Option<Znode>,
        before: Option<Before>,
    ) -> &mut Changed {
        let changed = self.changed.entry(path).or_insert(Changed {
            before,
            was_deleted: false,
            znode: None,
            data: None,
        });
        changed.was_deleted |= before.is_some() && znode.is_none();
        changed.znode = znode;
        changed
    }

    fn create<S: Source>(
        &mut self,
        source: &mut S,
        moment: Moment<'_>,
        create: &Create,
    ) -> Result<Done, Stop<S::Error>> {
        // The order in which ZooKeeper looks for faults.
        if !create.kind.is_valid() {
            return Err(Refusal::BadArguments.into());
        }
        let given = std::str::from_utf8(&create.path).map_err(|_| Refusal::BadArguments)?;
        let parent_path = match given.rsplit_once('/') {
            _ if given.contains('\0') => return Err(Refusal::BadArguments.into()),
            None => return Err(Refusal::BadArguments.into()),
            Some(("", _)) => "/",
            Some((parent, _)) => parent,
        };
        if given.len() > path::BYTES_MAX {
            return Err(Refusal::BadArguments.into());
        }
        let acl = resolve(&create.acl, moment.identities)?;
        let mut parent = self.get(source, parent_path)?;
        permit(&parent.acl, moment, Permission::Create)?;
        let path = if create.is_sequential {
            path::numbered(given, parent.children_ever)
        } else {
            given.to_owned()
        };
        checked(path.as_bytes())?;
        if self.find(source, &path)?.is_some() {
            return Err(Refusal::NodeExists.into());
        }
        if parent.kind == Kind::Ephemeral {
            return Err(Refusal::NoChildrenForEphemerals.into());
        }
        let before = Before::of(&parent);
        parent.children_ever = parent.children_ever.wrapping_add(1);
        parent.children += 1;
        parent.children_changed = moment.zxid;
        self.note(&path, Happened::Created, &acl, &parent.acl);
        self.set(parent_path.to_owned(), Some(parent), Some(before));
        let znode = Znode {
            created: moment.zxid,
            modified: moment.zxid,
            children_changed: moment.zxid,
            created_ms: moment.time_ms,
            modified_ms: moment.time_ms,
            data_length: length(create.data.as_ref()),
            kind: create.kind,
            owner: if create.kind == Kind::Ephemeral { moment.session } else { 0 },
            acl: acl.into(),
            ..Znode::default()
        };
        self.growth += Totals::of(&path, &znode);
        let changed = self.set(path.clone(), Some(znode.clone()), None);
        changed.data = Some(create.data.clone().unwrap_or_default());
        Ok(Done::Created { path, znode })
    }

    fn delete<S: Source>(
        &mut self,
        source: &mut S,
        moment: Moment<'_>,
        path: &[u8],
        version: Option<i32>,
    ) -> Result<Done, Stop<S::Error>> {
        // ZooKeeper looks at no more of the path.
        let is_path = path.contains(&b'/') && !path.contains(&0);
        let path = std::str::from_utf8(path).map_err(|_| Refusal::NoNode)?;
        if !is_path || founding::is_built_in(path) {
            return Err(Refusal::BadArguments.into());
        }
        if path.len() > path::BYTES_MAX {
            return Err(Refusal::NoNode.into());
        }
        let parent_path = path::parent(path).ok_or(Refusal::NoNode)?;
        let mut parent = self.get(source, parent_path)?;
        permit(&parent.acl, moment, Permission::Delete)?;
        let znode = self.get(source, path)?;
        next_version(znode.version, version)?;
        if znode.children > 0 {
            return Err(Refusal::NotEmpty.into());
        }
        let before = Before::of(&parent);
        parent.children -= 1;
        parent.children_changed = moment.zxid;
        self.note(path, Happened::Deleted, &znode.acl, &parent.acl);
        self.growth += Totals::of(path, &znode).negated();
        self.set(parent_path.to_owned(), Some(parent), Some(before));
        self.set(path.to_owned(), None, Some(Before::of(&znode))).data = None;
        Ok(Done::Nothing)
    }

    fn set_data<S: Source>(
        &mut self,
        source: &mut S,
        moment: Moment<'_>,
        path: &[u8],
        (data, version): (Option<&Bytes>, Option<i32>),
    ) -> Result<Done, Stop<S::Error>> {
        let path = checked(path)?;
        let mut znode = self.get(source, path)?;
        permit(&znode.acl, moment, Permission::Write)?;
        znode.version = next_version(znode.version, version)?;
        let before = Before::of(&znode);
        znode.modified = moment.zxid;
        znode.modified_ms = moment.time_ms;
        self.growth += Totals::of(path, &znode).negated();
        znode.data_length = length(data);
        self.growth += Totals::of(path, &znode);
        // Nobody is told that the children of the parent changed.
        self.note(path, Happened::DataChanged, &znode.acl, &[]);
        let changed = self.set(path.to_owned(), Some(znode.clone()), Some(before));
        changed.data = Some(data.cloned().unwrap_or_default());
        Ok(Done::Written(znode))
    }

    fn set_acl<S: Source>(
        &mut self,
        source: &mut S,
        moment: Moment<'_>,
        path: &[u8],
        (acl, version): (&[AclEntry], Option<i32>),
    ) -> Result<Done, Stop<S::Error>> {
        let path = checked(path)?;
        let acl = resolve(acl, moment.identities)?;
        let mut znode = self.get(source, path)?;
        permit(&znode.acl, moment, Permission::Admin)?;
        znode.acl_version = next_version(znode.acl_version, version)?;
        znode.acl = acl.into();
        self.set(path.to_owned(), Some(znode.clone()), Some(Before::of(&znode)));
        Ok(Done::Written(znode))
    }

    fn check<S: Source>(
        &mut self,
        source: &mut S,
        moment: Moment<'_>,
        path: &[u8],
        version: Option<i32>,
    ) -> Result<Done, Stop<S::Error>> {
        let znode = self.get(source, checked(path)?)?;
        permit(&znode.acl, moment, Permission::Read)?;
        next_version(znode.version, version)?;
        Ok(Done::Nothing)
    }
}

impl Changed {
    fn net(&self) -> Option<Net> {
        match (self.before.is_some(), self.znode.is_some()) {
            (false, true) => Some(Net::Written),
            (true, false) => Some(Net::Deleted),
            (false, false) => Some(Net::PassedBy),
            (true, true) if self.was_deleted => Some(Net::Replaced),
            (true, true) => self.data.as_ref().map(|_| Net::Written),
        }
    }
}

fn checked(path: &[u8]) -> Result<&str, Refusal> {
    path::check(path).map_err(|_| Refusal::BadArguments)
}

fn permit(acl: &[AclEntry], moment: Moment<'_>, permission: Permission) -> Result<(), Refusal> {
    if allows(acl, moment.identities, permission) { Ok(()) } else { Err(Refusal::NoAuth) }
}

/// The version after a change of one that must be the expected one. -1 means any, so no znode has it.
fn next_version(current: i32, expected: Option<i32>) -> Result<i32, Refusal> {
    if expected.is_some_and(|expected| expected != current) {
        return Err(Refusal::BadVersion);
    }
    Ok(match current.wrapping_add(1) {
        -1 => 0,
        next => next,
    })
}

fn length(data: Option<&Bytes>) -> Option<u32> {
    data.map(|data| u32::try_from(data.len()).expect("a command is smaller"))
}

#[cfg(test)]
mod tests {
    use super::*;
    use std::convert::Infallible;

    /// A tree in memory.
    #[derive(Default)]
    struct Memory(BTreeMap<String, Znode>);

    impl Source for Memory {
        type Error = Infallible;

        fn znode(&mut self, path: &str) -> Result<Option<Znode>, Infallible> {
            Ok(self.0.get(path).cloned())
        }
    }

    impl Memory {
        fn new() -> Self {
            let root = Znode { acl: crate::AccessList::OPEN, ..Znode::default() };
            Self(BTreeMap::from([("/".to_owned(), root)]))
        }

        /// Carries out a transaction, and returns what happened to whom, or the first refusal.
        fn transact(
            &mut self,
            zxid: Zxid,
            changes: &[Change],
        ) -> Result<Vec<(String, Happened)>, Refusal> {
            let mut draft = Draft::default();
            let moment = Moment { zxid, time_ms: zxid * 1000, session: 9, identities: &[] };
            for change in changes {
                let Ok(done) = draft.carry_out(self, moment, change);
                done?;
            }
            let Outcome { effects, occurrences, .. } = draft.finish();
            for effect in effects {
                match effect.znode {
                    Some(znode) => self.0.insert(effect.path, znode),
                    None => self.0.remove(&effect.path),
                };
            }
            Ok(occurrences.into_iter().map(|it| (it.path, it.happened)).collect())
        }
    }

    fn create(path: &'static str) -> Change {
        let (path, acl) = (Bytes::from_static(path.as_bytes()), vec![AclEntry::anyone()]);
        Change::Create(Create { path, acl, ..Create::default() })
    }

    fn sequential(path: &'static str, kind: Kind) -> Change {
        let Change::Create(create) = create(path) else { unreachable!() };
        Change::Create(Create { is_sequential: true, kind, ..create })
    }

    fn delete(path: &'static str) -> Change {
        Change::Delete { path: Bytes::from_static(path.as_bytes()), version: None }
    }

    fn set(path: &'static str, version: Option<i32>) -> Change {
        let data = Some(Bytes::from_static(b"data"));
        Change::SetData { path: Bytes::from_static(path.as_bytes()), data, version }
    }

    #[test]
    fn numbers_of_sequential_znodes_are_never_used_twice() {
        let mut tree = Memory::new();
        let events =
            tree.transact(2, &[create("/a"), sequential("/a/x-", Kind::Persistent)]).unwrap();
        assert_eq!(events[1].0, "/a/x-0000000000");
        tree.transact(3, &[delete("/a/x-0000000000")]).unwrap();
        // Every child counts.
        tree.transact(4, &[create("/a/b")]).unwrap();
        let events = tree.transact(5, &[sequential("/a/", Kind::Ephemeral)]).unwrap();
        assert_eq!(events, [("/a/0000000002".to_owned(), Happened::Created)]);
        let parent = &tree.0["/a"];
        assert_eq!(
            (parent.children, parent.children_version(), parent.children_changed),
            (2, 4, 5)
        );
        assert_eq!(tree.0["/a/0000000002"].owner, 9);
        let child = tree.transact(6, &[create("/a/0000000002/c")]);
        assert_eq!(child, Err(Refusal::NoChildrenForEphemerals));
    }

    #[test]
    fn changes_of_a_transaction_see_those_before_them() {
        let mut tree = Memory::new();
        let events = tree
            .transact(2, &[create("/a"), create("/a/b"), set("/a", Some(0)), set("/a", Some(1))]);
        let happened = [
            ("/a", Happened::Created),
            ("/a/b", Happened::Created),
            ("/a", Happened::DataChanged),
            ("/a", Happened::DataChanged),
        ];
        assert_eq!(events, Ok(happened.map(|(path, it)| (path.to_owned(), it)).to_vec()));
        assert_eq!((tree.0["/a"].version, tree.0["/a"].data_length), (2, Some(4)));
        // One refusal, and nothing remains of the rest.
        let refused = tree.transact(3, &[create("/c"), set("/a", Some(1))]);
        assert_eq!(refused, Err(Refusal::BadVersion));
        assert!(!tree.0.contains_key("/c"));
        assert_eq!(tree.transact(3, &[delete("/a")]), Err(Refusal::NotEmpty));
    }

    #[test]
    fn a_znode_may_be_replaced_or_only_pass_by() {
        let mut tree = Memory::new();
        tree.transact(2, &[create("/a")]).unwrap();
        let events = tree.transact(3, &[delete("/a"), create("/a")]).unwrap();
        let both =
            |path: &str, first, second| [(path.to_owned(), first), (path.to_owned(), second)];
        assert_eq!(events, both("/a", Happened::Deleted, Happened::Created));
        assert_eq!(tree.0["/a"].created, 3);
        let events = tree.transact(4, &[create("/b"), delete("/b")]).unwrap();
        assert_eq!(events, both("/b", Happened::Created, Happened::Deleted));
        assert_eq!((tree.0["/"].children, tree.0["/"].children_version()), (1, 5));
    }

    #[test]
    fn what_is_not_allowed_is_refused_in_zookeepers_order() {
        let mut tree = Memory::new();
        for (change, refusal) in [
            (create("a"), Refusal::BadArguments),
            (create("/"), Refusal::NodeExists),
            (create("/a/b"), Refusal::NoNode),
            (set("/a", None), Refusal::NoNode),
            (delete("/"), Refusal::BadArguments),
            (delete("/zookeeper"), Refusal::BadArguments),
            (delete("/a"), Refusal::NoNode),
            (delete("/a/"), Refusal::NoNode),
        ] {
            assert_eq!(tree.transact(2, std::slice::from_ref(&change)), Err(refusal), "{change:?}");
        }
        let reader = AclEntry { permissions: 1, ..AclEntry::anyone() };
        let path = Bytes::from_static(b"/");
        tree.transact(2, &[Change::SetAcl { path, acl: vec![reader], version: Some(0) }]).unwrap();
        assert_eq!(tree.transact(3, &[create("/a")]), Err(Refusal::NoAuth));
        assert_eq!(tree.transact(3, &[set("/", None)]), Err(Refusal::NoAuth));
    }

    #[test]
    fn no_version_means_any() {
        assert_eq!(next_version(-2, None), Ok(0));
        assert_eq!(next_version(i32::MAX, Some(i32::MAX)), Ok(i32::MIN));
        assert_eq!(next_version(3, Some(2)), Err(Refusal::BadVersion));
    }
}
