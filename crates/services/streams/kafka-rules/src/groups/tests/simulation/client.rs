//! A consumer of either protocol. It uses a new partition at once, and takes its time to revoke one.

use super::super::consumers::{brief, complete};
use super::super::*;
use crate::groups::subscription;
use bytes::BufMut;
use std::collections::BTreeSet;

pub(super) type Numbers = BTreeSet<i32>;

#[derive(Debug, Default)]
enum Phase {
    #[default]
    Join,
    Sync(Vec<SyncGroupRequestAssignment>),
    Consume,
}

#[derive(Debug, Default)]
pub(super) struct Client {
    pub(super) is_classic: bool,
    pub(super) identity: Identity,
    pub(super) epoch: i32,
    /// The partitions that it reads.
    pub(super) owned: Numbers,
    /// Those that it was last given.
    assigned: Numbers,
    /// What its last heartbeat has said; `None` after a failure.
    reported: Option<Numbers>,
    phase: Phase,
}

impl Client {
    pub(super) fn new(is_classic: bool, id: u64, instance: Option<String>) -> Self {
        let member = if is_classic { String::new() } else { format!("m{id}") };
        Self { is_classic, identity: Identity { member, instance }, ..Self::default() }
    }

    pub(super) fn revoke(&mut self) {
        if self.owned != self.assigned {
            self.owned.clone_from(&self.assigned);
            // A cooperative classic member joins again after it has revoked.
            self.phase = Phase::Join;
        }
    }

    pub(super) fn fail(&mut self) {
        self.reported = None;
    }

    /// `partitions` is the size of the topic.
    pub(super) fn receive(&mut self, response: Response, partitions: i32) {
        match response {
            Response::Heartbeat(response) => {
                self.epoch = response.member_epoch;
                if let Some(assignment) = response.assignment {
                    self.take(assignment.topic_partitions.into_iter().flat_map(|it| it.partitions));
                }
            }
            Response::Join(joined) => {
                self.identity.member.clone_from(&joined.member_id);
                if joined.error_code.is_ok() {
                    self.epoch = joined.generation_id;
                    self.phase = Phase::Sync(assign(&joined, partitions));
                }
            }
            Response::Sync(synced) => {
                let topics = subscription::plain_assignment(&synced.assignment, "").unwrap();
                self.take(topics.into_iter().flat_map(|(_, numbers)| numbers));
                self.phase = Phase::Consume;
            }
            Response::Code(ErrorCode::NONE) => {}
            Response::Code(ErrorCode::REBALANCE_IN_PROGRESS) => self.phase = Phase::Join,
            Response::Code(
                ErrorCode::UNKNOWN_MEMBER_ID
                | ErrorCode::FENCED_INSTANCE_ID
                | ErrorCode::FENCED_MEMBER_EPOCH
                | ErrorCode::ILLEGAL_GENERATION,
            ) => {
                let mut identity = self.identity.clone();
                if self.is_classic && response != Response::Code(ErrorCode::ILLEGAL_GENERATION) {
                    identity.member.clear();
                }
                *self = Self { is_classic: self.is_classic, identity, ..Self::default() };
            }
            _ => self.fail(),
        }
    }

    fn take(&mut self, assigned: impl Iterator<Item = i32>) {
        self.assigned = assigned.collect();
        self.owned.extend(&self.assigned);
    }

    pub(super) fn request(&mut self, random: u128) -> Request {
        if !self.is_classic {
            return self.heartbeat();
        }
        let Identity { member, instance } = self.identity.clone();
        match &self.phase {
            Phase::Join => {
                let mut join = Join { fetches_id: true, random, ..join(&member, &["turns"]) };
                let owned = [&NO_DATA[..], &topic_with(&self.owned)].concat();
                join.request.protocols[0].metadata = subscription("t", &owned);
                join.request.group_instance_id = instance;
                Request::Join(Box::new(join))
            }
            Phase::Sync(assignments) => Request::Sync(Box::new(SyncGroupRequest {
                generation_id: self.epoch,
                member_id: member,
                group_instance_id: instance,
                assignments: assignments.clone(),
                ..SyncGroupRequest::default()
            })),
            Phase::Consume => Request::Heartbeat(self.identity.clone(), self.epoch),
        }
    }

    fn heartbeat(&mut self) -> Request {
        let is_known = self.epoch > 0 && self.reported.as_ref() == Some(&self.owned);
        self.reported = Some(self.owned.clone());
        let id = &self.identity.member;
        let owned = Vec::from_iter(self.owned.iter().copied());
        self.signed(if is_known { brief(id, self.epoch) } else { complete(id, self.epoch, &owned) })
    }

    fn signed(&self, mut heartbeat: Heartbeat) -> Request {
        heartbeat.request.instance_id.clone_from(&self.identity.instance);
        Request::Consumer(Box::new(heartbeat))
    }

    pub(super) fn farewell(&self) -> Request {
        if self.is_classic {
            return Request::Leave(vec![self.identity.clone()]);
        }
        let epoch = if self.identity.instance.is_some() { -2 } else { -1 };
        self.signed(brief(&self.identity.member, epoch))
    }
}

const NO_DATA: [u8; 4] = [0xff; 4];

/// The array of topics in a classic subscription or assignment.
fn topic_with(numbers: &Numbers) -> Vec<u8> {
    let mut out = vec![0, 0, 0, 1, 0, 1, b't'];
    out.put_u32(numbers.len() as u32);
    numbers.iter().for_each(|number| out.put_i32(*number));
    out
}

/// What a classic member has said that it owns.
pub(super) fn claims(metadata: &[u8]) -> Numbers {
    let topics = subscription::owned(metadata).unwrap();
    topics.into_iter().flat_map(|(_, numbers)| numbers).collect()
}

/// A cooperative assignor: it deals the partitions out in turn, but holds back those that another member still owns.
fn assign(joined: &JoinGroupResponse, partitions: i32) -> Vec<SyncGroupRequestAssignment> {
    let taken: Numbers = joined.members.iter().flat_map(|it| claims(&it.metadata)).collect();
    let mut assignments = Vec::new();
    for (place, member) in (0..).zip(&joined.members) {
        let own = claims(&member.metadata);
        let share = (place..partitions).step_by(joined.members.len());
        let free = share.filter(|number| own.contains(number) || !taken.contains(number)).collect();
        let assignment = [&[0, 0][..], &topic_with(&free), &NO_DATA].concat().into();
        assignments
            .push(SyncGroupRequestAssignment { member_id: member.member_id.clone(), assignment });
    }
    assignments
}
