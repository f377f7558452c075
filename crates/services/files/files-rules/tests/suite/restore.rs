//! The places that a restore of some files gives to saved versions.

use crate::common::{Group, inline, name};
use synod_files_rules::{BucketChange, Object, RestoreScope, Saved, VersionId};

fn ids(group: &Group) -> Vec<VersionId> {
    group.versions().iter().map(|(_, object)| object.version.id()).collect()
}

/// Returns the versions that the survey names as left out.
fn restore(group: &mut Group, saved: &[(String, Object)]) -> Vec<String> {
    let records: Vec<_> =
        saved.iter().map(|(key, object)| Saved::Object(name(key), object.clone())).collect();
    let survey = group.state().survey(&records, RestoreScope::Part, group.now()).unwrap();
    for (key, object) in saved {
        let contents = [inline(if object.version.is_marker { "" } else { "x" })];
        let stored = (group.blob(), &contents[..], None);
        let restored = group.run(|state, now| {
            state.restore_version((&name(key), object), stored, RestoreScope::Part, now)
        });
        restored.unwrap();
    }
    survey.left_out
}

#[test]
fn the_newest_versions_return_above_an_older_one_that_is_current_again() {
    // What remains on top is a version, a delete marker, or the object from before versioning.
    for erased in 1..=4 {
        let mut group = Group::new();
        group.put("key", &inline("x"));
        group.change(&BucketChange::Versioning(true));
        group.put("key", &inline("x"));
        group.delete("key");
        group.put("key", &inline("x"));
        group.put("key", &inline("x"));
        let saved = group.versions();
        let saved_ids = ids(&group);
        saved_ids[..erased].iter().for_each(|id| group.erase("key", *id));
        assert_eq!(restore(&mut group, &saved), [""; 0]);
        assert_eq!(ids(&group), saved_ids, "{erased} erased");
        assert_eq!(group.object("key").unwrap().version.id(), saved_ids[0]);
        group.collect();
    }
}

#[test]
fn what_a_client_has_written_or_undeleted_since_stays_current() {
    let mut group = Group::new();
    group.change(&BucketChange::Versioning(true));
    group.put("key", &inline("x"));
    group.delete("key");
    let saved = group.versions();
    group.erase("key", ids(&group)[0]);
    restore(&mut group, &saved);
    assert!(group.object("key").is_some());

    let erased = group.put("key", &inline("x")).version.id();
    let saved = group.versions();
    group.erase("key", erased);
    let newer = group.put("key", &inline("y")).version.id();
    restore(&mut group, &saved);
    assert_eq!(ids(&group)[..2], [newer, erased]);
}

#[test]
fn a_version_null_whose_place_is_taken_is_named() {
    let mut group = Group::new();
    group.change(&BucketChange::Versioning(true));
    group.change(&BucketChange::Versioning(false));
    group.put("key", &inline("x"));
    let saved = group.versions();
    let newer = group.put("key", &inline("y"));
    assert_eq!(restore(&mut group, &saved).len(), 1);
    assert_eq!(group.object("key"), Some(newer));
}
