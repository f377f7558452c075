//! A call to one server that waits for a lock or an election.

use super::answer::Answer;
use super::method::Reply;
use super::queues::{Claim, Queues};
use super::raw;
use super::side::ANSWER_TIMEOUT;
use super::step::Step;
use super::tamper::{Tamper, tampered};
use synod_etcd_server::proto::v3lockpb::LockResponse;
use tokio::task::JoinSet;
use tonic::transport::Channel;

pub struct Caller {
    /// What was asked.
    pub step: Step,
    /// Ends with this value.
    call: JoinSet<Answer>,
    /// What it asks for, if that can be understood.
    pub claim: Option<Claim>,
    /// That of its claim, once it was seen.
    generation: Option<i64>,
    /// Whether it had to.
    waited: bool,
    pub answer: Option<Answer>,
    tamper: Option<Tamper>,
}

impl Caller {
    pub fn start(channel: &Channel, step: &Step, tamper: Option<Tamper>) -> Self {
        let (method, message) = step.message().expect("a caller has something to ask");
        let claim = Claim::of(method, message);
        let (channel, message) = (channel.clone(), message.clone());
        let mut call = JoinSet::new();
        call.spawn(async move {
            let said = raw::unary(&channel, method.path(), message).await;
            tampered(tamper, Answer::of(method, said))
        });
        Self {
            step: step.clone(),
            call,
            claim,
            generation: None,
            waited: false,
            answer: None,
            tamper,
        }
    }

    /// Whether its claim is still there.
    pub fn has_claim(&self, queues: &Queues) -> bool {
        let key = self.claim.as_ref().map(|claim| &claim.key);
        let there = key.and_then(|key| queues.generation(key));
        there.is_some() && (self.generation.is_none() || self.generation == there)
    }

    /// Follows it until it has answered, or must wait; false if it has not come so far yet.
    pub async fn follow(&mut self, queues: &Queues) -> bool {
        if let Some(ended) = self.call.try_join_next() {
            self.take(ended.unwrap());
        }
        let Some(claim) = self.claim.clone() else {
            self.end().await;
            return true;
        };
        if self.answer.is_some() {
            return true;
        }
        self.generation = self.generation.or_else(|| queues.generation(&claim.key));
        let Some(generation) = self.generation else { return false };
        if !queues.has_older(&claim.name, generation) {
            self.end().await;
            return true;
        }
        self.waited = true;
        if self.tamper == Some(Tamper::GrantedEarly) {
            let granted = LockResponse { header: None, key: claim.key };
            self.answer = Some(Answer::Reply(Reply::Lock(granted)));
        }
        true
    }

    /// Waits for the answer, which must come now.
    pub async fn end(&mut self) {
        if self.answer.is_none() {
            let ended = tokio::time::timeout(ANSWER_TIMEOUT, self.call.join_next()).await;
            self.take(ended.map_or(Answer::Silence, |said| said.unwrap().unwrap()));
        }
    }

    /// Keeps the answer; with a fault that only those show who have waited.
    fn take(&mut self, answer: Answer) {
        let spoils = self.waited && self.tamper == Some(Tamper::WokenForNothing);
        let spoilt = spoils && matches!(answer, Answer::Reply(_));
        self.answer = Some(if spoilt { Answer::End } else { answer });
    }
}
