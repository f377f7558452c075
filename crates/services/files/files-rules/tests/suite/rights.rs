//! Policies, ACLs and roles together.

use crate::common::{BUCKET, Group, inline, name};
use serde_json::{Value, json};
use synod_auth::{Channel, Need};
use synod_files_rules::{
    Action, BucketChange, Path, Policy, Principal, Properties, PublicAccessBlock, Refusal, Right,
    Source,
};

fn statement(effect: &str, user: &str, action: &str, resource: &str) -> Value {
    let resource = format!("arn:aws:s3:::{BUCKET}{resource}");
    json!({"Effect": effect, "Principal": {"AWS": user}, "Action": action, "Resource": resource})
}

fn policy(statements: &[Value]) -> Result<BucketChange, String> {
    let text = json!({"Statement": statements}).to_string();
    Policy::parse(text.into(), BUCKET).map(|it| BucketChange::Policy(Some(it)))
}

/// Who has a right: `-` without a login, `ann` without a role, `root` with all.
fn allowed(group: &Group, right: &Right) -> String {
    let has_it = |user: &&str| {
        let meets = |need: &Need| *user == "root" || (*user == "ann" && *need == Need::Login);
        let caller = Principal { user: Some(*user).filter(|it| *it != "-"), meets: &meets };
        group.state().needs([right], caller).unwrap().is_some_and(|needs| needs.iter().all(meets))
    };
    Vec::from_iter(["-", "ann", "root"].into_iter().filter(has_it)).join(" ")
}

#[test]
fn a_denial_beats_every_allowance_and_the_block_ends_public_ones() {
    let mut group = Group::new();
    let mut listing = statement("Allow", "ann", "s3:ListBucket", "");
    listing["Condition"] = json!({"StringLike": {"s3:prefix": "ann/*"}});
    let change = policy(&[
        statement("Allow", "*", "s3:GetObject", "/public/*"),
        statement("Allow", "arn:aws:iam::1:user/ann", "s3:*Object", "/ann/*"),
        statement("Deny", "*", "s3:*", "/*/kept"),
        statement("Deny", "*", "s3:Put*", ""),
        statement("Deny", "*", "s3:GetObject", "/*secret"),
        listing,
    ])
    .unwrap();
    let public = Properties { is_public: true, ..Properties::default() };
    let blocked = Some(Refusal::PublicAccessBlocked.into());
    assert_eq!(group.run(|state, now| state.change_bucket(BUCKET, &change, now)).err(), blocked);
    assert_eq!(group.put_with("by-acl", public.clone()).err(), blocked);
    group.change(&BucketChange::Block(None));
    group.change(&change);
    group.put_with("by-acl", public).unwrap();
    let get = |key| Action::GET_OBJECT.on(&name(key));
    let expected = [
        (get("public/a"), "- ann root"),
        (get("by-acl"), "- ann root"),
        (get("publicity"), "root"),
        (get("public/kept"), ""),
        (Right { version: Some(synod_files_rules::VersionId::Null), ..get("public/a") }, "root"),
        (Right { version: Some(synod_files_rules::VersionId::Null), ..get("a/secret") }, ""),
        (Action::PUT_OBJECT.on(&name("by-acl")), "root"),
        (Action::DELETE_OBJECT.on(&name("ann/a")), "ann root"),
        (Action::DELETE_VERSION.on(&name("ann/a")), "root"),
        (Action::DELETE_OBJECT.below(BUCKET, "ann/"), ""),
        (Action::LIST_BUCKET.below(BUCKET, "ann/a"), "ann root"),
        (Action::LIST_BUCKET.in_bucket(BUCKET), "root"),
        (Action::PUT_VERSIONING.in_bucket(BUCKET), ""),
        (Action::PUT_BUCKET_POLICY.in_bucket(BUCKET), "root"),
    ];
    for (right, users) in expected {
        assert_eq!(allowed(&group, &right), users, "{right:?}");
    }
    group.change(&BucketChange::Block(Some(PublicAccessBlock::ALL)));
    assert_eq!(
        ["public/a", "by-acl", "ann/a"].map(|key| allowed(&group, &get(key))),
        ["root", "root", "ann root"]
    );
}

fn under(condition: Value, mut statement: Value) -> Value {
    statement["Condition"] = condition;
    statement
}

fn group_with(statements: &[Value]) -> Group {
    let mut group = Group::new();
    group.change(&BucketChange::Block(None));
    group.change(&policy(statements).unwrap());
    group
}

/// An empty address is not known.
fn client(address: &str, has_tls: Option<bool>) -> Source {
    Source::Client(Channel { address: address.parse().ok(), has_tls })
}

/// What a caller without a role needs; `None` if it is denied.
fn needs(group: &Group, source: Source, user: Option<&str>, right: &Right) -> Option<Vec<Need>> {
    group.state().needs_from(source, [right], Principal { user, meets: &|_| false }).unwrap()
}

#[test]
fn what_is_not_known_of_a_channel_allows_nothing_and_escapes_no_denial() {
    let office = json!({"aws:SourceIp": ["10.1.0.0/16", "2001:db8::/32"]});
    let conditions = [
        (json!({"IpAddress": office}), [true, false]),
        (json!({"NotIpAddress": office}), [false, true]),
        (json!({"Bool": {"aws:SecureTransport": "true"}}), [true, false]),
        (json!({"Bool": {"aws:SecureTransport": [false]}}), [false, true]),
        (json!({"IpAddress": office, "Bool": {"aws:SecureTransport": false}}), [false, false]),
    ];
    let sources =
        [client("10.1.2.3", Some(true)), client("10.2.0.1", Some(false)), client("", None)];
    let get = Action::GET_OBJECT.on(&name("a"));
    for (condition, [inside, outside]) in conditions {
        let [allowing, denying] = ["Allow", "Deny"].map(|effect| {
            group_with(&[under(condition.clone(), statement(effect, "*", "s3:*", "/*"))])
        });
        for right in [&get, &Action::SEE.in_bucket(BUCKET)] {
            let is_public = |source| needs(&allowing, source, None, right) == Some(Vec::new());
            assert_eq!(sources.map(is_public), [inside, outside, false], "{condition}");
        }
        let is_denied = |source| needs(&denying, source, None, &get).is_none();
        assert_eq!(sources.map(is_denied), [inside, outside, true], "{condition}");
        assert!(!is_denied(Source::Node));
        for group in [&allowing, &denying] {
            assert_eq!(allowed(group, &get), "root", "work without a channel");
        }
    }
}

#[test]
fn the_variable_gives_each_user_who_logs_in_one_directory() {
    let own = json!({"StringLike": {"s3:prefix": "home/${aws:username}/*"}});
    let group = group_with(&[
        statement("Allow", "*", "s3:*Object", "/home/${aws:username}/*"),
        under(own, statement("Allow", "*", "s3:ListBucket", "")),
    ]);
    for (user, directory, is_allowed) in [
        (Some("ann"), "home/ann/", true),
        (Some("ann"), "home/anna/", false),
        (Some("*"), "home/ann/", false),
        (Some("a??"), "home/ann/", false),
        (Some("ann/b"), "home/ann/b/", false),
        (None, "home//", false),
        (None, "home/${aws:username}/", false),
    ] {
        let file = name(&format!("{directory}file"));
        let below = [Action::LIST_BUCKET, Action::DELETE_OBJECT, Action::SEE];
        let below = below.map(|action| action.below(BUCKET, directory));
        for right in below.iter().chain([&Action::GET_OBJECT.on(&file)]) {
            let needs = needs(&group, client("", None), user, right).unwrap();
            assert!(!needs.is_empty(), "{right:?} is public");
            assert_eq!(needs == [Need::Login], is_allowed, "{user:?}: {right:?}");
        }
    }
}

#[test]
fn a_denial_with_the_variable_applies_to_a_caller_without_a_name() {
    let others = json!({"StringNotLike": {"s3:prefix": ["public/*", "${aws:username}/*"]}});
    let group = group_with(&[
        under(others, statement("Deny", "*", "s3:ListBucket", "")),
        statement("Deny", "*", "s3:GetObject", "/reviews/${aws:username}"),
    ]);
    let is_denied = |user, right: Right| needs(&group, client("", None), user, &right).is_none();
    let listings = |user| {
        ["public/", "ann/", ""].map(|it| is_denied(user, Action::LIST_BUCKET.below(BUCKET, it)))
    };
    assert_eq!([Some("ann"), None].map(listings), [[false, false, true], [false, true, true]]);
    let get = |user| is_denied(user, Action::GET_OBJECT.on(&name("reviews/ann")));
    assert_eq!([Some("ann"), Some("bob"), None].map(get), [true, false, true]);
}

#[test]
fn a_directory_shows_only_to_those_with_a_right_in_or_below_it() {
    let on_all = |action| {
        let mut statement = statement("Allow", "ann", action, "");
        statement["Resource"] = "*".into();
        statement
    };
    let own = json!({"StringLike": {"s3:prefix": "home/${aws:username}/*"}});
    let others = json!({"StringNotLike": {"s3:prefix": "home/ann/*"}});
    let top = json!({"StringEquals": {"s3:prefix": ["", "home/"], "s3:delimiter": "/"}});
    let listing = |effect| statement(effect, "ann", "s3:ListBucket", "");
    let directories = ["", "home/", "home/ann/", "home/ann/a/", "home/anna/", "home/bob/a/"];
    for (statements, expected) in [
        (vec![on_all("s3:GetBucketLocation")], "100000"),
        (vec![on_all("s3:ListAllMyBuckets")], "100000"),
        (vec![under(top, on_all("s3:ListBucket"))], "110000"),
        (vec![under(own.clone(), on_all("s3:ListBucket"))], "111100"),
        (vec![under(own.clone(), on_all("s3:*"))], "111100"),
        (vec![under(own, listing("Allow"))], "111100"),
        (vec![listing("Allow"), under(others, listing("Deny"))], "111100"),
        (vec![statement("Allow", "ann", "s3:PutObject", "/home/a??/*")], "111100"),
        (vec![listing("Allow")], "111111"),
        (vec![on_all("s3:GetObject")], "111111"),
    ] {
        let group = group_with(&statements);
        let is_seen = |prefix| allowed(&group, &Action::SEE.below(BUCKET, prefix)).contains("ann");
        let seen = directories.map(|prefix| if is_seen(prefix) { '1' } else { '0' });
        assert_eq!(String::from_iter(seen), expected, "{statements:?}");
    }
}

#[test]
fn a_condition_that_is_null_is_refused() {
    let denial = under(json!({"IpAddress": null}), statement("Deny", "*", "s3:ListBucket", ""));
    assert!(Policy::parse(json!({"Statement": denial}).to_string().into(), BUCKET).is_err());
}

#[test]
fn only_a_denial_of_the_listing_prevents_the_rename_of_a_directory() {
    for has_versions in [false, true] {
        let mut group = Group::new();
        if has_versions {
            group.change(&BucketChange::Versioning(true));
        }
        group.put("from/hidden", &inline("text"));
        let [from, to] = ["from", "to"].map(|key| Path::new(BUCKET, key).unwrap());
        let entry = group.entry(|state, now| state.rename_prefix(&from, &to, now));
        let ann_may =
            |group: &Group| entry.rights.iter().all(|right| allowed(group, right).contains("ann"));
        let on_objects = statement("Allow", "ann", "s3:*", "/*");
        group.change(&policy(std::slice::from_ref(&on_objects)).unwrap());
        assert!(ann_may(&group));
        group
            .change(&policy(&[on_objects, statement("Deny", "ann", "s3:ListBucket", "")]).unwrap());
        assert!(!ann_may(&group));
    }
}

#[test]
fn removing_a_delete_marker_needs_the_right_to_delete_versions() {
    let mut group = Group::new();
    group.change(&BucketChange::Versioning(true));
    group.put("key", &inline("text"));
    let at_ms = group.now().time_ms;
    group.delete("key");
    let entry = group.entry(|state, now| state.undelete(&name("key"), at_ms, true, now));
    assert!(entry.rights.contains(&Action::DELETE_VERSION.on(&name("key"))));
}

#[test]
fn what_a_policy_cannot_have_is_named() {
    let changes = [
        ("NotAction", json!("s3:GetObject"), "NotAction"),
        ("Condition", json!({"DateLessThan": {"aws:CurrentTime": "2030"}}), "DateLessThan"),
        ("Condition", json!({"IpAddress": {"aws:SourceIp": "10.0.0.0/33"}}), "10.0.0.0/33"),
        ("Condition", json!({"IpAddress": {"aws:VpcSourceIp": "::1"}}), "aws:VpcSourceIp"),
        ("Condition", json!({"Bool": {"aws:SecureTransport": "yes"}}), "yes"),
        ("Condition", json!({"Bool": {"aws:SecureTransport": []}}), "true or false"),
        ("Condition", json!({"StringNotLike": {}}), "must name"),
        ("Condition", json!({"StringLike": null}), "must name"),
        ("Principal", json!({"AWS": "${aws:username}"}), "variables"),
        ("Condition", json!({"StringEquals": {"aws:Referer": "a"}}), "aws:Referer"),
        ("Condition", json!({"StringEquals": {"s3:max-keys": [1]}}), r#"on "s3:max-keys""#),
        ("Condition", json!({"Null": {"s3:max-keys": 1}}), r#"on "s3:max-keys""#),
        ("Condition", json!({"StringEquals": {"s3:prefix": [1]}}), "needs a string"),
        ("Action", json!("s3:GetObjectTorrent"), "s3:GetObjectTorrent"),
        ("Action", json!("s3:ListBucket"), "no action of a statement applies"),
        ("Principal", json!({"Service": "a"}), "Service"),
        ("Resource", json!("arn:aws:s3:::bucket2/*"), "bucket2"),
        ("Resource", json!("arn:aws:s3:::bucket/${aws:userid}/*"), "aws:userid"),
    ];
    for (element, value, named) in changes {
        let mut changed = statement("Allow", "*", "s3:GetObject", "/*");
        changed[element] = value;
        let error = policy(&[changed]).unwrap_err();
        assert!(error.contains(named), "{error}");
    }
}
