//! Carries out the lifecycle rules of all buckets, while this node leads the group of files.

use crate::Error;
use crate::limits::{
    COLLECT_PAUSE, DAY_MS, EXPIRED_PER_ENTRY_MAX, EXPIRY_REST_FACTOR, SWEEP_INTERVAL_MAX,
    SWEEP_INTERVAL_MIN, SWEEP_REST_FACTOR,
};
use crate::shared::{Shared, blocking};
use std::collections::BTreeSet;
use std::sync::Arc;
use std::sync::atomic::Ordering;
use std::time::Duration;
use synod_access::AuditedRequest;
use synod_files_rules::{Entry, Name, Sweep};
use tokio::time::{Instant, sleep};
use tracing::debug;

/// Runs until it is dropped.
pub(crate) async fn expire(shared: Arc<Shared>) {
    let mut sweeper =
        Sweeper { shared, fruitless: Duration::ZERO, day: 0, audited: BTreeSet::new() };
    loop {
        if let Err(error) = sweeper.sweep_all().await {
            debug!("cannot apply lifecycle rules yet: {error}");
        }
        let rest = std::mem::take(&mut sweeper.fruitless) * SWEEP_REST_FACTOR;
        sweeper
            .shared
            .cluster
            .clock()
            .sleep(rest.clamp(SWEEP_INTERVAL_MIN, SWEEP_INTERVAL_MAX))
            .await;
    }
}

struct Sweeper {
    shared: Arc<Shared>,
    /// The time of the steps of this round that found nothing.
    fruitless: Duration,
    day: u64,
    /// The buckets in which a lock has refused a rule on that day.
    audited: BTreeSet<String>,
}

impl Sweeper {
    async fn sweep_all(&mut self) -> Result<(), Error> {
        if self.shared.cluster.as_leader()?.is_none() {
            return Ok(());
        }
        let state = self.shared.cluster.state()?;
        for sweep in blocking(move || state.sweeps()).await? {
            // One bucket that fails must not keep the others from their turn.
            if let Err(error) = self.sweep(sweep).await {
                debug!("cannot apply the lifecycle rules of a bucket: {error}");
            }
        }
        Ok(())
    }

    async fn sweep(&mut self, mut sweep: Sweep) -> Result<(), Error> {
        let shared = Arc::clone(&self.shared);
        while let Some(node) = shared.cluster.as_leader()? {
            let (state, now, began) =
                (shared.cluster.state()?, shared.cluster.now().await?, Instant::now());
            let entries;
            (entries, sweep) =
                blocking(move || sweep.step(&state, now).map(|it| (it, sweep))).await?;
            if let Some(name) = sweep.locked.take() {
                self.audit(&name, now.time_ms)?;
            }
            let Some(entries) = entries else { break };
            if entries.is_empty() {
                self.fruitless += began.elapsed();
                continue;
            }
            for entries in entries.chunks(EXPIRED_PER_ENTRY_MAX) {
                let began = Instant::now();
                let effects = Entry::effects(&node.propose(&Entry::command(entries)).await?)?;
                let expired = effects.iter().filter(|it| **it).count();
                shared.expired.fetch_add(expired as u64, Ordering::Relaxed);
                sleep((began.elapsed() * EXPIRY_REST_FACTOR).max(COLLECT_PAUSE)).await;
            }
        }
        Ok(())
    }

    /// Every sweep meets the same locks, so a bucket gets one line a day.
    fn audit(&mut self, name: &Name, time_ms: u64) -> Result<(), Error> {
        if std::mem::replace(&mut self.day, time_ms / DAY_MS) != self.day {
            self.audited.clear();
        }
        if self.audited.insert(name.bucket().to_owned()) {
            let request = AuditedRequest::new(None, "files/Lifecycle", name.to_string());
            let node = self.shared.cluster.node()?.clone().for_request(request);
            node.log_refusal(&"object lock keeps a version that a lifecycle rule expires");
        }
        Ok(())
    }
}
