//! A client of all protocols. It talks to one member at a time.

/// Makes a gRPC call once: `call!(client, KvClient::range, request)`.
macro_rules! call {
    ($client:expr, $stub:ident::$method:ident, $request:expr) => {
        call!(through $client.etcd(), $stub::$method, $request)
    };
    (through $etcd:expr, $stub:ident::$method:ident, $request:expr) => {{
        let message = $request;
        let attempt = |call: synod_client::Call| {
            let request = call.request(message.clone());
            async move { $stub::new(call.channel()).$method(request).await }
        };
        let result = $etcd.try_call(synod_client::Kind::Once, attempt).await;
        result.map_err($crate::failure::Failure::from)
    }};
}

pub(crate) mod dynamodb;
pub(crate) mod http;
pub(crate) mod kafka;
pub(crate) mod s3;
pub(crate) mod zookeeper;

use crate::chance::Chance;
use crate::cluster::{CLIENT_PORT, Node};
use crate::world::World;
use bytes::Bytes;
use std::cell::{Cell, RefCell};
use std::collections::BTreeMap;
use std::rc::Rc;
use std::time::Duration;
use tokio::time::timeout;

/// How long a client waits for a response.
pub(crate) const TIMEOUT: Duration = Duration::from_secs(8);

const PROBE_TIMEOUT: Duration = Duration::from_secs(2);

/// After one in so many successes, a session that is not sticky moves to another member.
const MOVE_ODDS: usize = 40;

const HURRIED_REQUESTS: u32 = 20;

pub(crate) struct Client {
    pub(crate) world: Rc<World>,
    pub(crate) chance: Chance,
    /// It stays with its member for as long as `/readyz` passes there, as behind a load balancer.
    is_sticky: bool,
    node: RefCell<Rc<Node>>,
    /// By port.
    grpc: RefCell<BTreeMap<u16, synod_client::Client>>,
    http: http::Connections,
    zookeeper: zookeeper::Attachment,
    successes: Cell<u64>,
    /// So many more successes are not followed by a pause.
    hurried: Cell<u32>,
}

impl Client {
    pub(crate) fn at(world: &Rc<World>, node: &Rc<Node>) -> Self {
        Self {
            world: Rc::clone(world),
            chance: Chance::new(world.chance.draw()),
            is_sticky: false,
            node: RefCell::new(Rc::clone(node)),
            grpc: RefCell::default(),
            http: http::Connections::default(),
            zookeeper: zookeeper::Attachment::default(),
            successes: Cell::new(0),
            hurried: Cell::new(0),
        }
    }

    /// Begins at any member.
    pub(crate) fn roaming(world: &Rc<World>) -> Self {
        Self::at(world, &world.chance.choose(&world.members()))
    }

    /// Half of these are sticky.
    pub(crate) fn of_session(world: &Rc<World>) -> Self {
        Self { is_sticky: world.chance.one_in(2), ..Self::roaming(world) }
    }

    pub(crate) fn node(&self) -> Rc<Node> {
        Rc::clone(&self.node.borrow())
    }

    /// Closes its connections, and chooses any member for the next ones.
    pub(crate) fn move_on(&self) {
        self.node.replace(self.chance.choose(&self.world.members()));
        self.disconnect();
    }

    /// Prepares the next attempt after a failure.
    pub(crate) async fn recover(&self) {
        self.disconnect();
        if !self.is_sticky || !self.passes_probe("/readyz").await {
            self.move_on();
        }
    }

    pub(crate) async fn passes_probe(&self, path: &str) -> bool {
        let probe = ::http::Request::get(path).body(Bytes::new()).expect("it is valid");
        let response = timeout(PROBE_TIMEOUT, self.http(CLIENT_PORT, probe)).await;
        matches!(response, Ok(Ok(response)) if response.status().is_success())
    }

    fn disconnect(&self) {
        self.grpc.borrow_mut().clear();
        self.http.close();
        self.zookeeper.disconnect();
    }

    /// Counts as progress, and pauses.
    pub(crate) async fn succeeded(&self) {
        self.note_success();
        if !self.is_sticky && self.chance.one_in(MOVE_ODDS) {
            self.move_on();
        }
        match self.hurried.get().checked_sub(1) {
            Some(left) => self.hurried.set(left),
            None => self.world.pause(&self.chance).await,
        }
    }

    /// Lets its next requests follow each other at once, so that they meet work that it has just caused.
    pub(crate) fn hurry(&self) {
        self.hurried.set(HURRIED_REQUESTS);
    }

    pub(crate) fn note_success(&self) {
        self.successes.update(|successes| successes + 1);
    }

    pub(crate) fn successes(&self) -> u64 {
        self.successes.get()
    }

    /// etcd's API and Synod's own.
    pub(crate) fn etcd(&self) -> synod_client::Client {
        self.etcd_at(CLIENT_PORT)
    }

    /// etcd's API on the port of a key space.
    pub(crate) fn etcd_at(&self, port: u16) -> synod_client::Client {
        let mut grpc = self.grpc.borrow_mut();
        grpc.entry(port).or_insert_with(|| connect(&[self.node()], port)).clone()
    }

    /// A client that fails over by itself, to any of today's members.
    pub(crate) fn etcd_with_failover(&self) -> synod_client::Client {
        let members = self.world.members();
        connect(&self.chance.sample(&members, members.len()), CLIENT_PORT)
    }
}

pub(crate) fn connect(nodes: &[Rc<Node>], port: u16) -> synod_client::Client {
    let options = synod_client::Options { timeout: TIMEOUT, ..Default::default() };
    let endpoints = nodes.iter().map(|node| node.address(port));
    synod_client::Client::connect(endpoints, options).expect("the addresses are valid")
}
