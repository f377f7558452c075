//! The share of the requests that each server gets, under every policy, from one client at a time to many.

#![allow(clippy::unwrap_used, reason = "in a test an error is a failure")]

use std::cmp::Reverse;
use std::collections::BinaryHeap;
use std::time::Duration;
use synod_balance::{Balancer, Policy, Server};
use synod_random::SplitMix64;

const MILLISECOND: Duration = Duration::from_millis(1);
const CLIENTS: [usize; 3] = [1, 4, 32];

#[derive(Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Debug)]
enum Outcome {
    Success,
    Rejection,
    Failure,
}

/// Clients that send their next request when the last one has ended.
struct Run {
    balancer: Balancer,
    now: Duration,
    random: SplitMix64,
    has_ejected: bool,
}

fn servers(weights: &[u32]) -> Vec<Server> {
    (0..).zip(weights).map(|(id, weight)| Server { id, weight: *weight }).collect()
}

impl Run {
    fn new(policy: Policy, weights: &[u32]) -> Self {
        let balancer = Balancer::new(policy, &servers(weights), 1);
        Self { balancer, now: Duration::ZERO, random: SplitMix64::new(2), has_ejected: false }
    }

    /// The percentage of `requests` that server 0 gets. `respond` gets the server and a random percentage. Latencies vary by 20%.
    fn share(
        &mut self,
        (clients, requests): (usize, usize),
        respond: impl Fn(u64, u64) -> (Duration, Outcome),
    ) -> usize {
        let (mut pending, mut sent, mut share) = (BinaryHeap::new(), 0, 0);
        loop {
            while pending.len() < clients && sent < requests {
                let server = self.balancer.choose(self.now, self.random.draw(), &[]).unwrap();
                let (took, outcome) = respond(server, self.random.below(100));
                let took = took * (90 + self.random.below(20) as u32) / 100;
                pending.push(Reverse((self.now + took, server, took, outcome)));
                (sent, share) = (sent + 1, share + usize::from(server == 0));
            }
            let Some(Reverse((now, server, took, outcome))) = pending.pop() else {
                return share * 100 / requests;
            };
            self.now = now;
            match outcome {
                Outcome::Rejection => self.balancer.rejected(now, server, took),
                _ => self.balancer.answered(now, server, took, outcome == Outcome::Success),
            }
            self.balancer.finished(server);
            self.has_ejected |= self.balancer.health(now).any(|server| server.is_left_out);
        }
    }
}

fn healthy(_: u64, _: u64) -> (Duration, Outcome) {
    (MILLISECOND, Outcome::Success)
}

fn each_setup(check: impl Fn(Policy, usize)) {
    for policy in Policy::ALL {
        CLIENTS.into_iter().for_each(|clients| check(policy, clients));
    }
}

#[test]
fn shares_follow_the_weights() {
    each_setup(|policy, clients| {
        for (weights, expected) in [(&[1, 3][..], 25), (&[1, 1], 50), (&[6, 1, 2, 1], 60)] {
            let share = Run::new(policy, weights).share((clients, 2000), healthy);
            assert!(share.abs_diff(expected) <= 8, "{policy}, {clients}, {weights:?}: {share}%");
        }
    });
}

#[test]
fn a_new_server_starts_with_a_tenth_of_its_share() {
    each_setup(|policy, clients| {
        let mut run = Run::new(policy, &[]);
        run.balancer = Balancer::new(policy, &servers(&[1, 1])[1..], 1);
        run.share((clients, 100), healthy);
        run.balancer.set_servers(run.now, &servers(&[1, 1]));
        let first = run.share((clients, 400), healthy);
        assert!((3..=16).contains(&first), "{policy}, {clients}: {first}%");
        run.now += Duration::from_secs(10);
        let later = run.share((clients, 2000), healthy);
        assert!(later.abs_diff(50) <= 8, "{policy}, {clients}: {later}%");
    });
}

#[test]
fn fast_errors_attract_no_requests() {
    let cases =
        [(Outcome::Failure, 100, 5), (Outcome::Failure, 40, 55), (Outcome::Rejection, 100, 58)];
    each_setup(|policy, clients| {
        for (error, percent, share_max) in cases {
            let share = Run::new(policy, &[1, 1]).share((clients, 4000), |server, drawn| {
                if server == 0 && drawn < percent {
                    (MILLISECOND / 10, error)
                } else {
                    (50 * MILLISECOND, Outcome::Success)
                }
            });
            assert!(share <= share_max, "{policy}, {clients}, {percent}% {error:?}: {share}%");
        }
    });
}

#[test]
fn requests_that_fail_everywhere_eject_no_server() {
    let mut run = Run::new(Policy::RoundRobin, &[1; 4]);
    let outcome =
        |drawn, percent| if drawn < percent { Outcome::Failure } else { Outcome::Success };
    for percent in [10, 20, 30, 40] {
        run.share((4, 1000), |_, drawn| (MILLISECOND, outcome(drawn, percent)));
    }
    assert!(!run.has_ejected);
    run.share((4, 1000), |server, drawn| {
        (MILLISECOND, outcome(drawn, if server == 0 { 100 } else { 40 }))
    });
    assert!(run.balancer.health(run.now).next().unwrap().is_left_out, "this one is broken");
}

#[test]
fn a_server_that_stays_broken_is_ejected_each_time_after_five_failures() {
    let mut run = Run::new(Policy::RoundRobin, &[1, 1]);
    for _ in 0..4 {
        let respond = |server, _| {
            (MILLISECOND, if server == 0 { Outcome::Failure } else { Outcome::Success })
        };
        assert_eq!(run.share((1, 100), respond), 5);
        run.now += Duration::from_secs(60);
    }
}

#[test]
fn two_choices_prefers_the_faster_server_for_a_single_client() {
    let respond = |server, _| (MILLISECOND * if server == 0 { 20 } else { 10 }, Outcome::Success);
    assert!(Run::new(Policy::TwoChoices, &[1, 1]).share((1, 1000), respond) < 10);
}

#[test]
fn a_server_of_weight_zero_replaces_an_ejected_one() {
    each_setup(|policy, clients| {
        let mut run = Run::new(policy, &[1, 0]);
        assert_eq!(run.share((clients, 100), healthy), 100, "{policy}");
        (0..5).for_each(|_| run.balancer.answered(run.now, 0, MILLISECOND, false));
        assert_eq!(run.share((clients, 100), healthy), 0, "{policy}");
    });
}
