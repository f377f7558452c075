//! A producer of Kafka's protocol.

use super::{Endpoint, Failure};
use parking_lot::Mutex;
use std::sync::Arc;
use std::time::Duration;
use synod_kafka_client::{Client, Edge, Error, IfMissing, Login, Mechanism, Options, Producer};
use synod_kafka_wire::records::{BatchBuilder, Codec};
use tokio::sync::Semaphore;

/// The most bytes of a producer's batches that exist at once. Further operations wait unbuilt.
const BUILT_BYTES_MAX: usize = 64 << 20;

/// What producers write.
#[derive(Clone, PartialEq, Eq, Debug)]
pub struct KafkaLoad {
    /// The topic, which is created if it does not exist.
    pub topic: String,
    /// Whether the topic stays at the end.
    pub keeps_topic: bool,
    /// The number of the topic's partitions.
    pub partitions: i32,
    /// The size of each value.
    pub message_bytes: usize,
    /// The number of messages of an operation.
    pub batch_messages: u32,
    /// The compression of batches.
    pub codec: Codec,
    /// How a user logs in.
    pub mechanism: Mechanism,
    /// How long clients retry without progress.
    pub timeout: Duration,
}

impl KafkaLoad {
    /// Returns the bytes of all values of a batch.
    #[must_use]
    pub fn batch_bytes(&self) -> usize {
        self.message_bytes * self.batch_messages as usize
    }
}

/// One producer. It has a connection to each leader.
#[derive(Clone)]
pub(crate) struct KafkaChannel(Arc<Shared>);

struct Shared {
    client: Client,
    load: KafkaLoad,
    producer: Mutex<Producer>,
    unbuilt: Semaphore,
}

impl KafkaChannel {
    /// Creates the topic if it is missing, and returns `count` producers of it.
    pub(crate) async fn open(
        endpoints: &[Endpoint],
        load: &KafkaLoad,
        count: usize,
    ) -> Result<Vec<Self>, Error> {
        let Endpoint { tls, login, .. } = endpoints[0].clone();
        let login = login.map(|it| Login {
            user: it.user,
            password: it.password,
            mechanism: load.mechanism,
        });
        let bootstrap = endpoints.iter().map(|endpoint| endpoint.address.clone()).collect();
        let client = Client::new(Options { bootstrap, tls, login, timeout: load.timeout });
        // A user may have the right to write a topic, but not to create it.
        let partitions = match client.partitions(&load.topic, IfMissing::Fail).await {
            Err(Error::Absent(_)) => {
                client.create_topic(&load.topic, load.partitions).await?;
                load.partitions
            }
            found => found?,
        };
        // Waits until every partition has a leader that serves it.
        let all: Vec<i32> = (0..partitions).collect();
        client.edges(&load.topic, &all, Edge::End).await?;
        let producer = |_| {
            Self(Arc::new(Shared {
                client: client.clone(),
                load: KafkaLoad { partitions, ..load.clone() },
                producer: Mutex::new(Producer::start(&client, &load.topic, load.codec)),
                unbuilt: Semaphore::new((BUILT_BYTES_MAX / load.batch_bytes().max(1024)).max(1)),
            }))
        };
        Ok((0..count).map(producer).collect())
    }

    pub(crate) fn client(&self) -> &Client {
        &self.0.client
    }

    pub(crate) fn load(&self) -> &KafkaLoad {
        &self.0.load
    }

    /// Builds a batch, and waits for its acknowledgement.
    pub(crate) async fn produce(
        &self,
        partition: i32,
        build: impl FnOnce() -> BatchBuilder,
    ) -> Result<(), Failure> {
        let _built = self.0.unbuilt.acquire().await.expect("the semaphore is never closed");
        self.producer().send(partition, build()).await.offset().await?;
        Ok(())
    }

    /// Replaces a producer that has failed, as an application would.
    fn producer(&self) -> Producer {
        let mut producer = self.0.producer.lock();
        if producer.has_failed() {
            *producer = Producer::start(self.client(), &self.load().topic, self.load().codec);
        }
        producer.clone()
    }
}

impl From<Error> for Failure {
    fn from(error: Error) -> Self {
        Self::Refused(error.to_string())
    }
}
