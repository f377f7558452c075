//! Starts the background work of a member once streams exist. The crate's documentation says what protects each part.

use crate::limits::{BROKER_INTERVAL, PUBLISH_RETRY_DELAY};
use crate::{Streams, groups};
use std::convert::Infallible;
use synod_access::{ClusterClock, Failure};
use synod_kafka_rules::brokers::Listener;
use synod_service::{Leader, while_leading_each};
use tokio::time::sleep;
use tracing::{debug, info};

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
            self.act_as_broker(),
            self.keep_topics_confirmed(),
            self.0.growth.relay(),
            self.lead_data_groups(),
            self.finish_deletions(),
            self.compact_partitions(),
            self.write_markers(),
            self.abort_abandoned(),
            self.remove_idle_ids(),
            groups::coordinate(&self)
        );
    }

    pub(crate) fn clock(&self) -> &ClusterClock {
        &self.0.meta.environment().clock
    }

    async fn lead_data_groups(&self) -> Infallible {
        let groups = || self.stream_groups().unwrap_or_default().data.clone();
        while_leading_each(&self.0.meta, groups, |leader| self.clone().lead_data_group(leader))
            .await
    }

    /// Runs for one term.
    async fn lead_data_group(self, leader: Leader) {
        tokio::join!(
            self.apply_retention(&leader),
            self.sweep_marks(&leader),
            self.abort_orphans(&leader)
        );
    }

    /// Publishes this node's addresses, and follows who coordinates.
    async fn act_as_broker(&self) {
        // A recovery may replace the service group.
        let mut published_in = None;
        loop {
            let service = self.stream_groups().unwrap_or_default().service;
            if service.is_some() && published_in != service {
                if let Err(failure) = self.publish_addresses().await {
                    debug!("cannot publish the addresses for Kafka's clients yet: {failure}");
                    sleep(PUBLISH_RETRY_DELAY).await;
                    continue;
                }
                published_in = service;
            }
            if service.is_some_and(|service| self.needs_substitute(service)) {
                // This notes the substitute, so that it does its work without being asked by a client.
                self.coordinator(Listener::default()).await;
            }
            // A node must know the coordinator before it fails, also if no client has asked this node.
            self.members_to_list().await;
            tokio::select! {
                () = self.clock().sleep(BROKER_INTERVAL) => {}
                // The first client of the cluster waits for the addresses.
                Ok(()) = self.until_service_runs(), if service.is_none() => {}
            }
        }
    }

    async fn publish_addresses(&self) -> Result<(), Failure> {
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
}
