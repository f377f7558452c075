//! The slowest requests of one protocol in the last minutes.
//!
//! Each minute keeps its own slowest, so that a stall does not hide what follows it. A request that is faster than those is
//! dismissed by two atomic loads: of a million requests in a minute, about 200 take the lock.

use super::read;
use parking_lot::{Mutex, MutexGuard};
use std::collections::VecDeque;
use std::sync::atomic::{AtomicU64, Ordering};
use synod_api::synod::monitoring::v1::SlowRequest;
use tracing::info;

const MINUTE_US: u64 = 60_000_000;

/// The minutes that are kept beside the running one: time enough to look after an alert.
const MINUTES_MAX: u64 = 5;

/// The requests that are kept of a minute: a screen of them.
const REQUESTS_MAX: usize = 20;

/// A request that takes this long is logged.
const LOGGED_US_MIN: u64 = 1_000_000;

/// The pause after a line in the log. A stall delays many requests, and the first says enough.
const LOG_PAUSE_US: u64 = 10_000_000;

/// See the module's documentation. Its calls take the monotonic time.
#[derive(Debug, Default)]
pub(super) struct Slowest {
    /// A request that ends before this and takes less than `kept_us_min` is not kept.
    minute_ends_us: AtomicU64,
    kept_us_min: AtomicU64,
    kept: Mutex<Kept>,
}

#[derive(Debug, Default)]
struct Kept {
    /// The number of each minute and its requests, the slowest first.
    minutes: VecDeque<(u64, Vec<SlowRequest>)>,
    next_log_us: u64,
}

impl Slowest {
    /// Keeps a request if it is among the slowest of its minute. Only then is it described.
    pub(super) fn offer(&self, now_us: u64, took_us: u64, describe: impl FnOnce() -> SlowRequest) {
        if took_us >= read(&self.kept_us_min) || now_us >= read(&self.minute_ends_us) {
            let logged = self.keep(now_us, describe());
            logged.iter().for_each(log);
        }
    }

    /// Returns the request if it is to be logged.
    fn keep(&self, now_us: u64, request: SlowRequest) -> Option<SlowRequest> {
        let mut kept = self.lock(now_us);
        let is_logged = request.total_microseconds >= LOGGED_US_MIN && now_us >= kept.next_log_us;
        let logged = is_logged.then(|| request.clone());
        if is_logged {
            kept.next_log_us = now_us + LOG_PAUSE_US;
        }
        let minute = now_us / MINUTE_US;
        if kept.minutes.back().is_none_or(|(last, _)| *last < minute) {
            kept.minutes.push_back((minute, Vec::new()));
        }
        let (minute, requests) = kept.minutes.back_mut().expect("there is one by now");
        let at = requests.partition_point(|it| it.total_microseconds >= request.total_microseconds);
        requests.insert(at, request);
        requests.truncate(REQUESTS_MAX);
        let fastest = requests.get(REQUESTS_MAX - 1);
        self.kept_us_min
            .store(fastest.map_or(0, |it| it.total_microseconds + 1), Ordering::Relaxed);
        self.minute_ends_us.store((*minute + 1) * MINUTE_US, Ordering::Relaxed);
        logged
    }

    pub(super) fn requests(&self, now_us: u64) -> Vec<SlowRequest> {
        self.lock(now_us).minutes.iter().flat_map(|(_, requests)| requests.clone()).collect()
    }

    /// Also drops the minutes that are too old.
    fn lock(&self, now_us: u64) -> MutexGuard<'_, Kept> {
        let mut kept = self.kept.lock();
        kept.minutes.retain(|(minute, _)| minute + MINUTES_MAX >= now_us / MINUTE_US);
        kept
    }
}

fn log(request: &SlowRequest) {
    info!(
        request_id = %request.id,
        protocol = %request.protocol,
        call = %request.call,
        key_space = Some(request.key_space.as_str()).filter(|name| !name.is_empty()),
        client = %request.client,
        total_ms = request.total_microseconds / 1000,
        queue_ms = request.queue_microseconds / 1000,
        log_ms = request.log_microseconds / 1000,
        network_ms = request.network_microseconds / 1000,
        apply_ms = request.apply_microseconds / 1000,
        "a request was slow: `synod cluster slow` lists others"
    );
}

#[cfg(test)]
mod tests {
    use super::*;

    fn request(total_microseconds: u64) -> SlowRequest {
        SlowRequest { total_microseconds, ..SlowRequest::default() }
    }

    fn kept_at(slowest: &Slowest, now_us: u64) -> Vec<u64> {
        slowest.requests(now_us).iter().map(|it| it.total_microseconds).collect()
    }

    #[test]
    fn the_slowest_of_a_minute_are_kept_and_faster_ones_are_not_even_described() {
        let slowest = Slowest::default();
        for took_us in (0..100).map(|number| number * 37 % 100) {
            slowest.offer(0, took_us, || request(took_us));
        }
        slowest.offer(MINUTE_US - 1, 80, || unreachable!());
        assert_eq!(kept_at(&slowest, 0), (80..100).rev().collect::<Vec<_>>());
    }

    #[test]
    fn a_stall_neither_hides_later_minutes_nor_stays_forever() {
        let slowest = Slowest::default();
        (0..50).for_each(|_| slowest.offer(0, 9000, || request(9000)));
        slowest.offer(MINUTE_US, 7, || request(7));
        slowest.offer(MINUTE_US, 5, || request(5));
        assert_eq!(kept_at(&slowest, 6 * MINUTE_US - 1).len(), REQUESTS_MAX + 2);
        assert_eq!(kept_at(&slowest, 6 * MINUTE_US), [7, 5]);
        assert!(kept_at(&slowest, 7 * MINUTE_US).is_empty());
    }

    #[test]
    fn only_a_very_slow_request_is_logged_and_then_none_for_a_while() {
        let slowest = Slowest::default();
        let is_logged = |now_us, took_us| slowest.keep(now_us, request(took_us)).is_some();
        assert!(!is_logged(0, LOGGED_US_MIN - 1));
        assert!(is_logged(0, LOGGED_US_MIN));
        assert!(!is_logged(LOG_PAUSE_US - 1, 9 * LOGGED_US_MIN));
        assert!(is_logged(LOG_PAUSE_US, LOGGED_US_MIN));
    }
}
