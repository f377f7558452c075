//! A topic is deleted and created again while a group reads it.

use super::consumers::{brief, complete, set_partitions};
use super::*;
use crate::groups::subscription::encode_assignment;
use crate::settings::Settings;
use crate::topics::Topics;
use synod_partitions::PartitionId;

/// The id of the second topic with the name `t`.
const RECREATED: TopicId = TopicId([2; 16]);
/// The id of the topic `u`, which stays.
const KEPT: TopicId = TopicId([b'u'; 16]);

fn first_partitions(topics: &[TopicId]) -> Vec<PartitionId> {
    topics.iter().map(|&topic| PartitionId { topic, index: 0 }).collect()
}

impl Host {
    fn topics(&self) -> Topics {
        Topics::read(&self.state()).unwrap()
    }

    fn recreate_topic(&mut self) {
        let topics = self.topics();
        apply(&mut self.log, &topics.delete(topics.by_name("t").unwrap()));
        let topics = self.topics();
        let groups = [GroupId::FIRST_CREATED];
        let topic = topics.create(("t", RECREATED), 4, Settings::default(), &groups).unwrap();
        assert!(took_effect(&apply(&mut self.log, &topics.store(&topic))));
    }

    /// Commits `offset` in the first partition of each topic, which must succeed. Returns the topics that then have it.
    fn stored(
        &mut self,
        id: &str,
        generation: i32,
        topics: &[TopicId],
        offset: i64,
    ) -> Vec<TopicId> {
        let (from, partitions) = (member(id), first_partitions(topics));
        let ticket = self.send(Request::Commit { from, generation, partitions, is_retry: false });
        let Response::Permit(permit) = self.responses[&ticket].clone() else {
            panic!("the commit gets {:?}", self.code_of(ticket));
        };
        let sent: Vec<_> = topics.iter().map(|topic| offset_of(*topic, 0, offset)).collect();
        assert!(self.commit(&permit, &sent));
        let stored = offsets(&self.state(), GROUP).unwrap().into_iter();
        stored
            .filter(|stored| stored.committed.offset == offset)
            .map(|stored| stored.topic)
            .collect()
    }

    fn code_in_transaction(&mut self, id: &str, generation: i32, topic: TopicId) -> i16 {
        let (from, partitions) = (member(id), first_partitions(&[topic]));
        self.code(Request::CommitInTransaction { from, generation, partitions })
    }

    /// The only member of a classic group has the first partitions of `t` and `u` in generation 1.
    fn with_classic_reader() -> (Self, String) {
        let mut host = Self::new();
        let id = host.join_now(join("", &["range"])).member_id;
        // A leader may create its topics while it assigns.
        set_partitions(&mut host.log, "t", 4);
        set_partitions(&mut host.log, "u", 1);
        host.assign(&id, 1, &[TOPIC, KEPT]);
        (host, id)
    }

    fn assign(&mut self, id: &str, generation_id: i32, topics: &[TopicId]) {
        let assignment = encode_assignment(first_partitions(topics).into_iter(), &self.topics());
        let member_id = id.to_owned();
        let assignments =
            vec![SyncGroupRequestAssignment { member_id: member_id.clone(), assignment }];
        let sync = SyncGroupRequest { generation_id, member_id, assignments, ..Default::default() };
        assert_eq!(self.code(Request::Sync(Box::new(sync))), 0);
    }

    /// The join of a cooperative member that owns the first partition of `topic`.
    fn join_owning(&mut self, id: &str, topic: TopicId) -> JoinGroupResponse {
        let owned = encode_assignment(first_partitions(&[topic]).into_iter(), &self.topics());
        let (no_data, without_version) = ([0xff; 4], &owned[2..]);
        let mut join = join(id, &["range"]);
        join.request.protocols[0].metadata =
            subscription("t", &[&no_data[..], without_version].concat());
        self.join_now(join)
    }
}

#[test]
fn a_member_commits_for_the_new_topic_only_after_it_has_revoked_the_old_one() {
    let mut host = Host::new();
    set_partitions(&mut host.log, "t", 4);
    set_partitions(&mut host.log, "u", 1);
    let mut joining = complete("a", 0, &[]);
    joining.request.subscribed_topic_names = Some(vec!["t".to_owned(), "u".to_owned()]);
    host.beat(joining).unwrap();
    host.recreate_topic();
    assert_eq!(host.stored("a", 1, &[RECREATED, KEPT], 7), [KEPT]);
    assert_eq!(host.beat(brief("a", 1)), Ok((1, Some(vec![0]))));
    host.fail_over();
    assert_eq!(host.stored("a", 1, &[RECREATED], 8), []);
    assert_eq!([RECREATED, KEPT].map(|topic| host.code_in_transaction("a", 1, topic)), [22, 0]);

    // It has revoked everything, and now wants only `t`.
    assert_eq!(host.beat(complete("a", 1, &[])), Ok((3, Some(vec![0, 1, 2, 3]))));
    assert_eq!(host.code_in_transaction("a", 1, RECREATED), 22, "a late commit");
    assert_eq!(host.stored("a", 3, &[RECREATED], 9), [RECREATED]);
}

#[test]
fn members_of_both_protocols_commit_for_a_new_topic_that_they_do_not_read() {
    let other = TopicId([b'v'; 16]);
    for (mut host, id) in [(Host::with_consumer(), "a".to_owned()), Host::with_classic_reader()] {
        set_partitions(&mut host.log, "v", 1);
        set_partitions(&mut host.log, "t", 5);
        assert_eq!(host.stored(&id, 1, &[TOPIC, other], 7), [TOPIC, other]);
        assert_eq!(host.record().header.state, State::Stable);
    }
}

#[test]
fn a_classic_group_rebalances_and_commits_for_the_new_topic_only_afterwards() {
    for fails_over in [false, true] {
        let (mut host, id) = Host::with_classic_reader();
        assert_eq!(host.heartbeat(&id, 1), 0);
        host.recreate_topic();
        if fails_over {
            host.fail_over();
        }
        assert_eq!(host.heartbeat(&id, 1), 27);
        host.fail_over();
        assert_eq!(host.stored(&id, 1, &[RECREATED, KEPT], 7), [KEPT]);
        assert_eq!([RECREATED, KEPT].map(|topic| host.code_in_transaction(&id, 1, topic)), [22, 0]);

        assert_eq!(host.join_owning(&id, KEPT).generation_id, 2);
        host.assign(&id, 2, &[RECREATED, KEPT]);
        assert_eq!(host.heartbeat(&id, 2), 0);
        assert_eq!(host.stored(&id, 2, &[RECREATED], 8), [RECREATED]);
        assert_eq!(host.join_owning(&id, RECREATED).generation_id, 3);
    }
}

#[test]
fn a_classic_group_rebalances_when_a_topic_appears_that_was_missing_in_its_last_rebalance() {
    let mut host = Host::new();
    let id = host.join_now(join("", &["range"])).member_id;
    host.assign(&id, 1, &[]);
    assert_eq!(host.heartbeat(&id, 1), 0);
    set_partitions(&mut host.log, "t", 4);
    assert_eq!(host.heartbeat(&id, 1), 27);
}

#[test]
fn a_cooperative_member_cannot_keep_the_partitions_of_the_old_topic() {
    for changes_over in [false, true] {
        let (mut host, id) = Host::with_classic_reader();
        assert_eq!(host.join_owning(&id, TOPIC).generation_id, 2);
        host.assign(&id, 2, &[TOPIC]);
        if changes_over {
            host.beat(complete("a", 0, &[])).unwrap();
        }
        host.recreate_topic();
        assert_eq!(host.join_owning(&id, RECREATED).error_code, ErrorCode::UNKNOWN_MEMBER_ID);
        assert_eq!(host.record().member(&id), None);
    }
}
