//! The events that listeners and mirrors get.

use crate::common::{BUCKET, Group, inline};
use std::time::Duration;
use synod_files_rules::{BucketChange, Follower, Notice, Subscription};
use synod_mvcc::Revision;

/// A listener, with a clock that counts seconds.
struct Client {
    follower: Follower,
    /// The revision at the start of each second.
    revisions: Vec<Revision>,
}

fn ago(revisions: &[Revision], age: Duration) -> Revision {
    revisions[(revisions.len() - 1).saturating_sub(age.as_secs() as usize)]
}

impl Client {
    /// `past` was the revision a second ago.
    fn new(group: &Group, subscription: Subscription, past: Revision) -> Self {
        Self::with_roles_since(group, subscription, past, Revision::FIRST)
    }

    fn with_roles_since(
        group: &Group,
        subscription: Subscription,
        past: Revision,
        roles_since: Revision,
    ) -> Self {
        let revisions = vec![past, group.state().revision()];
        let follower =
            Follower::new(subscription, &group.state(), roles_since, |age| ago(&revisions, age));
        Self { follower, revisions }
    }

    /// The events that it receives within some seconds: `+KEY` and `-KEY`, with buckets in brackets.
    fn hear(&mut self, group: &Group, seconds: usize) -> String {
        let mut heard = Vec::new();
        for _ in 0..seconds {
            self.revisions.push(group.state().revision());
            loop {
                let step = self.follower.step(&group.state(), |age| ago(&self.revisions, age));
                let step = step.unwrap();
                assert!(!step.has_gap);
                heard.extend(step.notices.into_iter().map(|(_, notice)| match notice {
                    Notice::Object(it) if it.object.is_some() => format!("+{}", it.name.key()),
                    Notice::Object(it) => format!("-{}", it.name.key()),
                    Notice::BucketCreated(name) => format!("+[{name}]"),
                    Notice::BucketRemoved(name) => format!("-[{name}]"),
                }));
                if !step.has_more {
                    break;
                }
            }
        }
        heard.join(" ")
    }
}

fn mirror() -> Subscription {
    Subscription { bucket: Some(BUCKET.into()), is_mirror: true, ..Subscription::default() }
}

#[test]
fn a_listener_hears_of_each_change_once_and_in_order() {
    let mut group = Group::new();
    let past = group.state().revision();
    group.put("earlier", &inline("text"));
    let mut all = Client::new(&group, Subscription::default(), past);
    let below = Subscription { prefix: "b/".into(), is_mirror: false, ..mirror() };
    let mut below = Client::new(&group, below, past);
    group.put("a/1", &inline("text"));
    group.run(|state, now| state.create_bucket("other", now)).unwrap();
    group.rename_directory("a", "b");
    group.run(|state, now| state.delete_bucket("other", now)).unwrap();
    group.delete("b/1");
    let heard = all.hear(&group, 100).replace("+b/1 -a/1", "-a/1 +b/1");
    assert_eq!(heard, "+a/1 +[other] -a/1 +b/1 -[other] -b/1");
    assert_eq!(below.hear(&group, 100), "+b/1 -b/1");
}

#[test]
fn the_rename_of_a_large_directory_arrives_whole() {
    let mut group = Group::new();
    for number in 0..500 {
        group.put(&format!("a/{number:0100}"), &inline("text"));
    }
    let mut client = Client::new(&group, Subscription::default(), group.state().revision());
    group.rename_directory("a", "b");
    let heard = client.hear(&group, 1);
    assert_eq!(["-a/", "+b/"].map(|start| heard.matches(start).count()), [500, 500]);
}

#[test]
fn a_mirror_gets_what_is_still_true_of_the_time_before_it_connected() {
    let mut group = Group::new();
    group.put("deleted", &inline("text"));
    group.put("old", &inline("text"));
    let past = group.state().revision();
    group.put("replaced", &inline("short"));
    group.delete("replaced");
    group.put("replaced", &inline("much longer"));
    group.delete("deleted");
    assert_eq!(Client::new(&group, mirror(), past).hear(&group, 100), "+replaced -deleted");
}

#[test]
fn a_mirror_hears_again_only_of_what_may_have_lost_a_race() {
    let mut group = Group::new();
    group.put("listed", &inline("text"));
    group.put("old", &inline("text"));
    let mut client = Client::new(&group, mirror(), group.state().revision());
    group.delete("listed");
    assert_eq!(client.hear(&group, 200), "-listed -listed");

    group.delete("old");
    group.put("temporary", &inline("text"));
    assert_eq!([(); 2].map(|()| client.hear(&group, 1)), ["", "-old +temporary"]);
    group.rename("temporary", "final");
    assert_eq!(client.hear(&group, 2), "-temporary +final");
    assert_eq!(client.hear(&group, 200), "-temporary");
}

#[test]
fn a_mirror_gets_no_events_while_the_copy_of_a_listed_object_may_fail() {
    let mut group = Group::new();
    group.put("listed", &inline("long"));
    let mut client = Client::new(&group, mirror(), group.state().revision());
    group.put("listed", &inline("x"));
    assert_eq!(client.hear(&group, 2), "+listed");
    group.put("next", &inline("text"));
    assert_eq!([8, 1].map(|seconds| client.hear(&group, seconds)), ["", "+next"]);
}

#[test]
fn a_mirror_hears_now_and_then_of_a_name_that_never_settles() {
    let mut group = Group::new();
    let mut client = Client::new(&group, mirror(), group.state().revision());
    let mut heard = String::new();
    for _ in 0..70 {
        group.put("status", &inline("text"));
        heard += &client.hear(&group, 1);
    }
    assert_eq!(heard, "+status+status");
}

#[test]
fn a_mirror_learns_no_name_that_was_deleted_before_it_may_have_got_its_rights() {
    let mut group = Group::new();
    let past = group.state().revision();
    for key in ["kept", "first", "second", "third"] {
        group.put(key, &inline("text"));
    }
    group.delete("first");
    group.change(&BucketChange::Block(Some(Default::default())));
    group.delete("second");
    let granted = group.state().revision();
    group.delete("third");
    assert_eq!(Client::new(&group, mirror(), past).hear(&group, 100), "+kept -second -third");
    let mut client = Client::with_roles_since(&group, mirror(), past, granted);
    assert_eq!(client.hear(&group, 100), "+kept -third");
}
