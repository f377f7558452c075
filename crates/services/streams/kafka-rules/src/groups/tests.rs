//! The coordinator on a key space without replication. The simulator adds faults.

mod consumers;
mod growth;
mod recreation;
mod simulation;

use super::*;
use bytes::Bytes;
use std::collections::{BTreeMap, VecDeque};
use std::sync::Arc;
use synod_clock::ConfirmedTime;
use synod_consensus::{Ballot, Entry, EntryKind, GroupId, Origin};
use synod_kafka_wire::ErrorCode;
use synod_kafka_wire::join_group::{JoinGroupRequest, JoinGroupRequestProtocol, JoinGroupResponse};
use synod_kafka_wire::sync_group::{SyncGroupRequest, SyncGroupRequestAssignment};
use synod_mvcc::{Applied, Command, KeyRange, KeySpace, Reader, Revision};
use synod_partitions::TopicId;
use synod_storage::MemoryEngine;

const GROUP: &str = "g";
const SESSION_MS: u64 = 10_000;
const REBALANCE_MS: u64 = 8_000;
const DAY_MS: i64 = 86_400_000;
const TOPIC: TopicId = TopicId([1; 16]);

struct Host {
    log: KeySpace,
    coordinator: Coordinator,
    now_ms: u64,
    tickets: u64,
    rounds: VecDeque<Effect>,
    /// Whether rounds wait for [`Host::finish_rounds`].
    is_stalled: bool,
    responses: BTreeMap<Ticket, Response>,
}

fn apply(log: &mut KeySpace, command: &Command) -> Applied {
    let (index, payload) = (log.applied().next(), command.encode());
    assert!(payload.len() < 2 << 20, "the command fits into an entry");
    let (ballot, origin, kind) = (Ballot::ZERO, Origin::default(), EntryKind::Command);
    log.apply(&Entry { index, ballot, origin, kind, payload }).unwrap().unwrap()
}

fn claim(log: &mut KeySpace, now_ms: u64) -> Coordinator {
    let claim = apply(log, &Coordinator::claim()).revision;
    Coordinator::start(claim, &log.reader(), now_ms).unwrap()
}

fn subscription(topic: &str, rest: &[u8]) -> Bytes {
    [&[0, 1, 0, 0, 0, 1, 0, u8::try_from(topic.len()).unwrap()], topic.as_bytes(), rest]
        .concat()
        .into()
}

fn join(id: &str, protocols: &[&str]) -> Join {
    let offer = |name: &&str| JoinGroupRequestProtocol {
        name: (*name).to_owned(),
        metadata: subscription("t", b""),
    };
    let request = JoinGroupRequest {
        session_timeout_ms: SESSION_MS.try_into().unwrap(),
        rebalance_timeout_ms: REBALANCE_MS.try_into().unwrap(),
        member_id: id.to_owned(),
        protocol_type: "consumer".to_owned(),
        protocols: protocols.iter().map(offer).collect(),
        ..JoinGroupRequest::default()
    };
    Join { request, client_id: "c".to_owned(), ..Join::default() }
}

fn static_join(instance: &str, metadata: Bytes) -> Join {
    let mut join = join("", &["range"]);
    join.request.group_instance_id = Some(instance.to_owned());
    join.request.protocols[0].metadata = metadata;
    join
}

fn member(id: &str) -> Identity {
    Identity { member: id.to_owned(), instance: None }
}

fn offset_of(topic: TopicId, partition: u32, offset: i64) -> Offset {
    let committed = Committed { offset, leader_epoch: -1, metadata: "m".to_owned(), time_ms: 5 };
    Offset { topic, partition, committed }
}

impl Host {
    fn new() -> Self {
        let engine = Arc::new(MemoryEngine::new());
        let mut log = KeySpace::open(engine, GroupId::FIRST_CREATED, 1).unwrap();
        let (now_ms, tickets, rounds, is_stalled, responses) = Default::default();
        Self {
            coordinator: claim(&mut log, 0),
            log,
            now_ms,
            tickets,
            rounds,
            is_stalled,
            responses,
        }
    }

    /// A stable group of a leader and a follower, in generation 2.
    fn with_two(follower: Join) -> (Self, String, String) {
        let mut host = Self::new();
        let leader = host.join_now(join("", &["range"])).member_id;
        let waiting = host.join(follower);
        host.join_now(join(&leader, &["range"]));
        let follower = host.joined(waiting).member_id;
        host.sync(&leader, 2, &[&leader, &follower]);
        host.sync(&follower, 2, &[]);
        (host, leader, follower)
    }

    fn state(&self) -> Reader {
        self.log.reader()
    }

    fn record(&self) -> Record {
        read(&self.state(), GROUP).unwrap().unwrap()
    }

    fn fail_over(&mut self) {
        self.coordinator = claim(&mut self.log, self.now_ms);
    }

    fn finish_rounds(&mut self) -> Result<(), Deposed> {
        loop {
            self.take_effects();
            match self.rounds.pop_front() {
                Some(Effect::Write(group, command)) => {
                    let applied = apply(&mut self.log, &command);
                    self.coordinator.written(&group, &applied, &self.log.reader(), self.now_ms)?;
                }
                Some(Effect::Confirm(group)) => {
                    self.coordinator.confirmed(&group, &self.log.reader(), self.now_ms)?;
                }
                _ => return Ok(()),
            }
        }
    }

    fn take_effects(&mut self) {
        for effect in self.coordinator.take_effects() {
            match effect {
                Effect::Respond(ticket, response) => {
                    assert_eq!(self.responses.insert(ticket, response), None);
                }
                round => self.rounds.push_back(round),
            }
        }
    }

    fn proceed(&mut self) {
        if self.is_stalled { self.take_effects() } else { self.finish_rounds().unwrap() }
    }

    fn pass(&mut self, duration_ms: u64) {
        self.now_ms += duration_ms;
        self.coordinator.tick(self.now_ms);
        self.proceed();
    }

    fn send(&mut self, request: Request) -> Ticket {
        self.tickets += 1;
        let ticket = Ticket(self.tickets);
        self.coordinator.handle(ticket, GROUP, request, &self.log.reader(), self.now_ms).unwrap();
        self.proceed();
        ticket
    }

    fn code_of(&self, ticket: Ticket) -> Option<i16> {
        self.responses.get(&ticket).map(|response| match response {
            Response::Code(code) => code.0,
            Response::Join(join) => join.error_code.0,
            Response::Left(codes) => codes[0].0,
            Response::Sync(_)
            | Response::Heartbeat(_)
            | Response::Match(_)
            | Response::Permit(_) => 0,
        })
    }

    fn code(&mut self, request: Request) -> i16 {
        let ticket = self.send(request);
        self.code_of(ticket).unwrap()
    }

    fn join(&mut self, join: Join) -> Ticket {
        self.send(Request::Join(Box::new(Join { random: self.tickets.into(), ..join })))
    }

    fn joined(&self, ticket: Ticket) -> JoinGroupResponse {
        match &self.responses[&ticket] {
            Response::Join(response) => (**response).clone(),
            Response::Code(code) => JoinGroupResponse { error_code: *code, ..Default::default() },
            other => panic!("{other:?}"),
        }
    }

    fn join_now(&mut self, join: Join) -> JoinGroupResponse {
        let ticket = self.join(join);
        self.joined(ticket)
    }

    /// Each member's assignment is its id.
    fn sync(&mut self, id: &str, generation_id: i32, assigned: &[&str]) -> Ticket {
        let assign = |id: &&str| SyncGroupRequestAssignment {
            member_id: (*id).to_owned(),
            assignment: (*id).to_owned().into(),
        };
        let (member_id, assignments) = (id.to_owned(), assigned.iter().map(assign).collect());
        let sync = SyncGroupRequest { generation_id, member_id, assignments, ..Default::default() };
        self.send(Request::Sync(Box::new(sync)))
    }

    fn assignment(&mut self, id: &str, generation: i32) -> Bytes {
        let ticket = self.sync(id, generation, &[]);
        let Response::Sync(response) = &self.responses[&ticket] else { panic!("no assignment") };
        response.assignment.clone()
    }

    fn heartbeat(&mut self, id: &str, generation: i32) -> i16 {
        self.code(Request::Heartbeat(member(id), generation))
    }

    fn permit(&mut self, id: &str, generation: i32) -> Result<Permit, i16> {
        let ticket = self.send(Request::Commit {
            from: member(id),
            generation,
            partitions: Vec::new(),
            is_retry: false,
        });
        match &self.responses[&ticket] {
            Response::Permit(permit) => Ok(permit.clone()),
            _ => Err(self.code_of(ticket).unwrap()),
        }
    }

    fn commit(&mut self, permit: &Permit, offsets: &[Offset]) -> bool {
        permit.commit(GROUP, offsets).iter().all(|it| took_effect(&apply(&mut self.log, it)))
    }

    fn sweep(&mut self, since: Revision, exists: &dyn Fn(TopicId) -> bool) {
        let mut sweep = Sweep::new(since);
        while !sweep.is_done() {
            sweep.step(&self.state(), exists).unwrap().map(|it| apply(&mut self.log, &it));
        }
    }

    /// The commands of a sweep in a new cluster, not yet applied.
    fn expiry(&self, now_ms: i64) -> Vec<Command> {
        let time = ConfirmedTime::at(now_ms.cast_unsigned());
        let mut sweep = Sweep::new(Revision::default()).expiring(time, OffsetRetention::WEEK);
        let step = || (!sweep.is_done()).then(|| sweep.step(&self.state(), &|_| true).unwrap());
        std::iter::from_fn(step).flatten().collect()
    }

    /// Applies commands, and returns the number of offsets.
    fn offsets_after(&mut self, commands: &[Command]) -> usize {
        for command in commands {
            apply(&mut self.log, command);
        }
        offsets(&self.state(), GROUP).unwrap().len()
    }

    fn offsets_on_day(&mut self, day: i64) -> usize {
        self.offsets_after(&self.expiry(day * DAY_MS))
    }

    fn commit_on_day(&mut self, partition: u32, day: i64) {
        let (permit, mut offset) = (self.permit("", -1).unwrap(), offset_of(TOPIC, partition, 7));
        offset.committed.time_ms = day * DAY_MS;
        assert!(self.commit(&permit, &[offset]));
    }
}

#[test]
fn a_new_member_fetches_its_id_and_the_others_rejoin() {
    let (mut host, leader, follower) = Host::with_two(join("", &["range"]));
    let offered = host.join_now(Join { fetches_id: true, ..join("", &["range"]) });
    assert_eq!(offered.error_code, ErrorCode::MEMBER_ID_REQUIRED);
    assert_eq!(host.heartbeat(&leader, 2), 0);
    let new = host.join(join(&offered.member_id, &["range"]));
    assert_eq!((host.heartbeat(&leader, 2), host.code_of(new)), (27, None));
    assert!(host.permit(&leader, 2).is_ok(), "members commit before they give partitions up");
    let led = host.join(join(&leader, &["range"]));
    assert!(host.join_now(join(&follower, &["range"])).members.is_empty());
    assert_eq!((host.joined(led).members.len(), host.joined(new).generation_id), (3, 3));
    assert_eq!((host.permit(&leader, 3), host.permit(&leader, 2)), (Err(27), Err(22)));
    let waiting = host.sync(&follower, 3, &[]);
    assert_eq!(host.code_of(waiting), None);
    host.sync(&leader, 3, &[&follower]);
    assert_eq!(host.code_of(waiting), Some(0));
    assert_eq!(host.assignment(&follower, 3), follower);
    assert_eq!(host.assignment(&leader, 3), "");
}

#[test]
fn only_the_leader_or_a_change_rebalances_a_stable_group() {
    let (mut host, leader, follower) = Host::with_two(join("", &["range"]));
    let revision = host.state().revision();
    assert_eq!(host.join_now(join(&follower, &["range"])).generation_id, 2);
    assert_eq!((host.heartbeat(&leader, 2), host.heartbeat(&leader, 1)), (0, 22));
    assert_eq!((host.heartbeat("x", 2), host.state().revision()), (25, revision));
    host.join(join(&leader, &["range"]));
    assert_eq!(host.heartbeat(&follower, 2), 27);

    let (mut host, leader, follower) = Host::with_two(join("", &["range"]));
    let mut changed = join(&follower, &["range"]);
    changed.request.protocols[0].metadata = subscription("t", b"owned");
    host.join(changed);
    assert_eq!(host.heartbeat(&leader, 2), 27);
}

#[test]
fn the_common_protocol_with_most_votes_is_selected() {
    let mut host = Host::new();
    let first = host.join_now(join("", &["own", "range", "sticky"])).member_id;
    host.join(join("", &["sticky", "range"]));
    host.join(join("", &["other", "sticky", "range"]));
    assert_eq!(host.join_now(join("", &["own"])).error_code.0, 23);
    let joined = host.join_now(join(&first, &["own", "range", "sticky"]));
    assert_eq!(joined.protocol_name.unwrap(), "sticky");
}

#[test]
fn bad_joins_are_refused_and_leave_nothing() {
    type Change = fn(&mut JoinGroupRequest);
    let mut host = Host::new();
    let cases: [(Change, i16); 5] = [
        (|it| it.session_timeout_ms = 5_999, 26),
        (|it| it.protocols.clear(), 23),
        (|it| it.member_id = "x".into(), 25),
        (|it| it.group_instance_id = Some("i".repeat(NAME_BYTES_MAX + 1)), 42),
        (|it| it.protocols[0].metadata = vec![0; 2 << 20].into(), 81),
    ];
    for (change, code) in cases {
        let mut join = join("", &["range"]);
        change(&mut join.request);
        assert_eq!(host.join_now(join).error_code.0, code);
    }
    assert_eq!((list(&host.state()), host.coordinator.next_timer_ms()), (Ok(Vec::new()), None));
}

#[test]
fn assignments_that_no_entry_can_hold_are_refused() {
    let mut host = Host::new();
    let id = host.join_now(join("", &["range"])).member_id;
    let assignment = vec![0; 2 << 20].into();
    let assignments = vec![SyncGroupRequestAssignment { member_id: id.clone(), assignment }];
    let sync =
        SyncGroupRequest { generation_id: 1, member_id: id, assignments, ..Default::default() };
    assert_eq!(host.code(Request::Sync(Box::new(sync))), 81);
}

#[test]
fn a_silent_member_is_expelled_and_cannot_commit() {
    let (mut host, leader, follower) = Host::with_two(join("", &["range"]));
    let permit = host.permit(&follower, 2).unwrap();
    host.pass(SESSION_MS - 1);
    assert_eq!(host.heartbeat(&leader, 2), 0);
    host.pass(1);
    assert_eq!((host.heartbeat(&leader, 2), host.heartbeat(&follower, 2)), (27, 25));
    assert!(!host.commit(&permit, &[offset_of(TOPIC, 0, 1)]));
    assert_eq!((host.permit(&follower, 2), host.permit("", -1)), (Err(25), Err(25)));
    host.pass(SESSION_MS);
    assert_eq!((host.record().header.state, host.record().header.generation), (State::Empty, 3));
    assert_eq!(host.coordinator.next_timer_ms(), None);
}

#[test]
fn a_rebalance_waits_for_joins_and_syncs_only_so_long() {
    let (mut host, leader, follower) = Host::with_two(join("", &["range"]));
    let waiting = host.join(join(&leader, &["range"]));
    host.pass(REBALANCE_MS - 1);
    assert_eq!((host.heartbeat(&follower, 2), host.code_of(waiting)), (27, None));
    host.pass(1);
    assert_eq!((host.joined(waiting).members.len(), host.heartbeat(&follower, 2)), (1, 25));
    host.pass(REBALANCE_MS - 1);
    assert_eq!(host.heartbeat(&leader, 3), 0);
    host.pass(1);
    assert_eq!(host.heartbeat(&leader, 3), 25);
}

#[test]
fn a_static_member_restarts_without_a_rebalance_and_fences_its_predecessor() {
    let (mut host, leader, old) = Host::with_two(static_join("i", subscription("t", b"owned")));
    host.fail_over();
    let joined = host.join_now(static_join("i", subscription("t", b"")));
    assert_eq!((joined.generation_id, host.heartbeat(&leader, 2)), (2, 0));
    host.fail_over();
    assert_eq!(host.assignment(&joined.member_id, 2), old);
    let from = Identity { member: old, instance: Some("i".to_owned()) };
    assert_eq!(host.code(Request::Heartbeat(from.clone(), 2)), 82);
    assert_eq!(
        host.code(Request::Commit { from, generation: 2, partitions: Vec::new(), is_retry: false }),
        82
    );
    host.join(static_join("i", subscription("other", b"")));
    assert_eq!(host.heartbeat(&leader, 2), 27);
}

#[test]
fn a_rebalance_keeps_a_static_member_until_it_is_removed() {
    let (mut host, leader, _) = Host::with_two(static_join("i", subscription("t", b"")));
    let waiting = host.join(join(&leader, &["range"]));
    host.pass(REBALANCE_MS);
    assert_eq!(host.joined(waiting).members.len(), 2);
    let instance = Identity { member: String::new(), instance: Some("i".to_owned()) };
    assert_eq!(host.code(Request::Leave(vec![instance.clone()])), 0);
    assert_eq!((host.code(Request::Leave(vec![instance])), host.record().members.len()), (25, 1));
}

#[test]
fn a_restarted_static_leader_does_not_assign() {
    let mut host = Host::new();
    let old = host.join_now(static_join("i", subscription("t", b""))).member_id;
    host.sync(&old, 1, &[&old]);
    let joined = host.join_now(static_join("i", subscription("t", b"")));
    assert_eq!((joined.generation_id, &joined.leader, joined.members.len()), (1, &old, 0));
    assert_eq!(host.record().header.leader, joined.member_id);

    let newer =
        host.join_now(Join { skips_assignment: true, ..static_join("i", subscription("t", b"")) });
    assert_eq!((newer.generation_id, &newer.leader, newer.members.len()), (1, &newer.member_id, 1));
    assert_eq!((joined.skip_assignment, newer.skip_assignment), (false, true));
}

#[test]
fn a_new_coordinator_continues_the_generation_with_full_sessions() {
    let (mut host, leader, follower) = Host::with_two(join("", &["range"]));
    host.pass(SESSION_MS - 1);
    host.fail_over();
    host.pass(SESSION_MS - 1);
    assert_eq!(host.heartbeat(&leader, 2), 0);
    assert_eq!(host.join_now(join(&follower, &["range"])).generation_id, 2);
    assert_eq!(host.assignment(&follower, 2), follower);
    host.fail_over();
    host.pass(SESSION_MS);
    assert_eq!(host.record().header.state, State::Empty, "sessions end without any request");
}

#[test]
fn responses_wait_for_the_log() {
    let mut host = Host::new();
    host.is_stalled = true;
    let joining = host.join(join("", &["range"]));
    assert_eq!(host.code_of(joining), None);
    host.finish_rounds().unwrap();
    let id = host.joined(joining).member_id;
    let (first, again) = (host.sync(&id, 1, &[&id]), host.sync(&id, 1, &[]));
    let leaving = host.send(Request::Leave(vec![member(&id)]));
    assert_eq!([first, again, leaving].map(|it| host.code_of(it)), [None; 3]);
    host.finish_rounds().unwrap();
    assert_eq!([first, again, leaving].map(|it| host.code_of(it)), [Some(0); 3]);
}

#[test]
fn a_deposed_coordinator_expels_nobody_and_writes_nothing() {
    for is_silent in [false, true] {
        let (mut host, leader, _) = Host::with_two(join("", &["range"]));
        let (permit, before) = (host.permit(&leader, 2).unwrap(), host.record());
        claim(&mut host.log, 0);
        host.is_stalled = true;
        host.pass(if is_silent { SESSION_MS } else { 0 });
        let ticket = host.send(Request::Heartbeat(member(&leader), 3));
        assert_eq!((host.finish_rounds(), host.code_of(ticket)), (Err(Deposed), None));
        assert!(!host.commit(&permit, &[offset_of(TOPIC, 0, 1)]));
        assert_eq!(host.record(), before);
    }
}

#[test]
fn a_commit_from_outside_creates_a_group_that_can_be_deleted() {
    let mut host = Host::new();
    assert_eq!((host.permit("x", 1), host.code(Request::Delete)), (Err(22), 69));
    let permit = host.permit("", -1).unwrap();
    let mut many: Vec<_> = (0..600).map(|partition| offset_of(TOPIC, partition, 7)).collect();
    many.iter_mut().for_each(|it| it.committed.metadata = "m".repeat(OFFSET_METADATA_BYTES_MAX));
    assert!(host.commit(&permit, &[&[offset_of(TOPIC, 0, 1)], &many[..]].concat()));
    assert_eq!(offsets(&host.state(), GROUP), Ok(many));
    assert_eq!(offsets(&host.state(), ""), Ok(Vec::new()));
    let claim = host.coordinator.claimed_at();
    for (claim, is_deleted) in [(Revision(claim.0 - 1), false), (claim, true)] {
        for command in delete_offsets(GROUP, claim, &host.record(), &[(TOPIC, 3)]) {
            apply(&mut host.log, &command);
        }
        assert_eq!(offset(&host.state(), GROUP, TOPIC, 3).unwrap().is_none(), is_deleted);
    }
    let id = host.join_now(join("", &["range"])).member_id;
    assert_eq!(host.code(Request::Delete), 68);
    host.send(Request::Leave(vec![member(&id)]));
    assert_eq!(host.code(Request::Delete), 0);
    assert_eq!(keys::page(&host.state(), KeyRange::all(), 0).unwrap().len(), 1, "the claim");
}

#[test]
fn offsets_expire_a_week_after_the_last_member_has_left_and_leave_no_record() {
    let mut host = Host::new();
    host.commit_on_day(0, 0);
    assert_eq!(host.offsets_on_day(0), 1);
    let id = host.join_now(join("", &["range"])).member_id;
    assert_eq!(host.offsets_on_day(100), 1, "it has a member");
    host.send(Request::Leave(vec![member(&id)]));
    assert_eq!([101, 107, 108].map(|day| host.offsets_on_day(day)), [1, 1, 0]);
    assert_eq!(keys::page(&host.state(), KeyRange::all(), 0).unwrap().len(), 1, "the claim");
}

#[test]
fn a_group_without_members_keeps_the_offsets_that_it_still_commits() {
    let mut host = Host::new();
    (0..2).for_each(|partition| host.commit_on_day(partition, 0));
    assert_eq!(host.offsets_on_day(0), 2);
    host.commit_on_day(1, 5);
    assert_eq!(last_commits_ms(&host.state()), Ok([(GROUP.to_owned(), 5 * DAY_MS)].into()));
    assert_eq!([7, 11].map(|day| host.offsets_on_day(day)), [1, 1]);
    assert_eq!(host.code(Request::Delete), 0);
    assert_eq!(keys::page(&host.state(), KeyRange::all(), 0).unwrap().len(), 1, "the claim");
}

#[test]
fn an_expiry_has_no_effect_after_a_commit_a_join_or_a_new_setting() {
    let changes: [fn(&mut Host); 3] = [
        |host| host.commit_on_day(0, 7),
        |host| drop(host.join_now(join("", &["range"]))),
        |host| _ = host.offsets_after(&[OffsetRetention::store(Some(OffsetRetention::UNLIMITED))]),
    ];
    for change in changes {
        let mut host = Host::new();
        host.commit_on_day(0, 0);
        host.offsets_on_day(0);
        let late = host.expiry(7 * DAY_MS);
        change(&mut host);
        assert_eq!((late.len(), host.offsets_after(&late), host.offsets_on_day(8)), (1, 1, 1));
    }
}

#[test]
fn the_retention_of_offsets_begins_when_it_is_set_and_again_after_a_restore() {
    let mut host = Host::new();
    let set = |value| [OffsetRetention::store(OffsetRetention::parse(value).ok())];
    host.commit_on_day(0, 0);
    host.offsets_after(&set("-1"));
    assert_eq!([0, 400].map(|day| host.offsets_on_day(day)), [1, 1]);
    host.offsets_after(&set("2880"));
    assert_eq!([401, 402].map(|day| host.offsets_on_day(day)), [1, 1]);
    host.offsets_after(&after_restore(&host.state(), &|_| 10).unwrap());
    assert_eq!([500, 501, 502].map(|day| host.offsets_on_day(day)), [1, 1, 0]);
    assert!(["0", "-2", "soon"].iter().all(|it| OffsetRetention::parse(it).is_err()));
}

#[test]
fn a_sweep_removes_the_offsets_of_deleted_topics_and_then_unused_groups() {
    let mut host = Host::new();
    let (before, permit) = (host.state().revision(), host.permit("", -1).unwrap());
    let topics = (0..=u8::MAX).map(|id| TopicId([id; 16]));
    let all: Vec<_> = topics.flat_map(|id| [0, 1].map(|it| offset_of(id, it, 7))).collect();
    assert!(host.commit(&permit, &all));
    host.sweep(host.state().revision(), &|id| id == TOPIC);
    assert_eq!(offsets(&host.state(), GROUP).unwrap(), all[2..4]);
    host.sweep(before, &|_| false);
    assert_eq!(list(&host.state()).unwrap().len(), 1, "it has changed recently");
    host.sweep(host.state().revision(), &|_| false);
    assert!(list(&host.state()).unwrap().is_empty() && !host.commit(&permit, &all));
}

#[test]
fn a_consumers_partitions_are_read_from_its_assignment() {
    let assignment = subscription("t", &[0, 0, 0, 2, 0, 0, 0, 4, 0, 0, 0, 7, 255, 255, 255, 255]);
    for length in 0..assignment.len() {
        let member = Member { assignment: assignment.slice(..length), ..Member::default() };
        let expected = (length >= 21).then(|| ("t".to_owned(), vec![4, 7]));
        assert_eq!(member.partitions(), Vec::from_iter(expected));
    }
}

#[test]
fn records_have_the_documented_bytes() {
    let mut host = Host::new();
    let id = host.join_now(static_join("i", Bytes::from("s"))).member_id;
    assert_eq!(id, "i-00000000-0000-0000-0000-000000000000");
    host.sync(&id, 1, &[&id]);
    let permit = host.permit(&id, 1).unwrap();
    host.commit(&permit, &[offset_of(TOPIC, 2, 3)]);
    let id = &[&[38], id.as_bytes()].concat()[..];
    let member = b"\x01\x01i\x01c\x00\x90\x4e\xc0\x3e\x01\x05range\x01s";
    let expected = [
        (b"c/".to_vec(), vec![1]),
        (b"g/g".to_vec(), [b"\x01\x03\x02\x08consumer\x05range", id].concat()),
        (b"m/g".to_vec(), [b"\x01\x01\x61", id, member, id].concat()),
        ([b"o/g\xff", &[1; 16][..], &[0, 0, 0, 2]].concat(), b"\x01\x06\x01\x01m\x0a".to_vec()),
    ];
    let found = keys::page(&host.state(), KeyRange::all(), 0).unwrap();
    assert_eq!(
        found.iter().map(|it| (it.key.to_vec(), it.value.to_vec())).collect::<Vec<_>>(),
        expected
    );
}

#[test]
fn a_restored_group_has_no_members_and_no_offset_beyond_an_end() {
    let (mut host, leader, _) = Host::with_two(join("", &["range"]));
    let permit = host.permit(&leader, 2).unwrap();
    assert!(host.commit(&permit, &[offset_of(TOPIC, 0, 7), offset_of(TOPIC, 1, 11)]));
    for command in after_restore(&host.state(), &|_| 10).unwrap() {
        assert!(took_effect(&apply(&mut host.log, &command)));
    }
    let fitted = [offset_of(TOPIC, 0, 7), offset_of(TOPIC, 1, 10)];
    assert_eq!(offsets(&host.state(), GROUP).unwrap(), fitted);
    host.fail_over();
    assert_eq!((host.record().header.state, host.record().members), (State::Empty, Vec::new()));
    assert_eq!(host.permit(&leader, 2), Err(25));
    assert_eq!(host.join_now(join("", &["range"])).generation_id, 4);
}

#[test]
fn added_offsets_replace_none_that_was_committed_since_the_read() {
    let mut log = KeySpace::open(Arc::new(MemoryEngine::new()), GroupId::DEFAULT, 1).unwrap();
    let at = |partition, offset| {
        [Offset {
            topic: TOPIC,
            partition,
            committed: Committed { offset, ..Committed::default() },
        }]
    };
    let read_at = apply(&mut log, &set_offsets(GROUP, None, &at(0, 1))[0]).revision;
    let record = read(&log.reader(), GROUP).unwrap();
    apply(&mut log, &set_offsets(GROUP, record.as_ref(), &at(1, 9))[0]);

    let mut add = |offsets: &[Offset]| {
        took_effect(&apply(&mut log, &add_offsets(GROUP, record.as_ref(), offsets, read_at)[0]))
    };
    assert!(!add(&at(1, 2)));
    assert!(add(&at(2, 2)));
    assert_eq!(offset(&log.reader(), GROUP, TOPIC, 1).unwrap().unwrap().offset, 9);
}
