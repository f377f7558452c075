//! Every stream, and every call that waits, ends when its user loses the right to it.

use super::{
    Administrator, Fixture, Nothing, ROUTES, Raw, Route, is_denial, message_of,
    methods_in_proto_files, time_limit,
};
use bytes::Bytes;
use prost::Message;
use std::collections::BTreeSet;
use synod_access::Backend;
use synod_auth::{Caller, Change, Password};
use synod_etcd_server::proto::etcdserverpb as pb;
use synod_mvcc::LockName;
use synod_test_node::TestNode;
use tokio::sync::mpsc;
use tokio::time::timeout;
use tokio_stream::wrappers::UnboundedReceiverStream;
use tonic::client::Grpc;
use tonic::codegen::http::uri::PathAndQuery;
use tonic::transport::Endpoint;
use tonic::{Request, Status, Streaming};

/// Calls that wait behind the claim of the lease 7.
const WAITS: [Route; 3] = [
    ("synod.lock.v1.Locks/Acquire", &[("name", "k"), ("lease", "8")], super::Both),
    ("v3electionpb.Election/Campaign", &[("name", "k"), ("lease", "9")], super::Both),
    ("v3lockpb.Lock/Lock", &[("name", "k"), ("lease", "10")], super::Both),
];

/// Streams that the server of these tests does not have.
const ABSENT: [&str; 7] = [
    "synod.backup.v1.Backup/Create",
    "synod.backup.v1.FileBackup/RestoreFiles",
    "synod.backup.v1.FileRestore/RestoreCopies",
    "synod.files.v1.Files/Get",
    "synod.compute.v1.Jobs/Wait",
    "synod.compute.v1.Shuffle/Read",
    "synod.compute.v1.Wake/Wait",
];

/// The port requires only a login for it. The engine ends a query that loses a right to its files: see the scenario `rights` of
/// `tests/compute/`.
const QUERY: &str = "synod.compute.v1.Compute/Sql";

/// HTTP/2's default. A client that does not read holds up the server after so many bytes.
const WINDOW_BYTES: u32 = 65_535;

/// Makes a call on a connection of its own. The sender takes further requests, if the call has a stream of them.
async fn open(
    endpoint: String,
    route: Route,
    token: Option<String>,
) -> Result<(mpsc::UnboundedSender<Bytes>, Streaming<Bytes>), Status> {
    let endpoint =
        Endpoint::from_shared(endpoint).unwrap().initial_stream_window_size(WINDOW_BYTES);
    let mut client =
        Grpc::new(endpoint.connect().await.unwrap()).max_decoding_message_size(usize::MAX);
    client.ready().await.unwrap();
    let (sender, requests) = mpsc::unbounded_channel();
    sender.send(message_of(&route, "").0).unwrap();
    let streams_requests = ["/Watch", "/LeaseKeepAlive"].iter().any(|it| route.0.ends_with(it));
    let count = if streams_requests { usize::MAX } else { 1 };
    let mut request =
        Request::new(futures::StreamExt::take(UnboundedReceiverStream::new(requests), count));
    if let Some(token) = token {
        request.metadata_mut().insert("token", token.parse().unwrap());
    }
    let uri = PathAndQuery::try_from(format!("/{}", route.0)).unwrap();
    Ok((sender, client.streaming(request, uri, Raw).await?.into_inner()))
}

/// Reads a stream until it is refused, or ends in another way.
async fn ends_with_denial(path: &str, mut responses: Streaming<Bytes>) -> bool {
    loop {
        match responses.message().await {
            Ok(Some(response)) if path == "etcdserverpb.Watch/Watch" => {
                return is_denial(&pb::WatchResponse::decode(response).unwrap().cancel_reason);
            }
            Ok(Some(_)) => {}
            Ok(None) => return false,
            Err(status) => return is_denial(status.message()),
        }
    }
}

fn claims(backend: &TestNode) -> usize {
    let reader = backend.reader(&TestNode::CONTEXT).unwrap();
    reader.queue(&LockName::new(b"k")).unwrap().claims.len()
}

/// Opens everything as the user `reader` with the role `root`, or without a login before [`Change::Enable`].
async fn everything_ends_after(change: Change) {
    let mut fixture = Fixture::start().await;
    let (backend, endpoint) = (fixture.server.backend.clone(), fixture.server.endpoint.clone());
    fixture.prepare().await;
    for id in 8..=10 {
        let grant = fixture.as_root(pb::LeaseGrantRequest { ttl: 600, id });
        fixture.clients.lease.lease_grant(grant).await.unwrap();
    }
    // More than fits between a server and a client that does not read.
    for number in 0..40 {
        let (key, value) = (format!("kk{number}").into(), vec![0; 256 << 10].into());
        let put =
            fixture.request(pb::PutRequest { key, value, ..Default::default() }, Administrator);
        fixture.clients.kv.put(put).await.unwrap();
    }
    let user = (change != Change::Enable).then(|| "reader".to_owned());
    let before = user
        .clone()
        .map_or(Change::Disable, |user| Change::GrantRole { user, role: "root".into() });
    backend.change_accounts(before, Caller::Node).await.unwrap();
    // Its other role would keep some streams open.
    backend
        .change_accounts(Change::DeleteRole { name: "reader".into() }, Caller::Node)
        .await
        .unwrap();
    let token = user.as_deref().map(|user| fixture.tokens[user].clone());

    let methods = methods_in_proto_files();
    let is_stream =
        |(path, _, needs): &&Route| methods[*path] && *needs != Nothing && !ABSENT.contains(path);
    let mut streams = Vec::new();
    let keeps_login = matches!(change, Change::RevokeRole { .. });
    for route in ROUTES.iter().filter(is_stream).filter(|it| !(keeps_login && it.0 == QUERY)) {
        let (sender, mut responses) =
            open(endpoint.clone(), *route, token.clone()).await.expect(route.0);
        responses.message().await.expect(route.0).expect(route.0);
        streams.push((route, sender, responses));
    }
    let waits =
        WAITS.map(|route| (route.0, tokio::spawn(open(endpoint.clone(), route, token.clone()))));
    let mut changed = backend.revision_changed(&TestNode::CONTEXT).unwrap();
    while claims(&backend) < 1 + WAITS.len() {
        timeout(time_limit(true), changed.changed()).await.unwrap().unwrap();
    }

    fixture.take_refusals();
    backend.change_accounts(change, Caller::Node).await.unwrap();
    let mut expected = Vec::new();
    for (route @ (path, ..), sender, responses) in streams {
        if path.ends_with("/LeaseKeepAlive") {
            sender.send(message_of(route, "").0).unwrap();
        }
        let ended = timeout(time_limit(true), ends_with_denial(path, responses)).await;
        assert_eq!(ended, Ok(true), "{path}");
        expected.push(((*path).to_owned(), user.clone()));
    }
    for (path, wait) in waits {
        let refusal = timeout(time_limit(true), wait).await.expect(path).unwrap().unwrap_err();
        assert!(is_denial(refusal.message()), "{path}: {refusal}");
        expected.push((path.to_owned(), user.clone()));
    }
    while claims(&backend) > 1 {
        timeout(time_limit(true), changed.changed()).await.expect("a claim stays").unwrap();
    }
    let refusals = fixture.take_refusals();
    assert_eq!(refusals.len(), expected.len(), "{refusals:?}");
    assert_eq!(BTreeSet::from_iter(refusals), BTreeSet::from_iter(expected));
}

#[tokio::test(flavor = "multi_thread")]
async fn they_end_when_authentication_is_enabled() {
    everything_ends_after(Change::Enable).await;
}

#[tokio::test(flavor = "multi_thread")]
async fn they_end_with_the_password() {
    let password = Password::locked();
    everything_ends_after(Change::SetPassword { name: "reader".into(), password }).await;
}

#[tokio::test(flavor = "multi_thread")]
async fn they_end_with_the_user() {
    everything_ends_after(Change::DeleteUser { name: "reader".into() }).await;
}

#[tokio::test(flavor = "multi_thread")]
async fn they_end_with_the_role() {
    everything_ends_after(Change::RevokeRole { user: "reader".into(), role: "root".into() }).await;
}
