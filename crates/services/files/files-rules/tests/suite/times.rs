//! A name with new contents has a new time, except in a file system.

use crate::common::{BUCKET, Group, inline, name};
use synod_files_rules::{Attributes, BucketChange, Conditions, Path, Refusal, RestoreScope};

#[test]
fn a_rename_gives_a_new_time_that_a_file_system_neither_shows_nor_sets() {
    for has_versions in [false, true] {
        let mut group = Group::new();
        if has_versions {
            group.change(&BucketChange::Versioning(true));
        }
        let written_ms = group.put("a/file", &inline("new")).modified_ms;
        let seen_ms = group.put("live", &inline("old")).last_modified_ms();
        group.rename_directory("a", "b");
        let moved_ms = group.object("b/file").unwrap().last_modified_ms();
        let renamed = group.rename("b/file", "live");
        assert!(seen_ms < moved_ms && moved_ms < renamed.last_modified_ms());
        assert_eq!(Attributes::of(&renamed).modified_ms, Some(written_ms));

        let seen = Some(seen_ms / 1000);
        let if_modified = Conditions { if_modified_since: seen, ..Conditions::default() };
        let if_unmodified = Conditions { if_unmodified_since: seen, ..Conditions::default() };
        assert_eq!(if_modified.check_read(&renamed), Ok(()));
        assert_eq!(if_unmodified.check_read(&renamed), Err(Refusal::PreconditionFailed));

        let long_ago = Attributes { modified_ms: Some(1), ..Attributes::default() };
        let path = Path::new(BUCKET, "live").unwrap();
        group.run(|state, now| state.set_attributes(&path, &long_ago, now)).unwrap();
        assert_eq!(group.object("live").unwrap().last_modified_ms(), renamed.last_modified_ms());
    }
}

#[test]
fn a_version_keeps_its_time_when_newer_ones_come_and_go() {
    let mut group = Group::new();
    group.change(&BucketChange::Versioning(true));
    group.put("staged", &inline("x"));
    let time_ms = group.rename("staged", "key").last_modified_ms();
    let newer = group.put("key", &inline("y"));
    assert_eq!(group.versions()[1].1.last_modified_ms(), time_ms);
    group.erase("key", newer.version.id());
    assert_eq!(group.object("key").unwrap().last_modified_ms(), time_ms);
}

#[test]
fn a_restore_of_some_files_renews_the_time_of_objects_but_not_of_old_versions() {
    let mut group = Group::new();
    group.change(&BucketChange::Versioning(true));
    let written = ["1", "2", "3"].map(|_| group.put("key", &inline("x")).last_modified_ms());
    let saved = group.versions();
    for (key, object) in &saved {
        group.erase(key, object.version.id());
    }
    for (key, object) in &saved {
        let stored = (group.blob(), &[inline("x")][..], None);
        group
            .run(|state, now| {
                state.restore_version((&name(key), object), stored, RestoreScope::Part, now)
            })
            .unwrap();
    }
    let times: Vec<_> =
        group.versions().iter().map(|(_, object)| object.last_modified_ms()).collect();
    assert!(times[0] > written[2]);
    assert_eq!(times[1..], [written[1], written[0]]);
}
