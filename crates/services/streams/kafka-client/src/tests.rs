//! Producers and consumers against a broker in memory, which fails as a script says.

use std::collections::{BTreeMap, VecDeque};
use std::sync::Arc;
use std::time::Duration;

use bytes::{Buf, Bytes};
use parking_lot::Mutex;
use synod_kafka_wire::api_versions::ApiVersionsResponse;
use synod_kafka_wire::fetch::{FetchRequest, FetchResponse, FetchableTopicResponse, PartitionData};
use synod_kafka_wire::init_producer_id::InitProducerIdResponse;
use synod_kafka_wire::metadata::{
    MetadataResponse, MetadataResponseBroker, MetadataResponsePartition, MetadataResponseTopic,
};
use synod_kafka_wire::produce::{PartitionProduceResponse, ProduceResponse, TopicProduceResponse};
use synod_kafka_wire::records::{BatchBuilder, Codec, Record};
use synod_kafka_wire::{ErrorCode, Request, Response, decode_request, encode_response};
use tokio::io::{AsyncReadExt, AsyncWriteExt};
use tokio::net::{TcpListener, TcpStream};

use crate::{Client, Consumer, Error, Options, Producer, Receipt, partition_of};

/// Every batch of these tests has so many records.
const RECORDS: i64 = 2;

#[derive(Clone, Copy, Debug, PartialEq)]
enum Fault {
    None,
    /// Does nothing, and returns this code.
    Refuse(ErrorCode),
    /// Does the work, and returns that the request timed out.
    TimeOut,
    /// Does the work, and closes the connection.
    Close,
    /// Forgets all producers.
    Forget,
}

/// One partition.
#[derive(Default)]
struct Broker {
    port: u16,
    log: Vec<Vec<u8>>,
    /// The first sequence and the offset of each batch, by producer id.
    producers: BTreeMap<i64, Vec<(i64, i64)>>,
    last_producer_id: i64,
    /// One for each Produce and Fetch.
    faults: VecDeque<Fault>,
}

impl Broker {
    fn respond(&mut self, request: Request) -> Option<Response> {
        let is_data = matches!(request, Request::Produce(_) | Request::Fetch(_));
        let fault = self.faults.pop_front_if(|_| is_data).unwrap_or(Fault::None);
        let response = match request {
            Request::ApiVersions(_) => ApiVersionsResponse::offered().into(),
            Request::Metadata(_) => self.metadata().into(),
            Request::InitProducerId(_) => {
                self.last_producer_id += 1;
                let producer_id = self.last_producer_id;
                InitProducerIdResponse { producer_id, ..Default::default() }.into()
            }
            Request::Produce(request) => {
                let batch = request.topic_data[0].partition_data[0].records.as_ref().unwrap();
                self.produce(batch, fault).into()
            }
            Request::Fetch(request) => self.fetch(&request, fault).into(),
            other => panic!("{other:?}"),
        };
        (fault != Fault::Close).then_some(response)
    }

    fn metadata(&self) -> MetadataResponse {
        let (host, port) = ("127.0.0.1".into(), self.port.into());
        let partitions = vec![MetadataResponsePartition::default()];
        MetadataResponse {
            brokers: vec![MetadataResponseBroker { node_id: 0, host, port, rack: None }],
            topics: vec![MetadataResponseTopic { partitions, ..Default::default() }],
            ..Default::default()
        }
    }

    fn produce(&mut self, batch: &[u8], fault: Fault) -> ProduceResponse {
        let outcome = match fault {
            Fault::Refuse(code) => Err(code),
            Fault::Forget => {
                self.producers.values_mut().for_each(Vec::clear);
                self.append(batch)
            }
            Fault::TimeOut => self.append(batch).and(Err(ErrorCode::REQUEST_TIMED_OUT)),
            Fault::None | Fault::Close => self.append(batch),
        };
        let (error_code, base_offset) = (outcome.err().unwrap_or_default(), outcome.unwrap_or(-1));
        let result = PartitionProduceResponse { error_code, base_offset, ..Default::default() };
        let topic = TopicProduceResponse { name: "t".into(), partition_responses: vec![result] };
        ProduceResponse { responses: vec![topic], throttle_time_ms: 0 }
    }

    /// Like Kafka, it lets a new producer begin at any sequence.
    fn append(&mut self, batch: &[u8]) -> Result<i64, ErrorCode> {
        let (id, sequence) = ((&batch[43..]).get_i64(), i64::from((&batch[53..]).get_i32()));
        if self.producers.get(&id).is_some_and(Vec::is_empty) {
            return Err(ErrorCode::UNKNOWN_PRODUCER_ID);
        }
        let written = self.producers.entry(id).or_default();
        if let Some((_, offset)) = written.iter().rev().take(5).find(|it| it.0 == sequence) {
            return Ok(*offset);
        }
        if written.last().is_some_and(|(last, _)| last + RECORDS != sequence) {
            return Err(ErrorCode::OUT_OF_ORDER_SEQUENCE_NUMBER);
        }
        let offset = RECORDS * i64::try_from(self.log.len()).unwrap();
        written.push((sequence, offset));
        self.log.push([&offset.to_be_bytes(), &batch[8..]].concat());
        Ok(offset)
    }

    /// Returns two batches and the beginning of a third.
    fn fetch(&self, request: &FetchRequest, fault: Fault) -> FetchResponse {
        let first =
            usize::try_from(request.topics[0].partitions[0].fetch_offset / RECORDS).unwrap();
        let mut records = self.log[first..self.log.len().min(first + 2)].concat();
        records.extend(self.log.get(first + 2).map_or(&[][..], |cut| &cut[..30]));
        let error_code = if let Fault::Refuse(code) = fault { code } else { ErrorCode::NONE };
        let data =
            PartitionData { error_code, records: Some(records.into()), ..Default::default() };
        let topic = FetchableTopicResponse {
            topic: "t".into(),
            partitions: vec![data],
            ..Default::default()
        };
        FetchResponse { responses: vec![topic], ..Default::default() }
    }
}

async fn serve(mut socket: TcpStream, broker: Arc<Mutex<Broker>>) -> Option<()> {
    socket.set_nodelay(true).ok()?;
    loop {
        let mut frame = vec![0; socket.read_u32().await.ok()? as usize];
        socket.read_exact(&mut frame).await.ok()?;
        let (header, request) = decode_request(frame.into()).unwrap();
        let response = broker.lock().respond(request)?;
        socket.write_all(&encode_response(&header, &response).concat()).await.ok()?;
    }
}

async fn start(faults: &[Fault], timeout: Duration) -> (Client, Arc<Mutex<Broker>>) {
    let listener = TcpListener::bind("127.0.0.1:0").await.unwrap();
    let address = listener.local_addr().unwrap();
    let broker =
        Broker { port: address.port(), faults: faults.to_vec().into(), ..Broker::default() };
    let broker = Arc::new(Mutex::new(broker));
    let shared = broker.clone();
    tokio::spawn(async move {
        while let Ok((socket, _)) = listener.accept().await {
            tokio::spawn(serve(socket, shared.clone()));
        }
    });
    let bootstrap = vec![address.to_string()];
    (Client::new(Options { bootstrap, tls: None, login: None, timeout }), broker)
}

const LONG_TIMEOUT: Duration = Duration::from_mins(1);

fn value(offset: i64) -> Bytes {
    offset.to_string().into()
}

/// Queues all batches at once. The value of each record is the offset that it should get.
async fn produce(client: &Client, batches: i64) -> Vec<Result<i64, Error>> {
    let producer = Producer::start(client, "t", Codec::None);
    let mut receipts: Vec<Receipt> = Vec::new();
    for number in 0..batches {
        let mut batch = BatchBuilder::default();
        for offset in number * RECORDS..(number + 1) * RECORDS {
            batch.push(&Record { value: Some(value(offset)), ..Record::default() });
        }
        receipts.push(producer.send(0, batch).await);
    }
    let mut outcomes = Vec::new();
    for receipt in receipts {
        outcomes.push(receipt.offset().await);
    }
    outcomes
}

async fn assert_consumes(client: &Client, offsets: std::ops::Range<i64>) {
    let mut consumer = Consumer::new(client, "t", [(0, offsets.start)].into());
    let mut read = Vec::new();
    while consumer.positions()[&0] < offsets.end {
        for fetched in consumer.next().await.unwrap() {
            read.extend(fetched.messages().map(Result::unwrap).map(|(at, it)| (at, it.value)));
        }
    }
    assert_eq!(read, offsets.map(|offset| (offset, Some(value(offset)))).collect::<Vec<_>>());
}

#[tokio::test]
async fn every_batch_is_written_once_and_in_order_whatever_fails() {
    let moved = Fault::Refuse(ErrorCode::NOT_LEADER_OR_FOLLOWER);
    let faults = [Fault::None, moved, Fault::TimeOut, Fault::Close];
    let mut runs = tokio::task::JoinSet::new();
    let mut scripts: Vec<_> =
        (0..64).map(|n| [1, 4, 16].map(|place| faults[n / place % 4])).collect();
    scripts.push([Fault::None, Fault::None, Fault::Forget]);
    for script in scripts {
        runs.spawn(async move {
            let (client, broker) = start(&script, LONG_TIMEOUT).await;
            let expected: Vec<_> = (0..12).map(|number| Ok(number * RECORDS)).collect();
            assert_eq!(produce(&client, 12).await, expected, "{script:?}");
            assert_eq!(broker.lock().log.len(), 12, "{script:?}");
            broker.lock().faults = script.into();
            assert_consumes(&client, 1..12 * RECORDS).await;
        });
    }
    runs.join_all().await;
}

#[tokio::test]
async fn nothing_is_written_after_a_refused_batch() {
    let refusal = Fault::Refuse(ErrorCode::MESSAGE_TOO_LARGE);
    for (script, written) in [(&[refusal][..], 0), (&[Fault::None, refusal], 1)] {
        let (client, broker) = start(script, LONG_TIMEOUT).await;
        let outcomes = produce(&client, 9).await;
        assert!(outcomes[written..].iter().all(|it| matches!(it, Err(Error::Refused(_)))));
        assert_eq!(broker.lock().log.len(), written);
    }
}

#[tokio::test]
async fn a_refused_retry_leaves_the_outcome_unknown() {
    let script = [Fault::Close, Fault::Refuse(ErrorCode::TOPIC_AUTHORIZATION_FAILED)];
    let outcomes = produce(&start(&script, LONG_TIMEOUT).await.0, 2).await;
    assert!(matches!(outcomes[..], [Err(Error::Unknown(_)), Err(Error::Refused(_))]));
}

#[tokio::test]
#[ignore = "slow set: it waits for real time"]
async fn retries_end_with_the_timeout() {
    let script = [Fault::Refuse(ErrorCode::NOT_LEADER_OR_FOLLOWER); 1000];
    let (client, _broker) = start(&script, Duration::from_millis(100)).await;
    assert!(produce(&client, 1).await[0].is_err());
    let fetched = Consumer::new(&client, "t", [(0, 0)].into()).next().await;
    assert!(matches!(fetched, Err(Error::Unavailable(_))));
}

/// The expected partitions are from `kafka-python`, which follows Java's producer.
#[test]
fn keys_go_to_the_same_partitions_as_in_other_clients() {
    let keys = ["", "a", "ab", "abc", "abcd", "order-4711", "größe"];
    assert_eq!(
        keys.map(|key| partition_of(key.as_bytes(), 1000)),
        [681, 524, 434, 107, 100, 611, 84]
    );
}
