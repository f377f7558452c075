//! How many requests may be in progress, so that answers come in time.

use std::time::Duration;

/// There are too many requests if one is not answered in time, and even the fastest answers take this part of the deadline, in
/// percent. Requests that take long by themselves, such as long polls, and a server that hangs leave the fastest ones alone.
const SLOW_PERCENT: u32 = 50;
/// By how much each answer that takes longer raises the estimate of the fastest one.
const FASTEST_STEP: f64 = 1.05;
/// Once there is a limit, answers should take this part of the deadline, in percent: what is left covers differences between servers.
const WANTED_PERCENT: f64 = 75.0;
/// Which part of the estimate of what the servers can do remains after a deadline in which less was answered, in percent. The beginning of
/// an overload, when nearly everything is late, must not be taken for their capacity.
const KEPT_PERCENT: f64 = 80.0;
/// The least limit: even if all servers hang, some requests must find out when they are back.
const LIMIT_MIN: f64 = 10.0;
/// If all requests are answered in time for so long, and for a deadline, there is no limit any more. If that is too early, it begins anew,
/// which costs about two deadlines.
const CALM: Duration = Duration::from_secs(60);

/// Limits the requests in progress while servers cannot answer all of them in time, and refuses the rest at once.
///
/// Servers with more to do than they can answer later and later. Without a limit, they soon work only for clients that have given up.
/// The right limit follows from how much they get done: answers take as long as it takes to do everything that is in progress
/// (Little's law).
///
/// Times are those since any moment, the same for all calls.
#[derive(Clone, Debug)]
pub struct Admission {
    deadline: Duration,
    pending: u32,
    fastest: Duration,
    /// When the current span of one deadline began, and how many requests were answered in time in it.
    span: Duration,
    answered: u32,
    /// How many requests the servers can probably answer in time within a deadline.
    capacity: f64,
    /// When the last request was not answered in time, if there is a limit.
    missed_at: Option<Duration>,
}

impl Admission {
    /// For requests that have to be answered within `deadline`.
    #[must_use]
    pub const fn new(deadline: Duration) -> Self {
        let (span, fastest) = (Duration::ZERO, Duration::ZERO);
        Self { deadline, pending: 0, fastest, span, answered: 0, capacity: 0.0, missed_at: None }
    }

    /// Whether one more request may begin. If so, [`Self::finished`] must follow.
    pub fn admit(&mut self, now: Duration) -> bool {
        self.pass_time(now);
        let wanted = self.capacity.max(self.answered.into()) * WANTED_PERCENT / 100.0;
        let has_space = f64::from(self.pending) < wanted.max(LIMIT_MIN);
        let is_admitted = self.missed_at.is_none() || has_space;
        self.pending += u32::from(is_admitted);
        is_admitted
    }

    /// Tells that a request was answered, or given up after so long.
    pub fn finished(&mut self, now: Duration, took: Duration) {
        self.pass_time(now);
        let raised = self.fastest.mul_f64(FASTEST_STEP).max(Duration::from_micros(1));
        self.fastest = took.min(raised);
        if took < self.deadline {
            self.answered += 1;
        } else if self.fastest * 100 >= self.deadline * SLOW_PERCENT {
            self.missed_at = Some(now);
        }
        self.pending = self.pending.saturating_sub(1);
    }

    /// Instead of [`Self::finished`]: tells that a request ended with an error. An early error does not show what the servers can do.
    pub fn failed(&mut self, now: Duration, took: Duration) {
        if took >= self.deadline {
            return self.finished(now, took);
        }
        self.pending = self.pending.saturating_sub(1);
    }

    fn pass_time(&mut self, now: Duration) {
        let since = now.saturating_sub(self.span);
        if since >= self.deadline {
            let kept = self.capacity * KEPT_PERCENT / 100.0;
            self.capacity = kept.max(self.answered.into());
            (self.span, self.answered) = (now, 0);
        }
        let is_over =
            |missed_at: &Duration| now.saturating_sub(*missed_at) > self.deadline.max(CALM);
        self.missed_at = self.missed_at.filter(|missed_at| !is_over(missed_at));
    }

    /// How many requests are in progress.
    #[must_use]
    pub const fn pending(&self) -> u32 {
        self.pending
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    const DEADLINE: Duration = Duration::from_secs(1);

    /// Begins so many requests every deadline, of which each `slow_one_in`th one takes `slow`, and returns how many were refused.
    fn refused(admission: &mut Admission, begin: u32, slow_one_in: u32, slow: Duration) -> u32 {
        let mut refused = 0;
        for now in (begin..begin + 50).map(|count| DEADLINE * count) {
            let admitted = (0..1_000).filter(|_| admission.admit(now)).count() as u32;
            refused += 1_000 - admitted;
            for number in 0..admitted {
                let is_slow = number % slow_one_in == 0;
                admission.finished(now, if is_slow { slow } else { DEADLINE / 1000 });
            }
        }
        refused
    }

    #[test]
    fn servers_that_answer_get_everything() {
        for (slow_one_in, slow, what) in
            [(1, DEADLINE / 10 * 9, "long polls"), (10, DEADLINE, "a server that hangs")]
        {
            let mut admission = Admission::new(DEADLINE);
            assert_eq!(refused(&mut admission, 0, slow_one_in, slow), 0, "{what}");
            assert_eq!(admission.pending(), 0);
        }
    }

    #[test]
    fn fast_errors_do_not_hide_an_overload() {
        let mut admission = Admission::new(DEADLINE);
        for _ in 0..1_000 {
            assert!(admission.admit(DEADLINE) && admission.admit(DEADLINE));
            admission.failed(DEADLINE, Duration::ZERO);
            admission.failed(DEADLINE, DEADLINE);
        }
        assert_eq!((0..100).filter(|_| admission.admit(DEADLINE)).count(), 10);
    }

    #[test]
    fn if_nothing_is_answered_in_time_a_few_requests_find_out_when_that_ends() {
        let mut admission = Admission::new(DEADLINE);
        assert!(refused(&mut admission, 0, 1, DEADLINE) > 30_000);
        assert!(admission.admit(50 * DEADLINE));
        admission.finished(50 * DEADLINE, DEADLINE);
        refused(&mut admission, 50, 1, DEADLINE / 10 * 9);
        assert_eq!(refused(&mut admission, 111, 1, DEADLINE / 10 * 9), 0);
    }
}
