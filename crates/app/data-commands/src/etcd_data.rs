//! What an etcd has stored, in a file or in its data directory, as the past of a key space.

use std::fs::File;
use std::path::Path;
use synod_etcd_file::{Database, FileError, Member, Version, Writes};
use synod_etcd_server::logged_write;
use synod_mvcc::{Command, Event, KeyValue, LeaseId, Revision};
use synod_node::History;

/// Opens the file of a snapshot, or a data directory.
pub(crate) fn open(path: &Path) -> Result<Member, FileError> {
    if path.is_dir() {
        return Member::open(path);
    }
    let database = Database::open(File::open(path)?)?;
    let (writes, accounts_changes) = (Box::new(std::iter::empty()), Box::new(std::iter::empty()));
    Ok(Member { database, writes, accounts_changes })
}

/// The past of an etcd, which is read from its files when it is needed.
pub(crate) type EtcdHistory<'a> = History<Items<'a, Event>, Items<'a, Command>>;

type Items<'a, T> = Box<dyn Iterator<Item = Result<T, FileError>> + 'a>;

/// Everything in the database, and the later writes.
pub(crate) fn history(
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
