//! The token buckets of one user on one member. No I/O: the time comes in as the duration since the node's start.
//!
//! A request may begin once the earlier ones are paid for, and is then charged, even if that leaves a debt. So a request of any size
//! gets its turn, and the size of a response need not be known in advance.

use std::time::Duration;
use synod_auth::UserLimits;

/// A user who has been idle may use the limits of this long at once.
const BURST: Duration = Duration::from_secs(1);

/// More debt is forgiven, so no request waits longer. Kafka's clients give up after 30 seconds.
const DEBT_MAX: Duration = Duration::from_secs(20);

/// One rate.
#[derive(Clone, Copy, Debug, Default)]
struct Bucket {
    /// From when on it is full again.
    full_at: Duration,
}

impl Bucket {
    /// The time until all charges are paid for.
    fn debt(self, now: Duration) -> Duration {
        self.full_at.saturating_sub(now + BURST)
    }

    fn charge(&mut self, now: Duration, amount: u64, per_second: u64) {
        if per_second == 0 {
            return;
        }
        let cost = Duration::from_secs(1).as_nanos() * u128::from(amount) / u128::from(per_second);
        let cost = Duration::from_nanos(u64::try_from(cost).unwrap_or(u64::MAX));
        let full_at = self.full_at.max(now) + cost;
        self.full_at = full_at.min(now + BURST + DEBT_MAX);
    }
}

/// See the module's documentation.
#[derive(Clone, Copy, Debug, Default)]
pub(super) struct Buckets {
    limits: UserLimits,
    requests: Bucket,
    bytes: Bucket,
}

impl Buckets {
    /// New limits begin without debt.
    pub(super) fn set_limits(&mut self, limits: UserLimits) {
        if limits != self.limits {
            *self = Self { limits, ..Self::default() };
        }
    }

    /// How long the next request must wait.
    pub(super) fn wait(&self, now: Duration) -> Duration {
        self.requests.debt(now).max(self.bytes.debt(now))
    }

    /// Charges a request, and returns how long it must wait. If that would be longer than `wait_max`, it charges nothing and returns
    /// `None`. With `awaits_bytes`, only the limit of requests can cause that.
    pub(super) fn reserve(
        &mut self,
        now: Duration,
        bytes: u64,
        wait_max: Duration,
        awaits_bytes: bool,
    ) -> Option<Duration> {
        let wait = self.wait(now);
        let refusable_wait = if awaits_bytes { self.requests.debt(now) } else { wait };
        if refusable_wait > wait_max {
            return None;
        }
        self.requests.charge(now, 1, self.limits.requests_per_second);
        self.bytes.charge(now, bytes, self.limits.bytes_per_second);
        Some(wait)
    }

    /// Charges bytes of a running request, and returns how long its next bytes must wait.
    pub(super) fn charge_bytes(&mut self, now: Duration, bytes: u64) -> Duration {
        self.bytes.charge(now, bytes, self.limits.bytes_per_second);
        self.bytes.debt(now)
    }

    /// Whether new buckets would decide the same.
    pub(super) fn are_full(&self, now: Duration) -> bool {
        self.requests.full_at <= now && self.bytes.full_at <= now
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    const SECOND: Duration = Duration::from_secs(1);

    fn buckets(requests_per_second: u64, bytes_per_second: u64) -> Buckets {
        let mut buckets = Buckets::default();
        buckets.set_limits(UserLimits { requests_per_second, bytes_per_second, connections: 0 });
        buckets
    }

    /// How many requests begin within 100 seconds, if each client sends its next one at once, or a second after a refusal.
    fn flood(mut buckets: Buckets, clients: usize, awaits_bytes: bool) -> u64 {
        let mut ready_at = vec![Duration::ZERO; clients];
        let mut begun = 0;
        loop {
            let client = ready_at.iter_mut().min().unwrap();
            if *client >= 100 * SECOND {
                return begun;
            }
            let wait = buckets.reserve(*client, 1000, SECOND, awaits_bytes);
            *client += wait.unwrap_or(SECOND);
            if wait.is_some() && *client < 100 * SECOND {
                begun += 1;
            }
        }
    }

    #[test]
    fn any_number_of_clients_gets_the_lower_limit_and_one_burst() {
        for clients in [1, 10, 300] {
            for (requests, bytes) in [(50, 0), (0, 50_000), (50, 500_000), (500, 50_000)] {
                for awaits_bytes in [false, true] {
                    let begun = flood(buckets(requests, bytes), clients, awaits_bytes);
                    assert!((4950..=5051).contains(&begun), "{begun} of {clients} clients");
                }
            }
        }
    }

    #[test]
    fn a_client_below_its_limits_never_waits() {
        let mut buckets = buckets(10, 1000);
        for step in 0..1000 {
            assert_eq!(
                buckets.reserve(step * SECOND / 10, 100, SECOND, false),
                Some(Duration::ZERO)
            );
        }
    }

    #[test]
    fn idle_time_saves_only_one_burst() {
        let mut buckets = buckets(10, 0);
        let admit = || buckets.reserve(3600 * SECOND, 0, Duration::ZERO, true);
        assert_eq!(std::iter::from_fn(admit).count(), 11);
    }

    #[test]
    fn a_refusal_costs_nothing() {
        let mut buckets = buckets(0, 1000);
        assert_eq!(buckets.charge_bytes(Duration::ZERO, 4000), 3 * SECOND);
        assert_eq!(buckets.reserve(Duration::ZERO, 1000, SECOND, false), None);
        assert_eq!(buckets.wait(SECOND), 2 * SECOND);
        assert!(buckets.are_full(4 * SECOND));
    }

    #[test]
    fn a_request_can_wait_for_the_bytes_of_others() {
        let mut buckets = buckets(500, 1000);
        assert_eq!(buckets.charge_bytes(Duration::ZERO, 16_000), 15 * SECOND);
        assert_eq!(buckets.reserve(Duration::ZERO, 100, SECOND, true), Some(15 * SECOND));
    }

    #[test]
    fn debt_is_bounded_and_ends_with_its_limit() {
        let mut buckets = buckets(0, 1);
        assert_eq!(buckets.charge_bytes(SECOND, u64::MAX), DEBT_MAX);
        buckets.set_limits(UserLimits::default());
        assert_eq!(buckets.charge_bytes(SECOND, u64::MAX), Duration::ZERO);
    }
}
