//! Runs tasks in simulated time, one at a time and in an order that only their timers determine.

use crate::time::Micros;
use std::cell::{Cell, RefCell};
use std::collections::{BTreeMap, BTreeSet, VecDeque};
use std::future::poll_fn;
use std::pin::Pin;
use std::rc::Rc;
use std::task::{Context, Poll, Waker};
use synod_consensus::StoreId;

type TaskId = u64;

struct Task {
    /// The node that it pauses and dies with.
    owner: Option<StoreId>,
    future: Pin<Box<dyn Future<Output = ()>>>,
}

#[derive(Default)]
pub(super) struct Executor {
    now: Cell<Micros>,
    tasks: RefCell<BTreeMap<TaskId, Task>>,
    due: RefCell<BTreeSet<(Micros, TaskId)>>,
    paused_until: RefCell<BTreeMap<StoreId, Micros>>,
    last_id: Cell<TaskId>,
    running: Cell<TaskId>,
    polls: Cell<u64>,
}

/// Values on their way to the task that created this.
pub(super) struct Mailbox<T> {
    values: RefCell<VecDeque<T>>,
    receiver: TaskId,
}

impl Executor {
    pub(super) fn now(&self) -> Micros {
        self.now.get()
    }

    pub(super) fn polls(&self) -> u64 {
        self.polls.get()
    }

    pub(super) fn spawn(&self, owner: Option<StoreId>, future: impl Future<Output = ()> + 'static) {
        let id = self.last_id.get() + 1;
        self.last_id.set(id);
        self.tasks.borrow_mut().insert(id, Task { owner, future: Box::pin(future) });
        self.wake(id, self.now());
    }

    /// Ends the tasks of a node. The caller is not one of them.
    pub(super) fn kill(&self, node: StoreId) {
        self.tasks.borrow_mut().retain(|_, task| task.owner != Some(node));
        self.paused_until.borrow_mut().remove(&node);
    }

    pub(super) fn kill_all(&self) {
        self.tasks.take();
    }

    pub(super) fn pause(&self, node: StoreId, micros: u64) {
        self.paused_until.borrow_mut().insert(node, self.now().plus(micros));
    }

    /// Polls the next task that is due by `until`. If there is none, moves on to that time and returns `false`.
    pub(super) fn step(&self, until: Micros) -> bool {
        let next = self.due.borrow().first().copied().filter(|(at, _)| *at <= until);
        self.now.set(next.map_or(until, |(at, _)| at));
        let Some((at, id)) = next else { return false };
        self.due.borrow_mut().remove(&(at, id));
        let Some(mut task) = self.tasks.borrow_mut().remove(&id) else { return true };
        let resumes = task.owner.and_then(|node| self.paused_until.borrow().get(&node).copied());
        if let Some(resumes) = resumes.filter(|it| *it > at) {
            self.wake(id, resumes);
        } else {
            self.running.set(id);
            self.polls.set(self.polls() + 1);
            if task.future.as_mut().poll(&mut Context::from_waker(Waker::noop())).is_ready() {
                return true;
            }
        }
        self.tasks.borrow_mut().insert(id, task);
        true
    }

    pub(super) async fn sleep(&self, micros: u64) {
        self.receive(&self.mailbox::<()>(), self.now().plus(micros)).await;
    }

    pub(super) fn mailbox<T>(&self) -> Rc<Mailbox<T>> {
        Rc::new(Mailbox { values: RefCell::default(), receiver: self.running.get() })
    }

    pub(super) fn send<T>(&self, mailbox: &Mailbox<T>, value: T) {
        mailbox.values.borrow_mut().push_back(value);
        self.wake(mailbox.receiver, self.now());
    }

    /// Returns the next value; `None` at the deadline.
    pub(super) async fn receive<T>(&self, mailbox: &Mailbox<T>, deadline: Micros) -> Option<T> {
        poll_fn(|_| {
            let value = mailbox.values.borrow_mut().pop_front();
            if value.is_some() || self.now() >= deadline {
                return Poll::Ready(value);
            }
            self.wake(mailbox.receiver, deadline);
            Poll::Pending
        })
        .await
    }

    fn wake(&self, id: TaskId, at: Micros) {
        self.due.borrow_mut().insert((at, id));
    }
}
