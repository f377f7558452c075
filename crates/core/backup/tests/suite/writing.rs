//! Writes backups of small states, as a member does.

use bytes::Bytes;
use std::collections::BTreeMap;
use std::path::Path;
use std::sync::Arc;
use synod_backup::repository::{
    IndexWriter, ObjectsRead, PointWriter, RecoveryKey, Scope, SinglePoint,
};
use synod_backup::{
    Backup, BackupDirectory, BackupError, Cluster, Created, FilesPart, KeySpace, Manifest, Part,
};
use synod_consensus::{Ballot, Entry, EntryKind, GroupId, Origin, StoreId};
use synod_mvcc::{Command, DeltaPiece, Fatal, KeySpace as State, Put};
use synod_storage::MemoryEngine;

pub(crate) const KEY: RecoveryKey = RecoveryKey([7; 32]);

/// Objects by the byte that their key and their blob consist of.
pub(crate) type Objects = BTreeMap<u8, Vec<u8>>;

/// The state machine of one group.
pub(crate) struct Group {
    id: u64,
    name: &'static str,
    pub(crate) state: State,
}

impl Group {
    /// Group 1 has the cluster's keys, and no name.
    pub(crate) fn new(id: u64, name: &'static str) -> Self {
        Self {
            id,
            name,
            state: State::open(Arc::new(MemoryEngine::new()), GroupId(id), 1).unwrap(),
        }
    }

    pub(crate) fn apply(&mut self, command: impl Into<Command>) {
        let (index, payload) = (self.state.applied().next(), command.into().encode());
        let origin = Origin { store: StoreId(1), incarnation: 1, sequence: index.0 };
        let entry =
            Entry { index, ballot: Ballot::ZERO, origin, kind: EntryKind::Command, payload };
        self.state.apply(&entry).unwrap();
    }

    pub(crate) fn put(&mut self, key: impl Into<Bytes>, value: impl Into<Bytes>) {
        self.apply(Command::Put(Put { key: key.into(), value: value.into(), ..Put::default() }));
    }

    fn save(&self, point: &mut PointWriter<'_>) -> Result<Part, BackupError> {
        let source = point.group(self.id, |request| {
            let mut pieces = Vec::new();
            let mut send = |piece: DeltaPiece| {
                pieces.push(Ok(piece.encode()));
                Ok::<_, Fatal>(())
            };
            self.state.reader().export_delta(&request, &mut send).unwrap();
            pieces.into_iter()
        })?;
        point.accounts(self.id, vec![("auth/user/ann".into(), self.name.into())])?;
        let key_space = KeySpace { name: self.name.into(), port: 4001, quota_bytes: 0 };
        let key_space = (self.id != 1).then_some(key_space);
        Ok(Part { source, key_space, records: 0, chunks: Vec::new(), accounts: None })
    }
}

/// What a backup has.
#[derive(Clone, Default)]
pub(crate) struct Plan<'a> {
    pub(crate) cluster: Cluster,
    pub(crate) groups: Vec<&'a Group>,
    /// With the revision of their state.
    pub(crate) objects: Option<(u64, Objects)>,
    pub(crate) is_restore_pending: bool,
    pub(crate) is_plain: bool,
}

impl<'a> Plan<'a> {
    pub(crate) fn of(groups: &[&'a Group]) -> Self {
        let cluster = Cluster { id: 0xc1, ..Cluster::default() };
        Self { cluster, groups: groups.to_vec(), ..Self::default() }
    }

    pub(crate) fn write(&self, root: &Path) -> Created {
        self.try_write(root, || Ok(())).unwrap()
    }

    /// Calls `before_end` once the directory has all chunks.
    pub(crate) fn try_write(
        &self,
        root: &Path,
        before_end: impl FnOnce() -> Result<(), BackupError>,
    ) -> Result<Created, BackupError> {
        let writer = Arc::new(BackupDirectory::at(root).begin(|text| panic!("{text}")));
        let scope = Scope {
            cluster: self.cluster.id,
            groups: self.groups.iter().map(|group| group.id).collect(),
            has_files: self.objects.is_some(),
            chunks_max: 1000,
            ..Scope::default()
        };
        let mut single =
            SinglePoint::prepare(writer.clone(), (!self.is_plain).then_some(&KEY), scope)?;
        let mut manifest = Manifest {
            time: single.time(),
            cluster: self.cluster.clone(),
            is_restore_pending: self.is_restore_pending,
            ..Manifest::default()
        };
        let mut point = single.begin()?;
        for group in &self.groups {
            manifest.parts.push(group.save(&mut point)?);
        }
        let mut read = ObjectsRead::default();
        if let Some((revision, objects)) = &self.objects {
            read = save_objects(&mut point, objects)?;
            manifest.files = Some(FilesPart { revision: *revision, ..FilesPart::default() });
        }
        point.await_chunks()?;
        before_end()?;
        let bytes = point.read_bytes;
        let name = point.finish(manifest.clone())?;
        single.complete(name, manifest, bytes, read)?;
        Ok(writer.created().unwrap())
    }
}

/// Takes the bytes of an object from the earlier point if that has them intact.
fn save_objects(
    point: &mut PointWriter<'_>,
    objects: &Objects,
) -> Result<ObjectsRead, BackupError> {
    let mut index = IndexWriter::begin(point, false)?;
    let mut earlier = index.needs_all()?.unwrap();
    let mut read = ObjectsRead::default();
    for (&id, content) in objects {
        let stored = earlier.find(&[id])?.filter(|record| index.is_intact(record));
        index.begin_object(stored.as_ref().map(|record| (record, content.len() as u64)));
        if stored.is_none() {
            index.write(content)?;
            read.objects += 1;
        }
        index.end_object((vec![id].into(), "object".into()), [id; 16])?;
    }
    index.finish().map(|()| read)
}

pub(crate) fn with_key(root: &Path) -> BackupDirectory {
    BackupDirectory::at(root).with_key(Some(KEY))
}

pub(crate) fn objects_in(backup: &Backup) -> Objects {
    let mut bytes = backup.file_bytes();
    let object = |record: synod_backup::FileRecord| {
        (record.key[0], bytes.of(&record).collect::<Result<Vec<Bytes>, _>>().unwrap().concat())
    };
    backup.file_records().map(Result::unwrap).map(object).collect()
}
