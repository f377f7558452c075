//! The settings of buckets that are stored only to be reported back.

use crate::common::Group;
use bytes::Bytes;
use synod_files_rules::{BucketChange, Lifecycle, NewBucket, Rule, Saved};
use synod_mvcc::{KeyRange, Range};

fn hex(bytes: &[u8]) -> String {
    bytes.iter().map(|byte| format!("{byte:02x}")).collect()
}

/// A bucket with all of them, after `adapt` has seen each change.
fn configured(location: Option<Bytes>, adapt: fn(BucketChange) -> BucketChange) -> (Group, Saved) {
    let mut group = Group::empty();
    let new = NewBucket { location, ..NewBucket::default() };
    group.run(|state, now| state.create_bucket_with("bucket", new, now)).unwrap();
    let rule = Rule { has_needless_and: true, days: Some(3), ..Rule::default() };
    group.change(&adapt(BucketChange::Lifecycle(Some(Lifecycle(vec![rule])))));
    group.change(&adapt(BucketChange::EncryptionWithBucketKey));
    group.change(&adapt(BucketChange::VersioningWithMfaDelete(true)));
    let saved = group.state().saved_after(&[]).unwrap().remove(0);
    (group, saved)
}

#[test]
fn they_keep_their_format_and_are_in_backups() {
    let (group, saved) = configured(Some("eu-west-1".into()), |change| change);
    assert!(saved.has_settings_of_version_6());
    assert_eq!(Saved::decode(&saved.key(), saved.value()).as_ref(), Ok(&saved));
    let records = group.state().0.range(&Range::of(KeyRange::all())).unwrap().keys;
    let mut text: String =
        records.iter().map(|it| format!("{} ={}\n", hex(&it.key), hex(&it.value))).collect();
    text += &format!("backup {} ={}\n", hex(&saved.key()), hex(&saved.value()));
    expect_test::expect_file!["../golden/settings-6.txt"].assert_eq(&text);
}

#[test]
fn an_older_cluster_gets_the_settings_without_them() {
    let (group, saved) = configured(None, BucketChange::without_reported_settings);
    assert!(!saved.has_settings_of_version_6());
    assert!(group.state().bucket("bucket").unwrap().settings.encrypts);
}
