//! An open loop: operations are sent at their intended times, regardless of earlier answers.

use super::precise_timer::PreciseTimer;
use super::run::Run;
use std::io;
use std::sync::Arc;
use std::time::Instant;
use synod_workload::{Arrivals, Kind, Operation, Spacing};
use tokio::sync::Semaphore;
use tokio::task::coop::consume_budget;

/// The maximum number of operations in flight. Further ones are dropped and counted as failed. Each
/// costs a few kilobytes, and a server with this many pending operations is overloaded anyway.
const IN_FLIGHT_MAX: u32 = 50_000;

pub(super) async fn run(run: Arc<Run>, per_second: f64, spacing: Spacing) -> io::Result<()> {
    let precise_timer = PreciseTimer::new()?;
    let starts = Instant::now();
    let permits = Arc::new(Semaphore::new(IN_FLIGHT_MAX as usize));
    let arrivals = Arrivals::new(spacing, per_second, run.settings.seed);
    let due = arrivals.map(|at| starts + at).take_while(|due| *due < run.ends);
    for (number, due) in due.enumerate() {
        precise_timer.until(due).await;
        // Yields now and then, so that answers are read even if the generator is behind.
        consume_budget().await;
        let asked = run.draw();
        match permits.clone().try_acquire_owned() {
            Ok(permit) => {
                let run = run.clone();
                tokio::spawn(async move {
                    send(&run, asked, due, number).await;
                    drop(permit);
                });
            }
            Err(_) => record_dropped(&run, asked.kind, due),
        }
    }
    let all = permits.acquire_many(IN_FLIGHT_MAX).await;
    drop(all.expect("the semaphore is never closed"));
    Ok(())
}

async fn send(run: &Run, asked: Operation, due: Instant, number: usize) {
    if run.since_beginning(due).is_some() {
        run.record().lag.add(due.elapsed());
    }
    run.execute(asked, due, number).await;
}

fn record_dropped(run: &Run, kind: Kind, due: Instant) {
    if let Some(due) = run.since_beginning(due) {
        run.record().record_dropped(kind, due);
    }
}
