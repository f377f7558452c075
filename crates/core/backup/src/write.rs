//! Adds a backup to a directory, by serving the requests of a point's writer.

use crate::contents::{Contents, Object, REPOSITORY_DIRECTORY, Section, Sum};
use crate::files::{create_directory, io_error, prepare, sync_directory};
use crate::local::{FOLDERS, read_object};
use crate::lock::{RemoveLock, WriteLock};
use crate::repository::{ChunkId, Link, ObjectsRead, Pending, Request, Scope, Survey, random};
use crate::{BackupDirectory, BackupError, Manifest, name};
use bytes::Bytes;
use parking_lot::Mutex;
use std::collections::BTreeMap;
use std::fs;
use std::io;
use std::path::{Path, PathBuf};
use std::sync::atomic::Ordering;
use synod_clock::machine_time_ms;
use synod_codec::DecodeError;

/// Writes one backup. If it is dropped before the last request, there is none. It serves several requests at a time.
#[derive(Debug)]
pub struct DirectoryWriter {
    directory: BackupDirectory,
    warn: fn(&str),
    /// From the survey on.
    open: Mutex<Option<OpenBackup>>,
    created: Mutex<Option<Created>>,
}

#[derive(Debug)]
struct OpenBackup {
    _lock: WriteLock,
    cluster: u64,
    sequence: u64,
    /// The files that were written or found intact.
    sums: BTreeMap<Object, Sum>,
    contents: Contents,
    new_bytes: u64,
}

/// A complete backup. Every byte of it was read back, except for objects that an earlier backup has stored.
#[derive(Clone, Debug)]
pub struct Created {
    /// Its name.
    pub name: String,
    /// What it consists of.
    pub manifest: Manifest,
    /// The length of the files that no earlier backup had.
    pub new_bytes: u64,
    /// What it has read of objects.
    pub read: ObjectsRead,
}

/// The writer of the point has not kept to the protocol.
const UNEXPECTED: BackupError =
    BackupError::Malformed(DecodeError::Invalid("an unexpected request"));

impl BackupDirectory {
    /// Begins a backup. The first request creates the directory if there is none. `warn` shows a text to the operator.
    #[must_use]
    pub fn begin(&self, warn: fn(&str)) -> DirectoryWriter {
        let directory = self.clone();
        DirectoryWriter { directory, warn, open: Mutex::default(), created: Mutex::default() }
    }
}

impl DirectoryWriter {
    /// Serves a request, and returns its response.
    ///
    /// # Errors
    /// The directory cannot be written, or old backups are being removed.
    pub fn serve(&self, request: Request) -> Result<Option<Bytes>, BackupError> {
        match request {
            Request::Survey(scope) => return self.survey(&scope).map(|it| Some(it.encode())),
            // What cannot be read counts as absent, so the new backup stores it again.
            Request::Get(name) => {
                return Ok(read_object(self.path(), &self.object(&name)?).unwrap_or(None));
            }
            Request::Put { name, content } => self.put(self.object(&name)?, &content)?,
            Request::Keep(section, chunks) => self.with_open(|open| open.keep(section, chunks))?,
            Request::Warn(text) => (self.warn)(&text),
            Request::Finish(manifest, read) => self.finish(*manifest, read)?,
        }
        Ok(None)
    }

    /// A number that grows while the survey reads the earlier backups.
    #[must_use]
    pub fn progress(&self) -> u64 {
        self.directory.progress.load(Ordering::Relaxed)
    }

    /// The backup, once it is complete.
    #[must_use]
    pub fn created(&self) -> Option<Created> {
        self.created.lock().clone()
    }

    fn path(&self) -> &Path {
        self.directory.path()
    }

    fn with_open<T>(
        &self,
        work: impl FnOnce(&mut OpenBackup) -> Result<T, BackupError>,
    ) -> Result<T, BackupError> {
        work(self.open.lock().as_mut().ok_or(UNEXPECTED)?)
    }

    /// The object of this name, if it is in the folder of the backup's cluster.
    fn object(&self, name: &str) -> Result<Object, BackupError> {
        let cluster = self.with_open(|open| Ok(open.cluster))?;
        Object::of_name(name).filter(|object| object.cluster() == cluster).ok_or(UNEXPECTED)
    }

    fn folder(&self, cluster: u64) -> PathBuf {
        self.path().join(format!("{REPOSITORY_DIRECTORY}/{cluster:016x}"))
    }

    fn survey(&self, scope: &Scope) -> Result<Survey, BackupError> {
        let folder = self.folder(scope.cluster);
        FOLDERS.iter().try_for_each(|name| create_directory(&folder.join(name)))?;
        self.remove_left_over();
        let lock = WriteLock::acquire(self.path())?;
        let earlier = self.directory.survey(scope)?;
        // Backups that are written at the same time must not have the same names for their chunks.
        let step = u32::from_le_bytes(*random().first_chunk().expect("there are 32 bytes"));
        let sequence = self.directory.highest_sequence()?.saturating_add(u64::from(step) + 1);
        let chunks = earlier.files.keys().filter_map(|object| match object {
            Object::Chunk { id, .. } => Some(*id),
            Object::Point(_) => None,
        });
        let survey = Survey {
            sequence,
            time_ms: machine_time_ms(),
            files_point: earlier.files_point.map(|point| point.object()).unwrap_or_default(),
            intact: chunks.take(scope.chunks_max.try_into().unwrap_or(usize::MAX)).collect(),
        };
        *self.open.lock() = Some(OpenBackup {
            _lock: lock,
            cluster: scope.cluster,
            sequence,
            sums: earlier.files,
            contents: Contents::default(),
            new_bytes: 0,
        });
        Ok(survey)
    }

    /// Frees the space of interrupted backups, unless a backup is being written. Failures do no harm.
    fn remove_left_over(&self) {
        let Ok(_lock) = RemoveLock::acquire(self.path()) else { return };
        for path in self.directory.left_over().unwrap_or_default() {
            self.directory.note_progress();
            _ = fs::remove_file(path);
        }
    }

    fn put(&self, object: Object, content: &[u8]) -> Result<(), BackupError> {
        // So it never replaces a file of another backup.
        if object.sequence() != self.with_open(|open| Ok(open.sequence))? {
            return Err(UNEXPECTED);
        }
        let path = self.path().join(object.path());
        let file = prepare(path.parent().expect("an object is in a folder"), content)?;
        file.persist(&path).map_err(|error| io_error("name", path)(error.error))?;
        let sum = Sum::of(content);
        self.with_open(|open| {
            open.sums.insert(object, sum);
            open.new_bytes += content.len() as u64;
            Ok(())
        })
    }

    fn finish(&self, manifest: Manifest, read: ObjectsRead) -> Result<(), BackupError> {
        let mut open = self.open.lock().take().ok_or(UNEXPECTED)?;
        let point = manifest.point.ok_or(UNEXPECTED)?;
        open.add(Section::Point, Object::Point(point.name))?;
        let folder = self.folder(open.cluster);
        FOLDERS.iter().try_for_each(|name| sync_directory(&folder.join(name)))?;
        folder.ancestors().take(3).try_for_each(sync_directory)?;

        let text = open.contents.encode_after(&manifest);
        let mut name = name::after(name::newest(&self.directory.list()?), &manifest.time);
        // Another backup may end in the same second.
        while !self.create(&self.directory.manifest_path(&name), &text)? {
            name = name::after(Some(&name), &manifest.time);
        }
        sync_with_parent(self.path())?;
        *self.created.lock() = Some(Created { name, manifest, new_bytes: open.new_bytes, read });
        Ok(())
    }

    /// Writes a file, unless there is one at this path. Returns whether it did.
    fn create(&self, path: &Path, text: &str) -> Result<bool, BackupError> {
        match prepare(self.path(), text.as_bytes())?.persist_noclobber(path) {
            Ok(_) => Ok(true),
            Err(error) if error.error.kind() == io::ErrorKind::AlreadyExists => Ok(false),
            Err(error) => Err(io_error("name", path)(error.error)),
        }
    }
}

impl OpenBackup {
    fn keep(&mut self, section: Section, chunks: Vec<ChunkId>) -> Result<(), BackupError> {
        let cluster = self.cluster;
        chunks.into_iter().try_for_each(|id| self.add(section, Object::Chunk { cluster, id }))
    }

    fn add(&mut self, section: Section, object: Object) -> Result<(), BackupError> {
        let sum = *self.sums.get(&object).ok_or(UNEXPECTED)?;
        self.contents.0.entry(section).or_default().push((object, sum));
        Ok(())
    }
}

/// For a point that is written on the directory's own machine.
impl Link for DirectoryWriter {
    fn send(&self, request: Request) -> Pending<Option<Bytes>> {
        let response = self.serve(request);
        Pending::new(|| response)
    }

    fn location(&self) -> PathBuf {
        self.path().join(REPOSITORY_DIRECTORY)
    }
}

/// Makes the names in the directory durable, and its own name, which may be new.
fn sync_with_parent(directory: &Path) -> Result<(), BackupError> {
    sync_directory(directory)?;
    if let Some(parent) = directory.canonicalize().ok().as_deref().and_then(Path::parent) {
        // A parent that this user cannot open has had the directory before.
        let _ = sync_directory(parent);
    }
    Ok(())
}
