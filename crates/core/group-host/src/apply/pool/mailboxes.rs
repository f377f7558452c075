//! The mailboxes of a pool, and whose turn is next. No operation visits all of them, except for a removal.

use std::collections::{BTreeMap, BTreeSet, VecDeque};
use synod_consensus::Instant;

/// When a consumer needs its next turn, unless a task arrives before.
#[derive(Clone, Copy, PartialEq, Eq, Debug)]
pub(in crate::apply) enum Next {
    /// After those that are ready now.
    Again,
    At(Instant),
}

/// Consumers `C` with their tasks `T`, by address `A`.
#[derive(Debug)]
pub(super) struct Mailboxes<A, C, T> {
    all: BTreeMap<A, Mailbox<C, T>>,
    /// Those that wait for a thread, oldest first.
    ready: VecDeque<A>,
    timers: BTreeSet<(Instant, A)>,
    /// The number of mailboxes that were ever added.
    added: u64,
}

#[derive(Debug)]
pub(super) struct Mailbox<C, T> {
    /// Tells it from an earlier mailbox with the same address, whose last turn may still be in progress.
    number: u64,
    /// `None` during a turn.
    consumer: Option<C>,
    tasks: VecDeque<T>,
    is_ready: bool,
    /// Its entry in `timers`. It stays during a turn, since most turns do not change it.
    timer: Instant,
}

/// A turn in progress.
pub(super) struct Turn<A, C> {
    address: A,
    number: u64,
    pub(super) consumer: C,
}

impl<A, C, T> Default for Mailboxes<A, C, T> {
    fn default() -> Self {
        Self { all: BTreeMap::new(), ready: VecDeque::new(), timers: BTreeSet::new(), added: 0 }
    }
}

impl<A: Copy + Ord, C, T> Mailboxes<A, C, T> {
    /// Adds a mailbox, which is ready.
    pub(super) fn add(&mut self, address: A, consumer: C) {
        self.added += 1;
        let mailbox = Mailbox {
            number: self.added,
            consumer: Some(consumer),
            tasks: VecDeque::new(),
            is_ready: true,
            timer: Instant::NEVER,
        };
        assert!(self.all.insert(address, mailbox).is_none(), "an address has one mailbox");
        self.ready.push_back(address);
    }

    pub(super) fn remove(&mut self, address: A) -> Option<Mailbox<C, T>> {
        let mailbox = self.all.remove(&address)?;
        self.timers.remove(&(mailbox.timer, address));
        self.ready.retain(|other| *other != address);
        Some(mailbox)
    }

    /// Adds a task. Returns it if there is no such mailbox.
    pub(super) fn push(&mut self, address: A, task: T) -> Option<T> {
        let Some(mailbox) = self.all.get_mut(&address) else { return Some(task) };
        mailbox.tasks.push_back(task);
        mailbox.make_ready(address, &mut self.ready);
        None
    }

    pub(super) fn has_ready(&self) -> bool {
        !self.ready.is_empty()
    }

    pub(super) fn next_timer(&self) -> Instant {
        self.timers.first().map_or(Instant::NEVER, |(at, _)| *at)
    }

    /// Begins the next turn, if one is due, and moves its tasks to `tasks`, which must be empty.
    pub(super) fn begin_turn(
        &mut self,
        now: Instant,
        tasks: &mut VecDeque<T>,
    ) -> Option<Turn<A, C>> {
        assert!(tasks.is_empty(), "a turn takes all its tasks");
        while self.next_timer() <= now
            && let Some((_, address)) = self.timers.pop_first()
        {
            let mailbox = self.all.get_mut(&address).expect("a timer goes with its mailbox");
            mailbox.timer = Instant::NEVER;
            mailbox.make_ready(address, &mut self.ready);
        }
        let address = self.ready.pop_front()?;
        let mailbox = self.all.get_mut(&address).expect("a removed mailbox is not ready");
        mailbox.is_ready = false;
        std::mem::swap(&mut mailbox.tasks, tasks);
        let consumer = mailbox.consumer.take().expect("a mailbox is not ready during its turn");
        Some(Turn { address, number: mailbox.number, consumer })
    }

    /// Ends a turn. Returns the consumer if its mailbox was removed meanwhile.
    pub(super) fn end_turn(&mut self, turn: Turn<A, C>, next: Next) -> Option<C> {
        let Turn { address, number, consumer } = turn;
        let Some(mailbox) = self.all.get_mut(&address).filter(|it| it.number == number) else {
            return Some(consumer);
        };
        assert!(mailbox.consumer.is_none(), "a mailbox has one turn at a time");
        assert!(!mailbox.is_ready, "a mailbox is not ready during its turn");
        mailbox.consumer = Some(consumer);
        if next == Next::Again || !mailbox.tasks.is_empty() {
            mailbox.make_ready(address, &mut self.ready);
        } else if let Next::At(timer) = next
            && timer != mailbox.timer
        {
            self.timers.remove(&(std::mem::replace(&mut mailbox.timer, timer), address));
            if timer != Instant::NEVER {
                self.timers.insert((timer, address));
            }
        }
        None
    }
}

impl<C, T> Mailbox<C, T> {
    /// Does nothing during a turn, whose end decides on the next one.
    fn make_ready<A>(&mut self, address: A, ready: &mut VecDeque<A>) {
        if !self.is_ready && self.consumer.is_some() {
            self.is_ready = true;
            ready.push_back(address);
        }
    }
}
