//! Loopback TCP between the nodes of one process, with connections that tests can cut.

use std::collections::BTreeMap;
use std::io;
use std::net::SocketAddr;
use std::sync::Arc;

use parking_lot::Mutex;
use synod_access::{InboundStream, Opening, Peers, Service, Stream};
use synod_consensus::StoreId;
use tokio::net::{TcpListener, TcpStream};
use tokio::runtime::Handle;
use tokio::sync::{mpsc, watch};
use tokio::task::{AbortHandle, JoinHandle};

/// Streams that wait for an engine to take them.
const STREAMS_QUEUE: usize = 16;

/// Who is where, and who leads.
pub struct Network {
    runtime: Handle,
    leader: watch::Sender<Option<StoreId>>,
    nodes: Mutex<BTreeMap<StoreId, Server>>,
    /// Connections between nodes, each a forwarding task.
    links: Mutex<Vec<AbortHandle>>,
}

struct Server {
    address: SocketAddr,
    accepting: JoinHandle<()>,
}

/// One node's view.
#[derive(Clone)]
pub struct Node {
    store: StoreId,
    network: Arc<Network>,
    incoming: Arc<Mutex<Option<Incoming>>>,
}

type Incoming = mpsc::Receiver<(StoreId, InboundStream)>;

impl Network {
    pub fn new(runtime: Handle) -> Arc<Self> {
        let (leader, _) = watch::channel(None);
        Arc::new(Self { runtime, leader, nodes: Mutex::default(), links: Mutex::default() })
    }

    pub fn appoint(&self, leader: Option<StoreId>) {
        self.leader.send_replace(leader);
    }

    /// Adds a node.
    pub fn add(self: &Arc<Self>, store: StoreId) -> Node {
        let (streams, incoming) = mpsc::channel(STREAMS_QUEUE);
        let listener = std::net::TcpListener::bind("127.0.0.1:0").unwrap();
        listener.set_nonblocking(true).unwrap();
        let address = listener.local_addr().unwrap();
        let accepting = self.runtime.spawn(async move {
            let listener = TcpListener::from_std(listener).unwrap();
            while let Ok((stream, _)) = listener.accept().await {
                if streams
                    .send((StoreId(0), InboundStream::uncounted(stream.into())))
                    .await
                    .is_err()
                {
                    return;
                }
            }
        });
        self.nodes.lock().insert(store, Server { address, accepting });
        let incoming = Arc::new(Mutex::new(Some(incoming)));
        Node { store, network: self.clone(), incoming }
    }

    /// From now on no stream can be opened to this node.
    pub fn remove(&self, store: StoreId) {
        if let Some(server) = self.nodes.lock().remove(&store) {
            server.accepting.abort();
        }
    }

    /// Breaks every connection there is now. New ones can be opened.
    pub fn cut_all(&self) -> usize {
        let links = std::mem::take(&mut *self.links.lock());
        links.iter().for_each(AbortHandle::abort);
        links.len()
    }

    async fn open(self: Arc<Self>, to: StoreId) -> io::Result<Stream> {
        let gone = || io::Error::new(io::ErrorKind::ConnectionRefused, "no such node");
        let address = self.nodes.lock().get(&to).ok_or_else(gone)?.address;
        let mut far = TcpStream::connect(address).await?;
        far.set_nodelay(true)?;
        let listener = TcpListener::bind("127.0.0.1:0").await?;
        let (near, accepted) =
            tokio::join!(TcpStream::connect(listener.local_addr()?), listener.accept());
        let (mut middle, _) = accepted?;
        middle.set_nodelay(true)?;
        let link = self.runtime.spawn(async move {
            let _ended = tokio::io::copy_bidirectional(&mut middle, &mut far).await;
        });
        self.links.lock().push(link.abort_handle());
        Ok(near?.into())
    }
}

impl Peers for Node {
    fn store(&self) -> StoreId {
        self.store
    }

    fn leader(&self) -> watch::Receiver<Option<StoreId>> {
        self.network.leader.subscribe()
    }

    fn supports(&self, _: synod_access::Feature) -> bool {
        true
    }

    fn lost(&self, _: StoreId) -> synod_access::Boxed<()> {
        Box::pin(std::future::pending())
    }

    fn open_stream(&self, to: StoreId, _service: Service) -> Opening {
        Box::pin(self.network.clone().open(to))
    }

    fn take_streams(&self, _service: Service) -> Incoming {
        self.incoming.lock().take().expect("an engine takes its streams once")
    }
}
