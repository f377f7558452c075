//! `synod doctor` in a real cluster. `tests/lab/test_doctor.py` produces each cause.

#![allow(clippy::unwrap_used, reason = "in a test an error is a failure")]

use crate::common::cluster::Cluster;
use crate::common::teams::{assert_ends, at};
use crate::common::until_some;
use serde_json::{Value, json};
use std::process::Output;
use synod_api::etcdserverpb::kv_client::KvClient;
use synod_api::etcdserverpb::{PutRequest, RangeRequest};
use tokio::net::TcpSocket;

const PREFIX: &str = "private-prefix/";
const VALUE: &[u8] = b"private-value";
const TOKEN: &str = "private-token";
const CLIENT: &str = "127.77.66.55";

/// Reads megabytes from the address [`CLIENT`], until the task is dropped.
async fn read_much(server: std::net::SocketAddr) {
    let dial = tower::service_fn(move |_| async move {
        let socket = TcpSocket::new_v4()?;
        socket.bind((CLIENT.parse::<std::net::Ipv4Addr>().unwrap(), 0).into())?;
        socket.connect(server).await.map(hyper_util::rt::TokioIo::new)
    });
    let endpoint = tonic::transport::Endpoint::from_shared(format!("http://{server}")).unwrap();
    let channel = endpoint.connect_with_connector(dial).await.unwrap();
    let mut client = KvClient::new(channel).max_decoding_message_size(usize::MAX);
    for number in 0..6 {
        let (key, value) = (format!("{PREFIX}{number}").into(), VALUE.repeat(80_000).into());
        let put = PutRequest { key, value, ..Default::default() };
        while client.put(put.clone()).await.is_err() {}
    }
    loop {
        let (key, range_end) = (PREFIX.into(), PREFIX.replace('/', "0").into());
        let _ = client.range(RangeRequest { key, range_end, ..Default::default() }).await;
        tokio::time::sleep(crate::common::POLL_INTERVAL).await;
    }
}

fn finding(output: &Output, kind: &str) -> Option<Value> {
    let report: Value = serde_json::from_slice(&output.stdout).unwrap();
    report["findings"].as_array().unwrap().iter().find(|it| it["kind"] == kind).cloned()
}

#[test]
fn the_report_names_client_and_prefix_and_neither_the_bundle_nor_the_metrics_do() {
    let mut cluster = Cluster::plan("raft", &["n1", "n2", "n3"]);
    for node in 0..3 {
        let token = vec![format!("--initial-cluster-token={TOKEN}")];
        cluster.launch_with(node, &[cluster.arguments(node), token].concat());
    }
    cluster.nodes.iter_mut().for_each(|node| drop(node.process().wait_for("ready ")));
    cluster.nodes[2].kill();
    until_some("a leader", || at(&cluster, 0, &["put", "a", "b"]).status.success().then_some(()));
    let runtime = tokio::runtime::Runtime::new().unwrap();
    runtime.spawn(read_much(cluster.nodes[1].client));

    let path = cluster.directory.path().join("bundle.json");
    let doctor = ["doctor", "--seconds=2", "--bundle", path.to_str().unwrap()];
    let (output, reads) = until_some("the reads", || {
        let _ = std::fs::remove_file(&path);
        let output = at(&cluster, 0, &doctor);
        finding(&output, "range-reads-expensive").map(|reads| (output, reads))
    });
    assert_ends(&output, 1, r#""unobserved":["n3"]"#);
    assert_eq!(finding(&output, "member-down").unwrap()["member"], "n3");
    assert_eq!(
        json!([reads["member"], reads["client"], reads["key"]]),
        json!(["n2", CLIENT, PREFIX])
    );

    let text = std::fs::read_to_string(&path).unwrap();
    for shared in [&text, &cluster.metrics(1)] {
        assert!(shared.contains("grpc_server_handled_total"), "{shared}");
        assert!(!shared.contains("private") && !shared.contains(CLIENT), "{shared}");
    }
    let bundle: Value = serde_json::from_str(&text).unwrap();
    assert!(text.contains("range-reads-expensive") && bundle["events"][0].is_object(), "{text}");
    assert_eq!(bundle["members"][1]["settings"]["election-timeout"], "500");
    assert_eq!(bundle["missing"], json!(["member n3"]));

    assert_ends(&at(&cluster, 0, &doctor), 2, "name a new file");
    assert_eq!(std::fs::read_to_string(&path).unwrap(), text);
}
