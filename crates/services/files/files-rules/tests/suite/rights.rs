//! Policies, ACLs and roles together.

use crate::common::{BUCKET, Group, inline, name};
use serde_json::{Value, json};
use synod_files_rules::{
    Action, BucketChange, Path, Policy, Principal, Properties, PublicAccessBlock, Refusal, Right,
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
        let meets = |need: &synod_auth::Need| {
            *user == "root" || (*user == "ann" && *need == synod_auth::Need::Login)
        };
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
        ("Condition", json!({"IpAddress": {"aws:SourceIp": "127.0.0.1"}}), "IpAddress"),
        ("Condition", json!({"StringEquals": {"aws:Referer": "a"}}), "aws:Referer"),
        ("Action", json!("s3:GetObjectTorrent"), "s3:GetObjectTorrent"),
        ("Action", json!("s3:ListBucket"), "no action of a statement applies"),
        ("Principal", json!({"Service": "a"}), "Service"),
        ("Resource", json!("arn:aws:s3:::bucket2/*"), "bucket2"),
        ("Resource", json!("arn:aws:s3:::bucket/${aws:username}/*"), "variables"),
    ];
    for (element, value, named) in changes {
        let mut changed = statement("Allow", "*", "s3:GetObject", "/*");
        changed[element] = value;
        let error = policy(&[changed]).unwrap_err();
        assert!(error.contains(named), "{error}");
    }
}
