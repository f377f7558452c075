//! Kafka's coordinators and housekeeping, with one topic.

mod groups;
mod messages;
mod transactions;

use std::time::Duration;
use synod_access::Access;
use synod_consensus::GroupId;
use synod_kafka_rules::settings::Settings;
use synod_kafka_rules::topics::Topic;
use synod_kafka_server::Streams;
use synod_kafka_wire::{Request, Response};
use synod_mvcc::Reader;
use synod_sim_nodes::scripted::{Cluster, Nodes};
use tokio::time::sleep;

const SECOND: Duration = Duration::from_secs(1);
const DAY: Duration = Duration::from_hours(24);
const YEAR: Duration = Duration::from_hours(365 * 24);

/// It has one partition, and keeps messages for a week.
const TOPIC: &str = "orders";

/// Serves what needs no coordinator. No test stalls it.
const ANY: usize = 2;

/// Member 0 has no port, so member 1 coordinates.
const WITH_SUBSTITUTE: Nodes = Nodes { closed_ports: &["kafka"], ..Nodes::DEFAULT };

struct Fixture {
    cluster: Cluster,
    streams: Vec<Streams>,
    topic: Topic,
    service: GroupId,
    /// The group of the topic's partition.
    data: GroupId,
}

impl Fixture {
    /// Member 0 leads the service group and the topic's group. It coordinates, if it has a port.
    async fn start(cluster: Cluster) -> Self {
        let streams =
            Vec::from_iter(cluster.members().iter().map(|it| it.service::<Streams>().clone()));
        let user = cluster.client().access();
        let created = streams[ANY].create_topic(&user, TOPIC, 1, Ok(Settings::default()), None);
        let topic = created.await.unwrap();
        let service = streams[ANY].service().unwrap().group();
        let data = topic.partitions[0];
        cluster.elect(service, 0).await;
        cluster.elect(data, 0).await;
        sleep(3 * SECOND).await;
        Self { cluster, streams, topic, service, data }
    }

    fn user(&self, member: usize) -> Access {
        self.cluster.members()[member].access()
    }

    /// Sends a request of the newest version to a member.
    async fn ask<T: TryFrom<Response>>(&self, member: usize, request: impl Into<Request>) -> T {
        self.cluster.members()[member].kafka(request).await
    }

    async fn service_state(&self) -> Reader {
        self.cluster.state_of(self.service).await
    }

    /// Lets a day pass, and the sweeps run. That is less than anything is kept.
    async fn pass_a_day(&self) {
        self.cluster.step_time(DAY).await;
        sleep(3 * SECOND).await;
    }

    /// Lets a year pass, and the sweeps run.
    async fn pass_a_year(&self) {
        self.cluster.step_time(YEAR).await;
        sleep(3 * SECOND).await;
    }
}
