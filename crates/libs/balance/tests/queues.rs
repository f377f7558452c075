//! Ten simulated servers with queues. Requests come whether or not earlier ones are done.

#![allow(clippy::unwrap_used, reason = "in a test an error is a failure")]
#![allow(clippy::disallowed_macros, reason = "the figures are worth reading")]

use std::cmp::Reverse;
use std::collections::{BTreeMap, BinaryHeap, VecDeque};
use std::time::Duration;
use synod_balance::{Admission, Balancer, Policy, Server};
use synod_random::SplitMix64;

const SERVERS: usize = 10;
/// Requests that a server works on at the same time.
const WORKERS: usize = 4;
/// How long it works on each, on average.
const MEAN: Duration = Duration::from_millis(20);
const CLIENTS: usize = 5;
const REQUESTS: usize = 100_000;
/// What the servers can do in a second.
const CAPACITY: u32 = 2_000;
/// Later answers are of no use.
const DEADLINE: Duration = Duration::from_secs(1);

#[derive(Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
struct Request {
    begun: Duration,
    number: usize,
    client: usize,
}

#[derive(Default)]
struct Queue {
    busy: usize,
    waiting: VecDeque<Request>,
}

/// A time with an exponential distribution.
fn draw(random: &mut SplitMix64, mean: Duration) -> Duration {
    let drawn = (random.below(1 << 53) + 1) as f64 / (1u64 << 53) as f64;
    mean.mul_f64(-drawn.ln())
}

/// What a run has shown.
struct Answers {
    /// How long they took, sorted.
    times: Vec<Duration>,
    /// How long the run took.
    took: Duration,
}

impl Answers {
    fn p99(&self) -> Duration {
        self.times[self.times.len() * 99 / 100]
    }

    /// The answers of a second that were of use, as a part of what the servers can do.
    fn goodput(&self) -> f64 {
        let useful = self.times.iter().filter(|time| **time <= DEADLINE).count();
        useful as f64 / self.took.as_secs_f64() / f64::from(CAPACITY)
    }
}

/// Sends so many requests a second to ten servers, of which the first one takes `slow` times as long as the others.
fn run(policy: Policy, slow: u32, rate: u32, is_limited: bool) -> Answers {
    let mut random = SplitMix64::new(7);
    let servers: Vec<Server> = (0..SERVERS as u64).map(|id| Server { id, weight: 1 }).collect();
    let mut clients: Vec<Balancer> =
        (0..CLIENTS).map(|_| Balancer::new(policy, &servers, random.draw())).collect();
    let mut admissions = vec![Admission::new(DEADLINE); CLIENTS];
    // Requests whose clients still wait, with their servers. A server also works on requests that were given up.
    let mut awaited = BTreeMap::new();
    let mean = |server: usize| MEAN * if server == 0 { slow } else { 1 };
    let mut queues: Vec<Queue> = (0..SERVERS).map(|_| Queue::default()).collect();
    let (mut done, mut times, mut number) = (BinaryHeap::new(), Vec::new(), 0);
    let (mut next, pause) = (Duration::ZERO, Duration::from_secs(1) / rate);
    // With a limit, some seconds show what becomes of the load in the long run.
    while times.len() < if is_limited { 4 * REQUESTS } else { REQUESTS } {
        let is_first = |(at, ..): &(Duration, usize, Request)| *at <= next;
        if done.peek().is_some_and(|Reverse(first)| is_first(first)) {
            let Reverse((now, server, request)) = done.pop().unwrap();
            times.push(now - request.begun);
            let took = now - request.begun;
            if awaited.remove(&request).is_some() {
                clients[request.client].answered(now, server as u64, took, true);
                clients[request.client].finished(server as u64);
                admissions[request.client].finished(now, took);
            }
            match queues[server].waiting.pop_front() {
                Some(waiting) => {
                    done.push(Reverse((now + draw(&mut random, mean(server)), server, waiting)))
                }
                None => queues[server].busy -= 1,
            }
            continue;
        }
        let given_up = |request: &&Request| is_limited && request.begun + DEADLINE <= next;
        while let Some(first) = awaited.first_entry().filter(|it| given_up(&it.key())) {
            let (request, server) = first.remove_entry();
            clients[request.client].timed_out(next, server, DEADLINE);
            clients[request.client].finished(server);
            admissions[request.client].finished(next, DEADLINE);
        }
        number += 1;
        let client = random.below(CLIENTS as u64) as usize;
        let request = Request { begun: next, number, client };
        if is_limited && !admissions[request.client].admit(next) {
            next += draw(&mut random, pause);
            continue;
        }
        let server = clients[request.client].choose(next, random.draw(), &[]).unwrap();
        awaited.insert(request, server);
        let server = server as usize;
        if queues[server].busy < WORKERS {
            queues[server].busy += 1;
            done.push(Reverse((next + draw(&mut random, mean(server)), server, request)));
        } else {
            queues[server].waiting.push_back(request);
        }
        next += draw(&mut random, pause);
    }
    times.sort();
    Answers { times, took: next }
}

/// The time that 99% of the requests take at most, at 60% of what ten healthy servers can do.
fn p99(policy: Policy, slow: u32) -> Duration {
    run(policy, slow, CAPACITY * 6 / 10, false).p99()
}

#[test]
fn a_slow_server_is_hardly_noticed() {
    for policy in Policy::ALL {
        println!("{policy}: p99 {:?}, with a slow server {:?}", p99(policy, 1), p99(policy, 10));
    }
    let (healthy, slow) = (p99(Policy::default(), 1), p99(Policy::default(), 10));
    assert!(slow <= healthy.mul_f64(1.1), "{slow:?} instead of {healthy:?}");
}

#[test]
fn twice_the_load_hardly_lowers_the_goodput() {
    let limited = run(Policy::default(), 1, 2 * CAPACITY, true).goodput();
    let unlimited = run(Policy::default(), 1, 2 * CAPACITY, false).goodput();
    println!("goodput at twice the capacity: {limited:.2}, without a limit {unlimited:.2}");
    assert!(limited >= 0.9);
    assert!(unlimited < 0.2, "the run would pass without a limit, too");
}
