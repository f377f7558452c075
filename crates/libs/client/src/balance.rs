//! Chooses the next endpoint: round-robin over healthy endpoints, or by another policy, with exponential
//! backoff for failed ones. Does no IO and reads no clock.

use std::time::Duration;
use synod_balance::{Policy, Server};

/// The backoff after an endpoint's first failure. It doubles with each further one.
const BACKOFF_MIN: Duration = Duration::from_millis(100);

/// The maximum backoff. It is short, because restarted members should be used again soon.
const BACKOFF_MAX: Duration = Duration::from_secs(5);

/// The state of all endpoints, by index.
#[derive(Debug)]
pub(crate) struct Balancer {
    endpoints: Vec<Health>,
    next: usize,
    /// Chooses the first endpoint, unless they take turns.
    policy: Option<synod_balance::Balancer>,
}

#[derive(Clone, Copy, Debug, Default)]
struct Health {
    failures: u32,
    retry_at: Duration,
}

impl Balancer {
    pub(crate) fn new(endpoints: usize) -> Self {
        Self { endpoints: vec![Health::default(); endpoints], next: 0, policy: None }
    }

    pub(crate) fn set_policy(&mut self, policy: Policy, seed: u64) {
        let servers: Vec<Server> =
            (0..self.endpoints.len() as u64).map(|id| Server { id, weight: 1 }).collect();
        self.policy = Some(synod_balance::Balancer::new(policy, &servers, seed));
    }

    /// Returns all endpoints in the order to try them: healthy ones round-robin, then the others by
    /// the end of their backoff. The next call starts with the next endpoint.
    pub(crate) fn order(&mut self, now: Duration) -> Vec<usize> {
        let count = self.endpoints.len();
        let mut order: Vec<usize> = (0..count).map(|step| (self.next + step) % count).collect();
        let retry_time = |index: &usize| match self.endpoints[*index].retry_at {
            until if until <= now => Duration::ZERO,
            until => until,
        };
        order.sort_by_key(retry_time);
        if let Some(first) = order.first() {
            self.next = (first + 1) % count;
        }
        let resting = self.endpoints.iter().enumerate().filter(|(_, health)| health.retry_at > now);
        let resting: Vec<u64> = resting.map(|(index, _)| index as u64).collect();
        let chosen = self.policy.as_mut().and_then(|policy| policy.choose(now, 0, &resting));
        if let Some(place) = order.iter().position(|index| Some(*index as u64) == chosen) {
            order[..=place].rotate_right(1);
        }
        order
    }

    /// Records how long an endpoint took to answer, and whether it did its work.
    pub(crate) fn record_answer(
        &mut self,
        index: usize,
        now: Duration,
        took: Duration,
        works: bool,
    ) {
        if let Some(policy) = &mut self.policy {
            policy.answered(now, index as u64, took, works);
        }
    }

    /// Records that a call has ended which began with this endpoint.
    pub(crate) fn finish(&mut self, index: usize) {
        if let Some(policy) = &mut self.policy {
            policy.finished(index as u64);
        }
    }

    pub(crate) fn record_success(&mut self, index: usize) {
        self.endpoints[index] = Health::default();
    }

    pub(crate) fn record_failure(&mut self, index: usize, now: Duration) {
        let health = &mut self.endpoints[index];
        let backoff = BACKOFF_MIN.saturating_mul(1 << health.failures.min(10)).min(BACKOFF_MAX);
        health.failures = health.failures.saturating_add(1);
        health.retry_at = now + backoff;
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn at(milliseconds: u64) -> Duration {
        Duration::from_millis(milliseconds)
    }

    #[test]
    fn endpoints_take_turns() {
        let mut balance = Balancer::new(3);
        let firsts: Vec<usize> = (0..4).map(|_| balance.order(at(0))[0]).collect();
        assert_eq!(firsts, [0, 1, 2, 0]);
    }

    #[test]
    fn who_failed_rests_ever_longer_is_tried_last_and_is_forgiven_at_once() {
        let mut balance = Balancer::new(3);
        balance.record_failure(0, at(0));
        assert_eq!(balance.order(at(0)), [1, 2, 0]);
        assert_eq!(balance.order(at(99)), [2, 1, 0]);
        assert_eq!(balance.order(at(100))[0], 0);
        balance.record_failure(0, at(100));
        assert_eq!(balance.order(at(299)).last(), Some(&0));
        for _ in 0..40 {
            balance.record_failure(0, at(300));
        }
        assert_eq!(balance.order(at(5_299)).last(), Some(&0));
        balance.record_failure(1, at(300));
        balance.record_failure(2, at(300));
        assert_eq!(balance.order(at(300)).last(), Some(&0), "it rests longest");
        balance.record_success(0);
        assert_eq!(balance.order(at(301))[0], 0);
    }

    #[test]
    fn a_policy_chooses_the_first_one() {
        let mut balance = Balancer::new(3);
        balance.set_policy(Policy::TwoChoices, 1);
        let mut firsts = [0; 3];
        for number in 0..300 {
            let order = balance.order(at(number));
            assert_eq!(order.len(), 3);
            firsts[order[0]] += 1;
            let took = Duration::from_millis(if order[0] == 1 { 50 } else { 1 });
            balance.record_answer(order[0], at(number), took, true);
            balance.finish(order[0]);
        }
        assert!(firsts[1] < 5 && firsts[0] > 50 && firsts[2] > 50, "{firsts:?}");
    }

    #[test]
    fn a_policy_respects_who_rests() {
        for policy in Policy::ALL {
            let mut balance = Balancer::new(3);
            balance.set_policy(policy, 1);
            let mut dead = 0;
            for number in 0..300 {
                let first = balance.order(at(number * 10))[0];
                if first == 1 {
                    dead += 1;
                    balance.record_failure(1, at(number * 10));
                }
                balance.finish(first);
            }
            assert!(dead < 10, "{policy}: {dead}");
        }
    }

    #[test]
    fn no_endpoint_is_avoided_for_longer_than_the_maximum_backoff() {
        let mut balance = Balancer::new(2);
        for _ in 0..40 {
            balance.record_failure(0, at(0));
        }
        assert_eq!(balance.order(BACKOFF_MAX), [0, 1]);
    }
}
