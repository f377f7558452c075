//! JSON Web Tokens: a real etcd accepts those of Synod, and Synod those of etcd.

use crate::common::clients::Clients;
use crate::common::server::Server;
use std::path::Path;
use std::sync::Arc;
use std::time::Duration;
use synod_access::{JwtKey, LoginOptions, TokenKind};
use synod_auth::HashCost;
use synod_etcd_server::proto::etcdserverpb as pb;
use synod_etcd_server::proto::etcdserverpb::watch_request::RequestUnion;
use synod_service::Limits;
use synod_testkit::oracle::Oracle;
use tonic::{Code, Request, Status};

const KEYS: &str = "../../../core/access/test-keys";

/// The path of a file with a key.
fn path(name: &str) -> String {
    format!("{KEYS}/{name}.pem")
}

async fn start(method: &str, public: &str, private: Option<&str>) -> Server {
    let read = |name| std::fs::read(path(name)).unwrap();
    let private = private.map(read);
    let key = JwtKey::new(method, Some(&read(public)), private.as_deref()).unwrap();
    let tokens = TokenKind::Jwt(Arc::new(key), Duration::from_secs(300));
    let options = LoginOptions { tokens, hash_cost: HashCost { bcrypt: 4 }.into() };
    Server::start_for(Limits::default(), options).await
}

/// Creates an administrator, and enables authentication.
async fn enable(clients: &Clients) {
    let mut auth = clients.auth.clone();
    let [name, password, role] = ["root"; 3].map(str::to_owned);
    let user = pb::AuthUserAddRequest { name, password, ..Default::default() };
    auth.user_add(user).await.unwrap();
    auth.role_add(pb::AuthRoleAddRequest { name: role.clone() }).await.unwrap();
    let user = "root".to_owned();
    auth.user_grant_role(pb::AuthUserGrantRoleRequest { user, role }).await.unwrap();
    auth.auth_enable(pb::AuthEnableRequest {}).await.unwrap();
}

async fn log_in(clients: &Clients) -> Result<String, Status> {
    let [name, password] = ["root"; 2].map(str::to_owned);
    let request = pb::AuthenticateRequest { name, password };
    Ok(clients.auth.clone().authenticate(request).await?.into_inner().token)
}

async fn put(clients: &Clients, token: &str) -> Result<(), Status> {
    let put = pb::PutRequest { key: "k".into(), ..Default::default() };
    let mut request = Request::new(put);
    request.metadata_mut().insert("token", token.parse().unwrap());
    clients.kv.clone().put(request).await.map(|_| ())
}

#[tokio::test]
#[ignore = "needs etcd 3.7, which `tests/run -k test_accounts` builds"]
async fn etcd_and_synod_accept_the_tokens_of_each_other() {
    let program = std::env::var_os("SYNOD_ETCD").expect("SYNOD_ETCD names a program");
    for (method, private, public) in [
        ("RS256", "rsa", "rsa.pub"),
        ("PS512", "rsa.pkcs8", "rsa.pub"),
        ("ES256", "p256", "p256.pub"),
        ("ES384", "p384", "p384.pub"),
        ("EdDSA", "ed25519", "ed25519.pub"),
    ] {
        let data = tempfile::tempdir().unwrap();
        let [private_path, public_path] = [private, public].map(path);
        let flag = format!(
            "--auth-token=jwt,sign-method={method},priv-key={private_path},pub-key={public_path}"
        );
        let etcd =
            Oracle::start_with(Path::new(&program), data.path(), &["--bcrypt-cost=4", &flag]);
        let synod = start(method, public, Some(private)).await;
        let both =
            [Clients::connect(&etcd.endpoint).await, Clients::connect(&synod.endpoint).await];
        for one in &both {
            enable(one).await;
        }
        for issuer in &both {
            let token = log_in(issuer).await.unwrap();
            for reader in &both {
                put(reader, &token).await.expect(method);
                let forged = put(reader, &format!("{token}A")).await.unwrap_err();
                assert_eq!(forged.code(), Code::Unauthenticated, "{method}");
            }
        }
    }
}

/// A watch may be older than `auth enable`.
#[tokio::test]
async fn an_open_watch_without_a_login_gets_no_more_events() {
    let server = start("ES256", "p256.pub", Some("p256")).await;
    let clients = Clients::connect(&server.endpoint).await;
    let create = pb::WatchCreateRequest { key: "k".into(), ..Default::default() };
    let request = pb::WatchRequest { request_union: Some(RequestUnion::CreateRequest(create)) };
    let requests =
        tokio_stream::StreamExt::chain(tokio_stream::once(request), tokio_stream::pending());
    let mut watch = clients.watch.clone().watch(requests).await.unwrap().into_inner();
    assert!(watch.message().await.unwrap().unwrap().created);

    enable(&clients).await;
    put(&clients, &log_in(&clients).await.unwrap()).await.unwrap();
    let next = watch.message().await.unwrap().unwrap();
    assert!(next.events.is_empty() && next.canceled, "{next:?}");
    assert!(next.cancel_reason.ends_with("etcdserver: user name is empty"), "{next:?}");
}

#[tokio::test]
async fn a_node_with_a_public_key_verifies_only() {
    let issuer = start("ES256", "p256.pub", Some("p256")).await;
    let reader = start("ES256", "p256.pub", None).await;
    let mut refusals = Vec::new();
    let [issuer, reader] =
        [Clients::connect(&issuer.endpoint).await, Clients::connect(&reader.endpoint).await];
    enable(&issuer).await;
    enable(&reader).await;
    put(&reader, &log_in(&issuer).await.unwrap()).await.unwrap();
    refusals.push(log_in(&reader).await.unwrap_err());
    if let Some(program) = std::env::var_os("SYNOD_ETCD") {
        let data = tempfile::tempdir().unwrap();
        let flag = format!("--auth-token=jwt,sign-method=ES256,pub-key={}", path("p256.pub"));
        let etcd =
            Oracle::start_with(Path::new(&program), data.path(), &["--bcrypt-cost=4", &flag]);
        let etcd = Clients::connect(&etcd.endpoint).await;
        enable(&etcd).await;
        refusals.push(log_in(&etcd).await.unwrap_err());
    }
    for refusal in refusals {
        assert_eq!(refusal.code(), Code::Unknown);
        assert_eq!(refusal.message(), "auth: token signing attempted with verify-only key");
    }
}
