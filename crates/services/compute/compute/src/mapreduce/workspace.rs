//! The working directory of a task, with the files of its job.
//!
//! A node fetches a stored file, and unpacks an archive, once for all tasks of a run. Their
//! directories have hard links to such files, and symbolic links to the unpacked archives.

use std::collections::BTreeMap;
use std::fs::{self, Permissions};
use std::io;
use std::os::unix::fs::{PermissionsExt, symlink};
use std::path::{Path, PathBuf};
use std::sync::{Arc, Weak};

use datafusion::error::{DataFusionError, Result};
use futures::TryStreamExt;
use parking_lot::Mutex;
use tokio::io::AsyncWriteExt;
use tokio::runtime::Handle;
use tokio::sync::OnceCell;
use tokio::task::spawn_blocking;

use super::archive::unpack;
use super::directory::Directory;
use super::failure::transient;
use super::limits::FILES_RETENTION;
use super::task::Task;
use crate::error::Error;
use crate::storage::InputFile;
use crate::wire::JobFile;
use crate::wire::job_file::Source;

/// A directory with the stored files and unpacked archives of a run, named by their numbers.
type Cache = OnceCell<Directory>;

/// The caches in use, by the directory of their engine and the staging directory of their run.
static CACHES: Mutex<BTreeMap<(PathBuf, String), Weak<Cache>>> = Mutex::new(BTreeMap::new());

/// Any file may be a program. Tasks share them, so none may change them.
const FILE_MODE: u32 = 0o555;

/// A working directory. Dropping it removes it.
pub(super) struct Workspace {
    directory: Directory,
    cache: Arc<Cache>,
}

impl Workspace {
    pub(super) async fn create(task: &Task) -> Result<Self> {
        let (root, shared) = (task.engine.directory.clone(), task.shared.clone());
        let cache = cache_of(&root, &shared.places.staging);
        let cached = cache.get_or_try_init(|| fill_cache(task)).await?.path().to_owned();
        let created = spawn_blocking(move || {
            let directory = Directory::create(&root)?;
            for (number, file) in shared.job.request.files.iter().enumerate() {
                place(file, &cached.join(number.to_string()), &directory.path().join(&file.name))?;
            }
            Ok(directory)
        });
        let directory = created.await.map_err(transient)?.map_err(not_written(task))?;
        Ok(Self { directory, cache })
    }

    pub(super) fn path(&self) -> &Path {
        self.directory.path()
    }

    /// Returns the program with a relative name if it is in this directory, and makes it executable.
    pub(super) fn find_program(&self, name: &str) -> Option<PathBuf> {
        let path = self.path().join(name);
        if name.starts_with('/') || !name.contains('/') && !path.is_file() {
            return None;
        }
        // If this fails, so does the start of the program, which says why.
        let _not_executable = self.make_executable(&path);
        Some(path)
    }

    /// Archives often lack modes. A link in one may lead to a file that is not the job's to change.
    fn make_executable(&self, path: &Path) -> io::Result<()> {
        let (path, cached) = (path.canonicalize()?, self.cache.get().expect("it was filled"));
        if path.starts_with(cached.path()) && path.is_file() {
            fs::set_permissions(path, Permissions::from_mode(FILE_MODE))?;
        }
        Ok(())
    }
}

impl Drop for Workspace {
    fn drop(&mut self) {
        let cache = self.cache.clone();
        if let Ok(runtime) = Handle::try_current() {
            runtime.spawn(async move {
                tokio::time::sleep(FILES_RETENTION).await;
                drop(cache);
            });
        }
    }
}

fn cache_of(root: &Path, staging: &str) -> Arc<Cache> {
    let mut caches = CACHES.lock();
    caches.retain(|_, cache| cache.strong_count() > 0);
    let known = caches.entry((root.to_owned(), staging.to_owned())).or_default();
    let cache = known.upgrade().unwrap_or_default();
    *known = Arc::downgrade(&cache);
    cache
}

async fn fill_cache(task: &Task) -> Result<Directory> {
    let shared = &task.shared;
    let mut cache = Directory::create(&task.engine.directory).map_err(not_written(task))?;
    for (number, file) in shared.job.request.files.iter().enumerate() {
        let target = cache.path().join(number.to_string());
        let fetched =
            if file.is_archive { target.with_extension("packed") } else { target.clone() };
        match (&shared.versions[number], &file.source) {
            (Some(version), _) => download(task, version, &fetched).await?,
            (None, Some(Source::Content(content))) if file.is_archive => {
                tokio::fs::write(&fetched, content).await.map_err(not_written(task))?;
            }
            (None, _) => {}
        }
        if file.is_archive {
            // The thread owns the directory meanwhile, because a cancelled task cannot stop it.
            let unpacked = spawn_blocking(move || unpack(&fetched, &target).map(|()| cache));
            let refused = |cause| format!("the archive {} cannot be unpacked: {cause}", file.name);
            cache = unpacked.await.map_err(transient)?.map_err(|it| Error::invalid(refused(it)))?;
        }
    }
    Ok(cache)
}

async fn download(task: &Task, file: &InputFile, path: &Path) -> Result<()> {
    let failed = not_written(task);
    let mut target = tokio::fs::File::create_new(path).await.map_err(failed)?;
    let mut bytes = task.storage.read(file, 0..file.size);
    while let Some(chunk) = bytes.try_next().await? {
        target.write_all(&chunk).await.map_err(failed)?;
    }
    target.flush().await.map_err(failed)
}

fn place(file: &JobFile, cached: &Path, path: &Path) -> io::Result<()> {
    match &file.source {
        _ if file.is_archive => return symlink(cached, path),
        Some(Source::Content(content)) => fs::write(path, content)?,
        _ => fs::hard_link(cached, path)?,
    }
    fs::set_permissions(path, Permissions::from_mode(FILE_MODE))
}

fn not_written(task: &Task) -> impl Fn(io::Error) -> DataFusionError + Copy {
    |cause| {
        let node = &task.engine.name;
        transient(format!("the files of the job cannot be written on node {node}: {cause}"))
    }
}
