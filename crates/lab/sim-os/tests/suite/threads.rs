//! Threads, clocks and processes.

use crate::for_seeds;
use std::collections::{BTreeSet, HashSet};
use std::sync::Arc;
use std::sync::atomic::{AtomicU64, Ordering};
use std::thread::{self, sleep};
use std::time::{Duration, Instant};
use synod_sim_os::{Hardware, Machine, Stalls, elapsed, in_own_process, simulate, trace};

const SECOND: Duration = Duration::from_secs(1);

/// Contends for a lock, and uses the randomness of hash maps and of `select!`.
fn race() -> Vec<u32> {
    let order = Arc::new(parking_lot::Mutex::new(Vec::from_iter(HashSet::from([7, 8, 9]))));
    let runtime = tokio::runtime::Builder::new_multi_thread().enable_all().build().unwrap();
    let tasks = [0, 1, 2].map(|number| {
        let order = Arc::clone(&order);
        runtime.spawn_blocking(move || {
            for _ in 0..200 {
                let mut order = order.lock();
                order.push(number);
                sleep(Duration::from_micros(100));
            }
        })
    });
    runtime.block_on(async {
        for task in tasks {
            task.await.unwrap();
            let chosen = tokio::select! { () = async {} => 3, () = async {} => 4 };
            order.lock().push(chosen);
        }
    });
    order.lock().clone()
}

#[test]
fn a_seed_determines_the_run() {
    let run =
        |seed| in_own_process(seed, |seed| println!("{:?}", simulate(seed, || (race(), trace()))));
    let runs = [1, 1, 1, 2, 2, 2].map(run);
    assert_eq!(BTreeSet::from_iter(&runs).len(), 2, "{runs:#?}");
    assert_ne!(runs[0], runs[3]);
}

#[test]
fn a_year_passes_at_once_and_each_machine_has_its_own_clock() {
    for_seeds(|_| {
        let fast =
            Machine::new("fast", Hardware { clock_drift_ppm: 250_000, ..Hardware::default() });
        let year = Duration::from_hours(365 * 24);
        let sleeper = fast.spawn(move || {
            let begun = Instant::now();
            sleep(year);
            (begun.elapsed().as_secs(), elapsed().as_secs())
        });
        sleep(year);
        assert_eq!(sleeper.take_result(), Some((year.as_secs(), year.as_secs() * 4 / 5)));
    });
}

/// Counts seconds on a second thread of the calling process.
fn count_seconds(count: &Arc<AtomicU64>) -> impl FnOnce() + use<> {
    let count = Arc::clone(count);
    move || {
        thread::spawn(move || {
            loop {
                sleep(SECOND);
                count.fetch_add(1, Ordering::Relaxed);
            }
        });
        sleep(100 * SECOND + SECOND / 2);
    }
}

#[test]
fn no_thread_of_a_process_runs_while_it_is_paused_or_after_its_end() {
    for_seeds(|server| {
        let count = Arc::new(AtomicU64::new(0));
        let count_after = |seconds: u32| {
            sleep(seconds * SECOND);
            count.load(Ordering::Relaxed)
        };
        let process = server.spawn(count_seconds(&count));
        sleep(SECOND / 2);
        assert_eq!(count_after(3), 3);
        process.pause();
        assert_eq!(count_after(3), 3);
        process.resume();
        sleep(SECOND / 2);
        assert_eq!(count_after(3), 7);
        process.kill();
        assert_eq!(count_after(3), 7);

        let process = server.spawn(count_seconds(&count));
        assert_eq!((count_after(200), process.has_ended()), (107, true));
    });
}

#[test]
fn a_stall_delays_a_thread_in_the_middle_of_its_work() {
    for_seeds(|server| {
        server.set_stalls(Some(Stalls { one_in: 1, longest: 512 * SECOND }));
        let process = server.spawn(|| std::fs::write("/file", "").map(|()| elapsed()).unwrap());
        sleep(2000 * SECOND);
        assert!(process.take_result().unwrap() >= SECOND);
    });
}
