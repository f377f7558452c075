//! A request that panics ends with an error of its own. Other requests continue, also those of the
//! same connection.

use crate::common::clients::Clients;
use crate::common::http::{get, post};
use crate::common::server::Server;
use crate::failures::{everything, watch};
use std::time::Duration;
use synod_etcd_server::proto::etcdserverpb as pb;
use synod_test_node::{HostFault, TestNode};
use tonic::Code;

#[tokio::test]
async fn a_panic_ends_one_request_and_is_counted() {
    let server = Server::start().await;
    server.backend.host().inject(Some(HostFault::PanicIn(TestNode::CONTEXT.group())));
    let endpoint = server.endpoint.clone();
    let mut clients = Clients::connect(&endpoint).await;
    let (_sender, mut watching) = watch(&mut clients, everything()).await;

    let delete_all =
        pb::DeleteRangeRequest { key: "a".into(), range_end: "b".into(), ..Default::default() };
    let lease = pb::LeaseTimeToLiveRequest { id: 1, ..Default::default() };
    let put = pb::PutRequest { key: "a".into(), ..Default::default() };
    for error in [
        clients.kv.put(put).await.unwrap_err(),
        clients.kv.delete_range(delete_all).await.unwrap_err(),
        clients.lease.lease_time_to_live(lease).await.unwrap_err(),
    ] {
        assert_eq!(error.code(), Code::Internal, "{error}");
        assert!(error.message().contains("panicked"), "{error}");
    }
    assert_eq!(post(&endpoint, "/v3/lease/timetolive", r#"{"ID": 1}"#).await.status, 500);

    let range = pb::RangeRequest { key: "a".into(), ..Default::default() };
    clients.kv.range(range).await.unwrap();
    let still_open = tokio::time::timeout(Duration::from_millis(1), watching.message());
    assert!(still_open.await.is_err(), "the connection goes on");

    let page = get(&endpoint, "/metrics").await.body;
    for (call, count) in [("Put", 1), ("DeleteRange", 1), ("LeaseTimeToLive", 2)] {
        let handled = |line: &&str| {
            line.starts_with("grpc_server_handled_total") && line.contains(&format!("\"{call}\""))
        };
        let internal = page.lines().filter(handled).find(|line| line.contains("\"Internal\""));
        assert!(internal.is_some_and(|line| line.ends_with(&format!(" {count}"))), "{internal:?}");
    }
}
