//! A closed loop: each client sends its next operation after the previous answer. A stalled server
//! receives no requests, so the stall is hardly visible. Use it for throughput, and to compare with
//! other tools.

use super::precise_timer::PreciseTimer;
use super::run::Run;
use std::io;
use std::sync::Arc;
use std::time::{Duration, Instant};

/// The interval at which the generator measures its own lag.
const PROBE_INTERVAL: Duration = Duration::from_millis(1);

pub(super) async fn run(run: Arc<Run>, clients: usize) -> io::Result<()> {
    let precise_timer = PreciseTimer::new()?;
    // They are not aborted with this task, but stop after their next response.
    let work: Vec<_> =
        (0..clients).map(|number| tokio::spawn(client(run.clone(), number))).collect();
    probe(&run, &precise_timer).await;
    for client in work {
        client.await.expect("a client does not panic");
    }
    Ok(())
}

async fn client(run: Arc<Run>, number: usize) {
    loop {
        let now = Instant::now();
        // Operations of the warm-up may outlast a short run, which would then report nothing.
        let is_over = now >= run.ends && run.record().from_due.count() > 0;
        if is_over || run.running.is_stopped() {
            return;
        }
        run.execute(run.draw(), now, number).await;
    }
}

/// Measures how late the generator reacts to a timer. An answer that waits just as long for the
/// generator would make the server look slow.
async fn probe(run: &Run, precise_timer: &PreciseTimer) {
    let mut due = run.begins;
    while due < run.ends {
        precise_timer.until(due).await;
        let now = Instant::now();
        run.record().lag.add(now - due);
        due = now + PROBE_INTERVAL;
    }
}
