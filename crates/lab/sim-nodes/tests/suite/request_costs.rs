//! Property: a request of each protocol costs what `docs/internals/costs.md` says.
//!
//! If a change is intended, update the table: `UPDATE_EXPECT=1 cargo test --test suite request_costs`.

mod clients;
mod cost;

use clients::{EtcdClient, HttpClient, KafkaClient};
use cost::{Cost, HEADING};
use std::time::Duration;
use synod_files_server::Files;
use synod_kafka_rules::settings::Settings;
use synod_kafka_server::Streams;
use synod_sim_nodes::scripted::{Cluster, Nodes};
use synod_sim_os::{CountingAllocator, outside};
use tokio::time::sleep;

#[global_allocator]
static ALLOCATOR: CountingAllocator = CountingAllocator::new();

const BUCKET: &str = "bucket";
/// It has one partition.
const TOPIC: &str = "topic";

const PAGE: &str = "../../../docs/internals/costs.md";
/// The table is between these two lines of the page.
const BEGIN: &str = "<!-- Counted by crates/lab/sim-nodes/tests/suite/request_costs.rs, which says how to update this. -->\n\n";
const END: &str = "<!-- End of the costs of requests. -->";

#[test]
fn requests_cost_what_is_written_down() {
    Nodes::DEFAULT.run(async |cluster| {
        let counted = count(&cluster).await;
        outside(|| compare(counted));
    });
}

fn compare(counted: Vec<(&str, Cost)>) {
    let page = std::fs::read_to_string(PAGE).unwrap();
    let (before, rest) = page.split_once(BEGIN).expect("the page says where the table begins");
    let (written, after) = rest.split_once(END).expect("the page says where the table ends");
    if std::env::var_os("UPDATE_EXPECT").is_some() {
        let rows: String = counted.iter().map(|(request, cost)| cost.row(request)).collect();
        let page = [before, BEGIN, HEADING, &rows, "\n", END, after].concat();
        return std::fs::write(PAGE, page).unwrap();
    }
    let mut differences = String::new();
    for (request, cost) in counted {
        let pinned = Cost::find(written, request).unwrap_or_default();
        if !cost.matches(&pinned) {
            differences += &format!("- {}+ {}", pinned.row(request), cost.row(request));
        }
    }
    assert!(
        differences.is_empty(),
        "requests cost something else than docs/internals/costs.md says:\n\n{HEADING}{differences}\n\
         If they got cheaper, or the change is worth its cost, update the table, and say so in the commit:\n\
         UPDATE_EXPECT=1 cargo test --test suite request_costs"
    );
}

async fn count(cluster: &Cluster) -> Vec<(&'static str, Cost)> {
    let (client, leader) = (cluster.client(), &cluster.members()[0]);
    let user = client.access();
    client.service::<Files>().create_bucket(&user, BUCKET).await.unwrap();
    let streams: &Streams = client.service();
    streams.create_topic(&user, TOPIC, 1, Ok(Settings::default()), None).await.unwrap();
    let mut etcd = EtcdClient::connect(leader.address("client")).await;
    let mut kafka = KafkaClient::connect(leader.address("kafka")).await;
    let mut dynamodb = HttpClient::connect(leader.address("dynamodb")).await;
    let mut s3 = HttpClient::connect(leader.address("s3")).await;
    dynamodb.create_table().await;
    cluster.elect_everywhere(0).await;
    sleep(Duration::from_secs(2)).await;
    vec![
        // The uploads come first: the longer the nodes have run, the more their counts vary.
        ("S3: put 16 KiB", Cost::of(cluster, async |number| s3.upload(number, 16).await).await),
        ("S3: put 1 KiB", Cost::of(cluster, async |number| s3.upload(number, 1).await).await),
        ("etcd: put", Cost::of(cluster, async |number| etcd.put(number).await).await),
        ("etcd: get", Cost::of(cluster, async |number| etcd.get(number).await).await),
        ("Kafka: produce", Cost::of(cluster, async |_| kafka.produce().await).await),
        ("DynamoDB: put", Cost::of(cluster, async |number| dynamodb.put_item(number).await).await),
        ("DynamoDB: get", Cost::of(cluster, async |number| dynamodb.get_item(number).await).await),
    ]
}
