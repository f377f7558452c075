//! Where the time of a request went.
//!
//! A protocol runs a request in [`measure`]. Whatever the request waits for calls [`charge`] when the wait ends, so the layers between
//! the two pass nothing on. A task that works for a request measures itself, and the request charges the result.

use std::cell::Cell;
use std::pin::Pin;
use std::task::{Context, Poll};
use std::time::Duration;

/// The time that a request has waited, by cause.
#[derive(Clone, Copy, PartialEq, Eq, Debug, Default)]
pub struct Stages {
    /// On this member, before its group took it.
    pub queue: Duration,
    /// For this member's log.
    pub log: Duration,
    /// For other members.
    pub network: Duration,
    /// For the state machine.
    pub apply: Duration,
}

impl Stages {
    /// The names of the stages, in the order of [`Stages::each`].
    pub const NAMES: [&str; 4] = ["queue", "log", "network", "apply"];

    /// No time in any stage.
    pub const ZERO: Self = Self::of([Duration::ZERO; 4]);

    const fn of([queue, log, network, apply]: [Duration; 4]) -> Self {
        Self { queue, log, network, apply }
    }

    /// The time of each stage.
    #[must_use]
    pub fn each(self) -> [Duration; 4] {
        [self.queue, self.log, self.network, self.apply]
    }

    /// The stages in the same proportions, but together at most `total`. Waits overlap if a request uses several groups at once.
    #[must_use]
    pub fn within(self, total: Duration) -> Self {
        let sum: u128 = self.each().iter().map(Duration::as_micros).sum();
        if sum <= total.as_micros() {
            return self;
        }
        let share = |stage: Duration| stage.as_micros().saturating_mul(total.as_micros()) / sum;
        Self::of(
            self.each().map(|it| u64::try_from(share(it)).map_or(total, Duration::from_micros)),
        )
    }
}

thread_local! {
    /// The stages of the request that this thread is polling. Between requests, its value is unused.
    static CURRENT: Cell<Stages> = const { Cell::new(Stages::ZERO) };
}

/// Adds to the stages of the request that is being measured, if there is one.
pub fn charge(stages: Stages) {
    let (sum, more) = (CURRENT.get().each(), stages.each());
    CURRENT.set(Stages::of(std::array::from_fn(|at| sum[at].saturating_add(more[at]))));
}

/// Drops what was charged to the request that is being measured.
pub fn restart() {
    CURRENT.set(Stages::ZERO);
}

/// Runs `future`, and adds to `stages` what it charges. If `future` owns its state, as a box does, that includes what it charges when
/// it is dropped unfinished.
pub fn measure<F: Future + Unpin>(stages: &mut Stages, future: F) -> Measured<'_, F> {
    Measured { stages, future: Some(future) }
}

/// See [`measure`].
#[derive(Debug)]
#[must_use = "it does nothing until it is awaited"]
pub struct Measured<'a, F> {
    stages: &'a mut Stages,
    /// `None` once it has finished.
    future: Option<F>,
}

impl<F> Measured<'_, F> {
    fn as_current<T>(&mut self, work: impl FnOnce(&mut Option<F>) -> T) -> T {
        let outer = CURRENT.replace(*self.stages);
        let result = work(&mut self.future);
        *self.stages = CURRENT.replace(outer);
        result
    }
}

impl<F: Future + Unpin> Future for Measured<'_, F> {
    type Output = F::Output;

    fn poll(mut self: Pin<&mut Self>, context: &mut Context<'_>) -> Poll<F::Output> {
        self.as_current(|future| {
            let running = future.as_mut().expect("a finished future is not polled");
            let polled = Pin::new(running).poll(context);
            future.take_if(|_| polled.is_ready());
            polled
        })
    }
}

impl<F> Drop for Measured<'_, F> {
    fn drop(&mut self) {
        if self.future.is_some() {
            self.as_current(|future| *future = None);
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use std::future::poll_fn;
    use std::task::Waker;

    fn ms(each: [u64; 4]) -> Stages {
        Stages::of(each.map(Duration::from_millis))
    }

    fn poll(future: &mut (impl Future + Unpin)) {
        let _ = Pin::new(future).poll(&mut Context::from_waker(Waker::noop()));
    }

    fn charging(stages: Stages) -> impl Future<Output = ()> + Unpin {
        poll_fn(move |_| {
            charge(stages);
            Poll::Pending
        })
    }

    #[test]
    fn requests_that_take_turns_on_a_thread_get_only_their_own_charges() {
        let (mut first, mut second) = (Stages::ZERO, Stages::ZERO);
        let mut one = measure(&mut first, charging(ms([1, 0, 2, 0])));
        let mut other = measure(&mut second, charging(ms([0, 5, 0, 7])));
        poll(&mut one);
        charge(ms([9; 4]));
        poll(&mut other);
        poll(&mut one);
        drop((one, other));
        assert_eq!((first, second), (ms([2, 0, 4, 0]), ms([0, 5, 0, 7])));
    }

    #[test]
    fn an_abandoned_request_gets_what_its_future_charges_when_it_is_dropped() {
        struct Wait;
        impl Drop for Wait {
            fn drop(&mut self) {
                charge(ms([0, 0, 3, 0]));
            }
        }
        let mut stages = Stages::ZERO;
        let waiting = Box::pin(async {
            let _wait = Wait;
            std::future::pending::<()>().await;
        });
        poll(&mut measure(&mut stages, waiting));
        assert_eq!(stages, ms([0, 0, 3, 0]));
    }

    #[test]
    fn overlapping_waits_are_scaled_to_the_total() {
        assert_eq!(ms([0, 30, 10, 0]).within(Duration::from_millis(20)), ms([0, 15, 5, 0]));
        assert_eq!(ms([0, 30, 10, 0]).within(Duration::from_millis(90)), ms([0, 30, 10, 0]));
        assert_eq!(Stages::ZERO.within(Duration::ZERO), Stages::ZERO);
    }
}
