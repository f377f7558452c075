//! Serves clients and monitors, from the start of the process.

use crate::history::warn_of_history;
use crate::host::process;
use crate::node::{Node, go_on_after};
use crate::renewals::{close_overdue, renew_all};
use crate::sweep::sweep;
use crate::{admin, connection, words};
use std::io;
use std::sync::{Arc, OnceLock};
use std::time::Duration;
use synod_access::{AccessControl, Context, Failure, Live};
use synod_frontend::{Accepted, ClientPort, Frontend, Metrics, Opened, Protocol, ShutdownSignal};
use synod_zookeeper_rules::Options;
use synod_zookeeper_rules::monitor::Process;
use tokio::io::AsyncReadExt;
use tokio::sync::watch;
use tokio::task::JoinSet;
use tokio::time::timeout;

/// A client that sends nothing at first is none.
pub(crate) const FIRST_FRAME_TIMEOUT: Duration = Duration::from_secs(10);

/// How long open requests may take once the node stops. They take milliseconds unless the leader has stopped, too.
const DRAIN_TIMEOUT: Duration = Duration::from_secs(2);

/// ZooKeeper's protocol on a node. All its ports share their sessions, watches and counters.
#[derive(Clone, Debug)]
pub struct Zookeeper {
    /// What the operator decides. A change ends all connections, and their clients resume their sessions.
    pub options: Live<Options>,
    /// The directory of the node's data, for monitors.
    pub data_directory: String,
}

impl Default for Zookeeper {
    /// With ZooKeeper's options.
    fn default() -> Self {
        Self { options: Live::default(), data_directory: ".".to_owned() }
    }
}

/// Ports that answer monitors as a ZooKeeper without a leader does, and close the connections of clients, until
/// [`OpenPorts::serve`] is called. Dropping them closes them.
#[derive(Debug)]
pub struct OpenPorts {
    shared: Arc<Shared>,
    options: Live<Options>,
    ports: JoinSet<()>,
    closer: watch::Sender<bool>,
}

/// What connections find.
#[derive(Debug)]
pub(crate) struct Shared {
    pub(crate) process: Process,
    pub(crate) closing: ShutdownSignal,
    node: OnceLock<Arc<Node>>,
}

impl Shared {
    /// The node, if it has started and has a leader.
    pub(crate) fn serving(&self) -> Option<&Arc<Node>> {
        self.node.get().filter(|node| node.is_serving())
    }
}

impl Zookeeper {
    /// Begins to accept connections. Probes are answered at once: the other nodes may be started only after that.
    ///
    /// # Panics
    /// Outside a tokio runtime.
    #[must_use]
    pub fn open_ports(&self, ports: Vec<ClientPort>) -> OpenPorts {
        let port = |is_encrypted| {
            let port = ports.iter().find(|port| port.is_encrypted() == is_encrypted)?;
            Some(port.address().ok()?.port())
        };
        let process = process(port(false), port(true), self.data_directory.clone());
        let (closer, closing) = watch::channel(false);
        let shared = Arc::new(Shared { process, closing: closing.into(), node: OnceLock::new() });
        let ports = ports.into_iter().map(|port| serve_port(port, Arc::clone(&shared))).collect();
        OpenPorts { shared, options: self.options.clone(), ports, closer }
    }
}

impl Protocol for Zookeeper {
    fn open(&self, ports: Vec<ClientPort>) -> Opened {
        let ports = self.open_ports(ports);
        Box::new(|Frontend { access_control, context, metrics, closing, .. }| {
            Box::pin(ports.serve(access_control, context, metrics, closing.signal()))
        })
    }
}

impl OpenPorts {
    /// Serves clients from now on, until `closing`. Then it responds to the requests that it has read, and closes the connections.
    ///
    /// # Errors
    /// The node cannot continue.
    pub fn serve<C: Future<Output = ()> + Send>(
        self,
        access_control: AccessControl,
        context: Context,
        metrics: Metrics,
        closing: C,
    ) -> impl Future<Output = Result<(), Failure>> + Send {
        let Self { shared, options, mut ports, closer } = self;
        let mut tasks = JoinSet::new();
        let node = Arc::new(Node::new(access_control, context, options, &metrics));
        shared.node.set(Arc::clone(&node)).expect("this call has taken the ports");
        tasks.spawn(renew_all(Arc::clone(&node)));
        tasks.spawn(close_overdue(Arc::clone(&node)));
        tasks.spawn(send_events(Arc::clone(&node)));
        tasks.spawn(warn_of_history(Arc::clone(&node)));
        tasks.spawn(sweep(node));
        async move {
            tokio::select! {
                () = closing => {
                    closer.send_replace(true);
                    let drained = async { while ports.join_next().await.is_some() {} };
                    _ = timeout(DRAIN_TIMEOUT, drained).await;
                    Ok(())
                }
                Some(_) = ports.join_next() => {
                    Err(Failure::Fatal("the port for ZooKeeper's clients accepts no more connections".into()))
                }
                Some(ended) = tasks.join_next() => {
                    ended.map_err(|error| Failure::Fatal(error.to_string()))?
                }
            }
        }
    }
}

async fn serve_port(port: ClientPort, shared: Arc<Shared>) {
    let closing = shared.closing.clone().signal();
    let serve = move |accepted| dispatch(Arc::clone(&shared), accepted);
    port.without_http2().accept("ZooKeeper's clients", serve, closing).await;
}

/// The first four bytes tell an HTTP request, a four-letter word and the length of a frame apart.
async fn dispatch(shared: Arc<Shared>, accepted: Accepted) -> io::Result<()> {
    let (client, stream) = (accepted.peer(), accepted.stream);
    let mut address = stream.socket().peer_addr()?;
    address.set_ip(client.address.unwrap_or(address.ip()).to_canonical());
    let peer = connection::Peer {
        address,
        known_address: client.channel.address.map(|address| address.to_canonical()),
        is_encrypted: stream.is_encrypted(),
        certified_name: stream.certified_name().map(Arc::from),
        certified_subject: stream.certified_subject(),
    };
    let (mut input, output) = stream.into_split();
    let mut head = [0; 4];
    timeout(FIRST_FRAME_TIMEOUT, input.read_exact(&mut head)).await??;
    if admin::BEGINNINGS.contains(&&head) {
        let input = io::Cursor::new(head).chain(input);
        admin::serve(shared, address, tokio::io::join(input, output)).await
    } else if head.iter().all(u8::is_ascii_alphabetic) {
        words::serve(&shared, address, head, (input, output)).await
    } else {
        connection::serve(&shared, peer, head, (input, output)).await
    }
}

/// Sends events while no client asks for anything. Sleeps without connections, so that writes do not wake it.
async fn send_events(node: Arc<Node>) -> Result<(), Failure> {
    let mut changed = node.access.revision_changed()?;
    while changed.changed().await.is_ok() {
        while !node.hub().has_connections() {
            node.connected.notified().await;
        }
        while let Err(failure) = node.with_hub(|hub, reader| hub.advance(reader)).await {
            go_on_after(failure).await?;
        }
    }
    Ok(())
}
