//! Clients that send each request in one write. They panic unless a request succeeds.

use super::{BUCKET, TOPIC};
use bytes::Bytes;
use h2::client::SendRequest;
use prost::Message;
use std::io::Write;
use synod_api::etcdserverpb::{PutRequest, RangeRequest, RangeResponse};
use synod_frontend::grpc::framed;
use synod_kafka_wire::produce::{
    PartitionProduceData, ProduceRequest, ProduceResponse, TopicProduceData,
};
use synod_kafka_wire::records::{BatchBuilder, Codec, Record, Sequence};
use synod_kafka_wire::{ApiKey, ErrorCode, RequestHeader, decode_response, encode_request};
use tokio::io::{AsyncBufReadExt, AsyncReadExt, AsyncWriteExt, BufReader};
use tokio::net::TcpStream;

const VALUE: &[u8] = &[b'v'; 256];

/// A flag and a length precede each message of gRPC.
const GRPC_PREFIX_BYTES: usize = 5;

async fn connect(address: String) -> TcpStream {
    let socket = TcpStream::connect(address).await.unwrap();
    socket.set_nodelay(true).unwrap();
    socket
}

fn key(number: usize) -> String {
    format!("key-{number:012}")
}

pub(crate) struct EtcdClient(SendRequest<Bytes>);

impl EtcdClient {
    pub(crate) async fn connect(address: String) -> Self {
        let (sender, connection) = h2::client::handshake(connect(address).await).await.unwrap();
        tokio::spawn(connection);
        Self(sender)
    }

    pub(crate) async fn put(&mut self, number: usize) {
        let put = PutRequest { key: key(number).into(), value: VALUE.into(), ..Default::default() };
        self.call("http://synod/etcdserverpb.KV/Put", &put).await;
    }

    pub(crate) async fn get(&mut self, number: usize) {
        let range = RangeRequest { key: key(number).into(), ..Default::default() };
        let response = self.call("http://synod/etcdserverpb.KV/Range", &range).await;
        assert_eq!(RangeResponse::decode(response).unwrap().kvs[0].value, VALUE);
    }

    async fn call(&mut self, uri: &'static str, message: &impl Message) -> Bytes {
        let head = http::Request::post(http::Uri::from_static(uri))
            .header("content-type", "application/grpc")
            .header("te", "trailers");
        std::future::poll_fn(|context| self.0.poll_ready(context)).await.unwrap();
        let (response, mut request) = self.0.send_request(head.body(()).unwrap(), false).unwrap();
        request.send_data(framed(message).unwrap(), true).unwrap();

        let (head, mut body) = response.await.unwrap().into_parts();
        let Some(data) = body.data().await else { panic!("{uri} has failed: {head:?}") };
        let data = data.unwrap();
        body.flow_control().release_capacity(data.len()).unwrap();
        assert_eq!(body.trailers().await.unwrap().unwrap()["grpc-status"], "0");
        data.slice(GRPC_PREFIX_BYTES..)
    }
}

pub(crate) struct KafkaClient {
    socket: TcpStream,
    header: RequestHeader,
    /// The frame of a request with one message.
    request: Vec<u8>,
}

impl KafkaClient {
    pub(crate) async fn connect(address: String) -> Self {
        let mut batch = BatchBuilder::default();
        batch.push(&Record { value: Some(VALUE.into()), ..Record::default() });
        let records = Some(batch.finish(Codec::None, Sequence::NONE));
        let partition_data = vec![PartitionProduceData { index: 0, records }];
        let request = ProduceRequest {
            transactional_id: None,
            acks: -1,
            timeout_ms: 30_000,
            topic_data: vec![TopicProduceData { name: TOPIC.into(), partition_data }],
        };
        let api = ApiKey::Produce;
        let version = *api.versions().end();
        let header = RequestHeader { api, version, correlation_id: 0, client_id: None };
        let request = encode_request(&header, &request.into()).concat();
        Self { socket: connect(address).await, header, request }
    }

    pub(crate) async fn produce(&mut self) {
        self.socket.write_all(&self.request).await.unwrap();
        let mut frame = vec![0; self.socket.read_u32().await.unwrap() as usize];
        self.socket.read_exact(&mut frame).await.unwrap();
        let response = decode_response(&self.header, frame.into()).unwrap();
        let response = ProduceResponse::try_from(response).unwrap();
        assert_eq!(response.responses[0].partition_responses[0].error_code, ErrorCode::NONE);
    }
}

/// A client of DynamoDB's API and of S3. It signs nothing, because the cluster has no users.
pub(crate) struct HttpClient {
    socket: BufReader<TcpStream>,
    request: Vec<u8>,
    /// The head of the last response, and its body.
    head: String,
    body: Vec<u8>,
}

impl HttpClient {
    pub(crate) async fn connect(address: String) -> Self {
        let socket = BufReader::new(connect(address).await);
        Self { socket, request: Vec::new(), head: String::new(), body: Vec::new() }
    }

    pub(crate) async fn create_table(&mut self) {
        let table = r#"{
            "TableName": "table",
            "AttributeDefinitions": [{ "AttributeName": "id", "AttributeType": "S" }],
            "KeySchema": [{ "AttributeName": "id", "KeyType": "HASH" }],
            "BillingMode": "PAY_PER_REQUEST"
        }"#;
        self.call_dynamodb("CreateTable", table).await;
    }

    pub(crate) async fn put_item(&mut self, number: usize) {
        let id = key(number);
        let value = str::from_utf8(VALUE).unwrap();
        let put = format!(
            r#"{{"TableName":"table","Item":{{"id":{{"S":"{id}"}},"value":{{"S":"{value}"}}}}}}"#
        );
        self.call_dynamodb("PutItem", &put).await;
    }

    pub(crate) async fn get_item(&mut self, number: usize) {
        let id = key(number);
        let get = format!(
            r#"{{"TableName":"table","ConsistentRead":true,"Key":{{"id":{{"S":"{id}"}}}}}}"#
        );
        self.call_dynamodb("GetItem", &get).await;
        assert!(self.body.len() > VALUE.len(), "the item is missing");
    }

    /// Creates an object, whose name differs from those of other sizes.
    pub(crate) async fn upload(&mut self, number: usize, size_kib: usize) {
        write!(self.request, "PUT /{BUCKET}/{size_kib}/{} HTTP/1.1\r\n", key(number)).unwrap();
        self.finish_request(&vec![b'v'; size_kib << 10]).await;
    }

    async fn call_dynamodb(&mut self, operation: &str, json: &str) {
        write!(self.request, "POST / HTTP/1.1\r\n").unwrap();
        write!(self.request, "x-amz-target: DynamoDB_20120810.{operation}\r\n").unwrap();
        self.finish_request(json.as_bytes()).await;
    }

    /// Ends the head that the caller has begun, sends the request, and reads its response.
    async fn finish_request(&mut self, body: &[u8]) {
        write!(self.request, "host: 127.0.0.1\r\ncontent-length: {}\r\n\r\n", body.len()).unwrap();
        self.request.extend_from_slice(body);
        self.socket.write_all(&self.request).await.unwrap();
        self.request.clear();

        self.head.clear();
        while !self.head.ends_with("\r\n\r\n") {
            let read = self.socket.read_line(&mut self.head).await.unwrap();
            assert!(read > 0, "the server has closed the connection");
        }
        let length = self.head.lines().find_map(|line| line.strip_prefix("content-length: "));
        self.body.resize(length.expect("the response has a length").parse().unwrap(), 0);
        self.socket.read_exact(&mut self.body).await.unwrap();
        let is_ok = self.head.starts_with("HTTP/1.1 200");
        assert!(is_ok, "{}{}", self.head, String::from_utf8_lossy(&self.body));
    }
}
