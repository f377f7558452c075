//! What arrives at the peer port, and the identity file, which has the same bootstrap record.

use crate::Target;
use crate::input::{exact_parts, joined, round_trip, tagged_seeds};
use bytes::Bytes;
use std::sync::Arc;
use synod_access::ProxyReport;
use synod_codec::{Writer, checksum};
use synod_consensus::{GroupId, Protocol, StoreId};
use synod_node::bootstrap::{Bootstrap, BootstrapConfig, BootstrapRecord};
use synod_node::identity::{Identity, IdentityFile};
use synod_node::{ClusterVersion, fuzzing};
use synod_storage::SimDisk;
use synod_transaction::{Request, Response};
use synod_transport::{
    ClusterId, Frame, FrameKind, FrameReader, Hello, HelloRead, Refusal, Service,
};

/// A connection's bytes give the same frames in whatever pieces they arrive.
pub(crate) const FRAMES: Target = Target {
    name: "peer_frames",
    run: |input| {
        let whole = frames(input, input.len().max(1));
        assert_eq!(frames(input, 7), whole);
        !whole.is_empty()
    },
    seeds: || {
        let mut out = Vec::new();
        Frame::without_group(FrameKind::Ping, Bytes::new()).encode_into(&mut out);
        Frame { kind: FrameKind::Group, group: GroupId(1), body: "body".into() }
            .encode_into(&mut out);
        vec![out]
    },
    is_slow: false,
};

/// The bodies of the handshake's frames, and what a node makes of a hello.
pub(crate) const HELLO: Target = Target {
    name: "peer_hello",
    run: |input| {
        let body = Bytes::copy_from_slice(input);
        let _ = (Refusal::decode(body.clone()), Service::decode(body.clone()));
        round_trip(input, BootstrapRecord::decode, BootstrapRecord::encode);
        let Ok(HelloRead::Known(hello)) = Hello::decode(body) else { return false };
        let _ = (waiting("b", 2).on_hello(&hello), waiting("a", 1).on_hello(&hello));
        founder().on_hello(&hello).is_ok()
    },
    seeds: || {
        let hellos = [waiting("b", 2).hello(), founder().hello()].map(|hello| hello.encode());
        let others = [record().encode(), Refusal::token("a").encode()];
        hellos.into_iter().chain(others).map(Vec::from).collect()
    },
    is_slow: false,
};

/// What members send over byte streams, and say of themselves.
pub(crate) const SERVICES: Target = Target {
    name: "peer_services",
    run: |input| SERVICE_DECODERS.map(|decodes| decodes(input)).contains(&true),
    seeds: || SERVICE_DECODERS.into_iter().flat_map(tagged_seeds).collect(),
    is_slow: false,
};

const SERVICE_DECODERS: [fn(&[u8]) -> bool; 9] = [
    |input| Request::decode(Bytes::copy_from_slice(input)).is_ok(),
    |input| round_trip(input, Response::decode, Response::encode),
    |input| round_trip(input, ProxyReport::decode, ProxyReport::encode),
    fuzzing::decodes_joining,
    fuzzing::decodes_member,
    fuzzing::decodes_events,
    fuzzing::decodes_introduction,
    fuzzing::decodes_replicas,
    fuzzing::decodes_broadcast,
];

/// The start of an identity file, up to its version, and its body.
pub(crate) const IDENTITY: Target = Target {
    name: "identity",
    run: |input| {
        let mut file = Writer::new();
        let [start, body] = exact_parts(input);
        file.raw(&start).u32(body.len().try_into().unwrap()).u32(checksum(&body)).raw(&body);
        Identity::decode(file.into_bytes()).is_ok()
    },
    seeds: || {
        let disk = Arc::new(SimDisk::new(1));
        let mut file = IdentityFile::start(disk, "a", Protocol::Raft, StoreId(1)).unwrap();
        file.save_bootstrap_record(&record()).unwrap();
        let encoded = file.identity().encode();
        // The length and the checksum lie between them.
        vec![joined(&[&encoded[..12], &encoded[20..]])]
    },
    is_slow: false,
};

fn frames(input: &[u8], piece_bytes: usize) -> Vec<Frame> {
    let (mut reader, mut frames) = (FrameReader::new(1 << 16), Vec::new());
    for piece in input.chunks(piece_bytes) {
        reader.buffer().extend_from_slice(piece);
        loop {
            match reader.next_frame() {
                Ok(Some(frame)) => frames.push(frame),
                Ok(None) => break,
                Err(_) => return frames,
            }
        }
    }
    frames
}

/// A node of the list `a`, `b` that has met no peer.
fn waiting(name: &str, store: u64) -> Bootstrap {
    let url = |name: &str| format!("http://{name}:2380");
    let config = BootstrapConfig {
        name: name.to_owned(),
        store: StoreId(store),
        incarnation: 1,
        starts: vec![store],
        consensus: Protocol::Raft,
        token_hash: 0,
        peer_urls: vec![url(name)],
        list: ["a", "b"].map(|name| (name.to_owned(), url(name))).into(),
        may_bootstrap: true,
        cluster_draw: ClusterId(7),
        founding_version: ClusterVersion::NEWEST,
        founding_kind: Default::default(),
        cluster_version: ClusterVersion::NEWEST,
    };
    Bootstrap::new(config, None).unwrap()
}

/// The node `a` once it has created the cluster.
fn founder() -> Bootstrap {
    let mut founder = waiting("a", 1);
    founder.on_hello(&waiting("b", 2).hello()).unwrap();
    founder.record_saved();
    founder
}

fn record() -> BootstrapRecord {
    founder().record().unwrap().clone()
}
