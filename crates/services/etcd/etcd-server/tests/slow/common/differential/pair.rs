//! Sends the same steps to two servers, and compares their answers.

mod lock_service;

use super::answer::Answer;
use super::explained::{BROKEN, LATE_DELETION, Rule, explain};
use super::method::{Method, Reply};
use super::side::Side;
use super::step::{OBSERVERS, STREAMS, Step};
use super::watching::Said;
use bytes::Bytes;
use pb::watch_request::RequestUnion;
use prost::Message;
use std::collections::{BTreeMap, BTreeSet};
use std::fmt::Debug;
use synod_etcd_server::proto::etcdserverpb as pb;
use synod_etcd_server::proto::mvccpb::event::EventType;
use synod_etcd_server::proto::v3electionpb::LeaderKey;
use tonic::Code;

/// What the next requests may be about.
#[derive(Clone, Default, Debug)]
pub struct Facts {
    pub revision: i64,
    pub compacted: i64,
    /// Claims that were granted, and who was elected, the newest first.
    pub claims: Vec<Bytes>,
    pub leaders: Vec<LeaderKey>,
}

pub struct Pair {
    subject: Side,
    oracle: Side,
    pub facts: Facts,
    /// Watches that began at the compacted revision, with it, by stream and id.
    from_compacted: BTreeMap<(usize, i64), i64>,
    /// The newest revision at which those who wait were compared.
    rested_at: i64,
    /// Up to where history was compacted when each observer began.
    observed_from: [i64; OBSERVERS],
}

/// A difference that nothing explains.
#[derive(Clone, PartialEq, Debug)]
pub struct Found {
    pub asked: String,
    pub subject: String,
    pub oracle: String,
}

impl Found {
    pub fn brief(&self) -> String {
        let Self { asked, subject, oracle } = self;
        format!("{asked}\n  synod: {subject}\n  etcd:  {oracle}")
    }
}

/// How the answers to one step compare.
pub enum Verdict {
    Same,
    Explained(Vec<&'static str>),
    /// Explained; but the two go different ways from here on.
    Parted(&'static str),
    Different(Found),
    /// It could not have been compared, and was left out.
    Unasked,
}

impl Verdict {
    /// Both, one after the other.
    fn and(self, next: Self) -> Self {
        match (self, next) {
            (Self::Explained(mut names), Self::Explained(more)) => {
                names.extend(more);
                Self::Explained(names)
            }
            (Self::Same, next) => next,
            (Self::Explained(names), Self::Same) => Self::Explained(names),
            (Self::Explained(_), next) => next,
            (last, _) => last,
        }
    }
}

impl Pair {
    pub fn new(subject: Side, oracle: Side) -> Self {
        let facts = Facts { revision: 1, compacted: -1, ..Facts::default() };
        let (from_compacted, observed_from) = (BTreeMap::new(), [-1; OBSERVERS]);
        Self { subject, oracle, facts, from_compacted, rested_at: 0, observed_from }
    }

    /// Asks both, and compares.
    pub async fn ask(&mut self, step: &Step) -> Verdict {
        if self.is_unfollowable(step).await {
            return Verdict::Unasked;
        }
        // What a watch has still to tell when it, or its history, goes, is a matter of chance.
        if *step != Step::Settle
            && self.needs_rest(step)
            && let Verdict::Different(found) = self.ask_one(&Step::Settle).await
        {
            return Verdict::Different(found);
        }
        let verdict = self.ask_one(step).await;
        // It ends at once or a little later: its id is free only then.
        if self.is_doomed(step) && matches!(verdict, Verdict::Same) {
            return self.ask_one(&Step::Settle).await;
        }
        verdict
    }

    /// Whether it creates a watch whose past is compacted.
    fn is_doomed(&self, step: &Step) -> bool {
        let Step::Watch { message, .. } = step else { return false };
        matches!(
            watch_request(message),
            Some(RequestUnion::CreateRequest(create))
                if create.start_revision != 0 && create.start_revision < self.facts.compacted
        )
    }

    async fn ask_one(&mut self, step: &Step) -> Verdict {
        let (ours, theirs) = tokio::join!(self.subject.perform(step), self.oracle.perform(step));
        self.learn(step, &ours);
        let verdict = match compare(step, &ours, &theirs) {
            Verdict::Same if *step == Step::Settle => self.compare_watches().await,
            verdict => verdict,
        };
        match verdict {
            Verdict::Same | Verdict::Explained(_) if self.may_grant(step) => {
                self.rested_at = self.facts.revision;
                verdict.and(self.compare_lock_service().await)
            }
            _ => verdict,
        }
    }

    /// Whether anybody who waits may have been told something.
    fn may_grant(&self, step: &Step) -> bool {
        let moved = self.facts.revision != self.rested_at;
        let contends =
            matches!(step, Step::Contend { .. } | Step::GiveUp { .. } | Step::Observe { .. });
        !self.subject.lock_calls.is_empty() && (moved || contends)
    }

    /// Whether it ends a watch, or the past that one may still tell; an etcd 3.5.16 answers a request for
    /// progress only if all has been told.
    fn needs_rest(&self, step: &Step) -> bool {
        let watched = self.subject.streams.iter().any(Option::is_some);
        match step {
            Step::Call { method: Method::Compact, .. } => {
                watched || !self.subject.lock_calls.is_empty()
            }
            Step::Watch { message, .. } => {
                watched && !matches!(watch_request(message), Some(RequestUnion::CreateRequest(_)))
            }
            Step::Close { .. } => watched,
            _ => false,
        }
    }

    fn learn(&mut self, step: &Step, answers: &[Answer]) {
        if let Some(revision) = answers.iter().filter_map(Answer::revision).max() {
            self.facts.revision = self.facts.revision.max(revision);
        }
        match step {
            Step::Call { method: Method::Compact, message }
                if matches!(answers, [Answer::Reply(_)]) =>
            {
                let request = pb::CompactionRequest::decode(message.clone()).unwrap_or_default();
                self.facts.compacted = request.revision;
            }
            Step::Observe { seat, .. } => self.observed_from[*seat] = self.facts.compacted,
            Step::Watch { stream, message } => {
                if let Some(RequestUnion::CreateRequest(request)) = watch_request(message)
                    && request.start_revision == self.facts.compacted
                {
                    self.note_start(*stream, request.start_revision);
                }
            }
            _ => {}
        }
    }

    /// Every watch that was created just now begins there.
    fn note_start(&mut self, stream: usize, revision: i64) {
        let Some(watching) = &self.subject.streams[stream] else { return };
        for (watch, said) in &watching.said {
            let last = said.iter().rev().find_map(created);
            if last.is_some() {
                self.from_compacted.insert((stream, *watch), revision);
            }
        }
    }

    /// Compares what all watches have said since the last time.
    async fn compare_watches(&mut self) -> Verdict {
        let mut explained = Vec::new();
        for stream in 0..STREAMS {
            let (Some(ours), Some(theirs)) =
                (&mut self.subject.streams[stream], &mut self.oracle.streams[stream])
            else {
                continue;
            };
            let watches: BTreeSet<i64> =
                ours.said.keys().chain(theirs.said.keys()).copied().collect();
            for watch in watches {
                if let Some(revision) = self.from_compacted.get(&(stream, watch)) {
                    let forgotten = forget(&mut ours.said, watch, *revision)
                        + forget(&mut theirs.said, watch, *revision);
                    explained.extend((forgotten > 0).then_some(LATE_DELETION));
                }
                let count = |said: &BTreeMap<i64, Vec<Said>>| said.get(&watch).map_or(0, Vec::len);
                let most = count(&ours.said).max(count(&theirs.said));
                tokio::join!(ours.listen_to(watch, most), theirs.listen_to(watch, most));
                let asked = || format!("what watch {watch} of stream {stream} says");
                if let Some(found) =
                    first(asked, most, ours.said.get(&watch), theirs.said.get(&watch))
                {
                    return Verdict::Different(found);
                }
                // Nothing but what was compared: more may have come meanwhile.
                for side in [&mut *ours, &mut *theirs] {
                    side.said.entry(watch).or_default().drain(..most);
                }
            }
            let ends = [&ours.end, &theirs.end].map(|end| Vec::from_iter(end.clone()));
            if let Verdict::Different(found) = compare(&Step::Settle, &ends[0], &ends[1]) {
                return Verdict::Different(found);
            }
        }
        if explained.is_empty() { Verdict::Same } else { Verdict::Explained(explained) }
    }
}

fn watch_request(message: &[u8]) -> Option<RequestUnion> {
    pb::WatchRequest::decode(message).ok()?.request_union
}

fn created(said: &Said) -> Option<()> {
    let Said::Message(answer) = said else { return None };
    let Answer::Reply(Reply::Watch(response)) = &**answer else { return None };
    response.created.then_some(())
}

/// Removes the deletions of one revision; how many there were.
fn forget(said: &mut BTreeMap<i64, Vec<Said>>, watch: i64, revision: i64) -> usize {
    let Some(said) = said.get_mut(&watch) else { return 0 };
    let before = said.len();
    said.retain(|said| match said {
        Said::Event { event, .. } => {
            let at = event.kv.as_ref().map_or(0, |kv| kv.mod_revision);
            event.r#type() != EventType::Delete || at != revision
        }
        Said::Message(_) => true,
    });
    before - said.len()
}

fn compare(step: &Step, ours: &[Answer], theirs: &[Answer]) -> Verdict {
    // etcd may take what ended the stream here, and may or may not refuse what comes after it.
    let same_end = ours.len() == theirs.len() && is_broken_stream(step, theirs);
    if is_broken_stream(step, ours) && !same_end {
        return Verdict::Parted(BROKEN);
    }
    let mut used: Vec<&'static Rule> = Vec::new();
    for (subject, oracle) in ours.iter().zip(theirs) {
        if subject != oracle {
            match explain(step, subject, oracle) {
                Some(rules) => used.extend(rules),
                None => return Verdict::Different(found(step.to_string(), subject, oracle)),
            }
        }
    }
    if ours.len() != theirs.len() {
        return Verdict::Different(found(step.to_string(), &ours, &theirs));
    }
    // What etcd refused has changed nothing.
    let done = theirs.iter().any(|answer| matches!(answer, Answer::Reply(_)));
    match used.iter().find(|rule| rule.parts && done) {
        Some(rule) => Verdict::Parted(rule.name),
        None if used.is_empty() => Verdict::Same,
        None => Verdict::Explained(used.iter().map(|rule| rule.name).collect()),
    }
}

fn found(asked: String, subject: &impl Debug, oracle: &impl Debug) -> Found {
    Found { asked, subject: format!("{subject:?}"), oracle: format!("{oracle:?}") }
}

/// Whether a message was refused that no encoder makes, which ended its stream.
fn is_broken_stream(step: &Step, answers: &[Answer]) -> bool {
    let broken = match step {
        Step::Watch { message, .. } => Method::Watch.request(message).is_none(),
        Step::KeepAlive { messages } => {
            messages.iter().any(|message| Method::LeaseKeepAlive.request(message).is_none())
        }
        _ => false,
    };
    broken && matches!(answers.last(), Some(Answer::Error(Code::Internal, _)))
}

/// The first place in which two lists differ.
fn first<T: PartialEq + Debug>(
    asked: impl Fn() -> String,
    count: usize,
    ours: Option<&Vec<T>>,
    theirs: Option<&Vec<T>>,
) -> Option<Found> {
    let (ours, theirs) = (ours.map_or(&[][..], |list| list), theirs.map_or(&[][..], |list| list));
    (0..count)
        .find(|index| ours.get(*index) != theirs.get(*index))
        .map(|index| found(asked(), &ours.get(index), &theirs.get(index)))
}
