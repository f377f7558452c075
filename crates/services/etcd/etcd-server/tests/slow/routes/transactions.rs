//! Transactions over the key spaces of a real node: each part needs the rights of its own key space, and no others.

use super::Fixture;
use crate::common::clients::Clients;
use std::net::TcpListener;
use std::sync::Arc;
use std::time::Duration;
use synod_access::{
    AccessControl, Administration, Audit, Backend, Context, KeySpaceChange, LoginOptions,
    SharedBackend,
};
use synod_api::synod::transactions::v1 as pb;
use synod_api::synod::transactions::v1::transactions_client::TransactionsClient;
use synod_auth::HashCost;
use synod_consensus::GroupId;
use synod_etcd_server::proto::authpb::Permission;
use synod_etcd_server::proto::authpb::permission::Type;
use synod_etcd_server::proto::etcdserverpb as etcd;
use synod_frontend::{Frontend, ShutdownSignal};
use synod_node::{Node, NodeConfig};
use synod_service::Limits;
use tonic::transport::Channel;
use tonic::{Code, Request, Status};

const TEAM: &str = "orders";

/// Starts a node with a team's key space, and returns the endpoints of the default port and of the team's.
async fn start(directory: &std::path::Path) -> (Node, [String; 2]) {
    let peers = TcpListener::bind("127.0.0.1:0").unwrap();
    let url = format!("http://{}", peers.local_addr().unwrap());
    let config = NodeConfig {
        initial_cluster: [("only".to_owned(), url.clone())].into(),
        peer_urls: vec![url],
        ..NodeConfig::new("only", directory.join("only"), &[])
    };
    let node = Node::start(config, vec![peers]).await.unwrap();
    let (handle, name) = (node.handle(), TEAM.to_owned());
    let creation =
        KeySpaceChange::Create { name, port: 4001, quota_bytes: None, first_change: None };
    let team = async {
        for group in [GroupId::META, GroupId::DEFAULT] {
            while handle.linearize(&Context::new(group)).await.is_err() {
                tokio::time::sleep(Duration::from_millis(5)).await;
            }
        }
        handle.change_key_spaces(creation).await.unwrap();
        loop {
            match handle.key_spaces_to_serve().unwrap().pop() {
                Some(port) if port.linearize(&Context::new(port.group())).await.is_ok() => {
                    break port;
                }
                _ => tokio::time::sleep(Duration::from_millis(5)).await,
            }
        }
    };
    let team = tokio::time::timeout(Duration::from_secs(60), team).await.unwrap();
    let default = serve(GroupId::DEFAULT, Arc::new(handle)).await;
    (node, [default, serve(team.group(), Arc::new(team)).await])
}

async fn serve(group: GroupId, backend: SharedBackend) -> String {
    let listener = tokio::net::TcpListener::bind("127.0.0.1:0").await.unwrap();
    let endpoint = format!("http://{}", listener.local_addr().unwrap());
    let logins =
        LoginOptions { hash_cost: HashCost { bcrypt: 4 }.into(), ..LoginOptions::default() };
    let access_control = AccessControl::new(backend, logins, Audit::default());
    tokio::spawn(ShutdownSignal::run(std::future::pending(), move |closing| {
        let frontend =
            Frontend { context: Context::new(group), ..Frontend::new(access_control, closing) };
        synod_server::client_port::serve_with(
            listener.into(),
            frontend,
            Limits::default(),
            |routes| routes,
        )
    }));
    endpoint
}

/// Gives a key space the users of the table of routes, and `clerk`, who may use only ids.
async fn add_users(endpoint: &str) {
    let mut clients = Clients::connect(endpoint).await;
    let (key, range_end) = ("synod/commits/".into(), "synod/commits0".into());
    let ids = Permission { perm_type: Type::Readwrite.into(), key, range_end };
    Fixture::add_role(&mut clients, "clerk", vec![ids]).await;
    Fixture::add_user(&mut clients, "clerk").await;
    Fixture::add_callers(&mut clients).await;
}

/// A client with a user in the default key space and one in the team's; an empty name is none.
struct Client {
    service: TransactionsClient<Channel>,
    token: Option<String>,
    credentials: Vec<pb::Credentials>,
}

impl Client {
    async fn of(endpoint: &str, [default, team]: [&str; 2]) -> Self {
        let channel = Channel::from_shared(endpoint.to_owned()).unwrap().connect_lazy();
        let service = TransactionsClient::new(channel);
        let mut client = Self { service, token: None, credentials: Vec::new() };
        if !team.is_empty() {
            let token = client.log_in(TEAM, team).await.unwrap();
            client.credentials.push(pb::Credentials { key_space: TEAM.into(), token });
        }
        if !default.is_empty() {
            client.token = Some(client.log_in("", default).await.unwrap());
        }
        client
    }

    fn request<T>(&self, message: T) -> Request<T> {
        let mut request = Request::new(message);
        if let Some(token) = &self.token {
            request.metadata_mut().insert("token", token.parse().unwrap());
        }
        request
    }

    async fn log_in(&mut self, key_space: &str, name: &str) -> Result<String, Status> {
        let (key_space, name, password) = (key_space.into(), name.into(), name.into());
        let login = pb::AuthenticateRequest { key_space, name, password };
        Ok(self.service.authenticate(login).await?.into_inner().token)
    }

    /// Puts `k` in each key space.
    async fn commit(&mut self, key_spaces: &[&str], id: &str) -> Result<bool, Status> {
        let put = |key_space: &&str| {
            let put =
                pb::Put { key_space: (*key_space).into(), key: "k".into(), value: "v".into() };
            pb::Operation { kind: Some(pb::operation::Kind::Put(put)) }
        };
        let request = self.request(pb::CommitRequest {
            operations: key_spaces.iter().map(put).collect(),
            id: id.into(),
            credentials: self.credentials.clone(),
            ..Default::default()
        });
        Ok(self.service.commit(request).await?.into_inner().committed)
    }

    /// The version of `k` in each key space.
    async fn read(&mut self, key_spaces: &[&str]) -> Result<Vec<i64>, Status> {
        let key = |key_space: &&str| pb::Key {
            key_space: (*key_space).into(),
            key: "k".into(),
            item: None,
        };
        let (keys, credentials) = (key_spaces.iter().map(key).collect(), self.credentials.clone());
        let request = self.request(pb::ReadRequest { keys, credentials, ..Default::default() });
        let results = self.service.read(request).await?.into_inner().results;
        Ok(results.into_iter().map(|it| it.kv.map_or(0, |kv| kv.version)).collect())
    }

    async fn outcome(&mut self, id: &str) -> Result<bool, Status> {
        let request = self.request(pb::OutcomeRequest { id: id.into(), ..Default::default() });
        Ok(self.service.outcome(request).await?.into_inner().committed)
    }
}

#[track_caller]
fn assert_refused<T: std::fmt::Debug>(result: Result<T, Status>, code: Code, text: &str) {
    let status = result.unwrap_err();
    assert!(status.code() == code && status.message().contains(text), "{status:?}");
}

#[tokio::test(flavor = "multi_thread")]
async fn each_part_needs_the_rights_of_its_own_key_space_and_no_others() {
    let directory = tempfile::tempdir().unwrap();
    let (node, [default, team]) = start(directory.path()).await;
    add_users(&default).await;
    add_users(&team).await;
    let (both, client) = (["", TEAM], async |users| Client::of(&default, users).await);
    let (in_team, in_default) =
        ("\"k\" in the key space \"orders\"", "\"k\" in the default key space");
    let denied = Code::PermissionDenied;

    let mut namesake = client(["root", ""]).await;
    assert_refused(namesake.commit(&both, "").await, denied, TEAM);
    assert_refused(namesake.read(&both).await, denied, TEAM);
    let token = namesake.token.clone().unwrap();
    namesake.credentials.push(pb::Credentials { key_space: TEAM.into(), token });
    assert_refused(namesake.commit(&both, "").await, Code::Unauthenticated, TEAM);
    assert_refused(client(["root", "reader"]).await.commit(&both, "").await, denied, in_team);
    assert_refused(client(["root", "writer"]).await.read(&both).await, denied, in_team);
    assert_refused(client(["reader", "root"]).await.commit(&both, "").await, denied, in_default);
    assert_refused(client(["writer", "root"]).await.read(&both).await, denied, in_default);
    let mut writer = client(["writer", "writer"]).await;
    assert_refused(writer.commit(&both, "id").await, denied, "synod/commits/id");
    assert_refused(writer.outcome("id").await, denied, "synod/commits/id");
    let mut reader = client(["reader", "reader"]).await;
    assert_eq!(reader.read(&both).await.unwrap(), [0, 0], "nothing was written");

    assert!(writer.commit(&both, "").await.unwrap());
    assert!(client(["", "writer"]).await.commit(&[TEAM], "").await.unwrap());
    assert!(client(["clerk", "writer"]).await.commit(&[TEAM], "id").await.unwrap());
    assert!(client(["clerk", ""]).await.outcome("id").await.unwrap());
    assert_eq!(reader.read(&both).await.unwrap(), [1, 3]);
    assert_eq!(client(["", "reader"]).await.read(&[TEAM]).await.unwrap(), [3]);

    // The tokens of the two ports are the same, and so is the end of a right.
    let mut on_port = Clients::connect(&team).await.auth;
    let login = etcd::AuthenticateRequest { name: "root".into(), password: "root".into() };
    let token = on_port.authenticate(login).await.unwrap().into_inner().token;
    namesake.credentials[0].token.clone_from(&token);
    assert_eq!(namesake.read(&both).await.unwrap(), [1, 3]);
    let revoke = etcd::AuthUserRevokeRoleRequest { name: "writer".into(), role: "writer".into() };
    let mut revoke = Request::new(revoke);
    revoke.metadata_mut().insert("token", token.parse().unwrap());
    on_port.user_revoke_role(revoke).await.unwrap();
    assert_refused(writer.commit(&both, "").await, denied, in_team);
    node.stop().await;
}

#[tokio::test(flavor = "multi_thread")]
async fn the_port_of_a_team_refuses_every_call() {
    let directory = tempfile::tempdir().unwrap();
    let (node, [_, team]) = start(directory.path()).await;
    let mut client = Client::of(&team, ["", ""]).await;
    let expected = synod_service::errors::failure(synod_access::Failure::Refused(
        synod_access::Refused::KeySpaceOnly,
    ));
    let (code, text) = (expected.code(), expected.message());
    assert_refused(client.commit(&[""], "").await, code, text);
    assert_refused(client.read(&[""]).await, code, text);
    assert_refused(client.outcome("id").await, code, text);
    assert_refused(client.log_in("", "root").await, code, text);
    node.stop().await;
}
