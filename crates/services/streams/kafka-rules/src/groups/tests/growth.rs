//! A topic gets partitions while a classic group reads it.

use super::consumers::{complete, set_partitions};
use super::*;
use crate::groups::subscription::encode_assignment;
use crate::topics::Topics;
use synod_partitions::PartitionId;

const REBALANCE_IN_PROGRESS: i16 = 27;

impl Host {
    /// Joins as the only member, and gives itself the first partitions of `t`, with `data` of its assignor.
    fn lead(&mut self, join: Join, partitions: u32, data: &[u8]) -> JoinGroupResponse {
        let joined = self.join_now(join);
        let partitions = (0..partitions).map(|index| PartitionId { topic: TOPIC, index });
        let plain = encode_assignment(partitions, &Topics::read(&self.state()).unwrap());
        let length = (data.len() as u32).to_be_bytes();
        let assignment = [&plain[..plain.len() - 4], &length, data].concat().into();
        let (member_id, generation_id) = (joined.member_id.clone(), joined.generation_id);
        let assignments =
            vec![SyncGroupRequestAssignment { member_id: member_id.clone(), assignment }];
        let sync = SyncGroupRequest { generation_id, member_id, assignments, ..Default::default() };
        assert_eq!(self.code(Request::Sync(Box::new(sync))), 0);
        joined
    }

    fn with_two_partitions() -> Self {
        let mut host = Self::new();
        set_partitions(&mut host.log, "t", 2);
        host
    }
}

fn start() -> Join {
    static_join("i", subscription("t", b""))
}

#[test]
fn a_group_rebalances_once_for_partitions_that_its_restarted_leader_does_not_notice() {
    for fails_over in [false, true] {
        let mut host = Host::with_two_partitions();
        host.lead(start(), 2, b"");
        let id = host.join_now(start()).member_id;
        assert_eq!(host.heartbeat(&id, 1), 0);
        set_partitions(&mut host.log, "t", 3);
        if fails_over {
            host.fail_over();
        }
        assert_eq!(host.heartbeat(&id, 1), REBALANCE_IN_PROGRESS);
        // Its metadata is old.
        host.lead(join(&id, &["range"]), 2, b"");
        assert_eq!(host.heartbeat(&id, 2), 0);
    }
}

#[test]
fn a_leader_that_restarts_before_it_has_noticed_new_partitions_assigns_again() {
    let mut host = Host::with_two_partitions();
    host.lead(start(), 1, b"");
    let joined = host.lead(Join { skips_assignment: true, ..start() }, 2, b"");
    assert_eq!((joined.generation_id, joined.skip_assignment), (2, false));
    assert_eq!(host.join_now(start()).generation_id, 2);
}

#[test]
fn a_dynamic_leader_is_left_to_notice_new_partitions() {
    let mut host = Host::with_two_partitions();
    let id = host.lead(join("", &["range"]), 2, b"").member_id;
    set_partitions(&mut host.log, "t", 3);
    assert_eq!(host.heartbeat(&id, 1), 0);
}

#[test]
fn only_the_data_of_a_sticky_assignor_lets_a_group_change_its_protocol() {
    for (assignor, refusal) in
        [("cooperative-sticky", None), ("sticky", None), ("stream", Some(69))]
    {
        let mut host = Host::with_two_partitions();
        let mut join = join("", &[assignor]);
        join.request.protocols[0].metadata = subscription("t", &[0; 4]);
        host.lead(join, 2, b"data");
        assert_eq!(host.beat(complete("a", 0, &[])).err(), refusal, "{assignor}");
    }
}
