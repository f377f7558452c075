//! Reads data directories, whole and damaged.

use proptest::prelude::*;
use std::cell::RefCell;
use std::fs::{self, File};
use std::path::Path;
use synod_api::etcdserverpb as pb;
use synod_etcd_file::{FileError, Member, Write};
use synod_testkit::etcd_member::{MemberWriter, put};

fn read(directory: &Path) -> Result<Vec<Write>, FileError> {
    Member::open(directory)?.writes.collect()
}

/// The values of all puts, separated by spaces.
fn values(member: &MemberWriter) -> Result<String, FileError> {
    let value = |write| match write {
        Write::Put(put) => String::from_utf8(put.value.to_vec()).unwrap(),
        other => format!("{other:?}"),
    };
    Ok(read(member.directory.path())?.into_iter().map(value).collect::<Vec<_>>().join(" "))
}

/// A member with the entries 4 to 9 in two files, of which the database has those up to 5.
fn member() -> MemberWriter {
    let mut member = MemberWriter::new(5, 3);
    (4..8).for_each(|index| member.add_write(index, &put(&format!("w{index}"))));
    member.commit(6);
    member.start_file(8);
    (8..10).for_each(|index| member.add_write(index, &put(&format!("w{index}"))));
    member.finish();
    member
}

#[test]
fn writes_after_the_database_are_read_from_all_files() {
    assert_eq!(values(&member()).unwrap(), "w6 w7 w8 w9");
}

#[test]
fn an_entry_replaces_those_with_its_index_or_a_higher_one() {
    let mut member = member();
    member.add_write(7, &put("new"));
    member.finish();
    assert_eq!(values(&member).unwrap(), "w6 new");
    member.add_write(5, &put("of another leader"));
    member.finish();
    assert_eq!(values(&member).unwrap(), "");
}

#[test]
fn entries_without_a_write_are_skipped() {
    let mut member = member();
    member.add_entry(0, 10, Vec::new());
    member.add_entry(1, 11, b"a change of members".to_vec());
    // A request of the API v2: field 2 is its method, and field 4 its value.
    member.add_entry(0, 12, b"\x12\x03PUT\x22\x01x".to_vec());
    member.add_write(13, &put("w13"));
    member.finish();
    assert_eq!(values(&member).unwrap(), "w6 w7 w8 w9 w13");
}

#[test]
fn a_snapshot_of_another_member_replaces_the_database_once_it_is_committed() {
    let mut member = member();
    member.add_snapshot(20);
    member.finish();
    assert_eq!(values(&member).unwrap(), "w6 w7 w8 w9");
    member.commit(20);
    member.add_write(21, &put("w21"));
    member.finish();
    assert!(
        matches!(values(&member), Err(FileError::NotAMember(path)) if path.ends_with("0000000000000014.snap.db"))
    );
    member.add_database("0000000000000014.snap.db", 20);
    assert_eq!(values(&member).unwrap(), "w21");
}

#[test]
fn a_gap_between_database_and_log_is_an_error() {
    let mut member = MemberWriter::new(5, 6);
    member.add_write(7, &put("w7"));
    member.finish();
    assert!(matches!(values(&member), Err(FileError::IncompleteLog { applied: 5, first: 7 })));
}

#[test]
fn what_an_alarm_refused_is_skipped() {
    let mut member = member();
    let alarm = |action: i32, kind: i32| {
        let alarm = [8, action as u8, 16, 9, 24, kind as u8];
        [&[0x52, alarm.len() as u8][..], &alarm].concat()
    };
    let delete = Write::Delete(pb::DeleteRangeRequest { key: "key".into(), ..Default::default() });
    let (no_space, corrupt) = (1, 2);
    for (index, kind) in [(10, no_space), (14, corrupt)] {
        member.add_entry(0, index, alarm(1, kind));
        member.add_write(index + 1, &put("refused"));
        member.add_write(index + 2, &delete);
        member.add_entry(0, index + 3, alarm(2, kind));
    }
    member.add_write(18, &put("w18"));
    member.finish();
    let writes = read(member.directory.path()).unwrap();
    assert_eq!(writes[4..], [delete, put("w18")]);
}

#[test]
fn with_users_only_the_writes_of_root_are_certain() {
    let mut member = member();
    let sent_by = |user: &str, revision: u8| {
        let mut data = Vec::new();
        put(user).encode(&mut data);
        let sender = [&[18, user.len() as u8], user.as_bytes(), &[24, revision]].concat();
        [data, vec![0xa2, 6, sender.len() as u8], sender].concat()
    };
    let (enable, disable) = (vec![0xc2, 0x3e, 0], [0x9a, 0x3f, 0]);
    member.add_entry(0, 10, enable);
    member.add_entry(0, 11, sent_by("root", 3));
    member.add_entry(0, 12, sent_by("root", 2));
    member.add_write(13, &put("refused"));
    member.finish();
    assert_eq!(values(&member).unwrap(), "w6 w7 w8 w9 root");
    member.add_entry(0, 14, sent_by("alice", 3));
    member.finish();
    assert!(matches!(values(&member), Err(FileError::Permissions(user)) if user == "alice"));
    member.add_entry(0, 14, [&disable[..], &sent_by("root", 3)].concat());
    member.add_write(15, &put("w15"));
    member.finish();
    assert_eq!(values(&member).unwrap(), "w6 w7 w8 w9 root root w15");
}

/// etcd may have refused to enable users.
#[test]
fn it_is_not_guessed_whether_users_were_enabled() {
    let mut member = member();
    member.add_entry(0, 10, vec![0xc2, 0x3e, 0]);
    member.add_write(11, &put("w11"));
    member.finish();
    assert!(matches!(values(&member), Err(FileError::Permissions(user)) if user.is_empty()));
}

#[test]
fn what_is_missing_is_named() {
    let missing = |remove: &str| {
        let member = member();
        let path = member.directory.path().join(remove);
        if path.is_dir() { fs::remove_dir_all(path) } else { fs::remove_file(path) }.unwrap();
        values(&member).unwrap_err().to_string()
    };
    assert!(missing("member/snap/db").contains("member/snap/db does not exist"));
    assert!(missing("member/wal").contains("--wal-dir"));
    let last = missing("member/wal/0000000000000006-0000000000000004.wal");
    assert!(last.contains("begins with entry 8"), "{last}");
}

#[test]
fn a_directory_that_an_etcd_uses_is_refused() {
    let member = member();
    let database = File::open(member.directory.path().join("member/snap/db")).unwrap();
    database.lock().unwrap();
    assert!(matches!(values(&member), Err(FileError::InUse)));
    drop(database);
    values(&member).unwrap();
}

/// The first file is complete, so its damage is never the end of the log.
#[test]
fn damage_before_the_last_file_is_an_error_that_names_the_place() {
    let member = member();
    let path = member.directory.path().join("member/wal/0000000000000006-0000000000000004.wal");
    let good = fs::read(&path).unwrap();
    for damaged in [flip(&good, good.len() - 20), good[..good.len() - 1].to_vec(), Vec::new()] {
        fs::write(&path, damaged).unwrap();
        let text = values(&member).unwrap_err().to_string();
        assert!(text.contains("0000000000000006-0000000000000004.wal at byte"), "{text}");
    }
}

#[test]
fn a_damaged_length_does_not_hide_later_writes() {
    let mut member = member();
    let start = member.log.len();
    member.add_write(10, &put("w10"));
    member.add_write(11, &put("w11"));
    member.finish();
    let good = fs::read(&member.path).unwrap();
    for bit in 0..64 {
        let mut damaged = good.clone();
        damaged[start + bit / 8] ^= 1 << (bit % 8);
        fs::write(&member.path, damaged).unwrap();
        assert!(matches!(values(&member), Err(FileError::DamagedLog { .. })), "bit {bit}");
    }
}

fn flip(bytes: &[u8], at: usize) -> Vec<u8> {
    let mut bytes = bytes.to_vec();
    bytes[at] ^= 1;
    bytes
}

/// Some sectors of the last write may be missing, and its file may be shorter.
#[test]
fn an_interrupted_write_ends_the_log() {
    let mut member = member();
    let start = member.log.len();
    member.add_write(10, &put(&"x".repeat(3000)));
    for length in start..member.log.len() {
        fs::write(&member.path, &member.log[..length]).unwrap();
        assert_eq!(values(&member).unwrap(), "w6 w7 w8 w9");
    }
    for sector in (start / 512 + 1)..(member.log.len() / 512) {
        let mut torn = member.log.clone();
        torn[sector * 512..][..512].fill(0);
        fs::write(&member.path, torn).unwrap();
        assert_eq!(values(&member).unwrap(), "w6 w7 w8 w9");
    }
}

#[test]
fn damage_never_changes_a_write() {
    let member = member();
    let good = fs::read(&member.path).unwrap();
    proptest!(|(at: prop::sample::Index, value: u8, length: prop::sample::Index)| {
        let mut bytes = good.clone();
        *at.get_mut(&mut bytes) = value;
        bytes.truncate(length.index(bytes.len() * 4));
        fs::write(&member.path, bytes).unwrap();
        if let Ok(values) = values(&member) {
            prop_assert!("w6 w7 w8 w9".starts_with(&values), "{values}");
        }
    });
}

#[test]
fn arbitrary_bytes_never_panic() {
    let member = RefCell::new(member());
    proptest!(|(bytes: Vec<u8>)| {
        let mut member = member.borrow_mut();
        fs::write(&member.path, &bytes).unwrap();
        let _ = values(&member);
        member.add_entry(0, 10, bytes);
        member.finish();
        let _ = values(&member);
    });
}
