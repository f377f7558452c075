//! Policies with tags, the delimiter and every resource, and stored policies.

use crate::common::{BUCKET, Group, inline, name};
use serde_json::{Value, json};
use std::sync::Arc;
use synod_auth::Need;
use synod_files_rules::{
    Action, BucketChange, ObjectChange, Path, Policy, Principal, Properties, Right, Tags,
};

fn statement(effect: &str, action: &str, condition: Value) -> Value {
    json!({"Effect": effect, "Principal": {"AWS": ["ann", "root"]}, "Action": action,
           "Resource": "*", "Condition": condition})
}

fn parse(statements: &[Value]) -> Result<Policy, String> {
    Policy::parse(json!({ "Statement": statements }).to_string().into(), BUCKET)
}

fn set(group: &mut Group, statements: &[Value]) {
    group.change(&BucketChange::Policy(Some(parse(statements).unwrap())));
}

/// `ann` has no role, and `root` has all.
fn may<'a>(group: &Group, user: &str, rights: impl IntoIterator<Item = &'a Right>) -> bool {
    let meets = |need: &Need| user == "root" || *need == Need::Login;
    let needs = group.state().needs(rights, Principal { user: Some(user), meets: &meets });
    needs.unwrap().is_some_and(|needs| needs.iter().all(meets))
}

/// From a text such as `a=1 b=2`.
fn tags(text: &str) -> Tags {
    let pairs = text.split_whitespace().map(|pair| pair.split_once('=').unwrap());
    pairs.map(|(key, value)| (key.into(), value.into())).collect()
}

fn tagged(text: &str) -> Properties {
    Properties { tags: tags(text), ..Properties::default() }
}

#[test]
fn the_operators_on_requested_tags_work_as_in_aws() {
    let (team, keys) = ("s3:RequestObjectTag/team", "s3:RequestObjectTagKeys");
    let requests = ["", "team=web", "team=ann", "other=1 team=web", "other=1"];
    for (condition, expected) in [
        (json!({"StringEquals": {team: "web"}}), "01010"),
        (json!({"StringEquals": {team: "${aws:username}"}}), "00100"),
        (json!({"StringNotEquals": {team: "web"}}), "10101"),
        (json!({"StringLikeIfExists": {team: "w*"}}), "11011"),
        (json!({"Null": {team: "true"}}), "10001"),
        (json!({"ForAllValues:StringEquals": {keys: ["team", "owner"]}}), "11100"),
        (json!({"ForAnyValue:StringEquals": {keys: ["team", "owner"]}}), "01110"),
        (json!({"ForAnyValue:StringNotEquals": {keys: "team"}}), "00011"),
        (json!({"ForAllValues:StringNotLike": {keys: "t*"}}), "10001"),
    ] {
        let mut group = Group::new();
        for (effect, user) in [("Allow", "ann"), ("Deny", "root")] {
            let mut statement = statement(effect, "s3:PutObject*", condition.clone());
            statement["Principal"]["AWS"] = user.into();
            set(&mut group, &[statement]);
            let applies = |text: &str| {
                let rights = tagged(&text.replace("ann", user)).rights(&name("key"));
                if may(&group, user, &rights) == (effect == "Allow") { '1' } else { '0' }
            };
            assert_eq!(String::from_iter(requests.map(applies)), expected, "{effect} {condition}");
        }
    }
}

#[test]
fn a_condition_sees_the_tags_of_the_version_that_is_read() {
    let mut group = Group::new();
    group.change(&BucketChange::Versioning(true));
    let open = json!({"StringEquals": {"s3:ExistingObjectTag/class": "open"}});
    set(&mut group, &[statement("Allow", "s3:GetObject*", open)]);
    let get = Action::GET_OBJECT.on(&name("key"));
    let secret = group.put_with("key", tagged("class=secret")).unwrap();
    let object = group.put_with("key", tagged("class=open")).unwrap();
    assert!(may(&group, "ann", [&get]));
    assert!(!may(&group, "ann", [&Right { version: Some(secret.version.id()), ..get.clone() }]));
    assert!(!may(&group, "ann", [&Action::GET_OBJECT.below(BUCKET, "")]));

    let download = get.clone().of_opened(&object);
    group
        .run(|state, now| state.change_object(&name("key"), None, &ObjectChange::NoTags, now))
        .unwrap();
    assert!(!may(&group, "ann", [&download]), "a download ends with its tag");
    group.put("key", &inline("text"));
    assert!(may(&group, "ann", [&download]), "it does not depend on the next object");
    assert!(!may(&group, "ann", [&get]));
}

#[test]
fn the_rename_of_a_directory_is_judged_by_the_tags_of_its_objects() {
    let denials = [
        ("s3:GetObject", "s3:ExistingObjectTag/class"),
        ("s3:PutObject", "s3:RequestObjectTag/class"),
    ];
    for (has_versions, (action, key)) in
        [false, true].into_iter().flat_map(|it| denials.map(|denial| (it, denial)))
    {
        let mut group = Group::new();
        if has_versions {
            group.change(&BucketChange::Versioning(true));
        }
        set(&mut group, &[statement("Deny", action, json!({"StringEquals": {key: "secret"}}))]);
        let [from, to] = ["from", "to"].map(|key| Path::new(BUCKET, key).unwrap());
        let rename = |group: &Group| group.entry(|state, now| state.rename_prefix(&from, &to, now));
        // More different tags than a rename checks one by one.
        for number in 0..if has_versions { 2 } else { 1001 } {
            group
                .put_with(&format!("from/{number}"), tagged(&format!("class=open id={number}")))
                .unwrap();
        }
        let harmless = rename(&group);
        assert!(may(&group, "root", &harmless.rights));
        group.put_with("from/secret", tagged("class=secret")).unwrap();
        assert!(!may(&group, "root", &rename(&group).rights), "{action}");
        assert!(!group.commit(&harmless), "it would move an object that it has not seen");
    }
}

#[test]
fn a_listing_can_be_limited_to_one_level() {
    let mut group = Group::new();
    let top = json!({"StringEquals": {"s3:prefix": ["", "home/"], "s3:delimiter": ["/"]}});
    set(&mut group, &[statement("Allow", "s3:ListBucket", top)]);
    let may_list = |(prefix, delimiter)| {
        may(&group, "ann", [&Action::LIST_BUCKET.below(BUCKET, prefix).with_delimiter(delimiter)])
    };
    let listings = [("", "/"), ("home/", "/"), ("home/", ""), ("home/", "-"), ("home/bob/", "/")];
    assert_eq!(listings.map(may_list), [true, true, false, false, false]);
}

#[test]
fn a_condition_that_would_guard_nothing_is_refused() {
    let tag = json!({"StringEquals": {"s3:ExistingObjectTag/a": "b"}});
    let mut mixed = statement("Deny", "", tag.clone());
    mixed["Action"] = json!(["s3:GetObject", "s3:DeleteObject"]);
    for (statement, named) in [
        (mixed, "s3:DeleteObject"),
        (statement("Deny", "s3:ListAllMyBuckets", json!({})), "cannot be denied"),
        (statement("Allow", "s3:PutObject", tag), "s3:PutObject"),
        (
            statement("Deny", "s3:GetObject", json!({"Null": {"s3:RequestObjectTagKeys": true}})),
            "s3:GetObject",
        ),
        (
            statement("Allow", "s3:*", json!({"ForAllValues:StringEquals": {"aws:username": "a"}})),
            "aws:username",
        ),
    ] {
        let error = parse(&[statement]).unwrap_err();
        assert!(error.contains(named), "{error}");
    }
    let text =
        statement("Deny", "s3:*", json!({"Bool": {"aws:SecureTransport": false}, "Twin": {}}));
    let text = format!(r#"{{"Statement": {text}}}"#).replace("Twin", "Bool");
    assert!(Policy::parse(text.into(), BUCKET).unwrap_err().contains("twice"));
}

#[test]
fn only_the_new_elements_wait_for_cluster_version_6() {
    let needs_it = |resource: &str, condition| {
        let mut statement = statement("Allow", "s3:*", condition);
        statement["Resource"] = resource.into();
        parse(&[statement]).unwrap().needs_version_6()
    };
    let own = "arn:aws:s3:::bucket";
    assert!(!needs_it(own, json!({"StringNotLike": {"s3:prefix": "a"}})));
    assert!(needs_it(own, json!({"StringLike": {"s3:delimiter": "/"}})));
    assert!(needs_it(own, json!({"Null": {"s3:prefix": false}})));
    assert!(needs_it("arn:aws:s3:::bucket/*", json!({"Null": {"s3:ExistingObjectTag/a": false}})));
    assert!(["*", "arn:aws:s3:::*", "arn:aws:s3:::*/*"].iter().all(|it| needs_it(it, json!({}))));
    let mut all_buckets = statement("Allow", "s3:ListAllMyBuckets", json!({}));
    all_buckets["Resource"] = own.into();
    assert!(parse(&[all_buckets]).unwrap().needs_version_6());
}

#[test]
fn a_stored_policy_is_not_validated_and_is_parsed_once() {
    let mut group = Group::new();
    let store = |group: &mut Group, statements: Value| {
        let text = json!({ "Statement": statements }).to_string();
        assert!(Policy::parse(text.clone().into(), "stored").is_err());
        let change = BucketChange::Policy(Some(Policy::read(text.into(), "stored")));
        group.run(|state, now| state.change_bucket("stored", &change, now)).unwrap();
    };
    group.run(|state, now| state.create_bucket("stored", now)).unwrap();
    let [get, put, replace] = [Action::GET_OBJECT, Action::PUT_OBJECT, Action::PUT_BUCKET_POLICY]
        .map(|action| action.in_bucket("stored"));

    // Release 0.5 has accepted the `null`.
    let lenient = statement("Allow", "s3:GetObject", json!({"StringEquals": null}));
    store(&mut group, json!([lenient, statement("Deny", "s3:Future", json!({}))]));
    assert_eq!([&get, &put].map(|right| may(&group, "ann", [right])), [true, false]);
    let [first, second] = [(); 2].map(|()| group.state().policy("stored").unwrap().unwrap());
    assert!(Arc::ptr_eq(&first, &second));

    store(&mut group, json!({"Future": 1}));
    assert_eq!([&get, &replace].map(|right| may(&group, "root", [right])), [false, true]);
}
