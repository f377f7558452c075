//! Runs tasks in simulated time, one at a time and in an order that only their timers and wakers determine.

use crate::time::Micros;
use futures::future::{Either, select};
use parking_lot::{Mutex, MutexGuard};
use std::cell::{Cell, RefCell};
use std::collections::{BTreeMap, VecDeque};
use std::future::poll_fn;
use std::pin::{Pin, pin};
use std::rc::Rc;
use std::sync::Arc;
use std::task::{Context, Poll, Wake, Waker};
use synod_consensus::StoreId;

type TaskId = u64;

/// When a timer expires, and a number that orders the timers of one moment.
type TimerId = (Micros, u64);

struct Task {
    /// The node that it pauses and dies with.
    owner: Option<StoreId>,
    future: Pin<Box<dyn Future<Output = ()>>>,
    waker: Waker,
}

/// The tasks that were woken, in that order. It has a lock only because a [`Waker`] must be `Sync`.
#[derive(Default)]
struct ReadyQueue(Mutex<VecDeque<TaskId>>);

impl ReadyQueue {
    fn tasks(&self) -> MutexGuard<'_, VecDeque<TaskId>> {
        self.0.lock()
    }
}

struct TaskWaker {
    task: TaskId,
    ready: Arc<ReadyQueue>,
}

impl Wake for TaskWaker {
    fn wake(self: Arc<Self>) {
        let mut ready = self.ready.tasks();
        if !ready.contains(&self.task) {
            ready.push_back(self.task);
        }
    }
}

#[derive(Default)]
pub(super) struct Executor {
    now: Cell<Micros>,
    tasks: RefCell<BTreeMap<TaskId, Task>>,
    ready: Arc<ReadyQueue>,
    timers: RefCell<BTreeMap<TimerId, Waker>>,
    paused_until: RefCell<BTreeMap<StoreId, Micros>>,
    last_id: Cell<u64>,
    polls: Cell<u64>,
}

/// Cancels its timer when it is dropped.
struct Timer<'a> {
    executor: &'a Executor,
    id: TimerId,
}

impl Drop for Timer<'_> {
    fn drop(&mut self) {
        self.executor.timers.borrow_mut().remove(&self.id);
    }
}

/// Values on their way to one receiver.
pub(super) struct Mailbox<T> {
    values: RefCell<VecDeque<T>>,
    receiver: Cell<Option<Waker>>,
}

impl<T> Mailbox<T> {
    /// Waits for the next value, without a deadline.
    pub(super) async fn next(&self) -> T {
        poll_fn(|context| {
            if let Some(value) = self.values.borrow_mut().pop_front() {
                return Poll::Ready(value);
            }
            self.receiver.set(Some(context.waker().clone()));
            Poll::Pending
        })
        .await
    }
}

impl Executor {
    pub(super) fn now(&self) -> Micros {
        self.now.get()
    }

    pub(super) fn polls(&self) -> u64 {
        self.polls.get()
    }

    pub(super) fn spawn(&self, owner: Option<StoreId>, future: impl Future<Output = ()> + 'static) {
        let id = self.next_id();
        let waker = Waker::from(Arc::new(TaskWaker { task: id, ready: Arc::clone(&self.ready) }));
        waker.wake_by_ref();
        self.tasks.borrow_mut().insert(id, Task { owner, future: Box::pin(future), waker });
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

    /// Polls a woken task, or else fires the next timer that is due by `until`. If there is neither, moves on to that time and
    /// returns `false`.
    pub(super) fn step(&self, until: Micros) -> bool {
        let woken = self.ready.tasks().pop_front();
        if let Some(id) = woken {
            self.poll(id);
            return true;
        }
        let mut timers = self.timers.borrow_mut();
        let Some(timer) = timers.first_entry().filter(|timer| timer.key().0 <= until) else {
            self.now.set(until);
            return false;
        };
        let ((due, _), waker) = timer.remove_entry();
        self.now.set(due);
        waker.wake();
        true
    }

    fn poll(&self, id: TaskId) {
        let Some(mut task) = self.tasks.borrow_mut().remove(&id) else { return };
        let resumes = task.owner.and_then(|node| self.paused_until.borrow().get(&node).copied());
        if let Some(resumes) = resumes.filter(|resumes| *resumes > self.now()) {
            self.timers.borrow_mut().insert((resumes, id), task.waker.clone());
        } else {
            self.polls.set(self.polls() + 1);
            if task.future.as_mut().poll(&mut Context::from_waker(&task.waker)).is_ready() {
                return;
            }
        }
        self.tasks.borrow_mut().insert(id, task);
    }

    pub(super) async fn sleep(&self, micros: u64) {
        self.sleep_until(self.now().plus(micros)).await;
    }

    async fn sleep_until(&self, deadline: Micros) {
        let timer = Timer { executor: self, id: (deadline, self.next_id()) };
        poll_fn(|context| {
            if self.now() >= deadline {
                return Poll::Ready(());
            }
            self.timers.borrow_mut().insert(timer.id, context.waker().clone());
            Poll::Pending
        })
        .await;
    }

    /// Returns the result of `work`; `None` if it has none at the deadline.
    pub(super) async fn until<T>(
        &self,
        deadline: Micros,
        work: impl Future<Output = T>,
    ) -> Option<T> {
        match select(pin!(work), pin!(self.sleep_until(deadline))).await {
            Either::Left((result, _)) => Some(result),
            Either::Right(_) => None,
        }
    }

    pub(super) fn mailbox<T>(&self) -> Rc<Mailbox<T>> {
        Rc::new(Mailbox { values: RefCell::default(), receiver: Cell::default() })
    }

    pub(super) fn send<T>(&self, mailbox: &Mailbox<T>, value: T) {
        mailbox.values.borrow_mut().push_back(value);
        if let Some(receiver) = mailbox.receiver.take() {
            receiver.wake();
        }
    }

    /// Returns the next value; `None` at the deadline.
    pub(super) async fn receive<T>(&self, mailbox: &Mailbox<T>, deadline: Micros) -> Option<T> {
        self.until(deadline, mailbox.next()).await
    }

    /// A number that no other task or timer has.
    fn next_id(&self) -> u64 {
        self.last_id.set(self.last_id.get() + 1);
        self.last_id.get()
    }
}
