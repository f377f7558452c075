//! Reads of the tree.

use super::layout::key_of;
use super::session::SessionRecord;
use crate::layout::{Kind, Layout};
use crate::read::written_at;
use crate::{Fatal, KeyRange, LeaseId, ReadError, Reader, Revision, TreeClients};
use bytes::Bytes;
use std::collections::BTreeMap;
use synod_storage::View;
use synod_znodes::{Totals, Znode};

impl Reader {
    /// The record of a znode.
    ///
    /// # Errors
    /// The engine failed.
    pub fn znode(&self, path: &str) -> Result<Option<Znode>, Fatal> {
        if let Some(known) = self.known_znode(path) {
            return Ok(known);
        }
        self.view().get(&self.layout().znode(path))?.map(read_znode).transpose()
    }

    /// The record of a znode, if it was written recently; `Some(None)` if there is none.
    fn known_znode(&self, path: &str) -> Option<Option<Znode>> {
        self.remembered().tree.cache.get_at(path.as_bytes(), self.applied())
    }

    /// What the node keeps for its clients of the tree.
    #[must_use]
    pub fn tree_clients(&self) -> &TreeClients {
        &self.remembered().tree.clients
    }

    /// The attachment of a session, and its timeout in milliseconds; `None` if there is no such session.
    ///
    /// # Errors
    /// The engine failed.
    pub fn session(&self, session: LeaseId) -> Result<Option<(u64, u32)>, Fatal> {
        let record = self.view().get(&self.layout().session(session))?;
        let record = record.map(SessionRecord::decode).transpose()?;
        Ok(record.map(|record| (record.attachment, record.timeout_ms)))
    }

    /// How large the tree is.
    ///
    /// # Errors
    /// The engine failed.
    pub fn tree_totals(&self) -> Result<Totals, Fatal> {
        read_tree_totals(self.view(), self.layout())
    }

    /// The containers, and the znodes with a time to live.
    ///
    /// # Errors
    /// The engine failed.
    pub fn swept_znodes(&self) -> Result<Vec<(String, Znode)>, Fatal> {
        let mut found = Vec::new();
        for marked in self.view().scan(self.layout().all_of(Kind::SweptZnode)) {
            let path = Layout::path_of_swept(&marked?.0)?;
            if let Some(znode) = self.znode(&path)? {
                found.push((path, znode));
            }
        }
        Ok(found)
    }

    /// All sessions of clients of the tree.
    #[must_use]
    pub fn sessions(&self) -> Vec<LeaseId> {
        self.tree_clients().sessions()
    }

    /// The names of the children of a znode.
    ///
    /// # Errors
    /// The engine failed.
    pub fn children(&self, path: &str) -> Result<Vec<String>, Fatal> {
        match self.tree_clients().children(path, self.revision()) {
            Some(names) => Ok(names),
            None => self.scan_children(path),
        }
    }

    pub(super) fn scan_children(&self, path: &str) -> Result<Vec<String>, Fatal> {
        let children = self.view().scan(self.layout().children(path));
        children.map(|found| self.layout().name_of_child(path, &found?.0)).collect()
    }

    /// The data of a znode, whose record is from this reader.
    ///
    /// # Errors
    /// The engine failed, or the reader does not show the key.
    pub fn znode_data(&self, path: &str, znode: &Znode) -> Result<Bytes, ReadError> {
        let key = key_of(path);
        self.check_shown(&KeyRange::single(key.clone()))?;
        let found = match self.cached(&key)? {
            Some(known) => known,
            None => written_at(self.view(), self.layout(), &key, Revision(znode.modified))?,
        };
        Ok(found.map(|found| found.value).unwrap_or_default())
    }
}

pub(super) fn read_tree_totals(view: &dyn View, layout: &Layout) -> Result<Totals, Fatal> {
    let totals = view.get(&layout.tree_totals())?.map(Totals::decode).transpose();
    let totals = totals.map_err(|error| Fatal::corrupt(format!("the size of the tree: {error}")));
    Ok(totals?.unwrap_or_default())
}

/// Decodes the record of a znode.
pub(super) fn read_znode(raw: Bytes) -> Result<Znode, Fatal> {
    Znode::decode(raw).map_err(|error| Fatal::corrupt(format!("a znode: {error}")))
}

pub(super) fn read_sessions(
    view: &dyn View,
    layout: &Layout,
) -> Result<BTreeMap<LeaseId, SessionRecord>, Fatal> {
    let scan = view.scan(layout.all_of(Kind::Session));
    scan.map(|found| {
        let (key, value) = found?;
        Ok((Layout::split_lease(&key)?.0, SessionRecord::decode(value)?))
    })
    .collect()
}
