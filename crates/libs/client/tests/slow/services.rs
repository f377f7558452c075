//! Services that are found by name.

#![allow(clippy::unwrap_used, reason = "a test fails where something is not as expected")]

use crate::common::{Server, TestCluster, within_timeout};
use std::time::Duration;
use synod_client::{Get, Instance, Instances, Keys, SessionOptions};

#[tokio::test]
async fn servers_come_and_go() {
    let cluster = TestCluster::start().await;
    let client = &cluster.client;
    let (first, second) =
        (Instance::new("10.0.0.5:80"), Instance { address: "b:1".into(), weight: 3 });
    let options = SessionOptions::default();
    let one = client.register("web", &first, options.clone()).await.unwrap();
    client.put("web/lock", "not a server").await.unwrap();
    let _other = client.register("website", &second, options.clone()).await.unwrap();
    let mut servers = client.instances("web").await.unwrap();
    assert_eq!(servers.current(), [first]);
    let two = client.register("web", &second, options).await.unwrap();
    within_timeout("a new server", servers.changed()).await.unwrap();
    assert_eq!(servers.current().len(), 2);
    one.end().await.unwrap();
    within_timeout("a removed server", servers.changed()).await.unwrap();
    assert_eq!(servers.current(), [second]);
    client.lease_revoke(two_lease(client).await).await.unwrap();
    within_timeout("the loss", two.lost()).await;
    within_timeout("a lost server", servers.changed()).await.unwrap();
    assert_eq!(servers.current(), []);
}

/// The lease of the server at `b:1`.
async fn two_lease(client: &synod_client::Client) -> i64 {
    client.get("web/b:1").await.unwrap().kvs[0].lease
}

/// Waits until exactly these servers are listed.
async fn until_listed(servers: &mut Instances, expected: &[Instance]) {
    while servers.current() != expected {
        within_timeout("a change of the servers", servers.changed()).await.unwrap();
    }
}

/// Waits until a service has so many keys.
async fn until_keys(client: &synod_client::Client, count: usize) {
    within_timeout("the keys", async {
        while client.get(Get::prefix("web/")).await.unwrap().kvs.len() != count {
            tokio::time::sleep(Duration::from_millis(10)).await;
        }
    })
    .await;
}

#[tokio::test]
async fn a_server_is_listed_under_its_own_service_only() {
    let cluster = TestCluster::start().await;
    let register = async |service, address| {
        let server = Instance::new(address);
        cluster.client.register(service, &server, SessionOptions::default()).await.unwrap()
    };
    let _before = register("web/admin", "a:1").await;
    let mut servers = cluster.client.instances("web").await.unwrap();
    let _after = (register("web/admin", "a:2").await, register("web", "unix:///run/web").await);
    within_timeout("a new server", servers.changed()).await.unwrap();
    assert_eq!(servers.current(), [Instance::new("unix:///run/web")]);
    assert_eq!(cluster.client.instances("web/admin").await.unwrap().current().len(), 2);
}

#[tokio::test]
async fn a_server_stays_registered_whatever_happens_to_its_key() {
    let cluster = TestCluster::start().await;
    let client = &cluster.client;
    let (old, new) = (Instance::new("a:1"), Instance { address: "a:1".into(), weight: 5 });
    let first = client.register("web", &old, SessionOptions::default()).await.unwrap();
    let second = client.register("web", &new, SessionOptions::default()).await.unwrap();
    until_keys(client, 2).await;
    let mut servers = client.instances("web").await.unwrap();
    assert_eq!(servers.current(), [new], "the newest registration counts");

    second.end().await.unwrap();
    within_timeout("the old weight", servers.changed()).await.unwrap();
    assert_eq!(servers.current(), [old], "there is no moment without the server");

    client.delete(Keys::prefix("web/")).await.unwrap();
    until_keys(client, 1).await;
    first.end().await.unwrap();
    until_listed(&mut servers, &[]).await;
}

#[tokio::test]
async fn servers_are_followed_into_a_recreated_cluster() {
    // The new cluster is behind the revision of the old one, or ahead of it.
    let follow = async |writes| {
        let TestCluster { server, client, backend: _old } = TestCluster::start().await;
        for _ in 0..10 {
            client.put("web/old:1", r#"{"Addr":"old:1"}"#).await.unwrap();
        }
        let mut servers = client.instances("web").await.unwrap();
        let new = TestCluster::start().await;
        new.client.put("web/new:1", r#"{"Addr":"new:1"}"#).await.unwrap();
        for _ in 0..writes {
            new.client.put("other", "").await.unwrap();
        }
        let address = server.address;
        server.stop().await;
        let _server = Server::start_at(&new.backend, address).await;
        // The old server has time to register again.
        until_listed(&mut servers, &[Instance::new("new:1"), Instance::new("old:1")]).await;
        until_listed(&mut servers, &[Instance::new("new:1")]).await;
    };
    tokio::join!(follow(0), follow(20));
}
