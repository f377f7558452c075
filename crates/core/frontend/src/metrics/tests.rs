//! What requests of each kind leave in the traffic, among the slow requests, and on the page.

use super::*;
use crate::{Outcome, RequestId};
use http_body_util::BodyExt;
use std::time::Instant;
use synod_metrics::stages::{Stages, charge};
use tonic::Code;
use tonic::body::Body;

const PUT: &str = "/etcdserverpb.KV/Put";
const WAIT: Duration = Duration::from_millis(5);

fn begin(metrics: &Metrics, path: &str) -> RunningCall {
    let request = Request::builder().uri(path).header("x-request-id", "order-17").body(());
    metrics.begin(&request.unwrap(), Some([10, 0, 0, 7].into())).unwrap()
}

/// The requests and the failures of a protocol.
fn traffic(metrics: &Metrics, protocol: &str) -> (u64, u64) {
    let steps = metrics.traffic().into_iter().filter(|step| step.protocol == protocol);
    steps.fold((0, 0), |sum, it| (sum.0 + it.counts.iter().sum::<u64>(), sum.1 + it.failures))
}

fn page(metrics: &Metrics) -> String {
    let mut text = Text::default();
    metrics.shared.node.write(&mut text, |key_space| metrics.covers(key_space));
    text.finish()
}

async fn wait_for_log() {
    tokio::time::sleep(WAIT).await;
    charge(Stages { log: WAIT, ..Stages::ZERO });
}

#[tokio::test]
#[ignore = "slow set: it waits for real time"]
async fn a_slow_call_has_its_id_its_client_and_its_stages() {
    let metrics = Metrics::default();
    let mut running = begin(&metrics, PUT);
    running.measure(Box::pin(wait_for_log())).await;
    running.end(Code::Ok);
    let [slow] = &metrics.slow_requests()[..] else { panic!("one call has ended") };
    let names = [&slow.id, &slow.protocol, &slow.call, &slow.key_space, &slow.client];
    assert_eq!(names, ["order-17", "etcd", "Put", "", "10.0.0.7"]);
    assert_eq!((slow.log_microseconds, slow.network_microseconds), (5000, 0));
    assert!(slow.total_microseconds >= 5000 && slow.time_milliseconds > 0);
}

#[test]
fn streams_and_calls_that_wait_by_design_are_neither_traffic_nor_slow() {
    let metrics = Metrics::default();
    for path in [
        "/etcdserverpb.Watch/Watch",
        "/etcdserverpb.Lease/LeaseKeepAlive",
        "/v3lockpb.Lock/Lock",
        "/v3electionpb.Election/Campaign",
        "/synod.monitoring.v1.Monitoring/Health",
    ] {
        begin(&metrics, path).end(Code::Unavailable);
    }
    assert_eq!((metrics.traffic(), metrics.slow_requests()), (vec![], vec![]));
}

#[test]
fn only_what_is_not_the_clients_fault_is_a_failure() {
    let metrics = Metrics::default();
    for code in [Code::Ok, Code::NotFound, Code::PermissionDenied, Code::Unavailable] {
        begin(&metrics, PUT).end(code);
    }
    assert_eq!(traffic(&metrics, "etcd"), (4, 1));
    let long_ago = Instant::now() - Duration::from_secs(2);
    let counters = metrics.add_protocol("s3").of("GetObject");
    for outcome in [Outcome::Refused, Outcome::Failed, Outcome::Unknown, Outcome::Abandoned] {
        counters.count(long_ago, outcome, counters.entry(None), Default::default);
    }
    assert_eq!(traffic(&metrics, "s3"), (4, 3));
    assert!(!Outcome::Abandoned.is_failure(WAIT));
}

#[test]
fn the_default_key_space_covers_those_of_teams_and_a_team_only_its_own() {
    let metrics = Metrics::default();
    let [team, other, _idle] = ["team", "other", "idle"].map(|name| metrics.for_key_space(name));
    [&metrics, &team, &team, &other].into_iter().for_each(|it| begin(it, PUT).end(Code::Ok));
    assert_eq!((traffic(&metrics, "etcd"), metrics.slow_requests().len()), ((4, 0), 4));
    assert_eq!((traffic(&team, "etcd"), team.slow_requests().len()), ((0, 0), 2));
    let line = "synod_requests_total{keyspace=\"team\",protocol=\"etcd\"} 2\n";
    let (all, own) = (page(&metrics), page(&team));
    assert!(all.contains(line) && all.contains("(default)") && !all.contains("idle"), "{all}");
    assert!(own.contains(line) && !own.contains("other") && !own.contains("default"), "{own}");
    // Two servers of a key space overlap when its replicas move.
    let again = metrics.for_key_space("team");
    assert_eq!(page(&metrics).matches(line).count(), 1);
    drop((team, again));
    assert!(!page(&metrics).contains("team"));
}

#[tokio::test]
#[ignore = "slow set: it waits for real time"]
async fn the_transfer_of_large_bodies_is_no_latency() {
    let metrics = Metrics::default();
    let counters = metrics.add_protocol("s3");
    for (id, bytes) in [(1, 1 << 20), (2, 2 << 20)] {
        let mut running = counters.begin("PutObject").named(RequestId::Number(id), None);
        let body = running.receive(Body::new("x".repeat(bytes)));
        let (begun, mut waited) = (Instant::now(), Duration::ZERO);
        let work = Box::pin(async {
            wait_for_log().await;
            waited = begun.elapsed();
            body.collect().await.unwrap();
        });
        running.measure(work).await;
        let until_head = begun.elapsed();
        tokio::time::sleep(WAIT).await;
        running.end(Outcome::Done);
        let slow = metrics.slow_requests();
        let slow = slow.iter().find(|it| it.id == RequestId::Number(id).text()).unwrap();
        let is_large = bytes > 1 << 20;
        assert_eq!(slow.log_microseconds, if is_large { 0 } else { 5000 });
        assert!(!is_large || slow.total_microseconds <= whole_microseconds(until_head - waited));
    }
}
