//! Compares the calls that wait for locks and elections, and the observers: which call is granted,
//! when, and with which answer.

use super::super::answer::Answer;
use super::super::explained::COMPACTED;
use super::super::method::{Method, Reply};
use super::super::queues::Claim;
use super::super::step::{OBSERVERS, SEATS, Step};
use super::{Facts, Pair, Verdict, compare, found};
use bytes::Bytes;
use tonic::Code;

/// How many claims and leaders are remembered, to be asked about.
const REMEMBERED: usize = 4;

impl Pair {
    /// What nobody could compare: a seat that is taken, or empty; a call that would wait with a claim
    /// that is there already, of which nothing tells whether it has begun to; one that gives up a claim
    /// that it lost, which etcd deletes whoever made it since, sooner or later.
    pub(super) async fn is_unfollowable(&self, step: &Step) -> bool {
        let lock_calls = &self.subject.lock_calls;
        match step {
            Step::Contend { seat, method, message } => {
                lock_calls.callers[*seat].is_some() || self.has_to_queue(*method, message).await
            }
            Step::GiveUp { seat } => match &lock_calls.callers[*seat] {
                Some(caller) => !caller.has_claim(&lock_calls.queues().await),
                None => true,
            },
            Step::Observe { seat, .. } => lock_calls.observers[*seat].is_some(),
            Step::LookAway { seat } => lock_calls.observers[*seat].is_none(),
            _ => false,
        }
    }

    /// Whether its claim is there, behind another one.
    async fn has_to_queue(&self, method: Method, message: &[u8]) -> bool {
        let Some(claim) = Claim::of(method, message) else { return false };
        let queues = self.subject.lock_calls.queues().await;
        let generation = queues.generation(&claim.key);
        generation.is_some_and(|generation| queues.has_older(&claim.name, generation))
    }

    /// Compares what was told since the last time.
    pub(super) async fn compare_lock_service(&mut self) -> Verdict {
        tokio::join!(self.subject.lock_calls.rest(), self.oracle.lock_calls.rest());
        let mut verdict = Verdict::Same;
        for seat in 0..SEATS {
            verdict = verdict.and(self.compare_caller(seat).await);
        }
        for seat in 0..OBSERVERS {
            verdict = verdict.and(self.compare_observer(seat));
        }
        verdict
    }

    async fn compare_caller(&mut self, seat: usize) -> Verdict {
        let (Some(ours), Some(theirs)) =
            (&self.subject.lock_calls.callers[seat], &self.oracle.lock_calls.callers[seat])
        else {
            return Verdict::Same;
        };
        let lost = ours.answer.as_ref().is_some_and(is_loss);
        let has_claim = lost && ours.has_claim(&self.subject.lock_calls.queues().await);
        let verdict = match (&ours.answer, &theirs.answer) {
            (None, None) => return Verdict::Same,
            // etcd tells it when those before it have gone.
            (Some(_), None) if lost && !has_claim => return Verdict::Same,
            (Some(subject), Some(oracle)) if !has_claim => {
                learn(&mut self.facts, subject);
                match is_compacted(oracle) {
                    true => Verdict::Parted(COMPACTED),
                    false => compare(
                        &ours.step,
                        std::slice::from_ref(subject),
                        std::slice::from_ref(oracle),
                    ),
                }
            }
            (subject, oracle) => {
                Verdict::Different(found(ours.step.to_string(), &subject, &oracle))
            }
        };
        self.subject.lock_calls.callers[seat] = None;
        self.oracle.lock_calls.callers[seat] = None;
        verdict
    }

    fn compare_observer(&mut self, seat: usize) -> Verdict {
        let (Some(ours), Some(theirs)) = (
            &mut self.subject.lock_calls.observers[seat],
            &mut self.oracle.lock_calls.observers[seat],
        ) else {
            return Verdict::Same;
        };
        let (subject, oracle) = (std::mem::take(&mut ours.told), std::mem::take(&mut theirs.told));
        let compacted = self.facts.compacted > self.observed_from[seat];
        if compacted && oracle.last() == Some(&Answer::End) {
            return Verdict::Parted(COMPACTED);
        }
        compare(&ours.step, &subject, &oracle)
    }
}

/// Whether a caller is told that its claim is gone.
fn is_loss(answer: &Answer) -> bool {
    matches!(answer, Answer::Error(Code::Unknown, text) if text.ends_with(": session is expired"))
}

/// Whether etcd could not follow a queue, since its history was compacted at that moment.
fn is_compacted(answer: &Answer) -> bool {
    matches!(answer, Answer::Error(Code::Unknown, text)
        if text == "etcdserver: mvcc: required revision has been compacted")
}

/// What may be asked about next.
fn learn(facts: &mut Facts, answer: &Answer) {
    match answer {
        Answer::Reply(Reply::Lock(reply)) => remember(&mut facts.claims, reply.key.clone()),
        Answer::Reply(Reply::Campaign(reply)) => {
            if let Some(leader) = reply.leader.clone() {
                remember(&mut facts.claims, Bytes::clone(&leader.key));
                remember(&mut facts.leaders, leader);
            }
        }
        _ => {}
    }
}

fn remember<T>(list: &mut Vec<T>, new: T) {
    list.truncate(REMEMBERED - 1);
    list.insert(0, new);
}
