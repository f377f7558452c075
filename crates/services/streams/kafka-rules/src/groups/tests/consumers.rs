//! The consumer protocol, case by case. `simulation.rs` adds faults.

use super::*;
use crate::settings::Settings;
use crate::topics::Topics;
use synod_kafka_wire::consumer_group_heartbeat::{ConsumerGroupHeartbeatRequest, TopicPartitions};
use synod_partitions::PartitionId;

/// The epoch of a response, and the numbers of its partitions if it has an assignment; or the code.
pub(super) type Answer = Result<(i32, Option<Vec<i32>>), i16>;

/// Creates a topic, or adds partitions. `t` has the id [`TOPIC`].
pub(super) fn set_partitions(log: &mut KeySpace, name: &str, count: i32) {
    let (topics, groups) = (Topics::read(&log.reader()).unwrap(), [GroupId::FIRST_CREATED]);
    let id = if name == "t" { TOPIC } else { TopicId([name.as_bytes()[0]; 16]) };
    let topic = match topics.by_name(name) {
        Some(topic) => topics.grow(topic, count, &groups),
        None => topics.create((name, id), count, Settings::default(), &groups),
    };
    assert!(took_effect(&apply(log, &topics.store(&topic.unwrap()))));
}

/// A heartbeat with all fields, of a subscriber of `t`.
pub(super) fn complete(id: &str, member_epoch: i32, owned: &[i32]) -> Heartbeat {
    let topic = TopicPartitions { topic_id: TOPIC.0, partitions: owned.to_vec() };
    let request = ConsumerGroupHeartbeatRequest {
        group_id: GROUP.to_owned(),
        member_id: id.to_owned(),
        member_epoch,
        rebalance_timeout_ms: REBALANCE_MS.try_into().unwrap(),
        subscribed_topic_names: Some(vec!["t".to_owned()]),
        topic_partitions: Some(if owned.is_empty() { Vec::new() } else { vec![topic] }),
        ..Default::default()
    };
    Heartbeat { request, timing: Timing::new(SESSION_MS, 1000), ..Heartbeat::default() }
}

/// A heartbeat that says that nothing has changed.
pub(super) fn brief(id: &str, epoch: i32) -> Heartbeat {
    let mut heartbeat = complete(id, epoch, &[]);
    heartbeat.request.rebalance_timeout_ms = -1;
    heartbeat.request.subscribed_topic_names = None;
    heartbeat.request.topic_partitions = None;
    heartbeat
}

fn of_instance(mut heartbeat: Heartbeat) -> Heartbeat {
    heartbeat.request.instance_id = Some("i".to_owned());
    heartbeat
}

impl Host {
    /// `a` has the four partitions of `t` in epoch 1.
    pub(super) fn with_consumer() -> Self {
        let mut host = Self::new();
        set_partitions(&mut host.log, "t", 4);
        assert_eq!(host.beat(complete("a", 0, &[])), Ok((1, Some(vec![0, 1, 2, 3]))));
        host
    }

    pub(super) fn beat(&mut self, heartbeat: Heartbeat) -> Answer {
        heartbeat.check().map_err(|error| error.code.0)?;
        let ticket = self.send(Request::Consumer(Box::new(heartbeat)));
        let Response::Heartbeat(response) = self.responses[&ticket].clone() else {
            return Err(self.code_of(ticket).unwrap());
        };
        let topics = response.assignment.map(|assignment| assignment.topic_partitions.into_iter());
        Ok((response.member_epoch, topics.map(|all| all.flat_map(|it| it.partitions).collect())))
    }

    /// The codes of a plain commit, and of one in a transaction.
    fn commit_codes(&mut self, id: &str, generation: i32, index: u32) -> (i16, i16) {
        let partitions = vec![PartitionId { topic: TOPIC, index }];
        let (from, is_retry) = (member(id), false);
        let plain = Request::Commit {
            from: from.clone(),
            generation,
            partitions: partitions.clone(),
            is_retry,
        };
        (self.code(plain), self.code(Request::CommitInTransaction { from, generation, partitions }))
    }
}

#[test]
fn a_partition_moves_only_after_its_owner_has_revoked_it_whoever_coordinates() {
    let mut host = Host::with_consumer();
    assert_eq!(host.beat(complete("b", 0, &[])), Ok((2, Some(vec![]))));
    assert_eq!(host.beat(brief("a", 1)), Ok((1, Some(vec![0, 1]))));
    assert_eq!(host.record().header.state, State::Reconciling);
    host.fail_over();
    assert_eq!(host.beat(brief("a", 1)), Ok((1, Some(vec![0, 1]))));
    assert_eq!(host.beat(complete("b", 2, &[])), Ok((2, Some(vec![]))));
    assert_eq!(host.beat(complete("a", 1, &[0, 1])), Ok((2, Some(vec![0, 1]))));
    assert_eq!(host.beat(brief("b", 2)), Ok((2, Some(vec![2, 3]))));
    assert_eq!(host.record().header.state, State::Stable);
    assert_eq!(host.record().members[1].partitions(), [("t".to_owned(), vec![2, 3])]);

    let revision = host.state().revision();
    assert_eq!(host.beat(brief("b", 2)), Ok((2, None)));
    assert_eq!(host.beat(complete("b", 2, &[2, 3])), Ok((2, Some(vec![2, 3]))));
    assert_eq!(host.state().revision(), revision, "such heartbeats write nothing");
}

#[test]
fn a_deposed_coordinator_hands_out_no_partitions() {
    let mut host = Host::with_consumer();
    claim(&mut host.log, 0);
    host.is_stalled = true;
    let ticket = host.send(Request::Consumer(Box::new(complete("a", 1, &[0, 1]))));
    assert_eq!((host.finish_rounds(), host.code_of(ticket)), (Err(Deposed), None));
}

#[test]
fn an_earlier_epoch_commits_only_what_it_has_held_ever_since() {
    let mut host = Host::with_consumer();
    host.beat(complete("b", 0, &[])).unwrap();
    host.beat(brief("a", 1)).unwrap();
    assert_eq!(host.commit_codes("a", 1, 3), (0, 0), "it commits before it revokes");
    let permit = host.permit("a", 1).unwrap();
    host.beat(complete("a", 1, &[0, 1])).unwrap();
    assert!(!host.commit(&permit, &[offset_of(TOPIC, 3, 7)]));
    assert_eq!(host.commit_codes("a", 1, 0), (0, 0));
    assert_eq!(host.commit_codes("a", 1, 3), (113, 22));
    assert_eq!(host.commit_codes("a", 3, 0), (113, 22));
    assert_eq!(host.commit_codes("", -1, 0), (25, 25));

    assert_eq!(host.beat(brief("b", -1)), Ok((-1, None)));
    assert_eq!(host.beat(brief("a", 2)), Ok((3, Some(vec![0, 1, 2, 3]))));
    assert_eq!(host.commit_codes("a", 1, 3), (113, 22), "it was another member's in between");
    assert_eq!(host.commit_codes("b", 2, 3), (25, 25));
}

#[test]
fn a_member_that_has_missed_responses_goes_on_and_any_other_epoch_is_fenced() {
    let mut host = Host::with_consumer();
    for count in 5..8 {
        set_partitions(&mut host.log, "t", count);
        let answer = host.beat(complete("a", 1, &[0, 1, 2, 3]));
        assert_eq!(answer, Ok((count - 3, Some((0..count).collect()))));
    }
    assert_eq!(host.beat(brief("a", 1)), Err(110));
    assert_eq!(host.beat(complete("a", 9, &[])), Err(110));
    assert_eq!(host.beat(brief("b", 1)), Err(25));
}

#[test]
fn a_member_that_does_not_revoke_or_falls_silent_is_removed() {
    let mut host = Host::with_consumer();
    host.beat(complete("b", 0, &[])).unwrap();
    for _ in 0..2 {
        host.beat(brief("a", 1)).unwrap();
        host.beat(brief("b", 2)).unwrap();
        host.pass(REBALANCE_MS / 2);
    }
    assert_eq!(host.record().header.state, State::Assigning);
    assert_eq!(host.beat(brief("a", 1)), Err(25));
    assert_eq!(host.beat(brief("b", 2)), Ok((3, Some(vec![0, 1, 2, 3]))));
    assert_eq!(host.code(Request::Delete), 68);
    host.pass(SESSION_MS);
    assert_eq!(host.record().header.state, State::Empty);
    assert_eq!(host.join_now(join("", &["range"])).generation_id, 5);
    assert!(!host.record().header.uses_consumer_protocol());
}

#[test]
fn a_static_member_returns_to_its_partitions_without_a_new_epoch() {
    let mut host = Host::with_consumer();
    host.beat(of_instance(complete("b", 0, &[]))).unwrap();
    host.beat(complete("a", 1, &[0, 1])).unwrap();
    host.beat(brief("b", 2)).unwrap();
    assert_eq!(host.beat(of_instance(complete("c", 0, &[]))), Err(111));
    assert_eq!(host.beat(of_instance(brief("b", -2))), Ok((-2, None)));
    assert_eq!(host.commit_codes("b", 2, 3), (113, 22));
    host.fail_over();
    assert_eq!(host.beat(of_instance(complete("c", 0, &[]))), Ok((2, Some(vec![2, 3]))));
    assert_eq!(host.beat(of_instance(brief("b", 2))), Err(82));
}

#[test]
fn the_host_searches_for_a_pattern_whenever_the_topics_change() {
    let mut host = Host::new();
    let mut heartbeat = complete("a", 0, &[]);
    heartbeat.request.subscribed_topic_names = None;
    heartbeat.request.subscribed_topic_regex = Some(".".to_owned());
    let mut names = std::collections::BTreeSet::new();
    for (epoch, name) in (1..).zip(["x", "y"]) {
        set_partitions(&mut host.log, name, 1);
        names.insert(name.to_owned());
        let ticket = host.send(Request::Consumer(Box::new(heartbeat.clone())));
        assert_eq!(host.responses[&ticket], Response::Match(".".to_owned()));
        let version = epoch.into();
        heartbeat.matched =
            Some(Matched { pattern: ".".to_owned(), version, names: names.clone() });
        assert_eq!(host.beat(heartbeat), Ok((epoch, Some(vec![0; names.len()]))));
        heartbeat = brief("a", epoch);
        assert_eq!(host.beat(heartbeat.clone()), Ok((epoch, None)));
    }
    assert_eq!(host.record().subscribed_topics(), Some(names));
}

#[test]
fn a_new_topic_is_shared_at_once_but_only_among_those_who_find_it() {
    let searching = |id: &str, epoch, version, names: &[&str]| {
        let mut heartbeat = complete(id, epoch, &[]);
        heartbeat.request.subscribed_topic_names = None;
        heartbeat.request.subscribed_topic_regex = Some(".".to_owned());
        let names = names.iter().map(|name| (*name).to_owned()).collect();
        Heartbeat {
            matched: Some(Matched { pattern: ".".to_owned(), version, names }),
            ..heartbeat
        }
    };
    let mut host = Host::new();
    host.beat(searching("a", 0, 0, &[])).unwrap();
    host.beat(searching("b", 0, 0, &[])).unwrap();
    set_partitions(&mut host.log, "t", 4);
    assert_eq!(host.beat(searching("a", 1, 1, &["t"])), Ok((3, Some(vec![0, 2]))));
    // The user of `b` may not see it.
    assert_eq!(host.beat(searching("b", 2, 1, &[])), Ok((4, Some(vec![]))));
    assert_eq!(host.beat(brief("a", 3)), Ok((4, Some(vec![0, 1, 2, 3]))));
}

#[test]
fn a_subscription_that_is_too_large_harms_no_other_member() {
    let mut host = Host::with_consumer();
    let mut huge = complete("b", 0, &[]);
    huge.request.subscribed_topic_names = Some((0..10_000).map(|it| format!("{it:249}")).collect());
    assert_eq!(host.beat(huge), Err(81));
    assert_eq!(host.beat(brief("a", 1)), Ok((1, None)));
}

#[test]
fn a_group_whose_assignments_are_not_understood_does_not_change_over() {
    let (mut host, leader, _) = Host::with_two(join("", &["range"]));
    assert_eq!(host.beat(complete("a", 0, &[])), Err(69));
    assert_eq!(host.heartbeat(&leader, 2), 0);
}

#[test]
fn offsets_expire_only_once_the_group_is_empty_and_a_restore_empties_it() {
    let mut host = Host::with_consumer();
    let permit = host.permit("a", 1).unwrap();
    assert!(host.commit(&permit, &[offset_of(TOPIC, 0, 7)]));
    assert_eq!([10, 20].map(|day| host.offsets_on_day(day)), [1, 1]);
    let restore = after_restore(&host.state(), &|_| 7).unwrap();
    assert_eq!(host.offsets_after(&restore), 1);
    host.fail_over();
    assert_eq!(host.beat(brief("a", 1)), Err(25));
    assert_eq!(host.beat(complete("a", 0, &[])), Ok((3, Some(vec![0, 1, 2, 3]))));
    host.beat(brief("a", -1)).unwrap();
    assert_eq!([30, 36, 38].map(|day| host.offsets_on_day(day)), [1, 1, 0]);
}

#[test]
fn settings_are_checked_and_stored_for_one_group() {
    let mut host = Host::new();
    let store = |value| GroupSetting::store(GROUP, &[("consumer.session.timeout.ms", value)]);
    assert_eq!(store(Some("5999")).unwrap_err().code, ErrorCode::INVALID_CONFIG);
    assert!(took_effect(&apply(&mut host.log, &store(Some("6000")).unwrap())));
    assert_eq!(Timing::read(&host.state(), GROUP), Ok(Timing::new(6000, 2000)));
    assert_eq!(Timing::read(&host.state(), "other"), Ok(Timing::default()));
    apply(&mut host.log, &store(None).unwrap());
    assert_eq!(Timing::read(&host.state(), GROUP), Ok(Timing::default()));
}
