//! Finds the file behind an error of the tree, whose own errors name none.

use super::scrub::Scrub;
use super::tables::number_of;
use super::{EngineError, LsmOptions};
use lsm_tree::checksum::ChecksummedWriter;
use lsm_tree::file::TABLES_FOLDER;
use lsm_tree::{Checksum, Error, Table};
use parking_lot::Mutex;
use rustix::io::Errno;
use std::fs::File;
use std::io::{self, ErrorKind};
use std::path::{Path, PathBuf};
use std::sync::{Arc, OnceLock};

/// Why an engine cannot be opened.
#[derive(Debug)]
pub struct OpenEngineError {
    /// The description.
    pub error: EngineError,
    /// Whether files are damaged or missing, so that another attempt would fail, too.
    pub is_damage: bool,
}

/// Describes the errors of one tree, and remembers whether one showed damage.
#[derive(Debug)]
pub(super) struct Diagnosis {
    directory: PathBuf,
    /// The table that was found to be damaged. A search reads whole files, so repeated errors do not repeat it.
    found: Mutex<Option<Arc<PathBuf>>>,
    damage: OnceLock<EngineError>,
}

impl Diagnosis {
    pub(super) fn new(directory: &Path) -> Self {
        Self { directory: directory.to_owned(), found: Mutex::default(), damage: OnceLock::new() }
    }

    /// See [`crate::Engine::damage`].
    pub(super) fn damage(&self) -> Option<EngineError> {
        self.damage.get().cloned()
    }

    /// Describes a failure to read.
    fn of_reading(&self, operation: &str, error: &Error, file: Option<&Path>) -> EngineError {
        let described = self.describe(operation, error, file);
        if may_be_damage(error) {
            self.damage.get_or_init(|| {
                Scrub::forget(&self.directory);
                described.clone()
            });
        }
        described
    }

    /// Describes an entry that names no blob file of its tables.
    pub(super) fn of_pointer(&self) -> EngineError {
        self.of_reading("finding a large value", &Error::Unrecoverable, None)
    }

    /// Describes the failure of an operation that has read some of these tables.
    pub(super) fn of_read(&self, operation: &str, error: &Error, tables: &[Table]) -> EngineError {
        let damaged = may_be_damage(error).then(|| self.search(tables)).flatten();
        self.of_reading(operation, error, damaged.as_deref().map(PathBuf::as_path))
    }

    /// Describes the failure to read a value from a blob file.
    pub(super) fn of_blob(&self, error: &Error, file: &Path) -> EngineError {
        self.of_reading("reading", error, may_be_damage(error).then_some(file))
    }

    /// Notes what a check of a file has found, unless the error says nothing about the file.
    pub(super) fn of_file(&self, error: io::Error, file: &Path) {
        self.of_reading("checking", &error.into(), Some(file));
    }

    /// Describes a file that has failed its check before the tree was opened.
    pub(super) fn of_verifying(&self, error: io::Error, file: &Path) -> EngineError {
        let error = error.into();
        self.of_reading("opening", &error, may_be_damage(&error).then_some(file))
    }

    /// Describes the failure to open the tree, which reads the metadata of every table.
    pub(super) fn of_opening(&self, error: &Error, options: &LsmOptions) -> EngineError {
        let files = std::fs::read_dir(self.directory.join(TABLES_FOLDER)).into_iter().flatten();
        let files = files.flatten().map(|file| file.path()).filter(|_| may_be_damage(error));
        let open = |path: &PathBuf| {
            let (any, blocks) = (Checksum::from_raw(0), Arc::clone(&options.blocks));
            Table::recover(path.clone(), any, 0, 0, blocks, None, true, true)
        };
        // A table that a crash left unfinished fails, too, but is newer than those that count.
        let number = |path: &PathBuf| number_of(path);
        let tables = files.filter(|path| number(path).is_some());
        let damaged = tables.filter(|path| open(path).is_err()).min_by_key(number);
        self.of_reading("opening", error, damaged.as_deref())
    }

    fn search(&self, tables: &[Table]) -> Option<Arc<PathBuf>> {
        let mut found = self.found.lock();
        let known = tables.iter().find(|table| found.as_ref() == Some(&table.path));
        let damaged = known.or_else(|| tables.iter().find(|table| !is_intact(table)))?;
        Some(Arc::clone(found.insert(Arc::clone(&damaged.path))))
    }

    /// Describes a failure, and the file that has caused it if that is known.
    pub(super) fn describe(
        &self,
        operation: &str,
        error: &Error,
        file: Option<&Path>,
    ) -> EngineError {
        EngineError(match file {
            Some(file) => format!(
                "{operation} failed: the file {} is damaged ({error}); check the disk. If the node does not \
                 start, replace this member",
                file.display()
            ),
            None => format!(
                "{operation} failed in {}: {error}; the state may no longer be what was written; check the \
                 disk, and restore this node from its peers if it does not start again",
                self.directory.display()
            ),
        })
    }
}

/// Excludes a full disk, a lack of file descriptors and the like, for which no search is worth its time.
fn may_be_damage(error: &Error) -> bool {
    let Error::Io(error) = error else { return true };
    matches!(error.kind(), ErrorKind::UnexpectedEof | ErrorKind::InvalidData | ErrorKind::NotFound)
        || Errno::from_io_error(error) == Some(Errno::IO)
}

/// Whether the file has the checksum with which it was written.
fn is_intact(table: &Table) -> bool {
    let mut sum = ChecksummedWriter::new(io::sink());
    let read = File::open(&*table.path).and_then(|mut file| io::copy(&mut file, &mut sum));
    read.is_ok() && sum.checksum() == table.checksum()
}
