//! The state of the member in `/health`, `/livez`, `/readyz`, `/version`, `/metrics` and gRPC's
//! health service.

use crate::common::http::{get, post};
use crate::common::server::Server;
use pb::health_check_response::ServingStatus;
use pb::health_client::HealthClient;
use synod_access::{Backend, Failure, Refused, Unknown};
use synod_etcd_server::pages;
use synod_etcd_server::proto::grpc::health::v1 as pb;
use synod_frontend::Frontend;
use tokio::net::TcpListener;
use tonic::Code;
use tonic::transport::Channel;

const NO_LEADER: Failure = Failure::Refused(Refused::NoLeader);

async fn health(endpoint: &str) -> HealthClient<Channel> {
    let endpoint = Channel::from_shared(endpoint.to_owned()).unwrap();
    HealthClient::new(endpoint.connect().await.unwrap())
}

#[tokio::test]
async fn a_healthy_member_says_so_in_etcds_words() {
    let server = Server::start().await;
    for (path, body) in [
        ("/health", r#"{"health":"true","reason":""}"#),
        ("/health?serializable=true&exclude=NOSPACE", r#"{"health":"true","reason":""}"#),
        ("/livez", "ok\n"),
        ("/livez?verbose", "[+]serializable_read ok\nok\n"),
        ("/livez/serializable_read", "ok\n"),
        ("/readyz", "ok\n"),
        (
            "/readyz?verbose&exclude=linearizable_read",
            "[+]data_corruption ok\n[+]serializable_read ok\n[+]non_learner ok\nok\n",
        ),
        ("/readyz/non_learner", "ok\n"),
        ("/version", r#"{"etcdserver":"3.7.4","etcdcluster":"3.7.0","storage":"3.7.0"}"#),
    ] {
        let answer = get(&server.endpoint, path).await;
        assert_eq!((answer.status, answer.body.as_str()), (200, body), "{path}");
    }
    for path in ["/livez/nothing", "/readyz/", "/healthy", "/debug/pprof"] {
        assert_eq!(get(&server.endpoint, path).await.status, 404, "{path}");
    }
    let answer = post(&server.endpoint, "/health", "").await;
    assert_eq!((answer.status, answer.head.contains("allow: get")), (405, true));
}

#[tokio::test]
async fn a_member_without_a_leader_lives_but_is_not_ready() {
    let server = Server::start().await;
    server.backend.fail_with(Some(NO_LEADER));
    for (path, status, body) in [
        ("/health", 503, "{\"health\":\"false\",\"reason\":\"RAFT NO LEADER\"}\n"),
        ("/health?serializable=true", 200, r#"{"health":"true","reason":""}"#),
        ("/livez", 200, "ok\n"),
        (
            "/readyz/linearizable_read",
            503,
            "[-]linearizable_read failed: etcdserver: no leader\n\n",
        ),
    ] {
        let answer = get(&server.endpoint, path).await;
        assert_eq!((answer.status, answer.body.as_str()), (status, body), "{path}");
    }
    server.backend.fail_with(Some(Failure::Unknown(Unknown::Timeout)));
    let answer = get(&server.endpoint, "/health").await;
    assert!(answer.body.contains("RANGE ERROR:etcdserver: request timed out"), "{answer:?}");
}

#[tokio::test]
async fn metrics_count_what_was_asked_under_etcds_names() {
    let server = Server::start().await;
    post(&server.endpoint, "/v3/kv/put", r#"{"key":"YQ=="}"#).await;
    post(&server.endpoint, "/v3/kv/put", "{}").await;
    get(&server.endpoint, "/health").await;
    let page = get(&server.endpoint, "/metrics").await;
    assert!(page.head.contains("content-type: text/plain; version=0.0.4"), "{}", page.head);
    let put = r#"grpc_method="Put",grpc_service="etcdserverpb.KV",grpc_type="unary"}"#;
    for line in [
        "etcd_server_has_leader 1".to_owned(),
        "etcd_server_is_leader 1".to_owned(),
        "etcd_server_health_success 1".to_owned(),
        "synod_revision 2".to_owned(),
        format!("grpc_server_started_total{{{put} 2"),
        format!("grpc_server_handled_total{{grpc_code=\"OK\",{put} 1"),
        format!("grpc_server_handled_total{{grpc_code=\"InvalidArgument\",{put} 1"),
        format!("grpc_server_handling_seconds_count{{{put} 2"),
    ] {
        assert!(page.body.lines().any(|found| found == line), "{line} is not in:\n{}", page.body);
    }
    server.backend.fail_with(Some(NO_LEADER));
    let page = get(&server.endpoint, "/metrics").await;
    assert!(page.body.contains("etcd_server_has_leader 0"));
}

/// etcd's alerts fire if the size is more than 95% of the quota, or is going to exceed it.
#[tokio::test]
async fn metrics_have_a_quota_only_if_there_is_one() {
    for (quota_bytes, expected) in
        [(None, None), (Some(7), Some("etcd_server_quota_backend_bytes 7"))]
    {
        let server = Server::start().await;
        server.backend.environment().data_limits.set(None, quota_bytes);
        let page = get(&server.endpoint, "/metrics").await;
        let found = page.body.lines().find(|line| line.starts_with("etcd_server_quota"));
        assert_eq!(found, expected);
    }
}

#[tokio::test]
async fn metrics_have_the_result_of_every_check_that_ran() {
    let server = Server::start().await;
    get(&server.endpoint, "/livez").await;
    get(&server.endpoint, "/readyz/linearizable_read").await;
    server.backend.fail_with(Some(NO_LEADER));
    get(&server.endpoint, "/readyz/linearizable_read").await;
    let page = get(&server.endpoint, "/metrics").await;
    let found = page.body.lines().filter(|line| line.starts_with("etcd_server_healthcheck"));
    assert_eq!(
        found.collect::<Vec<_>>(),
        [
            r#"etcd_server_healthcheck{name="serializable_read",type="livez"} 1"#,
            r#"etcd_server_healthcheck{name="linearizable_read",type="readyz"} 0"#,
            r#"etcd_server_healthchecks_total{name="serializable_read",status="success",type="livez"} 1"#,
            r#"etcd_server_healthchecks_total{name="linearizable_read",status="error",type="readyz"} 1"#,
            r#"etcd_server_healthchecks_total{name="linearizable_read",status="success",type="readyz"} 1"#,
        ]
    );
}

#[tokio::test]
async fn a_port_for_pages_tells_nothing_of_what_is_kept() {
    let server = Server::start().await;
    let listener = TcpListener::bind("127.0.0.1:0").await.unwrap();
    let endpoint = format!("http://{}", listener.local_addr().unwrap());
    let (_closer, closing) = tokio::sync::watch::channel(false);
    let frontend = Frontend::new(server.backend.access_control(), closing.into());
    tokio::spawn(pages(frontend).serve(listener.into()));
    assert_eq!(get(&endpoint, "/health").await.status, 200);
    assert_eq!(get(&endpoint, "/metrics").await.status, 200);
    assert_eq!(post(&endpoint, "/v3/kv/range", "{}").await.status, 404);
    let mut client = health(&endpoint).await;
    let refused = client.check(pb::HealthCheckRequest::default()).await.unwrap_err();
    assert_eq!(refused.code(), Code::Unimplemented);
}

#[tokio::test]
async fn grpcs_health_protocol_follows_the_leader() {
    let server = Server::start().await;
    let mut client = health(&server.endpoint).await;
    let of = |service: &str| pb::HealthCheckRequest { service: service.to_owned() };
    for service in ["", "etcdserverpb.KV"] {
        let answer = client.check(of(service)).await.unwrap().into_inner();
        assert_eq!(answer.status(), ServingStatus::Serving);
    }
    let unknown = client.check(of("no.such.Service")).await.unwrap_err();
    assert_eq!((unknown.code(), unknown.message()), (Code::NotFound, "unknown service"));
    let mut none = client.watch(of("no.such.Service")).await.unwrap().into_inner();
    let answer = none.message().await.unwrap().unwrap();
    assert_eq!(answer.status(), ServingStatus::ServiceUnknown);
    let mut watch = client.watch(of("")).await.unwrap().into_inner();
    for (failure, status) in [
        (None, ServingStatus::Serving),
        (Some(NO_LEADER), ServingStatus::NotServing),
        (None, ServingStatus::Serving),
    ] {
        server.backend.fail_with(failure);
        assert_eq!(watch.message().await.unwrap().unwrap().status(), status);
    }
}
