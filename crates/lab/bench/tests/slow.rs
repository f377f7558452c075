//! Servers that stall or never answer, over loopback.
//!
//! The assertions are on counts and on lower bounds of injected delays, so a busy machine does not
//! affect them.

#![allow(clippy::unwrap_used, reason = "a test fails where something is not as expected")]

use std::net::SocketAddr;
use std::sync::Arc;
use std::sync::atomic::AtomicU64;
use std::time::Duration;
use synod_bench::{Bench, Endpoint, Pace, Progress, Protocol, Record, Settings, null};
use synod_workload::{Spacing, Workload};
use tokio::net::TcpListener;
use tokio::runtime::{Builder, Runtime};
use tokio::sync::Notify;

/// The server stands still for so long, once.
const STALL: Duration = Duration::from_millis(400);

fn runtime() -> Runtime {
    Builder::new_current_thread().enable_all().build().unwrap()
}

/// A server on a thread of its own, which is blocked for [`STALL`] when it is told so: nothing is
/// read or answered meanwhile, as after SIGSTOP.
fn serve(stall: Arc<Notify>) -> SocketAddr {
    let (sender, receiver) = std::sync::mpsc::channel();
    std::thread::spawn(move || {
        runtime().block_on(async {
            let listener = TcpListener::bind("127.0.0.1:0").await.unwrap();
            sender.send(listener.local_addr().unwrap()).unwrap();
            tokio::spawn(async move {
                stall.notified().await;
                std::thread::sleep(STALL);
            });
            null::serve(listener, Arc::new(AtomicU64::new(0))).await.unwrap();
        });
    });
    receiver.recv().unwrap()
}

fn settings(mix: &str, pace: Pace, time_limit: Duration) -> Settings {
    let workload = Workload::parse(&format!("mix = {{ {mix} = 1 }}")).unwrap();
    Settings { workload, pace, lasts: Duration::from_secs(2), seed: 1, time_limit }
}

/// What a load sees of a server that stalls while it is measured.
fn measure(settings: &Settings) -> Record {
    let stall = Arc::new(Notify::new());
    let address = serve(stall.clone()).to_string();
    let mut on_progress = |progress: Progress| {
        if !progress.elapsed.is_zero() {
            stall.notify_one();
        }
    };
    runtime().block_on(async {
        let bench = Bench::connect(
            &[Endpoint { address, tls: None, login: None, protocol: Protocol::Etcd }],
            1,
            &[],
        )
        .await
        .unwrap();
        bench.run(settings, &mut on_progress).await.unwrap().record
    })
}

fn windows_without_a_request(record: &Record) -> usize {
    record.timeline.windows.iter().filter(|window| window.times.count() == 0).count()
}

#[test]
fn an_open_loop_sees_everything_that_was_due_during_a_stall() {
    let pace = Pace::Open { per_second: 1_000.0, spacing: Spacing::Constant };
    let record = measure(&settings("update", pace, Duration::from_secs(60)));
    assert_eq!((record.answered, record.failed()), (2_000, 0), "nothing is left out");
    assert_eq!(windows_without_a_request(&record), 0);
    // Whatever was due in the first half waited for the other half: 200 operations of 2,000.
    assert!(record.from_due.at(0.91) >= STALL.mul_f64(0.45), "{:?}", record.from_due.at(0.91));
}

#[test]
fn a_closed_loop_asks_once_for_each_client_during_a_stall() {
    const CLIENTS: usize = 2;
    let pace = Pace::Closed { clients: CLIENTS };
    let record = measure(&settings("update", pace, Duration::from_secs(60)));
    let covered = STALL.div_duration_f64(record.timeline.width) as usize - 1;
    assert!(windows_without_a_request(&record) >= covered - CLIENTS, "so hardly anything is slow");
}

#[test]
fn what_is_not_answered_in_time_counts_as_slow_as_the_limit() {
    let limit = Duration::from_millis(100);
    let pace = Pace::Open { per_second: 100.0, spacing: Spacing::Poisson };
    // The server that does nothing does not tell of changes, either.
    let record = measure(&settings("watch", pace, limit));
    assert_eq!(record.answered, 0);
    assert!(record.failed() > 0 && record.from_due.at(0.0) >= limit.mul_f64(0.99));
}

#[test]
fn a_closed_loop_measures_an_operation_although_its_warm_up_outlasts_the_run() {
    let mut settings = settings("watch", Pace::Closed { clients: 1 }, Duration::from_millis(1200));
    settings.lasts = Duration::from_millis(100);
    assert_eq!(measure(&settings).failed(), 1);
}
