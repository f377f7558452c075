//! What every member does once streams exist: it publishes its addresses, and applies retention to the groups that it leads.

use crate::Streams;
use crate::limits::{
    FORGOTTEN_PRODUCERS_MAX, PRODUCER_IDLE_MS, PRODUCER_SWEEP_INTERVAL, PUBLISH_RETRY_DELAY,
    RETENTION_INTERVAL, RETENTION_STEP_BYTES,
};
use crate::streams::unreadable;
use std::sync::atomic::{AtomicUsize, Ordering};
use synod_access::{Access, ClusterClock, Failure};
use synod_consensus::GroupId;
use synod_kafka_rules::retention;
use synod_mvcc::{PartitionCommand, Reader};
use tokio::sync::Notify;
use tokio::time::{Instant, sleep};
use tracing::{debug, info};

/// What this node has accepted for topics with a limit of size.
#[derive(Default)]
pub(crate) struct Growth {
    bytes: AtomicUsize,
    is_large: Notify,
}

impl Growth {
    pub(crate) fn add(&self, bytes: usize) {
        let before = self.bytes.fetch_add(bytes, Ordering::Relaxed);
        if before % RETENTION_STEP_BYTES + bytes >= RETENTION_STEP_BYTES {
            self.is_large.notify_one();
        }
    }
}

impl Streams {
    /// Runs until the node stops. It costs nothing while the cluster has no streams.
    pub async fn run(self) {
        let Ok(mut changed) = self.0.meta.revision_changed() else { return };
        while self.service().is_none() {
            if changed.changed().await.is_err() {
                return;
            }
        }
        tokio::join!(
            self.keep_house(),
            self.finish_deletions(),
            self.compact_partitions(),
            self.finish_transactions(),
            crate::groups::coordinate(&self)
        );
    }

    pub(crate) fn clock(&self) -> &ClusterClock {
        &self.0.meta.environment().clock
    }

    async fn keep_house(&self) {
        let now = || Instant::now() + self.clock().stepped();
        let (mut published_in, mut swept) = (None, now());
        loop {
            let groups = self.stream_groups().unwrap_or_default();
            if groups.service.is_some() && published_in != groups.service {
                if let Err(failure) = self.publish().await {
                    debug!("cannot publish the addresses for Kafka's clients yet: {failure}");
                    sleep(PUBLISH_RETRY_DELAY).await;
                    continue;
                }
                published_in = groups.service;
            }
            if groups.service.is_some_and(|service| self.needs_substitute(service)) {
                self.coordinator(false).await;
            }
            // A node must know the coordinator before it fails, also if no client has asked this node.
            self.members_to_list().await;
            let sweeps = now() - swept >= PRODUCER_SWEEP_INTERVAL;
            for group in self.led_groups() {
                if let Err(failure) = self.clean(group, sweeps).await {
                    debug!(%group, "cannot apply retention now: {failure}");
                }
            }
            swept = if sweeps { now() } else { swept };
            tokio::select! {
                () = self.clock().sleep(RETENTION_INTERVAL) => {}
                () = self.0.growth.is_large.notified() => {}
            }
        }
    }

    async fn publish(&self) -> Result<(), Failure> {
        let service = self.running_service()?;
        service.linearize().await?;
        while let Some(command) = self.brokers()?.publish(self.0.store, &self.0.addresses) {
            service.propose(&command).await?;
        }
        for address in &self.0.addresses {
            info!(
                host = address.host,
                port = address.port,
                "Kafka's clients are sent to this address"
            );
        }
        Ok(())
    }

    async fn clean(&self, group: GroupId, sweeps_producers: bool) -> Result<(), Failure> {
        let node = self.0.meta.in_group(group);
        let state = node.reader_now()?;
        // First the time, then the settings: after a pause in between, less is due.
        let now_ms = self.clock().confirmed_ms().map(u64::cast_signed);
        if !self.due(&state, now_ms).await?.is_empty() {
            // Nothing is deleted by old settings, or because this node does not know a new topic yet.
            self.running_service()?.linearize().await?;
            for command in self.due(&state, now_ms).await? {
                node.propose(&command.into()).await?;
            }
        }
        if let Some(now_ms) = self.clock().confirmed_ms()
            && self.has_version_4()
        {
            let rewind = self.on_disk(move || retention::rewind(&state, now_ms.cast_signed()));
            if let Some(command) = rewind.await.map_err(unreadable)? {
                info!(%group, "messages have times of arrival in the future: their retention counts from now");
                node.propose(&command.into()).await?;
            }
        }
        while sweeps_producers && self.forget_producers(&node).await? {}
        Ok(())
    }

    async fn due(
        &self,
        state: &Reader,
        now_ms: Option<i64>,
    ) -> Result<Vec<PartitionCommand>, Failure> {
        let (state, topics) = (state.clone(), self.topics()?);
        self.on_disk(move || retention::due(&state, &topics, now_ms)).await.map_err(unreadable)
    }

    /// Returns whether there were any.
    async fn forget_producers(&self, node: &Access) -> Result<bool, Failure> {
        let Some(now_ms) = self.clock().confirmed_ms() else { return Ok(false) };
        let (state, idle_since_ms) = (node.reader_now()?, now_ms.cast_signed() - PRODUCER_IDLE_MS);
        let idle =
            self.on_disk(move || state.idle_producers(idle_since_ms, FORGOTTEN_PRODUCERS_MAX));
        let producers = idle.await.map_err(unreadable)?;
        if producers.is_empty() {
            return Ok(false);
        }
        let forget = PartitionCommand::ForgetProducers { idle_since_ms, producers };
        Ok(node.propose(&forget.into()).await?.result.is_ok())
    }
}
