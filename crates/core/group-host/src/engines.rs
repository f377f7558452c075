//! The engines of a node. The groups of every cluster share one, and each other group has its own.
//!
//! So a group waits only for its own flushes, its size is known, and nothing is left of it once the node has left it.
//!
//! A damaged engine is never repaired in place. Its groups are written to a replacement, which takes its place once it has all.

use crate::paths::{ENGINE_DIRECTORY, GROUPS_DIRECTORY};
use parking_lot::{Mutex, MutexGuard};
use std::collections::{BTreeMap, BTreeSet};
use std::io;
use std::path::{Path, PathBuf};
use std::sync::{Arc, Weak};
use synod_catalog::ServiceGroups;
use synod_consensus::GroupId;
use synod_pacer::Pacer;
use synod_storage::{
    Engine, EngineDirectory, EngineError, LsmEngine, LsmOptions, MemoryEngine, OpenEngineError,
    Space,
};

/// The groups of every cluster. They share an engine.
pub const BOOTSTRAP_GROUPS: [GroupId; 2] = [GroupId::META, GroupId::DEFAULT];

/// The engines of a node: one for [`BOOTSTRAP_GROUPS`], and one for each other group.
#[derive(Debug)]
pub struct Engines {
    root: PathBuf,
    options: LsmOptions,
    pacer: Pacer,
    state: Mutex<State>,
}

/// The one group that uses an engine; `None` for that of the groups of every cluster.
pub(crate) type Owner = Option<GroupId>;

fn owner_of(group: GroupId) -> Owner {
    (!BOOTSTRAP_GROUPS.contains(&group)).then_some(group)
}

/// The groups that use an engine.
pub(crate) fn groups_of(owner: &Owner) -> &[GroupId] {
    if owner.is_some() { owner.as_slice() } else { &BOOTSTRAP_GROUPS }
}

#[derive(Debug, Default)]
struct State {
    open: BTreeMap<Owner, Arc<dyn Engine>>,
    /// Damage that no open engine reports: it was found at the start, or before.
    damaged: BTreeMap<Owner, EngineError>,
    replacements: BTreeMap<Owner, Replacement>,
    /// How many replacements this process has begun.
    replacements_begun: u64,
    /// The directories of the engines that were opened, unless they are gone.
    paths: BTreeMap<Owner, Vec<EnginePath>>,
    /// Whether new engines keep large values in blob files.
    may_have_blobs: bool,
    /// The data groups of streams.
    with_messages: Vec<GroupId>,
    /// Engines that are deleted when their last user drops them.
    closing: Vec<(Owner, Weak<()>)>,
}

/// A directory, and the engine in it.
type EnginePath = (PathBuf, Weak<dyn Engine>);

/// An engine that is to replace a damaged one.
#[derive(Debug)]
struct Replacement {
    engine: Arc<dyn Engine>,
    number: u64,
    /// The groups that use it already.
    switched: BTreeSet<GroupId>,
}

impl State {
    fn is_closing(&self, group: GroupId) -> bool {
        self.closing
            .iter()
            .any(|(owner, engine)| *owner == Some(group) && engine.strong_count() > 0)
    }

    /// The replacement that a group uses while another group still uses the damaged engine.
    fn switched(&self, group: GroupId) -> Option<&Arc<dyn Engine>> {
        let replacement = self.replacements.get(&owner_of(group))?;
        replacement.switched.contains(&group).then_some(&replacement.engine)
    }

    fn in_use(&self, group: GroupId) -> Option<&Arc<dyn Engine>> {
        self.switched(group).or_else(|| self.open.get(&owner_of(group)))
    }

    fn note_path(&mut self, owner: Owner, path: PathBuf, engine: &Arc<dyn Engine>) {
        let paths = self.paths.entry(owner).or_default();
        paths.retain(|(_, engine)| engine.strong_count() > 0);
        paths.push((path, Arc::downgrade(engine)));
    }

    /// The directories whose engines are open. They delete those themselves.
    fn open_paths(&self, owner: Owner) -> Vec<PathBuf> {
        let open = self
            .paths
            .get(&owner)
            .into_iter()
            .flatten()
            .filter(|(_, engine)| engine.strong_count() > 0);
        open.map(|(path, _)| path.clone()).collect()
    }

    fn close(&mut self, owner: Owner, engine: &dyn Engine) {
        self.closing.retain(|(_, engine)| engine.strong_count() > 0);
        self.closing.push((owner, engine.delete()));
    }
}

impl Engines {
    /// Opens the engine of the groups of every cluster. All engines share the caches of `options`.
    pub fn open(root: &Path, options: LsmOptions, pacer: Pacer) -> Result<Self, OpenEngineError> {
        let engines = Self { root: root.to_owned(), options, pacer, state: Mutex::default() };
        if let Err(error) = engines.of(GroupId::DEFAULT) {
            let is_damage = engines.damage_of(GroupId::DEFAULT).is_some();
            return Err(OpenEngineError { error, is_damage });
        }
        Ok(engines)
    }

    /// The space of the engines' disk, if its file system tells.
    #[must_use]
    pub fn space(&self) -> Option<Space> {
        Space::of(&self.root).ok().filter(|space| space.total_bytes > 0)
    }

    /// The pacer of the engines' flushes and merges, and of all other bulk work on their disk.
    pub(crate) fn pacer(&self) -> &Pacer {
        &self.pacer
    }

    fn lock(&self) -> MutexGuard<'_, State> {
        self.state.lock()
    }

    fn directory(&self, owner: Owner) -> EngineDirectory {
        EngineDirectory(match owner {
            Some(group) => self.root.join(GROUPS_DIRECTORY).join(format!("{:016x}", group.0)),
            None => self.root.join(ENGINE_DIRECTORY),
        })
    }

    fn options_of(&self, state: &State, owner: Owner) -> LsmOptions {
        let options = self.options.paced(&self.pacer, owner.unwrap_or(GroupId::DEFAULT));
        let Some(group) = owner else { return options };
        let options = if state.may_have_blobs { options.with_blobs() } else { options };
        if state.with_messages.contains(&group) { options.with_small_blobs() } else { options }
    }

    /// Lets engines that are created from now on keep large values in blob files. The directory must be migrated.
    pub fn allow_blobs(&self) {
        self.lock().may_have_blobs = true;
    }

    /// Lets all engines keep messages in extents, and convert those that they have. The directory must be migrated.
    pub fn allow_extents(&self) {
        self.options.allow_extents();
    }

    /// Tells which groups belong to streams, before their engines are opened.
    ///
    /// They are paced as one. A producer's appends are small or large as they happen to be batched, and its groups would
    /// slow each other down.
    pub fn note_stream_groups(&self, groups: ServiceGroups) {
        self.pacer.count_as_one(groups.iter());
        self.lock().with_messages = groups.data;
    }

    /// The engine of a group, which is opened when it is first asked for.
    pub fn of(&self, group: GroupId) -> Result<Arc<dyn Engine>, EngineError> {
        let (mut state, owner) = (self.lock(), owner_of(group));
        if let Some(engine) = state.in_use(group) {
            return Ok(Arc::clone(engine));
        }
        assert!(!state.is_closing(group), "the old state would be deleted with the new one");
        let directory = self.directory(owner);
        if directory.settle().map_err(|error| failed(&directory, &error))? {
            state.damaged.insert(
                owner,
                EngineError("it was being rebuilt when the node stopped".to_owned()),
            );
        }
        let opened = LsmEngine::open_or_diagnose(&directory.0, &self.options_of(&state, owner));
        let engine: Arc<dyn Engine> = Arc::new(opened.map_err(|failure| {
            state.damaged.extend(failure.is_damage.then(|| (owner, failure.error.clone())));
            failure.error
        })?);
        state.note_path(owner, directory.0, &engine);
        state.open.insert(owner, Arc::clone(&engine));
        Ok(engine)
    }

    /// Whether a group keeps its state in this engine now.
    pub(crate) fn is_in_use(&self, group: GroupId, engine: &Arc<dyn Engine>) -> bool {
        self.lock().in_use(group).is_some_and(|used| Arc::ptr_eq(used, engine))
    }

    /// Every open engine, except for replacements.
    pub(crate) fn all(&self) -> Vec<(Owner, Arc<dyn Engine>)> {
        self.lock().open.iter().map(|(owner, engine)| (*owner, Arc::clone(engine))).collect()
    }

    /// Why the state of a group is damaged, if it is known to be.
    pub(crate) fn damage_of(&self, group: GroupId) -> Option<EngineError> {
        let state = self.lock();
        let noted =
            || state.damaged.get(&owner_of(group)).filter(|_| state.switched(group).is_none());
        state.in_use(group).and_then(|engine| engine.damage()).or_else(|| noted().cloned())
    }

    /// Notes that the state of a group cannot be opened. An empty engine stands in for one that is not open.
    pub(crate) fn note_lost(&self, group: GroupId, why: EngineError) {
        let mut state = self.lock();
        state.damaged.entry(owner_of(group)).or_insert(why);
        state.open.entry(owner_of(group)).or_insert_with(|| Arc::new(MemoryEngine::new()));
    }

    /// The engine that is to replace the damaged one of a group. It is created when it is first asked for.
    pub(crate) fn replacement_of(&self, group: GroupId) -> Result<Arc<dyn Engine>, EngineError> {
        let (mut state, owner) = (self.lock(), owner_of(group));
        if let Some(engine) = state.switched(group) {
            // The disk damages new files, too.
            return Err(engine
                .damage()
                .unwrap_or_else(|| EngineError("a state was rebuilt twice".to_owned())));
        }
        if let Some(replacement) = state.replacements.get(&owner) {
            return Ok(Arc::clone(&replacement.engine));
        }
        state.replacements_begun += 1;
        let number = state.replacements_begun;
        let path = self.directory(owner).replacement(number);
        let engine: Arc<dyn Engine> =
            Arc::new(LsmEngine::open(&path, &self.options_of(&state, owner))?);
        state.note_path(owner, path, &engine);
        let replacement =
            Replacement { engine: Arc::clone(&engine), number, switched: BTreeSet::new() };
        state.replacements.insert(owner, replacement);
        Ok(engine)
    }

    /// What the replacement of a group's engine has received so far, in bytes.
    pub(crate) fn replacement_bytes(&self, group: GroupId) -> u64 {
        self.lock().replacements.get(&owner_of(group)).map_or(0, |it| size(&*it.engine))
    }

    /// Has a group use the replacement of its engine. Once all its groups do, it is put in force, and the old engine is deleted.
    pub(crate) fn switch_to_replacement(&self, group: GroupId) -> Result<(), EngineError> {
        let (mut state, owner) = (self.lock(), owner_of(group));
        // The node may be leaving the group.
        let Some(replacement) = state.replacements.get_mut(&owner) else { return Ok(()) };
        replacement.switched.insert(group);
        if replacement.switched.len() < groups_of(&owner).len() {
            return Ok(());
        }
        let (engine, number, directory) =
            (Arc::clone(&replacement.engine), replacement.number, self.directory(owner));
        drop(state);
        engine.flush()?;
        directory.complete(number).map_err(|error| failed(&directory, &error))?;
        let mut state = self.lock();
        state.replacements.remove(&owner);
        state.damaged.remove(&owner);
        let old = state.open.insert(owner, engine);
        old.iter().for_each(|old| state.close(owner, &**old));
        let open = state.open_paths(owner);
        drop(state);
        directory.remove_except(&open).map_err(|error| failed(&directory, &error))
    }

    /// Deletes what the node has of a group that it has left. The files remain until their last user drops them.
    pub fn delete(&self, group: GroupId) -> io::Result<()> {
        let Some(owner) = owner_of(group).map(Some) else { return Ok(()) };
        let mut state = self.lock();
        let replacement = state.replacements.remove(&owner).map(|it| it.engine);
        let engines = [state.open.remove(&owner), replacement];
        if engines[0].is_none() && state.is_closing(group) {
            return Ok(());
        }
        engines.iter().flatten().for_each(|engine| state.close(owner, &**engine));
        let open = state.open_paths(owner);
        state.paths.remove(&owner);
        state.damaged.remove(&owner);
        self.directory(owner).remove_except(&open)
    }

    /// The most free space that an engine without messages needs to free its garbage, in bytes.
    #[must_use]
    pub fn rewrite_bytes(&self) -> u64 {
        let state = self.lock();
        let has_keys =
            |owner: &Owner| owner.is_none_or(|group| !state.with_messages.contains(&group));
        state
            .open
            .iter()
            .filter(|(owner, _)| has_keys(owner))
            .map(|(_, it)| it.rewrite_bytes())
            .max()
            .unwrap_or(0)
    }

    /// See [`Engine::search_for_garbage`].
    pub fn search_for_garbage(&self) {
        self.all().iter().for_each(|(_, engine)| engine.search_for_garbage());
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
        // Nothing of a group that other nodes store.
        self.lock().open.get(&owner_of(group)).map_or(0, |engine| size(&**engine))
    }

    /// The same of all engines.
    pub(crate) fn bytes(&self) -> u64 {
        self.all().iter().map(|(_, engine)| size(&**engine)).sum()
    }
}

/// Whether an engine that has failed is damaged. A flush or a merge may miss its files before the next survey does.
pub(crate) fn is_damaged(engine: &dyn Engine) -> bool {
    engine.survey_files();
    engine.damage().is_some()
}

fn size(engine: &dyn Engine) -> u64 {
    engine.disk_bytes() + engine.unflushed_bytes()
}

fn failed(directory: &EngineDirectory, error: &io::Error) -> EngineError {
    EngineError(format!("cannot replace {}: {error}; check the disk", directory.0.display()))
}

#[cfg(test)]
mod tests {
    use super::*;
    use std::fs;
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
        engines.note_stream_groups(ServiceGroups {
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
            fs::read_dir(engines.directory(Some(group)).0.join("blobs")).expect("it exists").count()
        };
        assert_eq!([GroupId(16), GroupId(17)].map(blob_files), [0, 1]);
    }

    #[test]
    fn a_shared_engine_is_replaced_only_once_both_groups_have_switched() {
        let directory = tempfile::tempdir().expect("a directory");
        let open = || {
            Engines::open(directory.path(), LsmOptions::default(), Pacer::default())
                .expect("it opens")
        };
        let has_key = |engines: &Engines| {
            let engine = engines.of(GroupId::DEFAULT).expect("it is open");
            engine.view().get(b"key").expect("it is readable").is_some()
        };
        for switched in [&BOOTSTRAP_GROUPS[..1], &BOOTSTRAP_GROUPS] {
            let engines = open();
            write(&*engines.replacement_of(GroupId::META).expect("it is created"));
            switched
                .iter()
                .for_each(|group| engines.switch_to_replacement(*group).expect("it works"));
            drop(engines);
            let (engines, is_replaced) = (open(), switched.len() == 2);
            assert_eq!(has_key(&engines), is_replaced);
            assert_eq!(engines.damage_of(GroupId::META).is_none(), is_replaced);
        }
        assert_eq!(fs::read_dir(directory.path()).expect("it exists").count(), 1);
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
