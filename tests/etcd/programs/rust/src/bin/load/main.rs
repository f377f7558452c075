//! Measures a cluster through `etcd-client`, used as its documentation shows and on tokio's default
//! runtime. `bench/compare-etcd.sh` runs it, and lists the workloads. The output has the form of
//! `synod bench`.
//!
//!     load WORKLOAD ENDPOINT,... CLIENTS|RATE/s SECONDS PID...
//!
//! With a rate, one client sends evenly spaced operations. The PIDs are the processes of the
//! members, whose CPU time is reported.

mod usage;
mod workload;

use std::time::{Duration, Instant};
use tokio::task::JoinSet;
use tokio::time::sleep_until;
use usage::{Snapshot, Usage};
use workload::{KEYS, Workload};

type Failure = Box<dyn std::error::Error + Send + Sync>;

/// The warm-up takes this share of the measured time, up to [`WARM_UP_MAX`].
const WARM_UP_SHARE: f64 = 0.2;
/// The warm-up of `synod bench`.
const WARM_UP_MAX: Duration = Duration::from_secs(1);
/// A prime, so that each client visits all keys, and none in order.
const STRIDE: usize = 7_919;

#[derive(Clone, Copy)]
struct Schedule {
    /// The time between two operations of a client; `None` in a closed loop.
    interval: Option<Duration>,
    /// The end of the warm-up.
    begins: Instant,
    ends: Instant,
}

#[tokio::main]
async fn main() -> Result<(), Failure> {
    let arguments: Vec<String> = std::env::args().skip(1).collect();
    let [name, endpoints, pace, seconds, members @ ..] = &arguments[..] else {
        return Err("usage: load WORKLOAD ENDPOINT,... CLIENTS|RATE/s SECONDS PID...".into());
    };
    let (clients, interval) = parse_pace(pace)?;
    let lasts = Duration::try_from_secs_f64(seconds.parse()?)?;
    let workloads = workload::prepare(name, endpoints, clients).await?;

    let begins = Instant::now() + lasts.mul_f64(WARM_UP_SHARE).min(WARM_UP_MAX);
    let schedule = Schedule { interval, begins, ends: begins + lasts };
    let mut running = JoinSet::new();
    for (client, workload) in workloads.into_iter().enumerate() {
        running.spawn(run(workload, client * KEYS / clients, schedule));
    }
    sleep_until(begins.into()).await;
    let own = ["self".to_owned()];
    let members_before = Snapshot::take(members)?;
    let own_before = Snapshot::take(&own)?;
    let latencies: Result<Vec<_>, _> = running.join_all().await.into_iter().collect();
    let by_thread = Snapshot::take(members)?.since(&members_before);
    let own_usage: Usage = Snapshot::take(&own)?.since(&own_before).values().sum();
    let usage: Usage = by_thread.values().sum();

    let mut latencies = latencies?.concat();
    latencies.sort_unstable();
    let slowest = latencies.len().checked_sub(1).ok_or("no operation has succeeded")?;
    let at = |percent: usize| latencies[slowest * percent / 100].as_secs_f64() * 1e3;
    let operations = latencies.len() as f64;
    println!("{name}:{pace}, {seconds} s: {:.0} answers/s", operations / lasts.as_secs_f64());
    println!("  latency, ms        p50      p90      p99");
    println!("  from sending {:9.3}{:9.3}{:9.3}", at(50), at(90), at(99));
    println!("  processor time for an operation, µs: {:.1}", usage.cpu_micros / operations);
    println!("  and that of the client, µs: {:.1}", own_usage.cpu_micros / operations);
    let kinds = by_thread.iter().map(|(kind, usage)| (kind.as_str(), usage));
    for (kind, usage) in kinds.chain([("all", &usage)]) {
        let cpu_micros = usage.cpu_micros / operations;
        let scheduled = usage.scheduled / operations;
        println!("  threads {kind:<16}{cpu_micros:9.1} µs, scheduled {scheduled:.2} times");
    }
    Ok(())
}

/// Parses `64` or `200/s` into the number of clients and the interval of their operations.
fn parse_pace(pace: &str) -> Result<(usize, Option<Duration>), Failure> {
    let Some(rate) = pace.strip_suffix("/s") else { return Ok((pace.parse()?, None)) };
    let interval = Duration::try_from_secs_f64(1.0 / rate.parse::<f64>()?)?;
    Ok((1, Some(interval)))
}

/// Runs one client. Returns the latencies of the operations that began after the warm-up.
async fn run(
    mut workload: Workload,
    first_key: usize,
    schedule: Schedule,
) -> Result<Vec<Duration>, Failure> {
    let mut latencies = Vec::new();
    let mut due = Instant::now();
    for number in (first_key..).step_by(STRIDE) {
        if let Some(interval) = schedule.interval {
            due += interval;
            sleep_until(due.into()).await;
        }
        let sent = Instant::now();
        if sent >= schedule.ends {
            break;
        }
        workload.execute(number).await?;
        if sent >= schedule.begins {
            latencies.push(sent.elapsed());
        }
    }
    Ok(latencies)
}
