//! The metrics and the slow requests of real nodes.

#![allow(clippy::unwrap_used, reason = "in a test an error is a failure")]

use crate::common::cluster::Cluster;
use crate::common::command::json;
use crate::common::teams::{Team, at};
use crate::common::{POLL_INTERVAL, until_some, within_timeout};
use synod_api::etcdserverpb::{PutRequest, RangeRequest};
use synod_api::synod::monitoring::v1::SlowRequestsRequest;
use synod_api::synod::monitoring::v1::monitoring_client::MonitoringClient;
use tonic::Request;
use tonic::transport::Endpoint;

/// What the dashboard and the alert rules in etcd's `contrib/mixin` query, except the quota, which these nodes do not have.
const OF_ETCDS_MIXIN: [&str; 18] = [
    "etcd_disk_backend_commit_duration_seconds_bucket",
    "etcd_disk_wal_fsync_duration_seconds_bucket",
    "etcd_mvcc_db_total_size_in_bytes",
    "etcd_mvcc_db_total_size_in_use_in_bytes",
    "etcd_network_client_grpc_received_bytes_total",
    "etcd_network_client_grpc_sent_bytes_total",
    "etcd_network_peer_received_bytes_total",
    "etcd_network_peer_round_trip_time_seconds_bucket",
    "etcd_network_peer_sent_bytes_total",
    "etcd_network_peer_sent_failures_total",
    "etcd_server_has_leader",
    "etcd_server_leader_changes_seen_total",
    "etcd_server_proposals_failed_total",
    "etcd_server_proposals_pending",
    "grpc_server_handled_total",
    "grpc_server_handling_seconds_bucket",
    "grpc_server_started_total",
    "process_resident_memory_bytes",
];

/// The values of the samples that begin with `start`.
fn values(page: &str, start: &str) -> Vec<f64> {
    let samples = page.lines().filter(|line| line.starts_with(start));
    samples.map(|line| line.rsplit_once(' ').unwrap().1.parse().unwrap()).collect()
}

/// Starts three nodes that encrypt their links.
fn start() -> Cluster {
    let mut cluster = Cluster::plan("raft", &["n1", "n2", "n3"]);
    for number in 0..3 {
        let mut arguments = cluster.arguments(number);
        for url in cluster.nodes.iter().map(|node| node.peer_url()) {
            let encrypted = url.replace("http:", "https:");
            arguments.iter_mut().for_each(|it| *it = it.replace(&url, &encrypted));
        }
        arguments.push("--peer-auto-tls".into());
        cluster.launch_with(number, &arguments);
    }
    cluster.nodes.iter_mut().for_each(|node| drop(node.process().wait_for("ready ")));
    cluster
}

#[test]
fn a_member_reports_its_key_spaces_peers_and_certificate() {
    let mut cluster = start();
    let team = Team::create(&cluster, "orders", &[]);
    json(&at(&cluster, 0, &["put", "key", "value"]));
    until_some("a put", || team.at(&cluster, 0, &["put", "k", "v"]).status.success().then_some(()));
    let page = until_some("round trips to both peers", || {
        let page = cluster.metrics(0);
        let pings = values(&page, "etcd_network_peer_round_trip_time_seconds_count");
        (pings.len() == 2 && !pings.contains(&0.0)).then_some(page)
    });
    for name in OF_ETCDS_MIXIN {
        assert!(!values(&page, name).is_empty(), "{name} is not in {page}");
    }
    assert_eq!(values(&page, "etcd_debugging_mvcc_keys_total"), [1.0]);
    assert!(values(&page, "synod_requests_total{keyspace=\"orders\",protocol=\"etcd\"}")[0] >= 1.0);
    let expiry = values(&page, "synod_certificate_expiry_timestamp_seconds{port=\"peers\"}");
    assert!(expiry[0] > values(&page, "process_start_time_seconds")[0]);

    cluster.nodes[2].kill();
    until_some("a peer that is down", || {
        let page = cluster.metrics(0);
        let active = values(&page, "etcd_network_active_peers");
        let dropped = values(&page, "etcd_network_peer_sent_failures_total");
        let down = active.iter().position(|it| *it == 0.0)?;
        (active[1 - down] == 1.0 && dropped[down] > 0.0).then_some(())
    });
}

fn named<T>(id: &'static str, message: T) -> Request<T> {
    let mut request = Request::new(message);
    request.metadata_mut().insert("x-request-id", id.parse().unwrap());
    request
}

#[tokio::test]
async fn a_client_finds_its_requests_by_their_ids_with_their_stages() {
    let cluster = Cluster::start("raft");
    let mut kv = cluster.clients(0).await.kv;
    let put = PutRequest { key: "a".into(), ..PutRequest::default() };
    kv.put(named("put", put)).await.unwrap();
    // A range runs in a task of its own.
    let range = RangeRequest { key: "a".into(), range_end: "z".into(), ..RangeRequest::default() };
    kv.range(named("range", range)).await.unwrap();
    let endpoint = format!("http://{}", cluster.nodes[1].client);
    let channel = Endpoint::from_shared(endpoint).unwrap().connect().await.unwrap();
    let mut monitoring = MonitoringClient::new(channel);
    // Just after the start, the asked member may not reach the other one yet.
    let slow = within_timeout("the report of the first member", async {
        loop {
            let slow = monitoring.slow_requests(SlowRequestsRequest::default()).await.unwrap();
            if slow.get_ref().requests.iter().any(|request| request.id == "range") {
                return slow.into_inner();
            }
            tokio::time::sleep(POLL_INTERVAL).await;
        }
    })
    .await;
    let find = |id| slow.requests.iter().find(|request| request.id == id).unwrap();
    let (put, range) = (find("put"), find("range"));
    assert_eq!([&put.call, &put.member, &put.client], ["Put", "n1", "127.0.0.1"]);
    assert!(put.log_microseconds > 0 && put.apply_microseconds > 0, "{put:?}");
    assert!(range.network_microseconds > 0 && range.log_microseconds == 0, "{range:?}");
}
