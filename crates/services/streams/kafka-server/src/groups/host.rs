//! Runs the coordinator while Metadata names this node for the service group: its clock, its writes and its sweeps.

use crate::Streams;
use std::collections::BTreeMap;
use std::convert::Infallible;
use std::fmt;
use std::time::Duration;
use synod_access::{Access, Failure, Refused};
use synod_kafka_rules::groups::{
    Coordinator, Deposed, Effect, Request, Response, Sweep, Ticket, Unreadable, took_effect,
};
use synod_kafka_wire::ErrorCode;
use synod_mvcc::{Applied, Command, Revision};
use tokio::sync::{Mutex, Notify, mpsc, oneshot, watch};
use tokio::task::{JoinSet, yield_now};
use tokio::time::{Instant, sleep, timeout};
use tracing::{debug, warn};

/// The requests that wait for the coordinator's task; connections with further ones wait for room.
const QUEUE_MAX: usize = 1024;
/// How often a node without requests looks whether it coordinates.
const LOOK_INTERVAL: Duration = Duration::from_millis(500);
/// How long a request waits for the claim of a node that has just become the coordinator. The claim is one write.
const CLAIM_WAIT: Duration = Duration::from_secs(3);
/// The most time that counts for sessions between two steps. A process that was paused has missed heartbeats, too.
const STEP_MAX: Duration = Duration::from_secs(2);
/// The delay before a refused write is proposed again, and between two terms.
const RETRY_DELAY: Duration = Duration::from_millis(50);
/// The time from the start of a term to its first sweep.
const FIRST_SWEEP_DELAY: Duration = Duration::from_mins(1);
/// The time between sweeps, and so the least time for which an unused group stays; as in Kafka.
const SWEEP_INTERVAL: Duration = Duration::from_mins(10);

#[derive(Debug)]
struct Asked {
    group: String,
    request: Request,
    response: oneshot::Sender<Response>,
}

/// Where connections send requests to the coordinator.
#[derive(Debug)]
pub(crate) struct Mailbox {
    sender: mpsc::Sender<Asked>,
    /// [`coordinate`] holds the lock for good.
    receiver: Mutex<mpsc::Receiver<Asked>>,
    /// The revision of this node's claim, during its term.
    claim: watch::Sender<Option<Revision>>,
    /// Has the node look at once whether it coordinates, and whether its claim is the newest.
    claim_wanted: Notify,
}

impl Default for Mailbox {
    fn default() -> Self {
        let (sender, receiver) = mpsc::channel(QUEUE_MAX);
        Self {
            sender,
            receiver: Mutex::new(receiver),
            claim: watch::Sender::new(None),
            claim_wanted: Notify::new(),
        }
    }
}

impl Streams {
    /// The revision of this node's claim as the coordinator. It waits for a claim that is due.
    pub(crate) async fn claim(&self) -> Result<Revision, ErrorCode> {
        if !self.coordinates() {
            return Err(ErrorCode::NOT_COORDINATOR);
        }
        let newest = self.service().and_then(|node| newest_claim(&node).ok());
        let is_current = |claim: &Option<Revision>| claim.is_some() && *claim >= newest;
        let mut claims = self.0.groups.claims();
        if !is_current(&claims.borrow()) {
            self.0.groups.claim_wanted.notify_one();
        }
        let claimed = async { claims.wait_for(is_current).await.ok().and_then(|claim| *claim) };
        timeout(CLAIM_WAIT, claimed).await.ok().flatten().ok_or(ErrorCode::NOT_COORDINATOR)
    }
}

impl Mailbox {
    /// Changes when a term of this node begins or ends.
    pub(crate) fn claims(&self) -> watch::Receiver<Option<Revision>> {
        self.claim.subscribe()
    }

    /// A request that is dropped was sent to the wrong node, or has outlived its coordinator.
    pub(super) async fn ask(&self, group: &str, request: Request) -> Response {
        let (response, responded) = oneshot::channel();
        _ = self.sender.send(Asked { group: group.to_owned(), request, response }).await;
        responded.await.unwrap_or(Response::Code(ErrorCode::NOT_COORDINATOR))
    }
}

/// Why a term has ended.
#[derive(Debug)]
enum Ended {
    Deposed,
    Failed(Failure),
    Unreadable(Unreadable),
}

impl fmt::Display for Ended {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match self {
            Self::Deposed => f.write_str("another node coordinates"),
            Self::Failed(failure) => failure.fmt(f),
            Self::Unreadable(error) => error.fmt(f),
        }
    }
}

impl From<Failure> for Ended {
    fn from(failure: Failure) -> Self {
        Self::Failed(failure)
    }
}

impl From<Unreadable> for Ended {
    fn from(error: Unreadable) -> Self {
        Self::Unreadable(error)
    }
}

impl From<Deposed> for Ended {
    fn from(_: Deposed) -> Self {
        Self::Deposed
    }
}

/// Runs until the node stops.
pub(crate) async fn coordinate(streams: &Streams) {
    let mut inbox = streams.0.groups.receiver.lock().await;
    loop {
        let first = tokio::select! {
            Some(asked) = inbox.recv() => Some(asked),
            () = streams.0.groups.claim_wanted.notified() => None,
            () = sleep(LOOK_INTERVAL) => None,
        };
        let Some(node) = streams.service().filter(|_| streams.coordinates()) else { continue };
        let Err(reason) = term(streams, &node, first, &mut inbox).await;
        streams.0.groups.claim.send_if_modified(|claim| claim.take().is_some());
        debug!(%reason, "no longer coordinating consumer groups");
        while inbox.try_recv().is_ok() {}
        sleep(RETRY_DELAY).await;
    }
}

/// Requests wait during the claim: clients would back off for longer than it takes.
async fn term(
    streams: &Streams,
    node: &Access,
    first: Option<Asked>,
    inbox: &mut mpsc::Receiver<Asked>,
) -> Result<Infallible, Ended> {
    let claimed = write(node, &Coordinator::claim()).await?;
    if !took_effect(&claimed) {
        return Err(Ended::Deposed);
    }
    let mut term = Term {
        node,
        coordinator: Coordinator::start(claimed.revision, &node.reader_now()?, 0)?,
        waiting: BTreeMap::new(),
        tickets: 0,
        rounds: JoinSet::new(),
        elapsed: Duration::ZERO,
        last_step: Instant::now(),
    };
    streams.0.groups.claim.send_replace(Some(claimed.revision));
    first.map(|asked| term.handle(asked)).transpose()?;
    tokio::select! {
        ended = term.run(streams, inbox) => ended,
        ended = until_overtaken(streams, node, claimed.revision) => ended,
        never = sweep_periodically(streams, node, claimed.revision) => match never {},
    }
}

fn newest_claim(node: &Access) -> Result<Revision, Ended> {
    Ok(Coordinator::newest_claim(&node.reader_now()?).map_err(Unreadable::from)?)
}

/// Ends the term if a request finds a later claim. That of a former coordinator can land late.
async fn until_overtaken(
    streams: &Streams,
    node: &Access,
    claim: Revision,
) -> Result<Infallible, Ended> {
    loop {
        streams.0.groups.claim_wanted.notified().await;
        if newest_claim(node)? != claim {
            return Err(Ended::Deposed);
        }
    }
}

struct Term<'a> {
    node: &'a Access,
    coordinator: Coordinator,
    waiting: BTreeMap<Ticket, oneshot::Sender<Response>>,
    tickets: u64,
    /// Each ends with its group, and with the result if it has written.
    rounds: JoinSet<Result<(String, Option<Applied>), Failure>>,
    elapsed: Duration,
    last_step: Instant,
}

impl Term<'_> {
    async fn run(
        &mut self,
        streams: &Streams,
        inbox: &mut mpsc::Receiver<Asked>,
    ) -> Result<Infallible, Ended> {
        while streams.coordinates() {
            let now_ms = self.now_ms();
            self.coordinator.tick(now_ms);
            self.carry_out();
            let timer = self.coordinator.next_timer_ms().map(|it| it.saturating_sub(now_ms));
            let pause = timer.map_or(LOOK_INTERVAL, Duration::from_millis).min(LOOK_INTERVAL);
            tokio::select! {
                Some(asked) = inbox.recv() => self.handle(asked)?,
                Some(ended) = self.rounds.join_next() => {
                    let (group, applied) = ended.map_err(|it| Failure::Fatal(it.to_string()))??;
                    let (state, now_ms) = (self.node.reader_now()?, self.now_ms());
                    match applied {
                        Some(applied) => self.coordinator.written(&group, &applied, &state, now_ms)?,
                        None => self.coordinator.confirmed(&group, &state, now_ms)?,
                    }
                }
                () = sleep(pause) => {}
            }
        }
        Err(Ended::Deposed)
    }

    fn now_ms(&mut self) -> u64 {
        let now = Instant::now();
        self.elapsed += (now - std::mem::replace(&mut self.last_step, now)).min(STEP_MAX);
        u64::try_from(self.elapsed.as_millis()).unwrap_or(u64::MAX)
    }

    fn handle(&mut self, Asked { group, request, response }: Asked) -> Result<(), Failure> {
        self.tickets += 1;
        let (ticket, now_ms) = (Ticket(self.tickets), self.now_ms());
        self.waiting.insert(ticket, response);
        let state = self.node.reader_now()?;
        if let Err(error) = self.coordinator.handle(ticket, &group, request, &state, now_ms) {
            super::unreadable(&group, &error);
        }
        Ok(())
    }

    fn carry_out(&mut self) {
        for effect in self.coordinator.take_effects() {
            match effect {
                Effect::Respond(ticket, response) => {
                    // Its connection may have closed.
                    _ = self.waiting.remove(&ticket).map(|waiting| waiting.send(response));
                }
                Effect::Write(group, command) => {
                    let node = self.node.clone();
                    self.rounds
                        .spawn(async move { Ok((group, Some(write(&node, &command).await?))) });
                }
                Effect::Confirm(group) => {
                    let node = self.node.clone();
                    self.rounds
                        .spawn(async move { node.linearize().await.map(|()| (group, None)) });
                }
            }
        }
    }
}

/// Proposes a command until the group has room for it. Overload is no reason to end all waiting joins.
async fn write(node: &Access, command: &Command) -> Result<Applied, Failure> {
    loop {
        match node.propose_after_commits(&[], command).await {
            Err(Failure::Refused(Refused::TooManyRequests)) => sleep(RETRY_DELAY).await,
            result => return result,
        }
    }
}

async fn sweep_periodically(streams: &Streams, node: &Access, mut since: Revision) -> Infallible {
    let clock = &node.environment().clock;
    clock.sleep(FIRST_SWEEP_DELAY).await;
    loop {
        let began = node.revision().unwrap_or(since);
        match sweep(streams, node, since).await {
            Ok(()) => since = began,
            Err(Ended::Unreadable(error)) => warn!(%error, "cannot remove unused offsets"),
            Err(reason) => debug!(%reason, "a sweep of consumer groups has failed"),
        }
        clock.sleep(SWEEP_INTERVAL).await;
    }
}

async fn sweep(streams: &Streams, node: &Access, unchanged_since: Revision) -> Result<(), Ended> {
    let mut sweep = Sweep::new(unchanged_since);
    if let Some(now_ms) = node.environment().clock.confirmed_ms() {
        sweep = sweep.expiring(now_ms.cast_signed(), streams.default_offset_retention());
    }
    while !sweep.is_done() {
        // In this order: a topic that the offsets know and the topics do not has been deleted.
        let (state, topics) = (node.reader_now()?, streams.topics()?);
        let command = sweep.step(&state, &|id| topics.by_id(id).is_some())?;
        drop(state);
        match command {
            Some(command) => match node.propose_after_commits(&[], &command).await {
                // Commits keep changing these offsets. The next sweep tries again.
                Ok(_) | Err(Failure::Refused(Refused::TooManyRequests)) => {}
                Err(failure) => return Err(failure.into()),
            },
            None => yield_now().await,
        }
    }
    Ok(())
}
