//! What sweeps expire, and when.

use crate::common::{BUCKET, Group, inline, name};
use synod_files_rules::{
    Attributes, BucketChange, Entry, Lifecycle, Now, Path, Properties, Rule, Sweep, Upload,
};

fn rule(prefix: &str) -> Rule {
    Rule { is_enabled: true, prefix: Some(prefix.into()), ..Rule::default() }
}

fn entries(group: &Group, now: Now) -> (Vec<Entry>, Sweep) {
    let (mut sweep, mut all) = (group.state().sweeps().unwrap().remove(0), Vec::new());
    while let Some(entries) = sweep.step(&group.state(), now).unwrap() {
        all.extend(entries);
    }
    (all, sweep)
}

/// Sweeps once after so many days, and returns the keys and sizes of what is left.
fn left_after(group: &mut Group, days: u64) -> String {
    group.pass_days(days);
    entries(group, group.now()).0.iter().for_each(|entry| assert!(group.commit(entry)));
    group.collect();
    Vec::from_iter(group.versions().iter().map(|(key, it)| format!("{key}:{}", it.size))).join(" ")
}

#[test]
fn the_announced_expiry_is_the_moment_from_which_a_sweep_acts() {
    let after = |id: &str, days| Rule { id: id.into(), days: Some(days), ..rule("a/") };
    let rules = Lifecycle(vec![
        after("late", 9),
        after("first", 3),
        Rule { is_enabled: false, ..after("disabled", 1) },
        Rule { size_above: Some(99), ..after("large", 1) },
    ]);
    let mut group = Group::new();
    group.change(&BucketChange::Lifecycle(Some(rules.clone())));
    group.put("a/1", &inline("text"));
    let object = group.state().object(&name("a/1")).unwrap().unwrap();
    assert_eq!(rules.expiry_of_object("b/1", &object), None);
    let expiry = rules.expiry_of_object("a/1", &object).unwrap();
    let now = group.now();
    let expired_at = |time_ms| entries(&group, Now { confirmed_ms: Some(time_ms), ..now }).0.len();
    assert_eq!(expiry.rule_id, "first");
    assert_eq!([expiry.time_ms - 1, expiry.time_ms].map(expired_at), [0, 1]);
}

#[test]
fn a_rule_expires_what_it_selects_from_the_next_midnight_on() {
    let (mut group, tags) = (Group::new(), vec![("kind".to_owned(), "draft".to_owned())]);
    group.change(&BucketChange::Lifecycle(Some(Lifecycle(vec![
        Rule { days: Some(1), size_above: Some(1), ..rule("b/") },
        Rule { days: Some(2), tags: tags.clone(), ..rule("d/") },
        Rule { days: Some(1), is_enabled: false, ..rule("") },
        Rule { upload_days: Some(2), ..rule("b/") },
    ]))));
    for (key, text) in [("a", "xx"), ("b/1", "x"), ("b/2", "xx"), ("c", "xx"), ("d/1", "x")] {
        group.put(key, &inline(text));
    }
    group.put_with("d/2", Properties { tags, ..Properties::default() }).unwrap();
    let uploads = ["a", "b/1"].map(|key| (name(key), group.blob()));
    for (name, blob) in &uploads {
        group
            .run(|state, _| {
                state.create_upload(name, *blob, &Upload { created_ms: 1, ..Upload::default() })
            })
            .unwrap();
    }
    let open = |group: &Group| {
        uploads.clone().map(|(name, blob)| group.state().upload(&name, blob).is_ok())
    };
    assert_eq!(left_after(&mut group, 1), "a:2 b/1:1 b/2:2 c:2 d/1:1 d/2:1");
    assert_eq!(
        (left_after(&mut group, 1).as_str(), open(&group)),
        ("a:2 b/1:1 c:2 d/1:1 d/2:1", [true, true])
    );
    assert_eq!(
        (left_after(&mut group, 1).as_str(), open(&group)),
        ("a:2 b/1:1 c:2 d/1:1", [true, false])
    );
}

#[test]
fn old_versions_and_markers_expire_unless_they_are_among_the_newest_or_locked() {
    let mut group = Group::new();
    let rules = vec![
        Rule { old_version_days: Some(1), old_versions_kept: Some(1), ..rule("kept") },
        Rule { days: Some(1), old_version_days: Some(1), ..rule("t") },
    ];
    for change in [
        BucketChange::Versioning(true),
        BucketChange::Lock(None),
        BucketChange::Lifecycle(Some(Lifecycle(rules))),
    ] {
        group.change(&change);
    }
    for text in ["1", "22", "333"] {
        group.put("kept", &inline(text));
    }
    group.put("temporary", &inline("x"));
    group
        .put_with("trial", Properties { legal_hold: Some(true), ..Properties::default() })
        .unwrap();
    assert_eq!(left_after(&mut group, 2), "kept:3 kept:2 temporary:0 temporary:1 trial:0 trial:1");
    assert_eq!(left_after(&mut group, 2), "kept:3 kept:2 temporary:0 trial:0 trial:1");
    assert_eq!(left_after(&mut group, 0), "kept:3 kept:2 trial:0 trial:1");
    assert_eq!(entries(&group, group.now()).1.locked, Some(name("trial")));
}

#[test]
fn nothing_expires_by_a_doubtful_time_a_changed_rule_or_a_replaced_object() {
    let mut group = Group::new();
    group.change(&BucketChange::Lifecycle(Some(Lifecycle(vec![Rule {
        days: Some(1),
        ..rule("")
    }]))));
    for key in ["a", "b"] {
        group.put(key, &inline("x"));
    }
    group.pass_days(2);
    assert!(entries(&group, Now { confirmed_ms: None, ..group.now() }).0.is_empty());
    let (late, _) = entries(&group, group.now());
    group.put("a", &inline("new"));
    assert!(!group.commit(&late[0]));
    group.change(&BucketChange::Lifecycle(None));
    assert!(
        !group.commit(&late[1])
            && group.state().document(BUCKET, synod_files_rules::Document::Lifecycle) == Ok(None)
    );
}

#[test]
fn an_age_counts_from_the_last_rename_whatever_time_a_client_sets() {
    let mut group = Group::new();
    group.change(&BucketChange::Lifecycle(Some(Lifecycle(vec![Rule {
        days: Some(3),
        ..rule("trash/")
    }]))));
    let modified_ms = group.put("a/1", &inline("x")).modified_ms;
    group.put("2", &inline("x"));
    group.rename_directory("a", "b");
    group.pass_days(9);
    group.rename_directory("b", "trash");
    group.rename("2", "trash/2");
    group.put("trash/3", &inline("x"));
    let long_ago = Attributes { modified_ms: Some(1), ..Attributes::default() };
    group
        .run(|state, now| state.set_attributes(&Path::new(BUCKET, "trash/3")?, &long_ago, now))
        .unwrap();
    assert_eq!(group.object("trash/1").unwrap().modified_ms, modified_ms);
    assert_eq!(left_after(&mut group, 3), "trash/1:1 trash/2:1 trash/3:1");
    assert_eq!(left_after(&mut group, 1), "");
}

#[test]
fn neither_a_delete_marker_nor_a_deleted_version_counts_among_those_that_are_kept() {
    let mut group = Group::new();
    let rules = vec![Rule { old_version_days: Some(1), old_versions_kept: Some(1), ..rule("") }];
    group.change(&BucketChange::Versioning(true));
    group.change(&BucketChange::Lifecycle(Some(Lifecycle(rules))));
    let [_, second] = ["1", "22"].map(|text| group.put("key", &inline(text)));
    for _ in 0..2 {
        group.delete("key");
    }
    group.pass_days(2);
    let (late, _) = entries(&group, group.now());
    group.erase("key", second.version.id());
    assert!(late.len() == 1 && !group.commit(&late[0]));
    assert_eq!(left_after(&mut group, 0), "key:0 key:0 key:1");
}

#[test]
fn an_undeleted_object_does_not_expire_again_at_once() {
    let mut group = Group::new();
    group.change(&BucketChange::Versioning(true));
    group.change(&BucketChange::Lifecycle(Some(Lifecycle(vec![Rule {
        days: Some(3),
        ..rule("")
    }]))));
    let at_ms = group.put("key", &inline("x")).modified_ms;
    assert_eq!(left_after(&mut group, 4), "key:0 key:1");
    group.run(|state, now| state.undelete(&name("key"), at_ms, true, now)).unwrap();
    assert_eq!(left_after(&mut group, 3), "key:1");
}
