//! One commit changes a key, a znode, a file, an item and a topic, and each protocol shows it. `tests/` has their real clients.

#![allow(clippy::unwrap_used, reason = "in a test an error is a failure")]

use crate::common::cluster::Cluster;
use crate::common::command::{json, restore};
use crate::common::teams::{assert_ends, at};
use crate::common::until_some;
use serde_json::{Value, json};
use std::io::Write;
use std::net::{SocketAddr, TcpStream};
use std::process::{Command, Output};
use synod_testkit::{address, synod_binary, zookeeper};

/// The addresses of one node beside etcd's.
struct Ports {
    zookeeper: SocketAddr,
    s3: SocketAddr,
    webhdfs: SocketAddr,
    kafka: SocketAddr,
    dynamodb: SocketAddr,
}

impl Ports {
    fn free() -> Self {
        Self {
            zookeeper: address::free(),
            s3: address::free(),
            webhdfs: address::free(),
            kafka: address::free(),
            dynamodb: address::free(),
        }
    }

    fn flags(&self) -> Vec<String> {
        vec![
            format!("--listen-zookeeper-urls=http://{}", self.zookeeper),
            format!("--listen-s3-urls=http://{}", self.s3),
            format!("--listen-webhdfs-urls=http://{}", self.webhdfs),
            format!("--listen-kafka-urls=http://{}", self.kafka),
            format!("--listen-dynamodb-urls=http://{}", self.dynamodb),
            "--files-reserve-bytes=0".to_owned(),
            "--streams-reserve-bytes=0".to_owned(),
        ]
    }

    fn call_dynamodb(&self, operation: &str, request: &Value) -> Value {
        let head = format!("POST / HTTP/1.0\r\nX-Amz-Target: DynamoDB_20120810.{operation}");
        serde_json::from_str(&http(self.dynamodb, &head, &request.to_string())).unwrap()
    }

    fn messages(&self, topic: &str) -> String {
        let mut command = Command::new(synod_binary());
        command.args(["consume", topic, "--from-beginning", "--to-end", "--timeout=60"]);
        let output = command.arg(format!("--bootstrap-server={}", self.kafka)).output().unwrap();
        assert!(output.status.success(), "{output:?}");
        String::from_utf8(output.stdout).unwrap()
    }
}

/// Returns the body of a successful response. Retries while the service is unavailable.
fn http(address: SocketAddr, head: &str, body: &str) -> String {
    let length = body.len();
    let request = format!("{head}\r\nHost: {address}\r\nContent-Length: {length}\r\n\r\n{body}");
    until_some(head, || {
        let mut stream = TcpStream::connect(address).unwrap();
        stream.write_all(request.as_bytes()).ok()?;
        let response = std::io::read_to_string(stream).ok()?;
        match response.split(' ').nth(1) {
            Some("200") => Some(response.split_once("\r\n\r\n").unwrap().1.to_owned()),
            Some("503") => None,
            _ => panic!("{head}: {response}"),
        }
    })
}

fn start(cluster: &mut Cluster, ports: &[Ports]) {
    for (node, ports) in ports.iter().enumerate() {
        cluster.launch_with(node, &[cluster.arguments(node), ports.flags()].concat());
    }
    for node in &mut cluster.nodes {
        node.process().wait_for("ready ");
    }
}

/// Too large for the log, so it is stored as a chunk.
fn invoice() -> String {
    "one bolt\n".repeat(1000)
}

fn prepare_shop(cluster: &Cluster, ports: &Ports) {
    assert_ends(&at(cluster, 0, &["put", "stock", "12"]), 0, "");
    assert_eq!(zookeeper::Client::new(ports.zookeeper).create("/stock", "12", 0).error(), None);
    http(ports.s3, "PUT /shop HTTP/1.0", "");
    http(ports.s3, "PUT /shop/draft HTTP/1.0", &invoice());
    assert_ends(&at(cluster, 0, &["topic", "create", "orders"]), 0, "");
    assert_ends(
        &at(cluster, 0, &["topic", "create", "invoices", "--follow=s3://shop/invoice"]),
        0,
        "",
    );
    let table = json!({
        "TableName": "sales",
        "BillingMode": "PAY_PER_REQUEST",
        "KeySchema": [{"AttributeName": "id", "KeyType": "HASH"}],
        "AttributeDefinitions": [{"AttributeName": "id", "AttributeType": "S"}],
    });
    ports.call_dynamodb("CreateTable", &table);
}

fn sell_if_stock_is(cluster: &Cluster, stock: u32) -> Output {
    let arguments = [
        "txn",
        &format!("--id=sale-{stock}"),
        &format!("--if=value(stock) = {stock}"),
        "--then=put stock 11",
        "--then=put zk:/stock 11",
        "--then=mv s3://shop/draft s3://shop/invoice",
        &format!("--then=produce orders sale-{stock}"),
        &format!(r#"--then=put-item sales {{"id": {{"S": "sale-{stock}"}}}}"#),
    ];
    at(cluster, 1, &arguments)
}

fn assert_one_sale(cluster: &Cluster, node: usize, ports: &Ports) {
    assert_eq!(json(&at(cluster, node, &["get", "stock"]))["keys"][0]["value"], "11");

    let znode = zookeeper::Client::new(ports.zookeeper).stat("/stock");
    assert_eq!(znode.version, 1, "one commit has changed it");

    assert_eq!(http(ports.s3, "GET /shop/invoice HTTP/1.0", ""), invoice());
    let listing = http(ports.webhdfs, "GET /webhdfs/v1/shop?op=LISTSTATUS HTTP/1.0", "");
    assert!(listing.contains("invoice") && !listing.contains("draft"), "{listing}");

    let sales = ports.call_dynamodb("Scan", &json!({"TableName": "sales", "ConsistentRead": true}));
    assert_eq!(sales["Items"], json!([{"id": {"S": "sale-12"}}]));

    assert_eq!(ports.messages("orders"), "sale-12\n");
    let events = until_some("an event of the feed", || {
        Some(ports.messages("invoices")).filter(|events| !events.is_empty())
    });
    assert_eq!(events.matches("ObjectCreated").count(), 1, "{events}");
}

#[test]
fn a_commit_across_all_protocols_survives_the_kill_of_all_nodes_and_a_restore() {
    let mut cluster = Cluster::plan("raft", &["n1", "n2", "n3"]);
    let ports = [Ports::free(), Ports::free(), Ports::free()];
    start(&mut cluster, &ports);
    prepare_shop(&cluster, &ports[0]);
    assert_ends(&sell_if_stock_is(&cluster, 13), 1, "");
    assert_ends(&sell_if_stock_is(&cluster, 12), 0, "");

    cluster.nodes.iter_mut().for_each(|node| node.kill());
    start(&mut cluster, &ports);
    assert_one_sale(&cluster, 2, &ports[2]);

    let backups = cluster.directory.path().join("backups");
    let backups = backups.to_str().unwrap();
    assert_ends(&at(&cluster, 0, &["backup", "create", backups]), 0, "");
    let mut restored = Cluster::plan("paxos", &["n1"]);
    let ports = [Ports::free()];
    restore(&restored, backups, &[]);
    start(&mut restored, &ports);
    assert_one_sale(&restored, 0, &ports[0]);
}
