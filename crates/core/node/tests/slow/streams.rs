//! Byte streams between the services of whole nodes, and the watch of a group's leader.

#![allow(clippy::unwrap_used, reason = "in a test an error is a failure")]

use crate::common::{TestEnv, with_timeout};
use std::collections::BTreeMap;
use std::io;
use synod_access::{InboundStream, Peers, Service, Stream};
use synod_consensus::{Protocol, StoreId};
use synod_node::Node;
use tokio::io::{AsyncReadExt, AsyncWriteExt};
use tokio::sync::mpsc;

type Streams = mpsc::Receiver<(StoreId, InboundStream)>;

const SERVICE: Service = Service::COMPUTE;

async fn three() -> (TestEnv, BTreeMap<String, Node>) {
    let env = TestEnv::new(&["a", "b", "c"], Protocol::Raft);
    let nodes = env.start_all(|_| {}).await;
    (env, nodes)
}

/// Opens a stream, waiting until the nodes are connected.
async fn open(from: &Node, to: StoreId, service: Service) -> io::Result<Stream> {
    let handle = from.handle();
    with_timeout(async {
        loop {
            match handle.open_stream(to, service).await {
                Err(error) if error.kind() == io::ErrorKind::NotConnected => {
                    tokio::task::yield_now().await;
                }
                opened => return opened,
            }
        }
    })
    .await
}

/// Echoes one message of each stream.
async fn echo(mut streams: Streams) -> Vec<StoreId> {
    let mut from = Vec::new();
    while let Some((store, mut stream)) = streams.recv().await {
        let mut message = [0; 5];
        stream.read_exact(&mut message).await.unwrap();
        stream.write_all(&message).await.unwrap();
        from.push(store);
    }
    from
}

#[tokio::test(flavor = "multi_thread")]
async fn every_node_reaches_the_service_of_every_node_itself_included() {
    let (_env, nodes) = three().await;
    let stores: Vec<StoreId> = nodes.values().map(|node| node.handle().store()).collect();
    let services: Vec<_> = nodes
        .values()
        .map(|node| tokio::spawn(echo(node.handle().take_streams(SERVICE))))
        .collect();
    for from in nodes.values() {
        for to in &stores {
            let mut stream = open(from, *to, SERVICE).await.unwrap();
            stream.write_all(b"hello").await.unwrap();
            let mut answer = [0; 5];
            with_timeout(stream.read_exact(&mut answer)).await.unwrap();
            assert_eq!(&answer, b"hello");
        }
    }
    for node in nodes.into_values() {
        node.stop().await;
    }
    for service in services {
        // A node that ended offers nothing any more, so that its services end, too.
        let mut from = with_timeout(service).await.unwrap();
        from.sort();
        let mut expected = stores.clone();
        expected.sort();
        assert_eq!(from, expected);
    }
}

#[tokio::test(flavor = "multi_thread")]
async fn a_service_that_nobody_takes_is_refused_here_and_there() {
    let (_env, nodes) = three().await;
    let (a, b) = (&nodes["a"], nodes["b"].handle());
    drop(b.take_streams(SERVICE));
    for to in [a.handle().store(), b.store()] {
        let error = open(a, to, SERVICE).await.unwrap_err();
        assert_eq!(error.kind(), io::ErrorKind::Unsupported, "{error}");
    }
}

#[tokio::test(flavor = "multi_thread")]
async fn a_service_that_takes_nothing_makes_its_peers_wait() {
    let (_env, nodes) = three().await;
    let b = nodes["b"].handle();
    let _streams = b.take_streams(SERVICE);
    let mut opened = Vec::new();
    let error = loop {
        match open(&nodes["a"], b.store(), SERVICE).await {
            Ok(stream) => opened.push(stream),
            Err(error) => break error,
        }
    };
    assert_eq!(error.kind(), io::ErrorKind::ResourceBusy, "{error}");
    assert_eq!(opened.len(), synod_node::limits::STREAMS_WAITING_MAX);
}

#[tokio::test(flavor = "multi_thread")]
async fn every_node_hears_who_leads_after_the_leader_is_gone() {
    let (_env, mut nodes) = three().await;
    let mut watches: BTreeMap<StoreId, _> =
        nodes.values().map(|node| (node.handle().store(), node.handle().leader())).collect();
    let mut first = None;
    for leader in watches.values_mut() {
        first = *with_timeout(leader.wait_for(Option::is_some)).await.unwrap();
    }
    let gone = first.unwrap();
    let name = nodes.iter().find(|(_, node)| node.handle().store() == gone).unwrap().0.clone();
    nodes.remove(&name).unwrap().stop().await;
    watches.remove(&gone);
    let is_new = |leader: &Option<StoreId>| leader.is_some_and(|leader| leader != gone);
    for leader in watches.values_mut() {
        with_timeout(leader.wait_for(is_new)).await.unwrap();
    }
}
