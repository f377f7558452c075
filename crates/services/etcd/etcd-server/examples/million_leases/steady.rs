//! Sends requests at a steady rate, whatever the state of earlier ones. So requests that fall into
//! a stall are counted with their whole wait.

use std::sync::Arc;
use std::sync::atomic::{AtomicBool, Ordering};
use std::time::{Duration, Instant};
use tokio::sync::{Mutex, Semaphore};
use tokio::task::JoinHandle;
use tokio::time::{MissedTickBehavior, interval};

/// One request: when it was due, and what it took from then on; `None` if it failed.
type Sample = (Instant, Option<Duration>);

/// So many may wait for answers at once; beyond, those that are due wait here, and that counts as well.
const UNDER_WAY_MAX: usize = 4_096;

/// A stream of requests.
pub(crate) struct Steady {
    name: &'static str,
    samples: Arc<Mutex<Vec<Sample>>>,
    stopped: Arc<AtomicBool>,
    sending: JoinHandle<()>,
}

impl Steady {
    /// Asks so many times a second; `ask` says whether it was answered.
    pub(crate) fn begin<F>(
        name: &'static str,
        per_second: u32,
        ask: impl Fn(usize) -> F + Send + 'static,
    ) -> Self
    where
        F: Future<Output = bool> + Send + 'static,
    {
        let (samples, stopped) = (Arc::default(), Arc::new(AtomicBool::new(false)));
        let every = Duration::from_secs(1) / per_second;
        let sending = tokio::spawn(send(every, ask, Arc::clone(&samples), Arc::clone(&stopped)));
        Self { name, samples, stopped, sending }
    }

    /// Ends it, once all are answered; what was asked, by when it was due.
    pub(crate) async fn end(self) -> Ended {
        self.stopped.store(true, Ordering::Relaxed);
        self.sending.await.expect("whoever sends does not panic");
        let samples = std::mem::take(&mut *self.samples.lock().await);
        Ended { name: self.name, samples }
    }
}

async fn send<F: Future<Output = bool> + Send + 'static>(
    every: Duration,
    ask: impl Fn(usize) -> F,
    samples: Arc<Mutex<Vec<Sample>>>,
    stopped: Arc<AtomicBool>,
) {
    let places = Arc::new(Semaphore::new(UNDER_WAY_MAX));
    let mut ticks = interval(every);
    ticks.set_missed_tick_behavior(MissedTickBehavior::Burst);
    for number in 0.. {
        let due = ticks.tick().await.into_std();
        if stopped.load(Ordering::Relaxed) {
            break;
        }
        let place = Arc::clone(&places).acquire_owned().await.expect("it is never closed");
        let (asking, samples) = (ask(number), Arc::clone(&samples));
        tokio::spawn(async move {
            let took = asking.await.then(|| due.elapsed());
            samples.lock().await.push((due, took));
            drop(place);
        });
    }
    let all = u32::try_from(UNDER_WAY_MAX).expect("it is small");
    let _all_answered = places.acquire_many(all).await.expect("it is never closed");
}

/// What became of a stream.
pub(crate) struct Ended {
    name: &'static str,
    samples: Vec<Sample>,
}

impl Ended {
    /// Prints what those felt that were due in this time.
    pub(crate) fn report(&self, when: &str, (from, to): (Instant, Instant)) {
        let within = || self.samples.iter().filter(|(due, _)| (from..to).contains(due));
        let mut took: Vec<Duration> = within().filter_map(|(_, took)| *took).collect();
        took.sort_unstable();
        let at = |share: usize| took.get(took.len() * share / 1_000).copied().unwrap_or_default();
        println!(
            "{:8} {when:18} {} in {:.1} s, {} failed: p50 {:.1} ms, p99 {:.1} ms, max {:.1} ms",
            self.name,
            within().count(),
            (to - from).as_secs_f64(),
            within().count() - took.len(),
            millis(at(500)),
            millis(at(990)),
            millis(took.last().copied().unwrap_or_default())
        );
    }
}

fn millis(duration: Duration) -> f64 {
    duration.as_secs_f64() * 1_000.0
}
