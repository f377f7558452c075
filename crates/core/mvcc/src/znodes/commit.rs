//! The znodes in the default part of a commit over several groups.

use super::apply::write_effects;
use super::draft::{TreeChanges, TreeDraft};
use super::layout::{path_of, tree_keys};
use crate::keyspace::{Draft, Outcome};
use crate::{Author, IntentWrite, KeySpace, Part, Refusal};
use bytes::Bytes;
use synod_znodes::{AclEntry, Change, Create, Moment, Permission, allows, path};

impl KeySpace {
    /// Refuses conditions on znodes that the author may not read.
    pub(crate) fn check_znodes_readable(
        &self,
        draft: &mut Draft<'_>,
        tree: &mut TreeChanges,
        author: &Author,
        part: &Part,
    ) -> Outcome<()> {
        let mut draft = TreeDraft::new(draft, &self.tree, tree);
        for (at, condition) in part.conditions.iter().enumerate() {
            if let Some(path) = path_of(&condition.range.start)
                && let Some(znode) = draft.znode(path)?
                && !allows(&znode.acl, &author.identities, Permission::Read)
            {
                return Err(Refusal::ZnodeUnreadable { at }.into());
            }
        }
        Ok(())
    }

    /// Changes the znodes among the writes, in their order. Founds the tree first if necessary, in a revision of its own.
    pub(crate) fn write_znodes(
        &self,
        draft: &mut Draft<'_>,
        tree: &mut TreeChanges,
        author: &Author,
        part: &Part,
    ) -> Outcome<()> {
        check_paths(part)?;
        let mut writes = znode_writes(part).peekable();
        if writes.peek().is_none() {
            return Ok(());
        }
        let draft = &mut TreeDraft::new(draft, &self.tree, tree);
        self.found_tree(draft, author.time_ms)?;
        draft.keys.end_revision();
        let Author { time_ms, ref identities } = *author;
        let moment = Moment { zxid: draft.keys.revision().0, time_ms, session: 0, identities };
        let mut changes = synod_znodes::Draft::default();
        for (at, path, write) in writes {
            let mut acl_of =
                |path| changes.peek(draft, path).map(|it| it.map(|znode| znode.acl.to_vec()));
            let exists = acl_of(path)?.is_some();
            let parent = path::parent(path).map(acl_of).transpose()?.flatten();
            let Some(change) = change_of(path, write, exists, parent) else { continue };
            let done = changes.carry_out(draft, moment, &change)?;
            done.map_err(|reason| Refusal::Znode { at, reason })?;
        }
        Ok(write_effects(draft, changes)?)
    }
}

/// Refuses writes of keys that belong to the tree, but are no path.
pub(super) fn check_paths(part: &Part) -> Result<(), Refusal> {
    let (tree, reason) = (tree_keys(), synod_znodes::Refusal::BadArguments);
    let bad = part.writes.iter().position(|(key, _)| tree.contains(key) && path_of(key).is_none());
    bad.map_or(Ok(()), |at| Err(Refusal::Znode { at, reason }))
}

/// The writes that change znodes, with their positions and paths.
pub(super) fn znode_writes(part: &Part) -> impl Iterator<Item = (usize, &str, &IntentWrite)> {
    let writes = part.writes.iter().enumerate().filter(|(_, (_, write))| !write.is_guard());
    writes.filter_map(|(at, (key, write))| Some((at, path_of(key)?, write)))
}

/// What a write means for a znode. A new one gets the ACL of its parent, since the client cannot name one.
pub(super) fn change_of(
    path: &str,
    write: &IntentWrite,
    exists: bool,
    parent_acl: Option<Vec<AclEntry>>,
) -> Option<Change> {
    let path = Bytes::copy_from_slice(path.as_bytes());
    match write {
        IntentWrite::Put { value, .. } if exists => {
            Some(Change::SetData { path, data: Some(value.clone()), version: None })
        }
        IntentWrite::Put { value, .. } => {
            let acl = parent_acl.filter(|acl| !acl.is_empty());
            let acl = acl.unwrap_or_else(|| vec![AclEntry::anyone()]);
            Some(Change::Create(Create {
                path,
                data: Some(value.clone()),
                acl,
                ..Create::default()
            }))
        }
        IntentWrite::Delete if exists => Some(Change::Delete { path, version: None }),
        IntentWrite::Delete | IntentWrite::Guard | IntentWrite::Append(_) => None,
        IntentWrite::Update(_) => unreachable!("an update is evaluated before it is written"),
    }
}
