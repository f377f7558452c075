//! The engines of a node. The groups of every cluster share one, and each other group has its own.
//!
//! So a group waits only for its own flushes, its size is known, and nothing is left of it once the node has left it.

use crate::paths::{ENGINE_DIRECTORY, GROUPS_DIRECTORY};
use std::collections::BTreeMap;
use std::fs;
use std::io;
use std::path::{Path, PathBuf};
use std::sync::{Arc, Mutex, MutexGuard, PoisonError, Weak};
use synod_catalog::StreamGroups;
use synod_consensus::GroupId;
use synod_mvcc::KeySpaceStore;
use synod_pacer::Pacer;
use synod_storage::{Engine, EngineError, LsmEngine, LsmOptions, StateStore};

/// The groups of every cluster. They share an engine.
pub const BOOTSTRAP_GROUPS: [GroupId; 2] = [GroupId::META, GroupId::DEFAULT];

/// The engines of a node: one for [`BOOTSTRAP_GROUPS`], and one for each other group.
#[derive(Debug)]
pub struct Engines {
    root: PathBuf,
    options: LsmOptions,
    pacer: Pacer,
    common: Arc<dyn Engine>,
    own: Mutex<OwnEngines>,
}

/// The engines of groups that have one for themselves.
#[derive(Debug, Default)]
struct OwnEngines {
    open: BTreeMap<GroupId, Arc<dyn Engine>>,
    /// Whether new engines keep large values in blob files.
    may_have_blobs: bool,
    /// The data groups of streams.
    with_messages: Vec<GroupId>,
    /// Engines that are deleted when their last user drops them.
    closing: BTreeMap<GroupId, Weak<()>>,
}

impl OwnEngines {
    fn is_closing(&self, group: GroupId) -> bool {
        self.closing.get(&group).is_some_and(|engine| engine.strong_count() > 0)
    }
}

/// An engine, and the one group that uses it; `None` for that of the groups of every cluster.
pub(crate) type UsedEngine = (Option<GroupId>, Arc<dyn Engine>);

impl Engines {
    /// Opens the engine of the groups of every cluster. All engines share the caches of `options`.
    pub fn open(root: &Path, options: LsmOptions, pacer: Pacer) -> Result<Self, EngineError> {
        let paced = options.paced(&pacer, GroupId::DEFAULT);
        let common = LsmEngine::open(&root.join(ENGINE_DIRECTORY), &paced)?;
        let (root, own) = (root.to_owned(), Mutex::default());
        Ok(Self { root, options, pacer, common: Arc::new(common), own })
    }

    /// The pacer of the engines' flushes and merges, and of all other bulk work on their disk.
    pub(crate) fn pacer(&self) -> &Pacer {
        &self.pacer
    }

    fn lock(&self) -> MutexGuard<'_, OwnEngines> {
        self.own.lock().unwrap_or_else(PoisonError::into_inner)
    }

    fn directory(&self, group: GroupId) -> PathBuf {
        self.root.join(GROUPS_DIRECTORY).join(format!("{:016x}", group.0))
    }

    /// Lets engines that are created from now on keep large values in blob files. The cluster's version must be 3 or more.
    pub fn allow_blobs(&self) {
        self.lock().may_have_blobs = true;
    }

    /// Tells which groups belong to streams, before their engines are opened.
    ///
    /// They are paced as one. A producer's appends are small or large as they happen to be batched, and its groups would
    /// slow each other down.
    pub fn note_stream_groups(&self, groups: StreamGroups) {
        self.pacer.count_as_one(groups.iter());
        self.lock().with_messages = groups.data;
    }

    /// The engine of a group, which is opened when it is first asked for.
    pub fn of(&self, group: GroupId) -> Result<Arc<dyn Engine>, EngineError> {
        if BOOTSTRAP_GROUPS.contains(&group) {
            return Ok(Arc::clone(&self.common));
        }
        let mut own = self.lock();
        if let Some(engine) = own.open.get(&group) {
            return Ok(Arc::clone(engine));
        }
        assert!(!own.is_closing(group), "the old state would be deleted with the new one");
        let options = self.options.paced(&self.pacer, group);
        let options = if own.may_have_blobs { options.with_blobs() } else { options };
        let options =
            if own.with_messages.contains(&group) { options.with_small_blobs() } else { options };
        let engine: Arc<dyn Engine> = Arc::new(LsmEngine::open(&self.directory(group), &options)?);
        own.open.insert(group, Arc::clone(&engine));
        Ok(engine)
    }

    /// Every open engine.
    pub(crate) fn all(&self) -> Vec<UsedEngine> {
        let own = self.lock();
        let own = own.open.iter().map(|(group, engine)| (Some(*group), Arc::clone(engine)));
        [(None, Arc::clone(&self.common))].into_iter().chain(own).collect()
    }

    /// Deletes what the node has of a group that it has left. The files remain until their last user drops them.
    pub fn delete(&self, group: GroupId) -> io::Result<()> {
        let mut own = self.lock();
        if let Some(engine) = own.open.remove(&group) {
            own.closing.insert(group, engine.delete());
            return Ok(());
        }
        if own.is_closing(group) {
            return Ok(());
        }
        match fs::remove_dir_all(self.directory(group)) {
            Err(error) if error.kind() != io::ErrorKind::NotFound => Err(error),
            _ => Ok(()),
        }
    }

    /// Whether a deleted engine of this group is still in use. Until then the group cannot get another one.
    pub(crate) fn is_closing(&self, group: GroupId) -> bool {
        self.lock().is_closing(group)
    }

    /// What all engines hold in memory that is not on disk yet, in bytes.
    pub(crate) fn unflushed_bytes(&self) -> u64 {
        self.all().iter().map(|(_, engine)| engine.unflushed_bytes()).sum()
    }

    /// What a group's engine takes on disk and in memory, in bytes. The groups of every cluster count together.
    pub(crate) fn bytes_of(&self, group: GroupId) -> u64 {
        if BOOTSTRAP_GROUPS.contains(&group) {
            return size(&*self.common);
        }
        // Nothing of a group that other nodes store.
        let own = self.lock().open.get(&group).cloned();
        own.map_or(0, |engine| size(&*engine))
    }

    /// The same of all engines.
    pub(crate) fn bytes(&self) -> u64 {
        self.all().iter().map(|(_, engine)| size(&**engine)).sum()
    }
}

fn size(engine: &dyn Engine) -> u64 {
    engine.disk_bytes() + engine.unflushed_bytes()
}

/// Where the states of a group are. The groups of this release are key spaces; snapshots do not depend on that.
pub(crate) fn state_store(
    engines: &Engines,
    group: GroupId,
) -> Result<Arc<dyn StateStore>, EngineError> {
    Ok(Arc::new(KeySpaceStore::new(engines.of(group)?, group)))
}

#[cfg(test)]
mod tests {
    use super::*;
    use synod_storage::WriteBatch;

    fn write(engine: &dyn Engine) {
        let mut batch = WriteBatch::default();
        batch.put("key", vec![1; 1000]);
        engine.write(batch).expect("the engine works");
    }

    #[test]
    fn only_data_groups_keep_values_of_a_few_kib_in_blob_files() {
        let directory = tempfile::tempdir().expect("a directory");
        let engines = Engines::open(directory.path(), LsmOptions::default(), Pacer::default())
            .expect("it is new");
        engines.allow_blobs();
        engines.note_stream_groups(StreamGroups {
            service: Some(GroupId(16)),
            data: vec![GroupId(17)],
        });
        let blob_files = |group| {
            let (engine, mut batch) = (engines.of(group).expect("it opens"), WriteBatch::default());
            batch.put("key", vec![1; 5000]);
            engine.write(batch).and_then(|()| engine.flush()).expect("the engine works");
            assert_eq!(
                engine.view().get(b"key").expect("it is intact"),
                Some(vec![1; 5000].into())
            );
            fs::read_dir(engines.directory(group).join("blobs")).expect("it exists").count()
        };
        assert_eq!([GroupId(16), GroupId(17)].map(blob_files), [0, 1]);
    }

    #[test]
    fn only_groups_of_every_cluster_share_an_engine() {
        let directory = tempfile::tempdir().expect("a directory");
        let engines = Engines::open(directory.path(), LsmOptions::default(), Pacer::default())
            .expect("it is new");
        let of = |group| engines.of(group).expect("it can be opened");
        assert!(Arc::ptr_eq(&of(GroupId::META), &of(GroupId::DEFAULT)));
        let (one, other) = (GroupId(16), GroupId(17));
        write(&*of(one));
        assert!(engines.bytes_of(one) >= 1000 && engines.bytes_of(other) < 1000);
        assert!(of(other).view().get(b"key").expect("it is readable").is_none());
        assert_eq!(engines.all().len(), 3);
        let used = of(one);
        engines.delete(one).expect("it is there");
        assert!(engines.is_closing(one), "the new state would be deleted, too");
        let view = used.view();
        drop(used);
        assert!(engines.is_closing(one), "the view's files would be those of the new state");
        drop(view);
        assert!(!engines.is_closing(one));
        assert!(of(one).view().get(b"key").expect("it is readable").is_none());
    }
}
