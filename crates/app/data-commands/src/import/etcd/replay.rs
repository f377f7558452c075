//! Completes the database of an etcd with the writes that only its log has.

use std::error::Error;
use std::fs::File;
use std::io::Write;
use std::sync::Arc;
use synod_etcd_file::{Database, Member};
use synod_etcd_server::{accounts_of_etcd, write_snapshot};
use synod_storage::{Engine, LsmEngine, LsmOptions};

/// The term of an etcd's first leader.
const TERM: u64 = 1;

/// The newest keys and leases of a member. If the log has writes that the database lacks, they are
/// applied to a copy, in a temporary directory.
pub(super) fn newest(member: Member) -> Result<Database<File>, Box<dyn Error + Send + Sync>> {
    let Member { mut database, writes, accounts_changes } = member;
    let mut writes = writes.peekable();
    if writes.peek().is_none() {
        return Ok(database);
    }
    let accounts = accounts_of_etcd(database.accounts()?, accounts_changes)?;
    let directory = tempfile::tempdir()?;
    let engine = LsmEngine::open(directory.path(), &LsmOptions::default())?;
    let engine: Arc<dyn Engine> = Arc::new(engine);
    let history = synod_restore::etcd::history(&mut database, Box::new(writes))?;
    let reader = history.replay(&engine)?.reader();
    let mut file = tempfile::tempfile()?;
    for blob in write_snapshot(&reader, &accounts, TERM, &std::env::temp_dir(), &|| true)? {
        file.write_all(&blob?.bytes)?;
    }
    Ok(Database::open(file)?)
}
