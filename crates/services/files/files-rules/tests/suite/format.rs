//! The golden sample of `docs/format/files.md`.

use crate::common::{BUCKET, Group, digests, inline, name};
use bytes::Bytes;
use proptest::prelude::*;
use synod_files_rules::{
    Algorithm, Attributes, BucketChange, ChecksumType, Content, DefaultRetention, Digests,
    IfExists, Key, Lifecycle, Mode, Now, Object, Path, Piece, Policy, Properties,
    PublicAccessBlock, PutOptions, Receipt, Rule, Saved, Unlink, Upload,
};
use synod_mvcc::{KeyRange, Range};

#[test]
fn the_records_keep_their_format() {
    let mut group = Group::new();
    let headers = vec![("content-type".to_owned(), Bytes::from_static(b"text/plain"))];
    let options = PutOptions {
        headers: headers.clone(),
        checksum: Some(Algorithm::Crc64Nvme),
        ..PutOptions::default()
    };
    let (blob, content) =
        (group.blob(), Content::Piece(Piece { digests: digests(b"large"), ..group.piece(0) }));
    group.run(|state, now| state.put(&name("large"), &options, (blob, &content), now)).unwrap();
    group.put("small", &inline("small"));
    let upload = Upload {
        created_ms: 5,
        checksum: Some((Algorithm::Sha1, ChecksumType::Composite)),
        headers,
        ..Upload::default()
    };
    let blob = group.blob();
    group.run(|state, _| state.create_upload(&name("open"), blob, &upload)).unwrap();
    group.put("deleted", &content);
    group.delete("deleted");
    let cors = BucketChange::Cors(Some(Bytes::from_static(b"<xml/>")));
    group.run(|state, now| state.change_bucket(BUCKET, &cors, Now { write_id: 1, ..now })).unwrap();
    let (path, receipt) =
        (Path::new(BUCKET, "directory/name").unwrap(), Receipt::new(&["request"], 9));
    let attributes =
        Attributes { owner: Some("ann".into()), permission: Some(0o750), ..Attributes::default() };
    group.run(|state, now| state.make_directory(&path, &attributes, now)).unwrap();
    let (unlink, to) =
        (Unlink { path, keeps_parent: true, receipt }, Path::new(BUCKET, "moved").unwrap());
    group.run(|state, now| state.rename_path(&unlink, &to, IfExists::Refuse, now)).unwrap();
    expect_test::expect_file!["../golden/records-3.txt"].assert_eq(&records(&group));
    assert_eq!(group.state().upload(&name("open"), blob), Ok(upload));
}

#[test]
fn the_records_of_cluster_version_4_keep_their_format() {
    let (mut group, key) = (Group::new(), Key([1; 32]));
    let policy = r#"{"Statement":{"Effect":"Allow","Principal":"*","Action":"*","Resource":"arn:aws:s3:::bucket"}}"#;
    let changes = [
        BucketChange::Block(Some(PublicAccessBlock { ignores_acls: true, ..Default::default() })),
        BucketChange::Policy(Some(Policy::parse(policy.into(), BUCKET).unwrap())),
        BucketChange::Tags(Some(Bytes::from_static(b"<xml/>"))),
        BucketChange::Lifecycle(Some(Lifecycle(vec![Rule { days: Some(3), ..Rule::default() }]))),
        BucketChange::Versioning(true),
        BucketChange::Lock(Some(DefaultRetention {
            mode: Mode::Governance,
            count: 2,
            is_in_years: false,
        })),
        BucketChange::Encryption(true),
        BucketChange::Quota(Some(300)),
    ];
    changes.iter().for_each(|change| group.change(change));
    group.run(|state, _| state.use_master_key(key.id(), |_| false)).unwrap();
    let (envelope, tags) = (key.envelope(false, [2; 16]), vec![("a".into(), "b".into())]);
    let (is_public, legal_hold) = (true, Some(true));
    let properties =
        Properties { is_public, tags, retention: None, legal_hold, envelope: Some(envelope) };
    let upload = Upload { properties: properties.clone(), ..Upload::default() };
    let (options, blob) = (PutOptions { properties, ..PutOptions::default() }, group.blob());
    let digests = Digests { sealed_crc64: Some(7), ..digests(b"large") };
    let content = Content::Piece(Piece { digests, ..group.piece(0) });
    let object =
        group.run(|state, now| state.put(&name("key"), &options, (blob, &content), now)).unwrap();
    assert_eq!(group.object("key"), Some(object));
    group.delete("key");
    let blob = group.blob();
    group.run(|state, _| state.create_upload(&name("open"), blob, &upload)).unwrap();
    let tally = group.state().count_tally().unwrap();
    assert!(group.commit(&group.state().save_tally(&tally).unwrap()));
    let mut sealed = Vec::new();
    key.cipher(&envelope)
        .unwrap()
        .seal((1, 0), [3; 8], b"large", |it| sealed.extend_from_slice(it));
    let mut text = format!("{}block ={}\n", records(&group), hex(&sealed));
    for saved in group.state().saved_after(&[]).unwrap() {
        assert_eq!(Saved::decode(&saved.key(), saved.value()).as_ref(), Ok(&saved));
        text += &format!("backup {} ={}\n", hex(&saved.key()), hex(&saved.value()));
    }
    expect_test::expect_file!["../golden/records-4.txt"].assert_eq(&text);
}

#[test]
fn the_records_of_cluster_version_5_keep_their_format() {
    let mut group = Group::new();
    group.indexes_sharing = false;
    group.put("a/file", &inline("text"));
    group.rename_directory("a", "b");
    let stamped = records(&group);
    group.change(&BucketChange::Versioning(true));
    group.rename("b/file", "file");
    group.erase("b/file", synod_files_rules::VersionId::Null);
    expect_test::expect_file!["../golden/records-5.txt"]
        .assert_eq(&format!("{stamped}\n{}", records(&group)));
}

#[test]
fn the_index_of_sharers_keeps_its_format() {
    let mut group = Group::new();
    group.change(&BucketChange::Versioning(true));
    group.put("a", &inline("text"));
    group.rename("a", "b");
    assert!(group.commit(&group.state().index_old_sharers(group.now()).unwrap().unwrap()));
    let tally = group.state().count_tally().unwrap();
    assert!(group.commit(&group.state().save_tally(&tally).unwrap()));
    assert_eq!(group.state().saved_tally().unwrap().unwrap().buckets, tally.buckets);
    expect_test::expect_file!["../golden/records-6-sharers.txt"].assert_eq(&records(&group));
}

fn hex(bytes: &[u8]) -> String {
    bytes.iter().map(|it| format!("{it:02x}")).collect()
}

fn records(group: &Group) -> String {
    let records = group.state().0.range(&Range::of(KeyRange::all())).unwrap().keys;
    records.iter().map(|it| format!("{} ={}\n", hex(&it.key), hex(&it.value))).collect()
}

proptest! {
    #[test]
    fn a_damaged_object_never_panics(at: prop::sample::Index, byte: u8) {
        let mut group = Group::new();
        let mut bytes = group.put("key", &Content::Piece(group.piece(3))).encode().to_vec();
        *at.get_mut(&mut bytes) = byte;
        if let Ok(object) = Object::decode(bytes.into()) {
            prop_assert!(object.pieces().all(|(_, bytes)| bytes.start <= bytes.end));
            prop_assert_eq!(Object::decode(object.encode()), Ok(object));
        }
    }
}

#[test]
fn the_credit_of_an_upload_keeps_its_format() {
    let mut group = Group::new();
    let (blob, upload) = (group.blob(), Upload { credit_bytes: 90, ..Upload::default() });
    let entry = group.entry(|state, _| state.create_upload(&name("open"), blob, &upload));
    let [synod_mvcc::TxnOperation::Put(put)] = &entry.txn.success[..] else { panic!("one put") };
    assert_eq!(put.value[..], [1, 0, 0, 0, 0, 0, 0, 0, 0, 90]);
    assert!(group.commit(&entry));
    assert_eq!(group.state().upload(&name("open"), blob), Ok(upload));
}
