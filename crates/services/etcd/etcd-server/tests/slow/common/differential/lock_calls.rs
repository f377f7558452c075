//! The calls to one server that wait for locks and elections, and its observers. After each step
//! the test waits until all of them have received what they must.

use super::answer::Answer;
use super::caller::Caller;
use super::observer::Observer;
use super::queues::Queues;
use super::side::ANSWER_TIMEOUT;
use super::step::{OBSERVERS, SEATS, Step};
use super::tamper::Tamper;
use super::{method::Method, raw};
use bytes::Bytes;
use prost::Message;
use std::time::{Duration, Instant};
use synod_etcd_server::proto::etcdserverpb as pb;
use tonic::transport::Channel;

/// How long a claim may stay after its caller has given up: see [`LockCalls::give_up`].
const GIVE_UP_TIMEOUT: Duration = Duration::from_secs(5);

pub struct LockCalls {
    channel: Channel,
    tamper: Option<Tamper>,
    pub callers: [Option<Caller>; SEATS],
    pub observers: [Option<Observer>; OBSERVERS],
}

impl LockCalls {
    pub fn new(channel: Channel, tamper: Option<Tamper>) -> Self {
        let (callers, observers) = ([const { None }; SEATS], [const { None }; OBSERVERS]);
        Self { channel, tamper, callers, observers }
    }

    pub async fn perform(&mut self, step: &Step) -> Vec<Answer> {
        match step {
            Step::Contend { seat, .. } => {
                self.callers[*seat] = Some(Caller::start(&self.channel, step, self.tamper));
            }
            Step::GiveUp { seat } => return self.give_up(*seat).await.into_iter().collect(),
            Step::Observe { seat, .. } => {
                self.observers[*seat] = Some(Observer::start(&self.channel, step, self.tamper));
            }
            Step::LookAway { seat } => self.observers[*seat] = None,
            _ => {}
        }
        Vec::new()
    }

    pub fn is_empty(&self) -> bool {
        self.callers.iter().all(Option::is_none) && self.observers.iter().all(Option::is_none)
    }

    pub async fn queues(&self) -> Queues {
        Queues::read(&self.channel).await
    }

    /// Waits until everybody has answered, or must wait.
    pub async fn rest(&mut self) {
        let started = Instant::now();
        while !self.follow_callers().await && started.elapsed() < ANSWER_TIMEOUT {
            tokio::task::yield_now().await;
        }
        if self.observers.iter().any(Option::is_some) {
            // Read anew: a caller may have led since.
            let queues = self.queues().await;
            for observer in self.observers.iter_mut().flatten() {
                observer.follow(&queues).await;
            }
        }
    }

    /// Whether all callers are at rest. They are not if one has answered just now: with its answer it may
    /// have left the queue, and others that were found waiting have their turn.
    async fn follow_callers(&mut self) -> bool {
        let queues = self.queues().await;
        let mut at_rest = true;
        for caller in self.callers.iter_mut().flatten() {
            let had_answered = caller.answer.is_some();
            at_rest &= caller.follow(&queues).await;
            at_rest &= had_answered || caller.answer.is_none();
        }
        at_rest
    }

    /// Leaves the queue, and waits until the claim has gone with its caller. An etcd whose client goes
    /// while the claim is being made leaves it to its lease: then it is deleted here, and told.
    async fn give_up(&mut self, seat: usize) -> Option<Answer> {
        let key = self.callers[seat].take()?.claim?.key;
        let started = Instant::now();
        while started.elapsed() < GIVE_UP_TIMEOUT {
            if self.queues().await.generation(&key).is_none() {
                return Some(Answer::End);
            }
            tokio::task::yield_now().await;
        }
        let delete = pb::DeleteRangeRequest { key, ..Default::default() }.encode_to_vec();
        let path = Method::DeleteRange.path();
        // Whether it is there is seen by whoever reads next.
        let _ = raw::unary(&self.channel, path, Bytes::from(delete)).await;
        Some(Answer::Silence)
    }
}
