//! Accepts clients and monitors, from the start of the process.

use crate::history::warn_of_history;
use crate::host::process;
use crate::node::{Node, go_on_after};
use crate::renewals::{close_overdue, renew_all};
use crate::sweep::sweep;
use crate::{admin, connection, words};
use std::future::Future;
use std::io;
use std::sync::{Arc, OnceLock};
use std::time::Duration;
use synod_backend::{AccessControl, Context, Failure};
use synod_tls::{ServerTls, Stream, accept_all};
use synod_zookeeper::Options;
use synod_zookeeper::monitor::Process;
use tokio::io::AsyncReadExt;
use tokio::net::{TcpListener, TcpStream};
use tokio::task::JoinSet;
use tokio::time::{sleep, timeout};
use tokio_stream::StreamExt;
use tokio_stream::wrappers::TcpListenerStream;
use tracing::{debug, warn};

/// The pause after a connection could not be accepted, since too many are open.
const ACCEPT_RETRY_DELAY: Duration = Duration::from_millis(100);
/// A client that sends nothing at first is none.
pub(crate) const FIRST_FRAME_TIMEOUT: Duration = Duration::from_secs(10);

/// Tells whether there is room for a new connection.
pub type Admits = Arc<dyn Fn(&TcpStream) -> bool + Send + Sync>;

/// The sockets of a node that ZooKeeper's clients connect to. They share their sessions, watches and counters.
#[allow(missing_debug_implementations, reason = "a function has no description")]
pub struct ZookeeperPorts {
    /// Each socket, and what encrypts its connections.
    pub listeners: Vec<(TcpListener, Option<ServerTls>)>,
    /// What the operator decided.
    pub options: Options,
    /// The directory of the node's data, for monitors.
    pub data_directory: String,
    /// Whether the node compacts history by itself. If not, it warns while history grows.
    pub compacts: bool,
    /// Whether there is room for a new connection.
    pub admits: Admits,
}

impl From<TcpListener> for ZookeeperPorts {
    /// With ZooKeeper's options, without encryption, for any number of clients.
    fn from(listener: TcpListener) -> Self {
        Self {
            listeners: vec![(listener, None)],
            options: Options::default(),
            data_directory: ".".to_owned(),
            compacts: false,
            admits: Arc::new(|_| true),
        }
    }
}

/// Ports that answer monitors as a ZooKeeper without a leader does, and close the connections of clients, until
/// [`OpenPorts::serve`] is called. Dropping them closes them.
#[derive(Debug)]
pub struct OpenPorts {
    shared: Arc<Shared>,
    options: Options,
    compacts: bool,
    tasks: JoinSet<Result<(), Failure>>,
}

/// What connections find.
#[derive(Debug)]
pub(crate) struct Shared {
    pub(crate) process: Process,
    node: OnceLock<Arc<Node>>,
}

impl Shared {
    /// The node, if it has started and has a leader.
    pub(crate) fn serving(&self) -> Option<&Arc<Node>> {
        self.node.get().filter(|node| node.is_serving())
    }
}

impl ZookeeperPorts {
    /// Begins to accept connections.
    ///
    /// # Panics
    /// Outside a tokio runtime.
    #[must_use]
    pub fn open(self) -> OpenPorts {
        let port = |is_encrypted| {
            let (listener, _) = self.listeners.iter().find(|it| it.1.is_some() == is_encrypted)?;
            Some(listener.local_addr().ok()?.port())
        };
        let process = process(port(false), port(true), self.data_directory);
        let shared = Arc::new(Shared { process, node: OnceLock::new() });
        let mut tasks = JoinSet::new();
        for (listener, tls) in self.listeners {
            tasks.spawn(accept(listener, tls, Arc::clone(&self.admits), Arc::clone(&shared)));
        }
        OpenPorts { shared, options: self.options, compacts: self.compacts, tasks }
    }
}

impl OpenPorts {
    /// Serves clients from now on, until `closing`.
    ///
    /// # Errors
    /// The node cannot continue.
    pub fn serve<C: Future<Output = ()> + Send>(
        self,
        access_control: AccessControl,
        context: Context,
        closing: C,
    ) -> impl Future<Output = Result<(), Failure>> + Send {
        let Self { shared, options, compacts, mut tasks } = self;
        let node = Arc::new(Node::new(access_control, context, options));
        shared.node.set(Arc::clone(&node)).expect("this call has taken the ports");
        tasks.spawn(renew_all(Arc::clone(&node)));
        tasks.spawn(close_overdue(Arc::clone(&node)));
        tasks.spawn(send_events(Arc::clone(&node)));
        if !compacts {
            tasks.spawn(warn_of_history(Arc::clone(&node)));
        }
        tasks.spawn(sweep(node));
        async move {
            tokio::select! {
                () = closing => Ok(()),
                Some(ended) = tasks.join_next() => {
                    ended.map_err(|error| Failure::Fatal(error.to_string()))?
                }
            }
        }
    }
}

async fn accept(
    listener: TcpListener,
    tls: Option<ServerTls>,
    admits: Admits,
    shared: Arc<Shared>,
) -> Result<(), Failure> {
    let admitted = move |accepted: &io::Result<TcpStream>| match accepted {
        Ok(socket) if !admits(socket) => {
            warn!(
                "a client of ZooKeeper is refused: clients use all file descriptors that they may"
            );
            false
        }
        _ => true,
    };
    let mut sockets = TcpListenerStream::new(listener).filter(admitted);
    let (mut connections, is_encrypted) = (JoinSet::new(), tls.is_some());
    let mut begin = |stream: Stream| {
        while connections.try_join_next().is_some() {}
        let shared = Arc::clone(&shared);
        connections.spawn(async move {
            // An error of a client's socket concerns only the client.
            if let Err(error) = dispatch(shared, stream, is_encrypted).await {
                debug!("a client's connection ended: {error}");
            }
        });
    };
    if let Some(tls) = tls {
        let mut streams = accept_all(sockets, tls, "ZooKeeper's clients");
        while let Some(stream) = streams.recv().await {
            begin(stream);
        }
    } else {
        while let Some(accepted) = sockets.next().await {
            match accepted {
                Ok(socket) => begin(socket.into()),
                Err(error) => {
                    warn!("cannot accept a connection from a client: {error}");
                    sleep(ACCEPT_RETRY_DELAY).await;
                }
            }
        }
    }
    Err(Failure::Fatal("the port for ZooKeeper's clients accepts no more connections".into()))
}

/// The first four bytes tell an HTTP request, a four-letter word and the length of a frame apart.
async fn dispatch(shared: Arc<Shared>, stream: Stream, is_encrypted: bool) -> io::Result<()> {
    let _ = stream.socket().set_nodelay(true);
    let mut address = stream.socket().peer_addr()?;
    address.set_ip(address.ip().to_canonical());
    let peer = connection::Peer {
        address,
        is_encrypted,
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

/// Sends events while no client asks for anything.
async fn send_events(node: Arc<Node>) -> Result<(), Failure> {
    let mut changed = node.access.revision_changed()?;
    while changed.changed().await.is_ok() {
        while let Err(failure) = node.with_hub(|hub, reader| hub.advance(reader)).await {
            go_on_after(failure).await?;
        }
    }
    Ok(())
}
