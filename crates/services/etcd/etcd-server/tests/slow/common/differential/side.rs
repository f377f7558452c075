//! One of the two servers, with its open streams and calls.

use super::answer::Answer;
use super::lock_calls::LockCalls;
use super::method::{Method, Reply};
use super::raw;
use super::step::{FUTURE_STREAM, STREAMS, Step};
use super::tamper::{Tamper, tampered};
use super::watching::{self, SENTINEL_KEY, Watching};
use bytes::Bytes;
use prost::Message;
use std::time::Duration;
use synod_etcd_server::proto::etcdserverpb as pb;
use tonic::transport::Channel;

/// Longer than any request takes, on the slowest machine.
pub const ANSWER_TIMEOUT: Duration = Duration::from_secs(30);

pub struct Side {
    channel: Channel,
    pub streams: [Option<Watching>; STREAMS],
    pub lock_calls: LockCalls,
    /// What is done to its answers, in tests of the comparison.
    tamper: Option<Tamper>,
    /// Whether a watch was created, since watches were settled last, that has a past to tell; also by
    /// the server itself, for those who wait.
    catching_up: bool,
}

impl Side {
    pub fn new(channel: Channel, tamper: Option<Tamper>) -> Self {
        let lock_calls = LockCalls::new(channel.clone(), tamper);
        let streams = [const { None }; STREAMS];
        Self { channel, streams, lock_calls, tamper, catching_up: false }
    }

    /// Asks, and gives what is answered. What watches say gathers in their streams.
    pub async fn perform(&mut self, step: &Step) -> Vec<Answer> {
        match step {
            Step::Call { method, message } => vec![self.call(*method, message.clone()).await],
            Step::Stray { path, message } => {
                let said = raw::unary(&self.channel, path, message.clone()).await;
                vec![Answer::of(Method::Range, said)]
            }
            Step::GrantDrawn { ttl } => self.grant_drawn(*ttl).await,
            Step::KeepAlive { messages } => self.keep_alive(messages.clone()).await,
            Step::Watch { stream, message } => {
                let mut watching = match self.streams[*stream].take() {
                    Some(watching) => watching,
                    None => Watching::open(&self.channel, self.tamper).await,
                };
                watching.send(message.clone()).await;
                self.catching_up |= watching::has_past(message);
                let ended = watching.end.clone();
                self.streams[*stream] = Some(watching);
                ended.into_iter().collect()
            }
            Step::Close { stream } => {
                self.streams[*stream] = None;
                Vec::new()
            }
            Step::Settle => self.settle().await,
            Step::Contend { .. }
            | Step::GiveUp { .. }
            | Step::Observe { .. }
            | Step::LookAway { .. } => {
                self.catching_up = true;
                self.lock_calls.perform(step).await
            }
        }
    }

    async fn call(&self, method: Method, message: Bytes) -> Answer {
        let asking = raw::unary(&self.channel, method.path(), message);
        let answer = match tokio::time::timeout(ANSWER_TIMEOUT, asking).await {
            Ok(said) => Answer::of(method, said),
            Err(_) => Answer::Silence,
        };
        tampered(self.tamper, answer)
    }

    async fn grant_drawn(&self, ttl: i64) -> Vec<Answer> {
        let grant = pb::LeaseGrantRequest { ttl, id: 0 }.encode_to_vec();
        let mut granted = self.call(Method::LeaseGrant, grant.into()).await;
        let Answer::Reply(Reply::LeaseGrant(reply)) = &mut granted else { return vec![granted] };
        let id = reply.id;
        reply.id = id.signum();
        let revoke = pb::LeaseRevokeRequest { id }.encode_to_vec();
        vec![granted, self.call(Method::LeaseRevoke, revoke.into()).await]
    }

    async fn keep_alive(&self, messages: Vec<Bytes>) -> Vec<Answer> {
        let requests = tokio_stream::iter(messages);
        let opened = raw::streaming(&self.channel, Method::LeaseKeepAlive.path(), requests).await;
        let mut responses = match opened {
            Ok(responses) => responses,
            Err(status) => return vec![Answer::of(Method::LeaseKeepAlive, Err(status))],
        };
        let mut answers = Vec::new();
        loop {
            match tokio::time::timeout(ANSWER_TIMEOUT, responses.message()).await {
                Ok(Ok(Some(message))) => {
                    let answer = Answer::of(Method::LeaseKeepAlive, Ok(message));
                    answers.push(tampered(self.tamper, answer));
                }
                Ok(Ok(None)) => answers.push(Answer::End),
                Ok(Err(status)) => answers.push(Answer::of(Method::LeaseKeepAlive, Err(status))),
                Err(_) => answers.push(Answer::Silence),
            }
            if !matches!(answers.last(), Some(Answer::Reply(_) | Answer::Unreadable(_))) {
                return answers;
            }
        }
    }

    /// Writes what every stream watches, and waits until each has told it, and all that it had to
    /// tell before.
    async fn settle(&mut self) -> Vec<Answer> {
        let put = pb::PutRequest { key: SENTINEL_KEY.into(), ..Default::default() };
        let answer = self.call(Method::Put, put.encode_to_vec().into()).await;
        let revision = answer.revision().unwrap_or(0);
        if std::mem::take(&mut self.catching_up) {
            self.catch_up(revision).await;
        }
        for (stream, watching) in self.streams.iter_mut().enumerate() {
            if let Some(watching) = watching {
                watching.settle(revision, stream != FUTURE_STREAM).await;
            }
        }
        vec![answer]
    }

    /// Waits until the server has come to all watches with a past, and until it was heard of each that
    /// has none any more: an etcd 3.5.16 tells no progress before those are cancelled.
    async fn catch_up(&mut self, revision: i64) {
        let [first, second, _future] = &mut self.streams;
        let [first, second] =
            [first, second].map(|stream| stream.as_mut().filter(|watching| watching.end.is_none()));
        if first.is_none() && second.is_none() {
            return Watching::open(&self.channel, None).await.catch_up(revision).await;
        }
        let catch_up = async |watching: Option<&mut Watching>| {
            if let Some(watching) = watching {
                watching.catch_up(revision).await;
            }
        };
        tokio::join!(catch_up(first), catch_up(second));
    }
}
