//! Three members that run streams, and one topic.

use std::fmt::Debug;
use std::time::Duration;
use synod_access::{Access, Context};
use synod_consensus::GroupId;
use synod_kafka_rules::brokers::Address;
use synod_kafka_rules::settings::Settings;
use synod_kafka_rules::topics::Topic;
use synod_kafka_server::{Streams, StreamsOptions};
use synod_kafka_wire::{Request, Response};
use synod_memory_cluster::MemoryCluster;
use synod_mvcc::Reader;
use tokio::time::sleep;

pub(crate) const SECOND: Duration = Duration::from_secs(1);
const DAY: Duration = Duration::from_hours(24);
pub(crate) const YEAR: Duration = Duration::from_hours(365 * 24);

/// It has one partition, and keeps messages for a week.
pub(crate) const TOPIC: &str = "orders";

/// Serves what needs no coordinator. No test pauses it.
pub(crate) const ANY: usize = 2;

pub(crate) struct Fixture {
    pub(crate) cluster: MemoryCluster,
    pub(crate) streams: Vec<Streams>,
    pub(crate) topic: Topic,
    pub(crate) service: GroupId,
    /// The group of the topic's partition.
    pub(crate) data: GroupId,
}

impl Fixture {
    /// Member 0 leads the service group and the topic's group, and coordinates.
    pub(crate) async fn start() -> Self {
        Self::with_ports([true; 3]).await
    }

    /// Member 0 leads, but has no port. So member 1 coordinates.
    pub(crate) async fn with_substitute() -> Self {
        Self::with_ports([false, true, true]).await
    }

    async fn with_ports(has_port: [bool; 3]) -> Self {
        let cluster = MemoryCluster::start(&[]);
        let mut streams = Vec::new();
        for (member, has_port) in cluster.members().iter().zip(has_port) {
            let address =
                Address { host: "broker.invalid".into(), port: 9092, is_encrypted: false };
            let addresses = if has_port { vec![address] } else { Vec::new() };
            let options = StreamsOptions { auto_create_topics: false, ..StreamsOptions::default() };
            let server = Streams::new(&member.access_control(), addresses, options);
            tokio::spawn(server.clone().run());
            streams.push(server);
        }
        let user = user(&cluster, ANY);
        let created = streams[ANY].create_topic(&user, TOPIC, 1, Ok(Settings::default()), None);
        let topic = created.await.unwrap();
        let service = streams[ANY].service().unwrap().group();
        let data = topic.partitions[0];
        cluster.elect(service, 0);
        cluster.elect(data, 0);
        sleep(3 * SECOND).await;
        Self { cluster, streams, topic, service, data }
    }

    pub(crate) fn user(&self, member: usize) -> Access {
        user(&self.cluster, member)
    }

    /// Sends a request of the newest version to a member.
    pub(crate) async fn ask<Answer>(&self, member: usize, request: impl Into<Request>) -> Answer
    where
        Answer: TryFrom<Response, Error: Debug>,
    {
        let request = request.into();
        let version = *request.api().versions().end();
        let response = self.streams[member].respond(&self.user(member), version, request).await;
        response.unwrap().try_into().unwrap()
    }

    pub(crate) fn service_state(&self) -> Reader {
        self.cluster.state_of(self.service)
    }

    /// Lets a day pass, and the sweeps run. That is less than anything is kept.
    pub(crate) async fn pass_a_day(&self) {
        self.cluster.step_time(DAY);
        sleep(3 * SECOND).await;
    }

    /// Lets a year pass, and the sweeps run.
    pub(crate) async fn pass_a_year(&self) {
        self.cluster.step_time(YEAR);
        sleep(3 * SECOND).await;
    }

    /// Lets the paused member continue, and checks that its waiting commands change nothing in the service group.
    pub(crate) fn resume_without_effect(&self) {
        let before = self.service_state().revision();
        self.cluster.resume();
        assert_eq!(self.service_state().revision(), before, "a former coordinator has written");
    }
}

fn user(cluster: &MemoryCluster, member: usize) -> Access {
    cluster.members()[member].access_control().as_node(Context::new(GroupId::DEFAULT))
}
