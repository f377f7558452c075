//! The data directory of a member that was stopped, in order or by a crash.
//!
//! etcd acknowledges a write once it is in the log, and writes it to the database up to 100 ms later.

use crate::accounts::AccountsChange;
use crate::log::{Entry, Log};
use crate::request::{Request, Write};
use crate::{Database, FileError};
use std::fs::{File, TryLockError};
use std::io;
use std::path::Path;

/// What a member has stored. Reading it changes no file.
pub struct Member {
    /// The database.
    pub database: Database<File>,
    /// The later writes.
    pub writes: Writes,
    /// The later changes of users and roles.
    pub accounts_changes: AccountsChanges,
}

/// Writes in their order. They include those that were never acknowledged, as with an etcd that starts
/// again as the only member.
pub type Writes = Box<dyn Iterator<Item = Result<Write, FileError>>>;

/// Changes of users and roles, in their order. etcd may have refused some, and 3.4 may have written some
/// to the database before.
pub type AccountsChanges = Box<dyn Iterator<Item = Result<AccountsChange, FileError>>>;

impl Member {
    /// Opens a data directory, and reads the end of its log.
    pub fn open(directory: &Path) -> Result<Self, FileError> {
        let (snapshots, wal) = (directory.join("member/snap"), directory.join("member/wal"));
        let mut database = open_database(&snapshots.join("db"))?;
        let mut applied = database.applied()?;
        let mut log = Log::open(&wal, applied)?;
        if let Some(received) = log.newest_snapshot().filter(|index| *index > applied) {
            // It came from another member, and would have replaced the database.
            database = open_database(&snapshots.join(format!("{received:016x}.snap.db")))?;
            applied = database.applied()?;
            log = Log::open(&wal, applied)?;
        }
        let mut admission = database.admission()?;
        let admit = move |entry: Result<Entry, FileError>| {
            let request = request(entry?)?;
            admission.admit(request)
        };
        let about_accounts = |entry: Result<Entry, FileError>| match entry? {
            Entry { kind: 0, data, .. } => Ok(AccountsChange::of_entry(data)?),
            _ => Ok(None),
        };
        let accounts_changes = log.clone().entries_after(applied)?.map(about_accounts);
        let accounts_changes = Box::new(accounts_changes.filter_map(Result::transpose));
        let writes = log.entries_after(applied)?.map(admit).filter_map(Result::transpose);
        Ok(Self { database, writes: Box::new(writes), accounts_changes })
    }
}

fn open_database(path: &Path) -> Result<Database<File>, FileError> {
    let file = File::open(path).map_err(|error| match error.kind() {
        io::ErrorKind::NotFound => FileError::NotAMember(path.to_owned()),
        _ => error.into(),
    })?;
    match file.try_lock_shared() {
        Err(TryLockError::WouldBlock) => Err(FileError::InUse),
        // Without locks on this file system, etcd could not run there, either.
        Ok(()) | Err(TryLockError::Error(_)) => Database::open(file),
    }
}

/// An entry that changes members is an empty request.
fn request(entry: Entry) -> Result<Request, FileError> {
    match entry.kind {
        0 => Ok(Request::of_entry(entry.data)?),
        _ => Ok(Request::default()),
    }
}
