//! Kafka's protocol: with the client of `synod produce` and `synod consume`, and request by request.

use super::{Client, TIMEOUT};
use crate::cluster::KAFKA_PORT;
use crate::failure::{Attempt, Failure, expect, tolerate};
use bytes::Bytes;
use synod_kafka_client::{Consumer, Edge, IfMissing, Offsets, Options};
use synod_kafka_wire::find_coordinator::{FindCoordinatorRequest, FindCoordinatorResponse};
use synod_kafka_wire::metadata::{MetadataRequest, MetadataResponse};
use synod_kafka_wire::produce::{
    PartitionProduceData, ProduceRequest, ProduceResponse, TopicProduceData,
};
use synod_kafka_wire::records::Record;
use synod_kafka_wire::{
    ErrorCode, Request, RequestHeader, Response, decode_response, encode_request,
};
use tokio::io::{AsyncReadExt, AsyncWriteExt};
use tokio::net::TcpStream;
use tokio::time::timeout;

/// A partition and an offset.
pub(crate) type Position = (i32, i64);

#[derive(Clone, Copy)]
pub(crate) struct Topic {
    pub(crate) name: &'static str,
    pub(crate) partitions: i32,
}

impl Client {
    /// It learns the other brokers from this client's member.
    pub(crate) fn kafka(&self) -> synod_kafka_client::Client {
        let bootstrap = vec![self.node().address(KAFKA_PORT)];
        synod_kafka_client::Client::new(Options {
            bootstrap,
            tls: None,
            login: None,
            timeout: TIMEOUT,
        })
    }
}

/// The next messages; an error if none comes in time.
pub(crate) async fn next_messages(consumer: &mut Consumer) -> Attempt<Vec<(Position, Record)>> {
    let mut messages = Vec::new();
    for fetched in timeout(2 * TIMEOUT, consumer.next()).await?? {
        for message in fetched.messages() {
            let (offset, record) = message.unwrap_or_else(|error| panic!("a bad batch: {error}"));
            messages.push(((fetched.partition, offset), record));
        }
    }
    Ok(messages)
}

impl Topic {
    pub(crate) async fn create(self, client: &Client) -> Attempt {
        let kafka = client.kafka();
        tolerate("ALREADY_EXISTS", kafka.create_topic(self.name, self.partitions).await)?;
        kafka.partitions(self.name, IfMissing::Fail).await?;
        Ok(())
    }

    pub(crate) async fn edges(self, client: &Client, edge: Edge) -> Attempt<Offsets> {
        Ok(client.kafka().edges(self.name, &Vec::from_iter(0..self.partitions), edge).await?)
    }

    /// All messages that the topic had when the call began.
    pub(crate) async fn read_all(self, client: &Client) -> Attempt<Vec<(Position, Record)>> {
        let ends = self.edges(client, Edge::End).await?;
        let starts = (0..self.partitions).map(|partition| (partition, 0)).collect();
        let (mut consumer, mut messages) =
            (Consumer::new(&client.kafka(), self.name, starts), Vec::new());
        while consumer.positions().iter().any(|(partition, offset)| *offset < ends[partition]) {
            messages.extend(next_messages(&mut consumer).await?);
        }
        Ok(messages)
    }
}

/// A connection that retries nothing.
pub(crate) struct Broker {
    pub(crate) address: String,
    socket: TcpStream,
    requests_sent: i32,
}

/// What a coordinator is for, as `FindCoordinator` numbers it.
#[derive(Clone, Copy)]
pub(crate) enum Coordinated {
    Group = 0,
    Transaction = 1,
}

pub(crate) fn check_code(code: ErrorCode) -> Attempt {
    expect(code.is_ok(), code.name())
}

impl Broker {
    pub(crate) async fn connect(address: String) -> Attempt<Self> {
        let socket = timeout(TIMEOUT, TcpStream::connect(&address)).await??;
        Ok(Self { address, socket, requests_sent: 0 })
    }

    pub(crate) async fn coordinator(
        client: &Client,
        kind: Coordinated,
        key: &str,
    ) -> Attempt<Self> {
        let mut any = Self::connect(client.node().address(KAFKA_PORT)).await?;
        let request = FindCoordinatorRequest {
            key_type: kind as i8,
            coordinator_keys: vec![key.into()],
            ..Default::default()
        };
        let found: FindCoordinatorResponse = any.ask(request).await?;
        let coordinator = &found.coordinators[0];
        check_code(coordinator.error_code)?;
        Self::connect(format!("{}:{}", coordinator.host, coordinator.port)).await
    }

    /// The leaders of all partitions of a topic, in order.
    pub(crate) async fn leaders(client: &Client, topic: Topic) -> Attempt<Vec<Self>> {
        let mut any = Self::connect(client.node().address(KAFKA_PORT)).await?;
        let metadata: MetadataResponse =
            any.ask(MetadataRequest { topics: None, ..Default::default() }).await?;
        let listed =
            metadata.topics.iter().find(|listed| listed.name.as_deref() == Some(topic.name));
        let mut leaders = Vec::new();
        for partition in listed.into_iter().flat_map(|listed| &listed.partitions) {
            let leader =
                metadata.brokers.iter().find(|broker| broker.node_id == partition.leader_id);
            let leader = leader.ok_or(Failure::unknown("a partition has no leader"))?;
            leaders.push(Self::connect(format!("{}:{}", leader.host, leader.port)).await?);
        }
        expect(leaders.len() == topic.partitions as usize, "the topic is not listed")?;
        Ok(leaders)
    }

    /// Appends batches, each in a request of its own, without waiting in between. Returns their offsets.
    pub(crate) async fn produce(
        &mut self,
        (topic, index): (Topic, i32),
        transactional_id: Option<&str>,
        batches: impl IntoIterator<Item = Bytes>,
    ) -> Attempt<Vec<i64>> {
        let mut headers = Vec::new();
        for batch in batches {
            let partition_data = vec![PartitionProduceData { index, records: Some(batch) }];
            let request = ProduceRequest {
                transactional_id: transactional_id.map(Into::into),
                acks: -1,
                timeout_ms: TIMEOUT.as_millis() as i32,
                topic_data: vec![TopicProduceData { name: topic.name.into(), partition_data }],
            };
            headers.push(self.send(request.into()).await?);
        }
        let mut offsets = Vec::new();
        for header in headers {
            let produced: ProduceResponse = self.receive(&header).await?;
            let result = &produced.responses[0].partition_responses[0];
            check_code(result.error_code)?;
            offsets.push(result.base_offset);
        }
        Ok(offsets)
    }

    pub(crate) async fn ask<T: TryFrom<Response>>(
        &mut self,
        request: impl Into<Request>,
    ) -> Attempt<T> {
        let header = self.send(request.into()).await?;
        self.receive(&header).await
    }

    /// Uses the newest version of the request.
    async fn send(&mut self, request: Request) -> Attempt<RequestHeader> {
        self.requests_sent += 1;
        let (api, correlation_id) = (request.api(), self.requests_sent);
        let header =
            RequestHeader { api, version: *api.versions().end(), correlation_id, client_id: None };
        timeout(TIMEOUT, self.socket.write_all(&encode_request(&header, &request).concat()))
            .await??;
        Ok(header)
    }

    async fn receive<T: TryFrom<Response>>(&mut self, header: &RequestHeader) -> Attempt<T> {
        let reading = async {
            let mut frame = vec![0; self.socket.read_u32().await? as usize];
            self.socket.read_exact(&mut frame).await.map(|_| frame)
        };
        let frame = timeout(TIMEOUT, reading).await??;
        let response = decode_response(header, frame.into()).expect("a response is well-formed");
        Ok(T::try_from(response).ok().expect("a response is of its request's kind"))
    }
}
