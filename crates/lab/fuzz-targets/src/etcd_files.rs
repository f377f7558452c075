//! etcd's database and its write-ahead log.

use crate::Target;
use crate::input::{joined, parts};
use std::io::Cursor;
use synod_api::authpb::{Role, User};
use synod_api::etcdserverpb as pb;
use synod_api::mvccpb::KeyValue;
use synod_etcd_file::{
    Accounts, Database, FileError, Lease, Member, Moment, SnapshotWriter, Write,
};
use synod_testkit::etcd_member::{MemberWriter, put};

/// A database, or a snapshot, which has a hash at its end.
pub(crate) const DATABASE: Target = Target {
    name: "etcd_database",
    run: |input| read_database(input).is_ok(),
    seeds: || {
        let directory = tempfile::tempdir().unwrap();
        let mut writer = SnapshotWriter::new(directory.path()).unwrap();
        // Enough for a branch page.
        for revision in 2..40 {
            let (key, value) = (format!("key{revision}").into(), vec![0; 200].into());
            let (create_revision, mod_revision) = (revision, revision);
            let key = KeyValue { key, value, create_revision, mod_revision, version: 1, lease: 7 };
            writer.add_key(&key).unwrap();
        }
        writer.add_lease(&Lease { id: 7, ..Lease::default() }).unwrap();
        let users = vec![User { name: "root".into(), ..User::default() }];
        let roles = vec![Role { name: "root".into(), ..Role::default() }];
        let accounts = Accounts { enabled: true, revision: 3, users, roles };
        let moment = Moment { revision: 40, applied_index: 50, term: 1 };
        let blobs = writer.finish(moment, &accounts, &|| true).unwrap();
        let blobs: Vec<_> = blobs.map(|blob| blob.unwrap().bytes).collect();
        vec![blobs[..blobs.len() - 1].concat()]
    },
    is_slow: false,
};

/// A member's log: each part is an entry with a valid checksum, and the last one is appended as it is.
pub(crate) const LOG: Target = Target {
    name: "etcd_log",
    run: |input| {
        let mut entries = parts(input);
        let rest = entries.pop().unwrap_or_default();
        let mut member = MemberWriter::new(1, 1);
        (2..).zip(entries).for_each(|(index, entry)| member.add_entry(0, index, entry.into()));
        member.log.extend_from_slice(&rest);
        member.finish();
        Member::open(member.directory.path()).is_ok_and(|mut member| {
            member.accounts_changes.all(|change| change.is_ok())
                & member.writes.all(|write| write.is_ok())
        })
    },
    seeds: || {
        let mut member = MemberWriter::new(1, 1);
        let head = member.log.len();
        member.add_write(2, &put("a"));
        member.add_snapshot(1);
        member.commit(2);
        let delete =
            Write::Delete(pb::DeleteRangeRequest { key: "key".into(), ..Default::default() });
        let [put, delete] = [put("b"), delete].map(|write| {
            let mut entry = Vec::new();
            write.encode(&mut entry);
            entry
        });
        let (alarm, enable_users) = (vec![0x52, 6, 8, 1, 16, 9, 24, 1], vec![0xc2, 0x3e, 0]);
        vec![member.log[head..].to_vec(), joined(&[put, alarm, delete, enable_users, Vec::new()])]
    },
    is_slow: true,
};

fn read_database(file: &[u8]) -> Result<(), FileError> {
    let mut database = Database::open(Cursor::new(file))?;
    let _ = (database.compact_revision(), database.accounts());
    database.leases()?.try_for_each(|lease| lease.map(drop))?;
    database.versions()?.try_for_each(|version| version.map(drop))
}
