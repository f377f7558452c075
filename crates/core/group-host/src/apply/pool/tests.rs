//! Pools whose tasks are closures.

use super::*;
use std::collections::HashSet;
use std::sync::Barrier;
use std::sync::mpsc::{Receiver, Sender, channel};
use std::time::Duration;

/// Longer than anything here takes; reaching it fails the test.
const TIMEOUT: Duration = Duration::from_secs(60);

type Task = Box<dyn FnOnce(&mut Consumer) + Send>;
type TestPool = Pool<usize, Consumer, Task>;

#[derive(Default)]
struct Consumer {
    numbers: Vec<u32>,
    /// Gets a message in the first turn at or after this time.
    alarm: Option<(Instant, Sender<()>)>,
}

impl Work<Consumer, Task> for Clock {
    fn turn(&self, consumer: &mut Consumer, tasks: &mut VecDeque<Task>) -> Next {
        tasks.drain(..).for_each(|task| task(consumer));
        if let Some((_, due)) = consumer.alarm.take_if(|(at, _)| *at <= self.now()) {
            due.send(()).unwrap();
        }
        Next::At(consumer.alarm.as_ref().map_or(Instant::NEVER, |(at, _)| *at))
    }

    fn in_new_thread(&self, work: impl FnOnce()) {
        work();
    }
}

fn start(mailboxes: usize, threads_max: usize) -> (Arc<TestPool>, Clock) {
    let (pool, clock) = (Arc::new(TestPool::default()), Clock::start());
    (0..mailboxes).for_each(|address| pool.add(address, Consumer::default()));
    let running = Arc::clone(&pool);
    thread::spawn(move || running.run(clock, threads_max, &clock));
    (pool, clock)
}

fn submit<R: Send + 'static>(
    pool: &TestPool,
    address: usize,
    task: impl FnOnce(&mut Consumer) -> R + Send + 'static,
) -> Receiver<R> {
    let (sender, receiver) = channel();
    pool.push(address, Box::new(move |consumer| drop(sender.send(task(consumer)))));
    receiver
}

/// Begins a turn that lasts until the result is dropped.
fn block(pool: &TestPool, address: usize) -> Sender<()> {
    let ((began, beginning), (release, released)) = (channel(), channel());
    submit(pool, address, move |_| began.send(()).map(|()| released.recv()));
    beginning.recv_timeout(TIMEOUT).unwrap();
    release
}

#[test]
fn as_many_turns_as_the_limit_allows_are_in_progress_at_once() {
    let (pool, _) = start(6, 6);
    let barrier = Arc::new(Barrier::new(6));
    let meet = |address| {
        let barrier = Arc::clone(&barrier);
        submit(&pool, address, move |_| barrier.wait())
    };
    let met: Vec<_> = (0..6).map(meet).collect();
    met.iter().for_each(|met| assert!(met.recv_timeout(TIMEOUT).is_ok()));
    pool.close();
}

#[test]
fn tasks_keep_their_order_on_no_more_threads_than_the_limit() {
    let (pool, _) = start(20, 3);
    let mut threads = Vec::new();
    for number in 0..500 {
        threads.extend((0..20).map(|address| {
            submit(&pool, address, move |consumer| {
                consumer.numbers.push(number);
                thread::yield_now();
                thread::current().id()
            })
        }));
    }
    for address in 0..20 {
        let numbers = submit(&pool, address, |consumer| consumer.numbers.clone());
        assert!(numbers.recv_timeout(TIMEOUT).unwrap().into_iter().eq(0..500));
    }
    let threads: HashSet<_> = threads.iter().map(|thread| thread.recv().unwrap()).collect();
    assert!(threads.len() <= 3, "{threads:?}");
    pool.close();
}

#[test]
fn timers_fire_while_other_mailboxes_are_blocked() {
    let (pool, clock) = start(5, 5);
    let mut blocked = Vec::new();
    for address in 1..5 {
        let (due, fired) = channel();
        let at = clock.now().after(Duration::from_millis(20));
        submit(&pool, 0, move |consumer| consumer.alarm = Some((at, due)));
        blocked.push(block(&pool, address));
        fired.recv_timeout(TIMEOUT).unwrap();
    }
    pool.close();
}

#[test]
fn the_last_turn_of_a_removed_mailbox_does_not_touch_its_successor() {
    let (pool, _) = start(1, 2);
    submit(&pool, 0, |consumer| consumer.numbers.push(1));
    let (gone, dropped) = channel();
    submit(&pool, 0, |consumer| consumer.alarm = Some((Instant::NEVER, gone)));
    let blocked = block(&pool, 0);
    let late = submit(&pool, 0, |_| ());
    pool.remove(0);
    assert!(late.recv().is_err());
    pool.add(0, Consumer::default());
    drop(blocked);
    assert_eq!(dropped.recv_timeout(TIMEOUT), Err(std::sync::mpsc::RecvTimeoutError::Disconnected));
    let numbers = submit(&pool, 0, |consumer| consumer.numbers.clone());
    assert_eq!(numbers.recv_timeout(TIMEOUT), Ok(Vec::new()));
    pool.close();
}

#[test]
fn a_closed_pool_drops_its_tasks() {
    let (pool, _) = start(1, 2);
    let blocked = block(&pool, 0);
    let waiting = submit(&pool, 0, |_| ());
    pool.close();
    drop(blocked);
    assert!(waiting.recv().is_err());
    assert!(submit(&pool, 0, |_| ()).recv().is_err());
}
