//! Requests about watches.

use super::{Conversation, Node, checked, written};
use crate::hub::SharedHub;
use crate::watches::Watch;
use crate::wire::{ErrorCode, EventKind, Request, SetWatches, Text, WatchKind};
use bytes::BytesMut;
use synod_mvcc::ReadError;
use synod_znodes::Znode;

impl Conversation {
    pub(super) fn of_watches<S: SharedHub>(
        &self,
        node: &mut Node<'_, S>,
        request: &Request,
    ) -> Result<Result<BytesMut, ErrorCode>, ReadError> {
        match request {
            Request::AddWatch(asked) => {
                let watch = match asked.mode {
                    0 => Watch::Persistent,
                    1 => Watch::Recursive,
                    _ => return Ok(Err(ErrorCode::MarshallingError)),
                };
                self.watch(node, &asked.path, watch);
                Ok(Ok(written(&0)))
            }
            Request::CheckWatches(asked) => Ok(self.find_watch(node, asked, false)),
            Request::RemoveWatches(asked) => Ok(self.find_watch(node, asked, true)),
            Request::SetWatches(watches) => {
                self.set_watches(node, watches)?;
                Ok(Ok(BytesMut::new()))
            }
            Request::SetWatchesAndPersistent(watches, persistent, recursive) => {
                self.set_watches(node, watches)?;
                persistent.iter().for_each(|path| self.watch(node, path, Watch::Persistent));
                recursive.iter().for_each(|path| self.watch(node, path, Watch::Recursive));
                Ok(Ok(BytesMut::new()))
            }
            _ => Ok(Err(ErrorCode::Unimplemented)),
        }
    }

    /// Sets a watch. What is no path has no changes.
    pub(super) fn watch<S: SharedHub>(&self, node: &mut Node<'_, S>, path: &Text, watch: Watch) {
        if let Ok(path) = std::str::from_utf8(&path.0) {
            node.hub.lock().watch(self.connection, path, watch, node.reader);
        }
    }

    fn find_watch<S: SharedHub>(
        &self,
        node: &mut Node<'_, S>,
        asked: &WatchKind,
        removes: bool,
    ) -> Result<BytesMut, ErrorCode> {
        let kinds: &[Watch] = match asked.kind {
            1 => &[Watch::Children],
            2 => &[Watch::Data],
            3 => &[Watch::Children, Watch::Data, Watch::Persistent, Watch::Recursive],
            4 => &[Watch::Persistent],
            5 => &[Watch::Recursive],
            _ => return Err(ErrorCode::MarshallingError),
        };
        let path = std::str::from_utf8(&asked.path.0).map_err(|_| ErrorCode::NoWatcher)?;
        let mut found = false;
        for kind in kinds {
            found |= node.hub.lock().find_watch(self.connection, path, *kind, removes);
        }
        if found { Ok(BytesMut::new()) } else { Err(ErrorCode::NoWatcher) }
    }

    /// Sets the watches of an earlier connection again. What has changed since is reported at once.
    fn set_watches<S: SharedHub>(
        &self,
        node: &mut Node<'_, S>,
        watches: &SetWatches,
    ) -> Result<(), ReadError> {
        let SetWatches { last_zxid, data, exists, children } = watches;
        let is_newer = |zxid: i64, kind| (zxid > *last_zxid).then_some(kind);
        self.set_each(node, data, Watch::Data, &|znode| match znode {
            None => Some(EventKind::Deleted),
            Some(znode) => is_newer(znode.modified, EventKind::DataChanged),
        })?;
        self.set_each(node, exists, Watch::Data, &|znode| znode.map(|_| EventKind::Created))?;
        self.set_each(node, children, Watch::Children, &|znode| match znode {
            None => Some(EventKind::Deleted),
            Some(znode) => is_newer(znode.children_changed, EventKind::ChildrenChanged),
        })
    }

    fn set_each<S: SharedHub>(
        &self,
        node: &mut Node<'_, S>,
        paths: &[Text],
        watch: Watch,
        missed: &dyn Fn(Option<&Znode>) -> Option<EventKind>,
    ) -> Result<(), ReadError> {
        for path in paths {
            let known = checked(path);
            if known.is_some_and(|path| !node.hub.lock().may_read(self.connection, path)) {
                self.watch(node, path, watch);
                continue;
            }
            let znode = known.map(|path| node.reader.znode(path)).transpose()?.flatten();
            match missed(znode.as_ref()) {
                Some(kind) => node.hub.lock().tell_missed(
                    self.connection,
                    kind,
                    path.clone(),
                    node.reader.revision(),
                ),
                None => self.watch(node, path, watch),
            }
        }
        Ok(())
    }
}
