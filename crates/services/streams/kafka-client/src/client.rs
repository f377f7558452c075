//! Finds brokers and the leaders of partitions, and creates, describes and deletes topics.

use std::collections::BTreeMap;
use std::sync::Arc;
use std::time::Duration;

use parking_lot::{Mutex, MutexGuard};
use synod_kafka_wire::ErrorCode;
use synod_kafka_wire::alter_partition_reassignments::{
    AlterPartitionReassignmentsRequest, AlterPartitionReassignmentsResponse, ReassignablePartition,
    ReassignableTopic,
};
use synod_kafka_wire::create_topics::{CreatableTopic, CreateTopicsRequest, CreateTopicsResponse};
use synod_kafka_wire::delete_topics::{DeleteTopicsRequest, DeleteTopicsResponse};
use synod_kafka_wire::describe_configs::{
    DescribeConfigsRequest, DescribeConfigsResource, DescribeConfigsResponse,
};
use synod_kafka_wire::incremental_alter_configs::{
    AlterConfigsResource, AlterableConfig, IncrementalAlterConfigsRequest,
    IncrementalAlterConfigsResponse,
};
use synod_kafka_wire::metadata::{
    MetadataRequest, MetadataRequestTopic, MetadataResponse, MetadataResponseTopic,
};
use synod_tls::ClientTls;
use tokio::time::{Instant, sleep};

use crate::connection::Connection;
use crate::{Error, Login};

/// The pause before a retry: a small part of a failover.
pub(crate) const BACKOFF: Duration = Duration::from_millis(25);

/// The `resource_type` of a topic.
const TOPIC_RESOURCE: i8 = 2;

/// How to reach a cluster.
#[derive(Clone, Debug)]
pub struct Options {
    /// `HOST:PORT` of some brokers.
    pub bootstrap: Vec<String>,
    /// The TLS configuration, if connections are encrypted.
    pub tls: Option<ClientTls>,
    /// The user, if connections log in with SASL.
    pub login: Option<Login>,
    /// How long a call retries without progress.
    pub timeout: Duration,
}

impl Options {
    /// How long a broker may be silent. It leaves time to try another.
    pub(crate) fn attempt_timeout(&self) -> Duration {
        self.timeout / 2
    }

    /// The same, for the `timeout_ms` of requests.
    pub(crate) fn attempt_timeout_ms(&self) -> i32 {
        self.attempt_timeout().as_millis().try_into().unwrap_or(i32::MAX)
    }
}

/// What to do about a topic that does not exist.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum IfMissing {
    /// Return [`Error::Absent`].
    Fail,
    /// Ask the broker to create it, and wait for it.
    Create,
}

/// The address of each partition's leader, if it has one.
pub(crate) struct Leaders(Vec<Option<String>>);

impl Leaders {
    pub(crate) fn of(&self, partition: i32) -> Result<&str, Error> {
        let known = usize::try_from(partition).ok().and_then(|index| self.0.get(index));
        let leader = known.and_then(Option::as_deref);
        leader.ok_or_else(|| Error::Unavailable(format!("partition {partition} has no leader")))
    }

    /// Groups partitions by their leader.
    pub(crate) fn group(
        &self,
        partitions: impl Iterator<Item = i32>,
    ) -> Result<BTreeMap<&str, Vec<i32>>, Error> {
        let mut groups = BTreeMap::<_, Vec<_>>::new();
        for partition in partitions {
            groups.entry(self.of(partition)?).or_default().push(partition);
        }
        Ok(groups)
    }
}

/// A client of one cluster. It connects when it is first used. Clones share their connections.
#[derive(Clone)]
pub struct Client {
    pub(crate) options: Arc<Options>,
    known: Arc<Mutex<Known>>,
}

#[derive(Default)]
struct Known {
    /// Whom to ask for metadata, in order.
    addresses: Vec<String>,
    /// For everything but Produce and Fetch, which would delay other requests.
    connections: BTreeMap<String, Connection>,
}

/// Retries a call while it is [`Error::Unavailable`].
pub(crate) struct Retry(Instant);

impl Retry {
    /// Returns the final result, or `None` after a pause if the caller should try again.
    pub(crate) async fn settle<T>(&self, outcome: Result<T, Error>) -> Option<Result<T, Error>> {
        if matches!(outcome, Err(Error::Unavailable(_))) && Instant::now() < self.0 {
            sleep(BACKOFF).await;
            return None;
        }
        Some(outcome)
    }
}

/// Evaluates an attempt again and again, until [`Retry`] settles it.
macro_rules! retrying {
    ($client:expr, $attempt:expr) => {{
        let retry = $client.retry();
        loop {
            if let Some(outcome) = retry.settle($attempt).await {
                break outcome;
            }
        }
    }};
}
pub(crate) use retrying;

impl Client {
    /// Creates a client.
    #[must_use]
    pub fn new(options: Options) -> Self {
        let known = Known { addresses: options.bootstrap.clone(), ..Known::default() };
        Self { options: Arc::new(options), known: Arc::new(Mutex::new(known)) }
    }

    pub(crate) fn retry(&self) -> Retry {
        Retry(Instant::now() + self.options.timeout)
    }

    fn known(&self) -> MutexGuard<'_, Known> {
        self.known.lock()
    }

    pub(crate) async fn connection(&self, address: &str) -> Result<Connection, Error> {
        let open = self.known().connections.get(address).filter(|it| !it.is_closed()).cloned();
        if let Some(connection) = open {
            return Ok(connection);
        }
        let connection = Connection::open(address, &self.options).await?;
        self.known().connections.insert(address.to_owned(), connection.clone());
        Ok(connection)
    }

    /// Asks the first of the known brokers. Every call asks another one, because a broker that
    /// responds may still be cut off from the others.
    async fn metadata(&self, request: MetadataRequest) -> Result<MetadataResponse, Error> {
        let response = self.metadata_of_first(request).await?;
        self.known().addresses.rotate_left(1);
        Ok(response)
    }

    /// The same, but the next call asks another broker only if this one fails.
    async fn metadata_of_first(&self, request: MetadataRequest) -> Result<MetadataResponse, Error> {
        let asked = self.known().addresses.first().cloned();
        let asked = asked.ok_or_else(|| Error::Refused("no broker is given".into()))?;
        let ask = async {
            let connection = self.connection(&asked).await?;
            connection.call(request).await.map_err(|error| match error {
                Error::Unavailable(text) if self.options.login.is_none() => Error::Unavailable(
                    format!("{text}; if authentication is enabled, give a user and password: the port may not accept certificates as users"),
                ),
                error => error,
            })
        };
        let outcome = ask.await;
        let addresses = &mut self.known().addresses;
        let response: MetadataResponse = outcome.inspect_err(|_| addresses.rotate_left(1))?;
        for broker in &response.brokers {
            let address = address(&broker.host, broker.port);
            if !addresses.contains(&address) {
                addresses.push(address);
            }
        }
        Ok(response)
    }

    /// A connection to some broker; for Kafka, any forwards requests to the controller.
    pub(crate) async fn any_broker(&self) -> Result<Connection, Error> {
        let response = self.metadata(MetadataRequest::default()).await?;
        let mut brokers = response.brokers.iter();
        let named = brokers.clone().find(|broker| broker.node_id == response.controller_id);
        let broker = named.or(brokers.next()).ok_or_else(Error::incomplete)?;
        self.connection(&address(&broker.host, broker.port)).await
    }

    /// Returns the id and the address of every broker.
    ///
    /// # Errors
    /// If no broker responds.
    pub async fn brokers(&self) -> Result<Vec<(i32, String)>, Error> {
        let response = retrying!(self, self.metadata(MetadataRequest::default()).await)?;
        Ok(response.brokers.iter().map(|it| (it.node_id, address(&it.host, it.port))).collect())
    }

    pub(crate) async fn leaders(&self, topic: &str, missing: IfMissing) -> Result<Leaders, Error> {
        let response = self.metadata(about(topic, missing)).await?;
        let found = only_topic(&response, topic)?;
        let mut leaders = vec![None; found.partitions.len()];
        for partition in &found.partitions {
            let index = usize::try_from(partition.partition_index).ok();
            let place =
                index.and_then(|index| leaders.get_mut(index)).ok_or_else(Error::incomplete)?;
            let leader = response.brokers.iter().find(|it| it.node_id == partition.leader_id);
            *place = leader.map(|broker| address(&broker.host, broker.port));
        }
        if leaders.is_empty() { Err(Error::incomplete()) } else { Ok(Leaders(leaders)) }
    }

    /// The leaders of a topic that is known to exist. Some brokers learn of it later than others.
    pub(crate) async fn leaders_again(&self, topic: &str) -> Result<Leaders, Error> {
        self.leaders(topic, IfMissing::Fail).await.map_err(|error| match error {
            Error::Absent(text) => Error::Unavailable(text),
            error => error,
        })
    }

    /// Returns a topic's id, which changes if it is deleted and created again. Old brokers return zeros.
    ///
    /// # Errors
    /// If the topic does not exist, the user may not see it, or no broker responds.
    pub async fn topic_id(&self, topic: &str) -> Result<[u8; 16], Error> {
        retrying!(self, {
            let response = self.metadata_of_first(about(topic, IfMissing::Fail)).await;
            response.and_then(|response| Ok(only_topic(&response, topic)?.topic_id))
        })
    }

    /// Returns the number of a topic's partitions.
    ///
    /// # Errors
    /// If the topic does not exist, the user may not see it, or no broker responds.
    pub async fn partitions(&self, topic: &str, missing: IfMissing) -> Result<i32, Error> {
        let retry = self.retry();
        loop {
            match self.leaders(topic, missing).await {
                // Kafka says so while it creates the topic.
                Err(Error::Absent(_))
                    if missing == IfMissing::Create && Instant::now() < retry.0 =>
                {
                    sleep(BACKOFF).await;
                }
                outcome => {
                    if let Some(leaders) = retry.settle(outcome).await {
                        return i32::try_from(leaders?.0.len()).map_err(|_| Error::incomplete());
                    }
                }
            }
        }
    }

    /// Returns the partitions of an existing topic that have a leader, in order.
    ///
    /// # Errors
    /// If the user may not see the topic, or no broker describes it.
    pub async fn available_partitions(&self, topic: &str) -> Result<Vec<i32>, Error> {
        let Leaders(leaders) = retrying!(self, self.leaders_again(topic).await)?;
        Ok((0..).zip(leaders).filter_map(|(index, leader)| leader.map(|_| index)).collect())
    }

    /// Returns the size of the largest batch that a topic accepts.
    ///
    /// # Errors
    /// If the broker refuses, or none responds.
    pub async fn max_message_bytes(&self, topic: &str) -> Result<usize, Error> {
        let value = retrying!(self, self.try_setting(topic, "max.message.bytes").await)?;
        value.and_then(|value| value.parse().ok()).ok_or_else(Error::incomplete)
    }

    async fn try_setting(&self, topic: &str, name: &str) -> Result<Option<String>, Error> {
        let resources = vec![DescribeConfigsResource {
            resource_type: TOPIC_RESOURCE,
            resource_name: topic.into(),
            configuration_keys: Some(vec![name.into()]),
        }];
        let request = DescribeConfigsRequest { resources, ..Default::default() };
        let response: DescribeConfigsResponse = self.any_broker().await?.call(request).await?;
        let result = response.results.into_iter().next().ok_or_else(Error::incomplete)?;
        Error::check(result.error_code, result.error_message.as_deref())?;
        Ok(result.configs.into_iter().find(|it| it.name == name).and_then(|it| it.value))
    }

    /// Creates a topic with the cluster's default number of replicas, unless it exists.
    ///
    /// # Errors
    /// If the broker refuses, or none responds.
    pub async fn create_topic(&self, name: &str, partitions: i32) -> Result<(), Error> {
        retrying!(self, self.try_create_topic(name, partitions).await)
    }

    async fn try_create_topic(&self, name: &str, num_partitions: i32) -> Result<(), Error> {
        let name = name.to_owned();
        let topic =
            CreatableTopic { name, num_partitions, replication_factor: -1, ..Default::default() };
        let timeout_ms = self.options.attempt_timeout_ms();
        let request = CreateTopicsRequest { topics: vec![topic], timeout_ms, validate_only: false };
        let response: CreateTopicsResponse = self.any_broker().await?.call(request).await?;
        match response.topics.first().ok_or_else(Error::incomplete)? {
            result if result.error_code == ErrorCode::TOPIC_ALREADY_EXISTS => Ok(()),
            result => Error::check(result.error_code, result.error_message.as_deref()),
        }
    }

    /// Deletes a topic, if it exists.
    ///
    /// # Errors
    /// If the broker refuses, or none responds.
    pub async fn delete_topic(&self, name: &str) -> Result<(), Error> {
        retrying!(self, self.try_delete_topic(name).await)
    }

    /// Changes settings of a topic. One without a value gets its default.
    ///
    /// # Errors
    /// If no broker responds in time, or the broker refuses.
    pub async fn change_settings(
        &self,
        topic: &str,
        settings: &BTreeMap<&str, Option<&str>>,
    ) -> Result<(), Error> {
        retrying!(self, self.try_change_settings(topic, settings).await)
    }

    async fn try_change_settings(
        &self,
        topic: &str,
        settings: &BTreeMap<&str, Option<&str>>,
    ) -> Result<(), Error> {
        // The operation 0 sets, and 1 deletes.
        let configs = settings.iter().map(|(name, value)| AlterableConfig {
            name: (*name).into(),
            config_operation: value.is_none().into(),
            value: value.map(str::to_owned),
        });
        let resources = vec![AlterConfigsResource {
            resource_type: TOPIC_RESOURCE,
            resource_name: topic.into(),
            configs: configs.collect(),
        }];
        let request = IncrementalAlterConfigsRequest { resources, validate_only: false };
        let response: IncrementalAlterConfigsResponse =
            self.any_broker().await?.call(request).await?;
        let result = response.responses.first().ok_or_else(Error::incomplete)?;
        Error::check(result.error_code, result.error_message.as_deref())
    }

    /// Names the brokers for the replicas of some partitions, by their indexes.
    ///
    /// # Errors
    /// If no broker responds in time, or the broker refuses any of them.
    pub async fn reassign(
        &self,
        topic: &str,
        assignments: &BTreeMap<i32, Vec<i32>>,
    ) -> Result<(), Error> {
        retrying!(self, self.try_reassign(topic, assignments).await)
    }

    async fn try_reassign(
        &self,
        topic: &str,
        assignments: &BTreeMap<i32, Vec<i32>>,
    ) -> Result<(), Error> {
        let partitions = assignments.iter().map(|(index, brokers)| ReassignablePartition {
            partition_index: *index,
            replicas: Some(brokers.clone()),
        });
        let topics =
            vec![ReassignableTopic { name: topic.into(), partitions: partitions.collect() }];
        let request = AlterPartitionReassignmentsRequest { topics, ..Default::default() };
        let response: AlterPartitionReassignmentsResponse =
            self.any_broker().await?.call(request).await?;
        Error::check(response.error_code, response.error_message.as_deref())?;
        let results = &response.responses.first().ok_or_else(Error::incomplete)?.partitions;
        results
            .iter()
            .try_for_each(|result| Error::check(result.error_code, result.error_message.as_deref()))
    }

    async fn try_delete_topic(&self, name: &str) -> Result<(), Error> {
        let timeout_ms = self.options.attempt_timeout_ms();
        let request =
            DeleteTopicsRequest { topic_names: vec![name.into()], timeout_ms, topics: vec![] };
        let response: DeleteTopicsResponse = self.any_broker().await?.call(request).await?;
        match response.responses.first().ok_or_else(Error::incomplete)? {
            result if result.error_code == ErrorCode::UNKNOWN_TOPIC_OR_PARTITION => Ok(()),
            result => Error::check(result.error_code, result.error_message.as_deref()),
        }
    }
}

fn about(topic: &str, missing: IfMissing) -> MetadataRequest {
    MetadataRequest {
        topics: Some(vec![MetadataRequestTopic { name: Some(topic.into()), topic_id: [0; 16] }]),
        allow_auto_topic_creation: missing == IfMissing::Create,
        ..MetadataRequest::default()
    }
}

fn only_topic<'a>(
    response: &'a MetadataResponse,
    topic: &str,
) -> Result<&'a MetadataResponseTopic, Error> {
    let found = response.topics.first().ok_or_else(Error::incomplete)?;
    if found.error_code == ErrorCode::UNKNOWN_TOPIC_OR_PARTITION {
        return Err(Error::Absent(format!("the topic `{topic}` does not exist")));
    }
    Error::check(found.error_code, None).map(|()| found)
}

pub(crate) fn address(host: &str, port: i32) -> String {
    let is_bare_ipv6 = host.contains(':') && !host.starts_with('[');
    if is_bare_ipv6 { format!("[{host}]:{port}") } else { format!("{host}:{port}") }
}
