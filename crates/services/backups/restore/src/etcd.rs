//! What an etcd has stored, in a file or in its data directory, as the past of a key space, or as a new cluster.

use crate::cluster::{groups_not_restored, refuse_other_backup};
use crate::{Error, NewMember};
use std::fs::File;
use std::path::Path;
use synod_etcd_file::{Database, FileError, Member, Version, Writes};
use synod_etcd_server::{accounts_of_etcd, logged_write};
use synod_mvcc::{Command, Event, KeyValue, LeaseId, Revision, RevisionPolicy};
use synod_node::{History, RestoredCluster};

/// Creates the data directory of a new cluster from the file of a snapshot, or from a data directory.
///
/// # Errors
/// The source cannot be read, or the directory or a disk is not empty.
pub fn restore(
    source: &Path,
    member: &NewMember,
    revisions: RevisionPolicy,
) -> Result<RestoredCluster, Error> {
    let name = source.display().to_string();
    let unreadable = |error: FileError| Error::Refused(format!("{name}: {error}"));
    let Member { mut database, writes, accounts_changes } = open(source).map_err(unreadable)?;
    let accounts = database.accounts().map_err(unreadable)?;
    let mut first = member.first_member();
    first.accounts = accounts_of_etcd(accounts, accounts_changes).map_err(unreadable)?;
    let history = history(&mut database, writes).map_err(unreadable)?;
    refuse_other_backup(&name, &first.data_directory)?;
    member.check_empty_disks()?;
    // A cluster that is already whole may be that of another etcd, so it is refused below, like any other data.
    first.unfinished()?;
    first.begin_downloads()?;
    let cluster = first.restore_history(history, revisions);
    let cluster = cluster.map_err(|error| groups_not_restored(&first, error))?;
    first.end_downloads()?;
    Ok(cluster)
}

/// Opens the file of a snapshot, or a data directory.
///
/// # Errors
/// It is neither, or is damaged.
pub fn open(path: &Path) -> Result<Member, FileError> {
    if path.is_dir() {
        return Member::open(path);
    }
    let database = Database::open(File::open(path)?)?;
    let (writes, accounts_changes) = (Box::new(std::iter::empty()), Box::new(std::iter::empty()));
    Ok(Member { database, writes, accounts_changes })
}

/// The past of an etcd, which is read from its files when it is needed.
pub type EtcdHistory<'a> = History<Items<'a, Event>, Items<'a, Command>>;

type Items<'a, T> = Box<dyn Iterator<Item = Result<T, FileError>> + 'a>;

/// Everything in the database, and the later writes.
///
/// # Errors
/// The database is damaged.
pub fn history(
    database: &mut Database<File>,
    writes: Writes,
) -> Result<EtcdHistory<'_>, FileError> {
    let leases = database.leases()?;
    let leases = leases.map(|lease| lease.map(|lease| (LeaseId(lease.id), lease.ttl_seconds)));
    Ok(History {
        leases: leases.collect::<Result<_, _>>()?,
        compacted: database.compact_revision()?.map(Revision),
        events: Box::new(database.versions()?.map(|version| version.map(event))),
        commands: Box::new(writes.filter_map(|write| write.map(logged_write).transpose())),
    })
}

fn event(version: Version) -> Event {
    let revision = Revision(version.revision);
    let kv = version.key_value;
    if version.deleted {
        return Event::Delete { key: kv.key, revision };
    }
    Event::Put(KeyValue {
        key: kv.key,
        value: kv.value,
        create_revision: Revision(kv.create_revision),
        mod_revision: revision,
        version: kv.version,
        lease: LeaseId(kv.lease),
    })
}
