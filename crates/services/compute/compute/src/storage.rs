//! The files that jobs read and write: those of the cluster, and for administrators those on the nodes' own disks.
//!
//! # Invariants
//! - The service of files decides what the user may do: when the leader [resolves](Storage::resolve) a name, and in the entry that
//!   publishes an [`Output`]. Tasks read only what it has granted, and write only staged files.
//! - All tables of a request have their stored files of one moment, unless a log of their own says which files count.
//! - A read returns bytes of the version that was resolved, or an error that names the file.

mod compression;
mod input;
mod local;
mod logs;
mod object_store;
mod output;
mod pattern;
mod stored;
mod writer;

use std::collections::{BTreeMap, BTreeSet};
use std::ops::Range;
use std::sync::Arc;

use bytes::Bytes;
use datafusion::execution::TaskContext;
use futures::StreamExt;
use futures::stream::BoxStream;
use parking_lot::{Mutex, MutexGuard};
use synod_access::Access;
use synod_auth::Need;
use synod_files_server::{Files, Grants, Right, Snapshot};
use synod_mvcc::Revision;

pub(crate) use self::object_store::VersionStore;
pub use self::object_store::store_url;
use crate::error::Error;
pub use compression::Compression;
pub use input::InputFile;
pub(crate) use local::blocking;
pub(crate) use logs::{Listing, Log, LogKind};
pub use output::{
    Begun, Extent, Layout, Output, OutputKind, Overwrite, PARTS_MAX, partition_columns,
};
pub use stored::is_stored;
pub use writer::FileWriter;

/// The bytes of a file, in pieces of up to about 1 MiB.
pub type ByteStream = BoxStream<'static, Result<Bytes, Error>>;

/// Files as one caller may use them. Cheap to clone.
#[derive(Clone, Debug)]
pub struct Storage {
    access: Access,
    grants: Option<Grants>,
    tables: Arc<Mutex<Tables>>,
}

/// The files of a request's tables.
#[derive(Default, Debug)]
struct Tables {
    /// By the URL of their directory, or else by their name.
    listings: BTreeMap<String, Listing>,
    snapshot: Snapshot,
}

impl Storage {
    /// Without `files`, there are only those on the nodes' disks.
    #[must_use]
    pub fn new(access: Access, files: Option<Files>) -> Self {
        let grants = files.map(|files| Grants::new(files, access.clone()));
        Self { access, grants, tables: Arc::default() }
    }

    /// The storage of the node that runs a task.
    ///
    /// # Errors
    /// The task does not run in an engine.
    pub fn of(context: &TaskContext) -> Result<Self, Error> {
        let storage = context.session_config().get_extension::<Self>();
        storage.map(Arc::unwrap_or_clone).ok_or_else(|| Error::failed("the task has no storage"))
    }

    /// Returns the files that a name stands for, at least one, sorted by URL.
    ///
    /// The name is that of a file, a directory or a glob; a file takes precedence. Directories and globs skip names that begin
    /// with `_` or `.`. A stored directory includes everything below it; one on the nodes' disks only the directories of
    /// partitions, such as `day=1`.
    ///
    /// # Errors
    /// Nothing has this name, or the caller may not read it.
    pub async fn resolve(&self, name: &str) -> Result<Vec<InputFile>, Error> {
        Some(self.list(name).await?.files).filter(|it| !it.is_empty()).ok_or_else(|| no_files(name))
    }

    /// Like [`Storage::resolve`], but there may be no files. It may miss logs above a stored name.
    pub(crate) async fn list(&self, name: &str) -> Result<Listing, Error> {
        self.list_in(name, &Snapshot::default()).await
    }

    async fn list_in(&self, name: &str, snapshot: &Snapshot) -> Result<Listing, Error> {
        let found = if is_stored(name) {
            stored::resolve(self, name, snapshot).await
        } else {
            self.resolve_local(name).await
        };
        let mut listing = found.map_err(|error| error.about(name))?;
        listing.files.sort_by(|one, other| one.url.cmp(&other.url));
        listing.files.dedup_by(|one, other| one.url == other.url);
        Ok(listing)
    }

    /// Like [`Storage::list`], with all logs, and at the moment of the request's first table.
    pub(crate) async fn list_table(&self, name: &str) -> Result<Listing, Error> {
        let snapshot = self.tables().snapshot.clone();
        let mut listing = self.list_in(name, &snapshot).await?;
        if is_stored(name) {
            listing.logs.extend(stored::logs_above(self, name, &listing).await?);
        }
        let table = listing.directory.clone().unwrap_or_else(|| name.to_owned());
        Ok(self.tables().listings.entry(table).or_insert(listing).clone())
    }

    /// Ends the listing of tables. A job may run for hours, and its snapshot would keep the engine from freeing space.
    pub(crate) fn release_snapshot(&self) {
        self.tables().snapshot = Snapshot::default();
    }

    /// The revision at which the request has first listed a table with the file or directory at a URL; `None` if it has not.
    fn revision_read_of(&self, url: &str) -> Option<Revision> {
        let tables = self.tables();
        let overlapping = tables.listings.values().filter(|listing| listing.overlaps(url));
        overlapping.filter_map(|listing| listing.revision).min()
    }

    /// The URLs of the files in all tables that the request has listed.
    fn urls_read(&self) -> BTreeSet<String> {
        let tables = self.tables();
        tables
            .listings
            .values()
            .flat_map(|listing| &listing.files)
            .map(|file| file.url.clone())
            .collect()
    }

    fn tables(&self) -> MutexGuard<'_, Tables> {
        self.tables.lock()
    }

    async fn resolve_local(&self, name: &str) -> Result<Listing, Error> {
        let path = local::path_of(name)?.to_owned();
        let advice = "only administrators may use the nodes' disks: store the file, and name it as s3://BUCKET/KEY";
        self.require(Need::Root, name, advice).await?;
        blocking(move || local::resolve(&path)).await
    }

    /// Reads a range of a file, which is cut at the file's end.
    #[must_use]
    pub fn read(&self, file: &InputFile, range: Range<u64>) -> ByteStream {
        let end = range.end.min(file.size);
        let (range, url) = (range.start.min(end)..end, file.url.clone());
        let bytes = if is_stored(&url) {
            stored::read(self.clone(), file.clone(), range)
        } else {
            local::read(file.clone(), range)
        };
        bytes.map(move |read| read.map_err(|error| error.about(&url))).fuse().boxed()
    }

    /// Reads a whole file, and decompresses it if its name says that it is compressed.
    #[must_use]
    pub fn read_decompressed(&self, file: &InputFile) -> ByteStream {
        let bytes = self.read(file, 0..file.size);
        match Compression::of(&file.url).filter(|_| file.size > 0) {
            Some(compression) => compression.decompress(&file.url, bytes),
            None => bytes,
        }
    }

    pub(crate) fn access(&self) -> &Access {
        &self.access
    }

    pub(crate) fn files(&self) -> Result<&Files, Error> {
        Ok(self.grants()?.files())
    }

    fn grants(&self) -> Result<&Grants, Error> {
        self.grants.as_ref().ok_or_else(|| Error::invalid("this node does not serve stored files"))
    }

    /// Refuses a caller who may not do something with stored files, and ends the request if that is withdrawn later.
    async fn require_right(&self, right: Right, url: &str, verb: &str) -> Result<(), Error> {
        match self.grants()?.require(right, url).await {
            Err(synod_files_server::Error::Denied(_)) => Err(Error::denied(format!(
                "permission denied: the user has no right to {verb} this; `synod role get ROLE` shows the rights of a role"
            ))),
            required => Ok(required?),
        }
    }

    /// Completes once the caller may no longer use a stored file that the request relies on.
    pub(crate) async fn withdrawn(&self) -> Error {
        match &self.grants {
            Some(grants) => grants.withdrawn().await.into(),
            None => std::future::pending().await,
        }
    }

    /// Refuses a caller who lacks a right, and ends the request if it is withdrawn later.
    pub(crate) async fn require(&self, need: Need, name: &str, advice: &str) -> Result<(), Error> {
        let access = self.access.about(name.to_owned());
        let checked = match &need {
            Need::Root => access.require_root().await,
            other => access.require_all(std::slice::from_ref(other)).await,
        };
        match checked {
            Ok(()) => {
                self.access.depend_on(need);
                Ok(())
            }
            Err(synod_access::Failure::Refused(synod_access::Refused::Denied(_))) => {
                Err(Error::denied(format!("permission denied: {advice}")))
            }
            Err(failure) => Err(failure.into()),
        }
    }
}

/// The error for a name that stands for no file.
pub(crate) fn no_files(name: &str) -> Error {
    let text = match stored::path_of(name) {
        Ok(path) => format!("no such file, and no files below it: `synod files ls s3://{}/` shows the bucket", path.bucket()),
        Err(_) => "the leader's disk has no such file, and no files below it: store it, and name it as s3://BUCKET/KEY".to_owned(),
    };
    Error::not_found(text).about(name)
}
