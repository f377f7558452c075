//! Alarms: what they refuse, and where they show. A real etcd must answer alike.

use crate::common::clients::Clients;
use crate::common::http::{get, post};
use crate::common::server::Server;
use pb::AlarmType::{Corrupt, None as Any, Nospace};
use pb::alarm_request::AlarmAction::{Activate, Deactivate, Get};
use synod_etcd_server::proto::etcdserverpb as pb;
use synod_testkit::oracle::{Oracle, installed};
use tonic::Code;

/// Returns the members and kinds in the response, in order.
async fn alarm(
    clients: &Clients,
    action: pb::alarm_request::AlarmAction,
    (member_id, kind): (u64, pb::AlarmType),
) -> Vec<(u64, pb::AlarmType)> {
    let request = pb::AlarmRequest { action: action.into(), member_id, alarm: kind.into() };
    let response = clients.maintenance.clone().alarm(request).await.unwrap().into_inner();
    let mut alarms: Vec<_> = response.alarms.iter().map(|it| (it.member_id, it.alarm())).collect();
    alarms.sort();
    alarms
}

/// The requests that fail with this text.
async fn refused(endpoint: &str, text: &str) -> Vec<&'static str> {
    let mut refused = Vec::new();
    for (name, path, body) in [
        ("put", "kv/put", r#"{"key":"aw=="}"#),
        ("range", "kv/range", r#"{"key":"aw=="}"#),
        ("delete", "kv/deleterange", r#"{"key":"aw=="}"#),
        ("txn put", "kv/txn", r#"{"success":[{"request_put":{"key":"aw=="}}]}"#),
        ("txn range", "kv/txn", r#"{"success":[{"request_range":{"key":"aw=="}}]}"#),
        (
            "nested delete",
            "kv/txn",
            r#"{"success":[{"request_txn":{"success":[{"request_delete_range":{"key":"aw=="}}]}}]}"#,
        ),
        ("compact", "kv/compaction", r#"{"revision":"1"}"#),
        ("grant", "lease/grant", r#"{"TTL":"60"}"#),
        ("revoke", "lease/revoke", r#"{"ID":"5"}"#),
    ] {
        if post(endpoint, &format!("/v3/{path}"), body).await.body.contains(text) {
            refused.push(name);
        }
    }
    refused
}

const NO_SPACE: &str = "etcdserver: mvcc: database space exceeded";
const CORRUPT: &str = "etcdserver: corrupt cluster";

async fn assert_alarms_work(endpoint: &str) {
    let clients = Clients::connect(endpoint).await;
    let errors = async || {
        let status = clients.maintenance.clone().status(pb::StatusRequest {}).await;
        status.unwrap().into_inner().errors
    };
    for _ in 0..2 {
        assert_eq!(alarm(&clients, Activate, (1, Nospace)).await, [(1, Nospace)]);
    }
    assert_eq!(errors().await, ["memberID:1 alarm:NOSPACE "]);
    assert_eq!(get(endpoint, "/health").await.status, 503);
    assert_eq!(alarm(&clients, Activate, (2, Nospace)).await, [(2, Nospace)]);
    assert_eq!(alarm(&clients, Get, (1, Any)).await, [(1, Nospace), (2, Nospace)]);
    assert_eq!(alarm(&clients, Get, (0, Corrupt)).await, []);
    assert_eq!(alarm(&clients, Deactivate, (3, Nospace)).await, []);
    assert_eq!(alarm(&clients, Deactivate, (1, Nospace)).await, [(1, Nospace)]);
    assert_eq!(refused(endpoint, NO_SPACE).await, ["put", "txn put", "grant"]);
    assert_eq!(alarm(&clients, Deactivate, (2, Nospace)).await, [(2, Nospace)]);
    assert_eq!(refused(endpoint, NO_SPACE).await, [""; 0]);

    assert_eq!(alarm(&clients, Activate, (0, Corrupt)).await, [(0, Corrupt)]);
    assert_eq!(errors().await, ["alarm:CORRUPT "]);
    let writes = ["put", "delete", "txn put", "nested delete", "compact", "grant", "revoke"];
    assert_eq!(refused(endpoint, CORRUPT).await, writes);
    let put = pb::PutRequest { key: "k".into(), ..Default::default() };
    assert_eq!(clients.kv.clone().put(put).await.unwrap_err().code(), Code::DataLoss);
    assert_eq!(alarm(&clients, Deactivate, (0, Corrupt)).await, [(0, Corrupt)]);
    assert_eq!(refused(endpoint, CORRUPT).await, [""; 0]);
    assert_eq!(get(endpoint, "/health").await.status, 200);
}

#[tokio::test]
async fn alarms_are_raised_listed_and_disarmed() {
    let server = Server::start().await;
    assert_alarms_work(&server.endpoint).await;
}

#[tokio::test]
async fn etcd_treats_alarms_alike() {
    if !installed("etcd") {
        return;
    }
    let data = tempfile::tempdir().unwrap();
    let etcd = Oracle::start_with("/usr/bin/etcd".as_ref(), data.path(), &[]);
    assert_alarms_work(&etcd.endpoint).await;
}

/// A supervisor must not restart a member for an alarm, which a restart does not end.
#[tokio::test]
async fn health_checks_and_metrics_show_alarms_but_a_member_stays_live() {
    let server = Server::start().await;
    let clients = Clients::connect(&server.endpoint).await;
    let page = async |path| get(&server.endpoint, path).await;
    alarm(&clients, Activate, (0xa1, Nospace)).await;
    assert!(page("/health").await.body.contains("ALARM NOSPACE"));
    for path in ["/health?exclude=NOSPACE", "/livez", "/readyz"] {
        assert_eq!(page(path).await.status, 200, "{path}");
    }
    let sample = r#"etcd_debugging_server_alarms{alarm_type="NOSPACE",server_id="a1"} 1"#;
    assert!(page("/metrics").await.body.contains(sample));

    alarm(&clients, Activate, (0xa1, Corrupt)).await;
    assert!(page("/health?exclude=NOSPACE").await.body.contains("ALARM CORRUPT"));
    assert!(page("/readyz").await.body.contains("[-]data_corruption failed"));
    for path in ["/health?exclude=NOSPACE&exclude=CORRUPT", "/livez"] {
        assert_eq!(page(path).await.status, 200, "{path}");
    }

    // The other alarm stays in force.
    alarm(&clients, Deactivate, (0xa1, Corrupt)).await;
    assert_eq!(refused(&server.endpoint, NO_SPACE).await, ["put", "txn put", "grant"]);
    alarm(&clients, Deactivate, (0xa1, Nospace)).await;
    assert!(!page("/metrics").await.body.contains("alarm_type"));
}

#[tokio::test]
async fn an_unknown_kind_or_action_raises_nothing() {
    let server = Server::start().await;
    let mut clients = Clients::connect(&server.endpoint).await;
    // As in etcd since 3.5.
    assert_eq!(alarm(&clients, Activate, (1, Any)).await, []);
    for (action, alarm) in [(Activate.into(), 9), (9, Nospace.into())] {
        let request = pb::AlarmRequest { action, member_id: 1, alarm };
        let refusal = clients.maintenance.alarm(request).await.unwrap_err();
        assert_eq!(refusal.code(), Code::InvalidArgument);
    }
}
