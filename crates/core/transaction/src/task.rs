//! Runs an `async` procedure as a [`Machine`]: its host supplies the answers and the time, and no runtime is involved.
//!
//! # Invariants
//! A procedure waits only through its [`Io`]. Every answer and tick polls all of it, so nothing needs a waker.

use crate::{
    Answer, CALL_BACKOFF_MAX, CALL_BACKOFF_MIN, CALL_RETRY_TIMEOUT, CALL_TRIES_MAX, Config, Effect,
    Found, Lost, Machine, Query, Request, Response, Tag, TransactionFault,
};
use parking_lot::{Mutex, MutexGuard};
use std::fmt;
use std::future::poll_fn;
use std::pin::Pin;
use std::sync::{Arc, OnceLock};
use std::task::{Context, Poll, Waker};
use std::time::Duration;
use synod_backoff::Backoff;
use synod_consensus::{GroupId, Instant};
use synod_mvcc::{
    Applied, Command, Reply, RightsCheck, TransactionCommand, TransactionId, TransactionReply,
};
use synod_random::SplitMix64;

/// A procedure in progress, with an outcome of type `T`.
pub struct Task<T> {
    io: Io,
    procedure: Option<Pin<Box<dyn Future<Output = ()> + Send>>>,
    outcome: Report<T>,
}

/// Takes the outcome of a procedure, which may go on afterwards.
pub(crate) type Report<T> = Arc<OnceLock<T>>;

impl<T: Send + Sync + 'static> Task<T> {
    /// Runs a procedure until it first waits. What it returns is its outcome, unless it has reported one before.
    pub(crate) fn start<F: Future<Output = T> + Send + 'static>(
        config: Config,
        seed: u64,
        now: Instant,
        procedure: impl FnOnce(Io, Report<T>) -> F,
    ) -> Self {
        let state = State {
            now,
            wake_at: Instant::NEVER,
            random: SplitMix64::new(seed),
            last_tag: 0,
            effects: Vec::new(),
            answer: None,
        };
        let (io, outcome) = (Io { config, state: Arc::new(Mutex::new(state)) }, Report::default());
        let (running, report) = (procedure(io.clone(), Arc::clone(&outcome)), Arc::clone(&outcome));
        let procedure = Box::pin(async move { drop(report.set(running.await)) });
        let mut task = Self { io, procedure: Some(procedure), outcome };
        task.tick(now);
        task
    }
}

impl<T> Task<T> {
    /// The outcome, once it is certain. The task may still have to clean up then.
    #[must_use]
    pub fn outcome(&self) -> Option<&T> {
        self.outcome.get()
    }
}

impl<T: fmt::Debug> fmt::Debug for Task<T> {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "Task({:?})", self.outcome())
    }
}

impl<T> Machine for Task<T> {
    fn handle(&mut self, now: Instant, answer: Answer) {
        self.io.state().answer = Some(answer);
        self.tick(now);
        self.io.state().answer = None;
    }

    fn tick(&mut self, now: Instant) {
        let Some(procedure) = &mut self.procedure else { return };
        let mut state = self.io.state();
        (state.now, state.wake_at) = (now, Instant::NEVER);
        drop(state);
        if procedure.as_mut().poll(&mut Context::from_waker(Waker::noop())).is_ready() {
            self.procedure = None;
        }
    }

    fn take_effects(&mut self) -> Vec<Effect> {
        std::mem::take(&mut self.io.state().effects)
    }

    fn next_timeout(&self) -> Instant {
        if self.is_done() { Instant::NEVER } else { self.io.state().wake_at }
    }

    fn is_done(&self) -> bool {
        self.procedure.is_none()
    }
}

/// What a procedure may do.
#[derive(Clone)]
pub(crate) struct Io {
    pub(crate) config: Config,
    /// Never contended; the lock only lets a task move between threads.
    state: Arc<Mutex<State>>,
}

struct State {
    now: Instant,
    wake_at: Instant,
    random: SplitMix64,
    last_tag: u64,
    effects: Vec<Effect>,
    /// The answer that is being handled.
    answer: Option<Answer>,
}

impl State {
    fn wait_until(&mut self, time: Instant) -> Poll<()> {
        if time <= self.now {
            return Poll::Ready(());
        }
        self.wake_at = self.wake_at.min(time);
        Poll::Pending
    }
}

impl Io {
    fn state(&self) -> MutexGuard<'_, State> {
        self.state.lock()
    }

    pub(crate) fn now(&self) -> Instant {
        self.state().now
    }

    pub(crate) fn has(&self, fault: TransactionFault) -> bool {
        self.config.injected_fault == Some(fault)
    }

    pub(crate) fn draw(&self) -> u64 {
        self.state().random.draw()
    }

    pub(crate) fn draw_id(&self) -> TransactionId {
        TransactionId((u128::from(self.draw()) << 64 | u128::from(self.draw())).to_be_bytes())
    }

    pub(crate) async fn sleep_until(&self, time: Instant) {
        poll_fn(|_| self.state().wait_until(time)).await;
    }

    /// The end of the backoff after the `count`th failure, from 1: it doubles from `min` up to `max`, plus a random part of up to
    /// the same length.
    pub(crate) fn backoff(&self, count: u32, min: Duration, max: Duration) -> Instant {
        let base = Backoff { min, max }.after(count);
        let micros = u64::try_from(base.as_micros()).expect("a backoff fits in 64 bits").max(1);
        let backoff = base + Duration::from_micros(self.draw() % micros);
        self.now().after(backoff)
    }

    async fn ask(&self, group: GroupId, request: Request) -> Response {
        let (tag, until) = {
            let mut state = self.state();
            state.last_tag += 1;
            let tag = Tag(state.last_tag);
            state.effects.push(Effect { tag, group, request });
            (tag, state.now.after(self.config.answer_timeout))
        };
        poll_fn(|_| {
            let mut state = self.state();
            match state.answer.take_if(|answer| answer.tag == tag) {
                Some(answer) => Poll::Ready(answer.response),
                None => state.wait_until(until).map(|()| Response::Lost(Lost::Unknown)),
            }
        })
        .await
    }

    /// Proposes a command, once.
    pub(crate) async fn propose(
        &self,
        group: GroupId,
        command: Command,
        check: RightsCheck,
    ) -> Result<Applied, Lost> {
        match self.ask(group, Request::Propose(command, check)).await {
            Response::Applied(applied) => Ok(applied),
            Response::Lost(lost) => Err(lost),
            Response::Found(_) => Err(Lost::Unknown),
        }
    }

    /// Proposes a command that carries no part, once.
    pub(crate) async fn step(
        &self,
        group: GroupId,
        command: TransactionCommand,
    ) -> Result<TransactionReply, Lost> {
        match self.propose(group, command.into(), RightsCheck::BY_NODE).await?.result {
            Ok(Reply::Transaction(reply)) => Ok(reply),
            Ok(_) => Err(Lost::Unknown),
            Err(_) => Err(Lost::Refused),
        }
    }

    /// Reads, once.
    pub(crate) async fn query(&self, group: GroupId, query: Query) -> Result<Found, Lost> {
        match self.ask(group, Request::Query(query)).await {
            Response::Found(found) => Ok(found),
            Response::Lost(lost) => Err(lost),
            Response::Applied(_) => Err(Lost::Refused),
        }
    }

    /// Tries an idempotent request until it has a result. [`Lost::Refused`] is about the last try alone.
    pub(crate) async fn retry<T, F: Future<Output = Result<T, Lost>>>(
        &self,
        request: impl Fn() -> F,
    ) -> Result<T, Lost> {
        let give_up_at = self.now().after(CALL_RETRY_TIMEOUT);
        for tries in 1..CALL_TRIES_MAX {
            match request().await {
                Err(Lost::Refused | Lost::Unknown) if self.now() < give_up_at => {}
                ended => return ended,
            }
            self.sleep_until(self.backoff(tries, CALL_BACKOFF_MIN, CALL_BACKOFF_MAX)).await;
        }
        request().await
    }
}

/// Runs futures side by side, and returns their results in the order in which they end.
pub(crate) async fn all<F: Future>(futures: Vec<F>) -> Vec<F::Output> {
    until(futures, |_| false).await
}

/// The same, but gives up the rest once the results are `enough`.
pub(crate) async fn until<F: Future>(
    futures: Vec<F>,
    enough: impl Fn(&[F::Output]) -> bool,
) -> Vec<F::Output> {
    let mut running: Vec<_> = futures.into_iter().map(Box::pin).collect();
    let mut results = Vec::new();
    poll_fn(move |context| {
        running.retain_mut(|it| it.as_mut().poll(context).map(|it| results.push(it)).is_pending());
        let is_over = running.is_empty() || enough(&results);
        if is_over { Poll::Ready(std::mem::take(&mut results)) } else { Poll::Pending }
    })
    .await
}

/// Runs the same request in each group side by side.
pub(crate) async fn in_each<F: Future>(
    groups: &[GroupId],
    request: impl Fn(GroupId) -> F,
) -> Vec<(GroupId, F::Output)> {
    let mut labelled = Vec::new();
    for &group in groups {
        let running = request(group);
        labelled.push(async move { (group, running.await) });
    }
    all(labelled).await
}
