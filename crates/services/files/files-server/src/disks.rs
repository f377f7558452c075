//! The disks that a member keeps its chunks on. `docs/internals/disks.md` explains the design.
//!
//! A member starts with the directory `chunks` in its data directory. Further disks hold only segments and a marker; their list and
//! their indexes are in the data directory.
//!
//! # Invariants
//! - A directory gets a marker only when it is added. A listed disk without its marker is out of service, and is not written.
//! - A change of the list takes effect only once it is durable.
//! - Only the failure of a directory on the file system of the log stops the node.

mod change;
mod directory;
mod list;
pub(crate) mod pool;
mod status;
mod supervise;
mod tidy;
mod vet;

pub(crate) use change::change;
pub use change::{DiskChange, DiskError, check_new_disks, disk_path};
pub(crate) use status::own_disks;
pub use status::{DiskState, DiskStatus, MemberDisks};
pub use vet::NewDisk;

use crate::service::Failure;
use crate::shared::{Shared, blocking};
use crate::store::{ChunkDisk, DiskId, Medium, Presence, Store};
use crate::{Error, FilesOptions};
use bytes::Bytes;
use list::{DiskList, Role};
use parking_lot::Mutex;
use std::collections::BTreeMap;
use std::io::Write;
use std::path::{Path, PathBuf};
use std::sync::Arc;
use std::sync::atomic::{AtomicBool, Ordering};
use std::{fs, io};
use synod_access::FindingKind;
use synod_chunk_store::INDEX_CACHE_BYTES;
use synod_memory::Budget;
use synod_storage::RealDisk;
use tokio::sync::{oneshot, watch};

/// The directory in the data directory that has the list, and an index for each disk.
const DIRECTORY: &str = "disks";
const LIST: &str = "list";

/// See `repair/resume.rs`.
const CHECKPOINT: &str = "checkpoint";

const DISK_FAILED: FindingKind = FindingKind::new("files-disk-failed");
const DISK_REFUSED: FindingKind = FindingKind::new("files-disk-refused");

#[derive(Debug)]
pub(crate) struct Disks {
    /// The absolute path of `chunks`.
    built_in: PathBuf,
    memory: Budget,
    list: watch::Sender<DiskList>,
    /// Held while the list is changed and written.
    saving: Mutex<()>,
    /// Held from the checks of a change until it is made.
    changing: tokio::sync::Mutex<()>,
    /// The configured paths that were not added, each with the reason.
    refused: Mutex<BTreeMap<PathBuf, String>>,
    /// Whether a configured disk was refused. Its chunks must not go to the data directory instead.
    is_data_directory_barred: AtomicBool,
    /// Why the disks that are being removed are not empty yet.
    obstacle: Mutex<Option<String>>,
    /// Ends the rest of the disks that have failed.
    retry: watch::Sender<()>,
    /// The disks that have left the list, and are not released yet.
    retiring: Mutex<BTreeMap<DiskId, PathBuf>>,
}

impl Disks {
    /// Reads the list. Opens the chunks in the data directory, which may take seconds.
    pub(crate) fn start(
        options: &FilesOptions,
        memory: Budget,
        store: &Store,
    ) -> Result<Self, String> {
        let built_in = std::path::absolute(&options.directory).unwrap_or_default();
        let disks = Self {
            list: watch::Sender::new(DiskList::only(&built_in)),
            built_in,
            memory,
            saving: Mutex::default(),
            changing: tokio::sync::Mutex::default(),
            refused: Mutex::default(),
            is_data_directory_barred: AtomicBool::new(false),
            obstacle: Mutex::default(),
            retry: watch::Sender::new(()),
            retiring: Mutex::default(),
        };
        disks.load(&options.disks, store)?;
        let medium = disks.is_built_in_plain().then(|| Medium::Directory(disks.built_in.clone()));
        disks.publish(store);
        store.set_awaits_disks(!disks.unknown_among(&options.disks).is_empty());
        if let Some(medium) = medium {
            let opened = ChunkDisk::open(
                medium,
                disks.cache_bytes(),
                Arc::clone(&store.policy),
                Arc::default(),
            );
            let disk = opened.map_err(|cause| fatal(&disks.built_in, &cause))?;
            store.set_presence(DiskId::BUILT_IN, Presence::Open(Arc::new(disk)));
        }
        Ok(disks)
    }

    fn load(&self, configured: &[PathBuf], store: &Store) -> Result<(), String> {
        let file = self.directory().join(LIST);
        let unusable = |why: &dyn std::fmt::Display| {
            format!(
                "cannot read the list of disks {}: {why}. If it is lost, delete it, and name all disks in --files-disks",
                file.display()
            )
        };
        let bytes = match fs::read(&file) {
            Err(error) if error.kind() == io::ErrorKind::NotFound => return Ok(()),
            read => read.map_err(|error| unusable(&error))?,
        };
        let list = DiskList::decode(&String::from_utf8_lossy(&bytes), &self.built_in);
        self.list.send_replace(list.map_err(|why| unusable(&why))?);
        self.update(store, |list| list.removed.retain(|path| configured.contains(path)))
            .and_then(|()| self.delete_unlisted_indexes())
            .map_err(|error| format!("cannot write {}: {error}", self.directory().display()))
    }

    /// Those of disks whose removal a crash has interrupted.
    fn delete_unlisted_indexes(&self) -> io::Result<()> {
        let listed: Vec<_> = self.list().disks.keys().map(|id| self.index_directory(*id)).collect();
        for file in fs::read_dir(self.directory())? {
            let file = file?;
            if file.file_type()?.is_dir() && !listed.contains(&file.path()) {
                fs::remove_dir_all(file.path())?;
            }
        }
        Ok(())
    }

    /// A checkpoint serves one start: a run that ends without a new one is followed by a walk.
    pub(crate) fn take_checkpoint(&self) -> Option<Bytes> {
        let file = self.directory().join(CHECKPOINT);
        let checkpoint = fs::read(&file).ok()?;
        fs::remove_file(file).ok()?;
        Some(checkpoint.into())
    }

    /// It only saves work, so it is not synced, and a failure does not matter.
    pub(crate) fn write_checkpoint(&self, checkpoint: &[u8]) {
        if RealDisk::open(self.directory()).is_ok() {
            let _ = directory::private_file(&self.directory().join(CHECKPOINT))
                .and_then(|mut file| file.write_all(checkpoint));
        }
    }

    /// Whether `chunks` is in use, and neither is nor was a mount point.
    fn is_built_in_plain(&self) -> bool {
        let was_plain =
            self.list().disks.get(&DiskId::BUILT_IN).is_some_and(|entry| !entry.is_mount_point);
        // Opening it meets any error again, and reports it.
        was_plain && !directory::is_mount_point(&self.built_in).unwrap_or(false)
    }

    fn list(&self) -> DiskList {
        self.list.borrow().clone()
    }

    fn data_directory(&self) -> &Path {
        self.built_in.parent().unwrap_or(&self.built_in)
    }

    fn directory(&self) -> PathBuf {
        self.data_directory().join(DIRECTORY)
    }

    fn index_directory(&self, id: DiskId) -> PathBuf {
        self.directory().join(format!("{:016x}", id.0))
    }

    /// The cache of one more index. Together they take about 0.4% of the memory budget.
    fn cache_bytes(&self) -> u64 {
        let total_bytes = self.memory.proportional(INDEX_CACHE_BYTES as usize) as u64;
        let disks = self.list.borrow().disks.len().max(1) as u64;
        total_bytes.max(INDEX_CACHE_BYTES).div_ceil(disks).max(INDEX_CACHE_BYTES / 4)
    }

    fn unknown_among(&self, configured: &[PathBuf]) -> Vec<PathBuf> {
        let list = self.list.borrow();
        let is_unknown = |path: &&PathBuf| list.at(path).is_none() && !list.removed.contains(*path);
        configured.iter().filter(is_unknown).cloned().collect()
    }

    fn has_only_data_directory(&self) -> bool {
        self.list.borrow().has_only_data_directory()
    }

    fn bar_data_directory(&self) {
        self.is_data_directory_barred.store(true, Ordering::SeqCst);
    }

    /// Changes the list durably, and then the store.
    fn update(&self, store: &Store, change: impl FnOnce(&mut DiskList)) -> io::Result<()> {
        let _saving = self.saving.lock();
        let mut list = self.list();
        change(&mut list);
        if list != *self.list.borrow() {
            RealDisk::open(self.directory())?;
            directory::write_durably(&self.directory(), LIST, &list.encode())?;
        }
        // The store first: the supervisors, which follow the list, look for their disks there.
        self.tell(store, &list);
        self.list.send_replace(list);
        store.needs_tidying.notify_one();
        Ok(())
    }

    fn publish(&self, store: &Store) {
        let _saving = self.saving.lock();
        self.tell(store, &self.list());
    }

    fn tell(&self, store: &Store, list: &DiskList) {
        let is_barred =
            self.is_data_directory_barred.load(Ordering::SeqCst) && list.has_only_data_directory();
        let takes_chunks =
            list.disks.iter().map(|(id, entry)| (*id, entry.role == Role::InUse && !is_barred));
        store.set_disks(&takes_chunks.collect());
    }
}

/// Runs until it is dropped.
pub(crate) async fn keep(shared: Arc<Shared>, failure: Failure) {
    tokio::join!(
        supervise::supervise_all(&shared, &failure),
        change::add_configured(&shared),
        tidy::tidy(&shared),
    );
}

fn update_now(shared: &Shared, change: impl FnOnce(&mut DiskList)) -> io::Result<()> {
    shared.disks.update(&shared.store, change)
}

async fn update(
    shared: &Arc<Shared>,
    change: impl FnOnce(&mut DiskList) + Send + 'static,
) -> Result<(), Error> {
    let shared = Arc::clone(shared);
    let unwritten = |error| Error::Internal(format!("cannot write the list of disks: {error}"));
    blocking(move || update_now(&shared, change).map_err(unwritten)).await
}

/// Runs I/O that may hang on a thread that nothing else needs.
async fn on_own_thread<T: Send + 'static>(
    work: impl FnOnce() -> io::Result<T> + Send + 'static,
) -> io::Result<T> {
    let (ended, result) = oneshot::channel();
    std::thread::Builder::new().name("disk".to_owned()).spawn(move || _ = ended.send(work()))?;
    result.await.unwrap_or_else(|_| Err(io::Error::other("its thread has panicked")))
}

/// Why the node stops, or does not start.
fn fatal(path: &Path, cause: &str) -> String {
    format!(
        "the store of chunks in {} has failed: {cause}; check the disk, and restart the node",
        path.display()
    )
}
