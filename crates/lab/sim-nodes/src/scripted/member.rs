//! A node that runs, with its ports and its insides.

use super::eventually;
use crate::clients::kafka::Broker;
use crate::clients::{connect, http};
use crate::cluster::{CLIENT_PORT, DYNAMODB_PORT, KAFKA_PORT, Node, S3_PORT};
use bytes::Bytes;
use std::collections::BTreeMap;
use std::future::poll_fn;
use std::pin::pin;
use std::rc::Rc;
use std::sync::Mutex;
use synod_access::Access;
use synod_frontend::Frontend;
use synod_node::NodeHandle;
use synod_server::services::{NodeParts, SERVICES, StartedService};
use synod_sim_os::Machine;
use tokio::runtime::Handle;

/// The nodes whose services have just started.
static STARTED: Mutex<BTreeMap<Machine, Insides>> = Mutex::new(BTreeMap::new());

struct Insides {
    handle: NodeHandle,
    frontend: Frontend,
    runtime: Handle,
}

/// A node of a scripted test.
pub struct Member {
    pub(super) node: Rc<Node>,
    insides: Insides,
}

/// Stands in for the start of the last service, which sees the extensions of all others.
fn start_and_show(parts: &NodeParts, frontend: &mut Frontend) -> StartedService {
    let started = (SERVICES[SERVICES.len() - 1].start)(parts, frontend);
    let (handle, frontend) = (parts.node().clone(), frontend.clone());
    let (machine, insides) =
        (Machine::current(), Insides { handle, frontend, runtime: Handle::current() });
    STARTED.lock().expect("no holder panics").insert(machine, insides);
    started
}

impl Member {
    /// Returns once its cluster is founded.
    pub(super) async fn start(node: Rc<Node>) -> Self {
        let mut services = SERVICES.to_vec();
        services[SERVICES.len() - 1].start = start_and_show;
        node.start_with(services);
        let mut insides = None;
        let has_started = async || {
            assert!(node.is_running());
            insides = STARTED.lock().expect("no holder panics").remove(&node.machine);
            insides.is_some()
        };
        eventually("the node has started", has_started).await;
        Self { node, insides: insides.expect("it has started") }
    }

    /// Runs `work` with the files, the address and the runtime of this member.
    pub async fn on<T>(&self, work: impl Future<Output = T>) -> T {
        let mut work = pin!(work);
        poll_fn(|context| {
            let _entered = self.insides.runtime.enter();
            self.machine().visit(|| work.as_mut().poll(context))
        })
        .await
    }

    /// For faults of its disk and its links.
    #[must_use]
    pub fn machine(&self) -> Machine {
        self.node.machine
    }

    /// The node below its services.
    #[must_use]
    pub fn handle(&self) -> &NodeHandle {
        &self.insides.handle
    }

    /// What its protocols have.
    #[must_use]
    pub fn frontend(&self) -> &Frontend {
        &self.insides.frontend
    }

    /// The node's own access to the default key space.
    #[must_use]
    pub fn access(&self) -> Access {
        self.frontend().as_node()
    }

    /// One of the extensions of its frontend, such as `Files`.
    #[must_use]
    pub fn service<T: Send + Sync + 'static>(&self) -> &T {
        self.frontend().extensions.get().expect("the node has this service")
    }

    /// `HOST:PORT` of its protocol `client`, `s3`, `dynamodb` or `kafka`.
    #[must_use]
    pub fn address(&self, protocol: &str) -> String {
        self.node.address(match protocol {
            "client" => CLIENT_PORT,
            "s3" => S3_PORT,
            "dynamodb" => DYNAMODB_PORT,
            "kafka" => KAFKA_PORT,
            other => panic!("there is no port for {other}"),
        })
    }

    /// A client of etcd's API and Synod's own.
    #[must_use]
    pub fn grpc(&self) -> synod_client::Client {
        connect(std::slice::from_ref(&self.node), CLIENT_PORT)
    }

    /// Sends a request on a new connection, and panics without a response.
    pub async fn http(
        &self,
        protocol: &str,
        request: ::http::Request<Bytes>,
    ) -> ::http::Response<Bytes> {
        let address = self.address(protocol);
        let mut connection = http::connect(&address).await.expect("the port is open");
        http::exchange(&mut connection, &address, request).await.expect("the node responds")
    }

    /// The same for Kafka's protocol, in its newest version.
    pub async fn kafka<T: TryFrom<synod_kafka_wire::Response>>(
        &self,
        request: impl Into<synod_kafka_wire::Request>,
    ) -> T {
        let mut broker = Broker::connect(self.address("kafka")).await.expect("the port is open");
        broker.ask(request).await.expect("the node responds")
    }
}
