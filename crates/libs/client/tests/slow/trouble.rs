//! Servers that answer late, lose a request, are overloaded, or end every watch.

#![allow(clippy::unwrap_used, reason = "a test fails where something is not as expected")]

use crate::common::{TestCluster, client_with, within_timeout};
use std::net::{Ipv4Addr, SocketAddr};
use std::sync::Arc;
use std::sync::atomic::{AtomicBool, AtomicUsize, Ordering};
use std::time::Duration;
use synod_access::{Failure, Refused};
use synod_api::etcdserverpb as pb;
use synod_api::etcdserverpb::watch_server::{Watch, WatchServer};
use synod_client::{Client, Error, Options, SessionOptions};
use tokio::io::{AsyncReadExt, AsyncWriteExt};
use tokio::net::{TcpListener, TcpStream};
use tokio_stream::wrappers::TcpListenerStream;
use tonic::{Code, Request, Response, Status, Streaming};

async fn listen() -> (TcpListener, SocketAddr) {
    let listener = TcpListener::bind((Ipv4Addr::LOCALHOST, 0)).await.unwrap();
    let address = listener.local_addr().unwrap();
    (listener, address)
}

/// Forwards connections to a server, and everything that it answers after a delay.
async fn slow_path_to(server: SocketAddr, delay: Duration) -> SocketAddr {
    let (listener, address) = listen().await;
    tokio::spawn(async move {
        while let Ok((client, _)) = listener.accept().await {
            tokio::spawn(forward(client, server, delay));
        }
    });
    address
}

async fn forward(client: TcpStream, server: SocketAddr, delay: Duration) {
    let (mut requests, mut to_client) = client.into_split();
    let (mut answers, mut to_server) = TcpStream::connect(server).await.unwrap().into_split();
    tokio::spawn(async move { tokio::io::copy(&mut requests, &mut to_server).await });
    let mut buffer = vec![0; 1 << 16];
    while let Ok(length @ 1..) = answers.read(&mut buffer).await {
        tokio::time::sleep(delay).await;
        if to_client.write_all(&buffer[..length]).await.is_err() {
            break;
        }
    }
}

#[tokio::test]
async fn an_answer_may_take_longer_than_one_attempt() {
    let cluster = TestCluster::start().await;
    cluster.client.put("k", "x").await.unwrap();
    let slow = slow_path_to(cluster.server.address, Duration::from_millis(500)).await;
    let attempt_timeout = Duration::from_millis(100);
    let options = Options { attempt_timeout, ..Options::default() };
    let client = Client::connect([slow.to_string()], options).unwrap();
    assert_eq!(client.get("k").await.unwrap().value().unwrap(), "x");
    client.lease_grant(100).await.unwrap();
}

#[tokio::test]
async fn a_member_that_hangs_does_not_hold_up_the_others() {
    let cluster = TestCluster::start().await;
    let hangs = slow_path_to(cluster.server.address, Duration::from_secs(3600)).await;
    let attempt_timeout = Duration::from_millis(50);
    let options = Options { attempt_timeout, ..Options::default() };
    let addresses = [hangs.to_string(), cluster.server.address.to_string()];
    let client = Client::connect(addresses, options).unwrap();
    for _ in 0..4 {
        client.get("k").await.unwrap();
    }
}

/// Forwards connections to a server. When `loses` is set, the next request breaks its connection instead.
async fn lossy_path_to(server: SocketAddr, loses: Arc<AtomicBool>) -> SocketAddr {
    let (listener, address) = listen().await;
    tokio::spawn(async move {
        while let Ok((mut client, _)) = listener.accept().await {
            let mut server = TcpStream::connect(server).await.unwrap();
            let ((mut requests, mut to_client), (mut answers, mut to_server)) =
                (client.split(), server.split());
            let forward_requests = async {
                let mut buffer = vec![0; 1 << 16];
                while let Ok(length @ 1..) = requests.read(&mut buffer).await
                    && !loses.swap(false, Ordering::Relaxed)
                {
                    to_server.write_all(&buffer[..length]).await.unwrap();
                }
            };
            tokio::select! {
                () = forward_requests => {}
                _ = tokio::io::copy(&mut answers, &mut to_client) => {}
            }
        }
    });
    address
}

#[tokio::test]
async fn a_session_is_closed_although_a_request_is_lost() {
    let cluster = TestCluster::start().await;
    let loses = Arc::new(AtomicBool::new(false));
    let lossy = lossy_path_to(cluster.server.address, loses.clone()).await;
    let client = Client::connect([lossy.to_string()], Options::default()).unwrap();
    let options = SessionOptions { ttl_seconds: 3600, ..SessionOptions::default() };
    let session = client.session(options).await.unwrap();
    loses.store(true, Ordering::Relaxed);
    session.close().await.unwrap();
    assert!(!loses.load(Ordering::Relaxed));
    assert_eq!(cluster.client.lease_time_to_live(session.lease()).await.unwrap(), None);
}

#[tokio::test]
async fn a_read_waits_until_an_overload_is_over_and_a_write_is_refused() {
    let cluster = TestCluster::start().await;
    cluster.backend.fail_with(Some(Failure::Refused(Refused::TooManyRequests)));
    let refused = cluster.client.put("k", "x").await.unwrap_err();
    assert!(matches!(refused, Error::Refused(_)), "{refused}");

    let client = cluster.client.clone();
    let reading = tokio::spawn(async move { client.get("k").await });
    tokio::time::sleep(Duration::from_millis(100)).await;
    cluster.backend.fail_with(None);
    within_timeout("for the read", reading).await.unwrap().unwrap();

    cluster.backend.fail_with(Some(Failure::Refused(Refused::TooManyRequests)));
    let options = Options { timeout: Duration::from_millis(200), ..Options::default() };
    let error = client_with(&[&cluster.server], options).get("k").await.unwrap_err();
    let Error::Refused(refusal) = &error else { panic!("{error}") };
    assert_eq!(refusal.message, "etcdserver: too many requests");
}

/// Accepts every watch and ends it at once.
struct EndsWatches {
    status: Status,
    created: Arc<AtomicUsize>,
}

#[tonic::async_trait]
impl Watch for EndsWatches {
    type WatchStream = tokio_stream::Iter<std::vec::IntoIter<Result<pb::WatchResponse, Status>>>;

    async fn watch(
        &self,
        _: Request<Streaming<pb::WatchRequest>>,
    ) -> Result<Response<Self::WatchStream>, Status> {
        self.created.fetch_add(1, Ordering::Relaxed);
        let created = pb::WatchResponse { created: true, ..Default::default() };
        Ok(Response::new(tokio_stream::iter(vec![Ok(created), Err(self.status.clone())])))
    }
}

/// Returns a client of a server that ends every watch with `status`, and the number of watches so far.
async fn client_whose_watches_end(status: Status) -> (Client, Arc<AtomicUsize>) {
    let (listener, address) = listen().await;
    let created = Arc::new(AtomicUsize::new(0));
    let service = WatchServer::new(EndsWatches { status, created: created.clone() });
    let server = tonic::transport::Server::builder().add_service(service);
    tokio::spawn(server.serve_with_incoming(TcpListenerStream::new(listener)));
    (Client::connect([address.to_string()], Options::default()).unwrap(), created)
}

#[tokio::test]
async fn a_watch_that_ends_right_after_its_creation_is_repeated_ever_later() {
    let no_leader = Status::unavailable("etcdserver: no leader");
    let (client, created) = client_whose_watches_end(no_leader).await;
    let mut watcher = client.watch("k").await.unwrap();
    let waited = tokio::time::timeout(Duration::from_secs(1), watcher.next()).await;
    assert!(waited.is_err(), "another stream may work: {waited:?}");
    let created = created.load(Ordering::Relaxed);
    assert!((2..10).contains(&created), "{created} watches were created");
    let reason = watcher.interruption().unwrap().to_string();
    assert!(reason.contains("etcdserver: no leader"), "{reason}");
}

#[tokio::test]
async fn a_watch_that_is_not_permitted_ends_with_the_reason() {
    let (client, _) = client_whose_watches_end(Status::permission_denied("not for you")).await;
    let mut watcher = client.watch("k").await.unwrap();
    let error = within_timeout("for the end", watcher.next()).await.unwrap_err();
    let Error::Refused(refusal) = &error else { panic!("{error}") };
    assert_eq!((refusal.code, refusal.message.as_str()), (Code::PermissionDenied, "not for you"));
}
