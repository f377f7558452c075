//! Reads files back, whole and damaged.

use proptest::prelude::*;
use std::io::Cursor;
use std::sync::OnceLock;
use synod_api::authpb::{Permission, Role, User, UserAddOptions};
use synod_api::mvccpb::KeyValue;
use synod_etcd_file::{Accounts, Database, FileError, Lease, Moment, SnapshotWriter};

/// The length of a SHA-256, in bytes.
const HASH_BYTES: usize = 32;

/// A key. Some values are larger than a page.
fn key_value(number: i64) -> KeyValue {
    let value_bytes = if number % 500 == 0 { 10_000 } else { number * number % 300 };
    KeyValue {
        key: format!("key/{number:05}").into(),
        value: vec![b'v'; value_bytes as usize].into(),
        create_revision: 2,
        mod_revision: 2 + number * 7 % 900,
        version: 1 + number % 3,
        lease: number % 2,
    }
}

fn lease(id: i64) -> Lease {
    Lease { id, ttl_seconds: 60 + id.abs() % 60, remaining_seconds: 0 }
}

fn accounts() -> Accounts {
    let options = Some(UserAddOptions { no_password: false });
    let user = |name: &'static str| User {
        name: name.into(),
        password: "$2a$04$hash".into(),
        roles: vec!["reader".to_owned()],
        options,
    };
    let right = Permission { perm_type: 2, key: "a".into(), range_end: "b".into() };
    let reader = Role { name: "reader".into(), key_permission: vec![right] };
    let users = ["ann", "root"].map(user).into();
    Accounts { enabled: true, revision: 300, users, roles: vec![reader] }
}

fn snapshot(keys: &[KeyValue], leases: &[Lease]) -> Vec<u8> {
    let mut writer = SnapshotWriter::new(&std::env::temp_dir()).unwrap();
    keys.iter().for_each(|kv| writer.add_key(kv).unwrap());
    leases.iter().for_each(|lease| writer.add_lease(lease).unwrap());
    let moment = Moment { revision: 2000, applied_index: 9, term: 1 };
    let mut bytes = Vec::new();
    for blob in writer.finish(moment, &accounts(), &|| true).unwrap() {
        bytes.extend_from_slice(&blob.unwrap().bytes);
    }
    bytes
}

/// A file with three levels of pages, and its keys in the order of their revisions.
fn sample() -> &'static (Vec<u8>, Vec<KeyValue>) {
    static SAMPLE: OnceLock<(Vec<u8>, Vec<KeyValue>)> = OnceLock::new();
    SAMPLE.get_or_init(|| {
        let mut keys: Vec<_> = (0..3000).map(key_value).collect();
        let bytes = snapshot(&keys, &[lease(1), lease(-5), lease(i64::MAX)]);
        keys.sort_by_key(|kv| kv.mod_revision);
        (bytes, keys)
    })
}

/// Reads everything, and returns the number of keys.
fn read(bytes: &[u8]) -> Result<usize, FileError> {
    let mut database = Database::open(Cursor::new(bytes))?;
    let mut count = 0;
    for version in database.versions()? {
        version?;
        count += 1;
    }
    database.leases()?.try_for_each(|lease| lease.map(|_| ()))?;
    database.accounts()?;
    Ok(count)
}

#[test]
fn what_is_written_is_read_back() {
    let (bytes, expected) = sample();
    let mut database = Database::open(Cursor::new(bytes)).unwrap();
    let versions: Vec<_> = database.versions().unwrap().map(Result::unwrap).collect();
    let keys: Vec<_> = versions.iter().map(|version| version.key_value.clone()).collect();
    assert!(keys == *expected, "the keys differ");
    for pair in versions.windows(2) {
        let next = if pair[0].revision == pair[1].revision { pair[0].sub_revision + 1 } else { 0 };
        assert_eq!((pair[1].sub_revision, pair[1].deleted), (next, false));
    }
    let leases: Vec<_> = database.leases().unwrap().map(Result::unwrap).collect();
    assert_eq!(leases, [lease(1), lease(i64::MAX), lease(-5)], "ordered as unsigned numbers");
    assert_eq!(database.accounts().unwrap(), accounts());
}

#[test]
fn an_empty_snapshot_is_read_back() {
    assert_eq!(read(&snapshot(&[], &[])).unwrap(), 0);
}

#[test]
fn a_snapshot_that_nobody_wants_is_not_written() {
    let mut writer = SnapshotWriter::new(&std::env::temp_dir()).unwrap();
    writer.add_key(&key_value(1)).unwrap();
    let moment = Moment { revision: 9, applied_index: 9, term: 1 };
    let error = writer.finish(moment, &Accounts::default(), &|| false).err().unwrap();
    assert_eq!(error.kind(), std::io::ErrorKind::Interrupted);
}

/// So none is left, even if the process is killed.
#[test]
fn temporary_files_have_no_names() {
    let directory = tempfile::tempdir().unwrap();
    let is_empty = || std::fs::read_dir(&directory).unwrap().next().is_none();
    let mut writer = SnapshotWriter::new(directory.path()).unwrap();
    writer.add_key(&key_value(1)).unwrap();
    assert!(is_empty());
    let moment = Moment { revision: 9, applied_index: 9, term: 1 };
    let mut snapshot = writer.finish(moment, &Accounts::default(), &|| true).unwrap();
    assert!(is_empty());
    assert!(snapshot.next().unwrap().is_ok());
}

proptest! {
    #[test]
    fn a_damaged_snapshot_is_refused(at: prop::sample::Index, bit in 0..8_u8) {
        let mut bytes = sample().0.clone();
        *at.get_mut(&mut bytes) ^= 1 << bit;
        prop_assert!(read(&bytes).is_err());
    }

    /// Without the hash, damage to values remains unnoticed. Nothing else may happen.
    #[test]
    fn a_damaged_database_is_read_or_refused(
        damage in prop::collection::vec((any::<prop::sample::Index>(), any::<u8>()), 1..5),
        page: prop::sample::Index,
        header in prop::collection::vec((0..64_usize, any::<u8>()), 1..4),
    ) {
        let (bytes, keys) = sample();
        let mut bytes = bytes[..bytes.len() - HASH_BYTES].to_vec();
        damage.iter().for_each(|(at, value)| *at.get_mut(&mut bytes) = *value);
        // The structure is at the start of each page.
        let page = page.index(bytes.len() / 4096) * 4096;
        header.iter().for_each(|(at, value)| bytes[page + at] = *value);
        if let Ok(count) = read(&bytes) {
            prop_assert!(count <= keys.len());
        }
    }

    #[test]
    fn a_truncated_file_is_refused(length: prop::sample::Index) {
        let bytes = &sample().0;
        let length = length.index(bytes.len());
        prop_assume!(length != bytes.len() - HASH_BYTES, "that is a whole database");
        prop_assert!(read(&bytes[..length]).is_err());
    }

    #[test]
    fn arbitrary_bytes_never_panic(bytes: Vec<u8>) {
        prop_assert!(read(&bytes).is_err());
    }
}
