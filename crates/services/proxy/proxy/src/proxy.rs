//! A running proxy: its threads, and the connections that they get.

use crate::limits::{ACCEPT_RETRY_DELAY, STOP_TIMEOUT};
use crate::service::{ServerStatus, Service};
use crate::sockets::set_up;
use crate::worker::{Accepted, serve};
use crate::{Mode, Settings, Target, checks, metrics_port};
use std::io::{self, Write};
use std::net::{SocketAddr, TcpListener as StdListener};
use std::sync::Arc;
use synod_tls::ServerTls;
use tokio::net::TcpListener;
use tokio::runtime::Builder;
use tokio::sync::{Semaphore, mpsc, watch};
use tokio::task::{AbortHandle, JoinSet};
use tokio::time::{sleep, timeout};
use tracing::warn;

/// What a client gets for which there is no place.
const TOO_MANY_CLIENTS: &[u8] = b"HTTP/1.1 503 Service Unavailable\r\nretry-after: 1\r\n\
    connection: close\r\ncontent-length: 0\r\n\r\n";

/// A running proxy. Dropping it closes all connections.
pub struct Proxy {
    service: Arc<Service>,
    address: SocketAddr,
    accepting: AbortHandle,
    stop: watch::Sender<bool>,
    /// Closed when a thread has ended.
    ended: mpsc::Receiver<()>,
    /// The ports for metrics and the checks of servers, which go on while the proxy drains.
    background: JoinSet<()>,
}

impl std::fmt::Debug for Proxy {
    fn fmt(&self, f: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        write!(f, "proxy at {}", self.address)
    }
}

impl Proxy {
    /// Starts to accept clients, with so many threads. They are answered once there are [servers](Self::set_servers). With `tls`,
    /// clients have to use it, and may use HTTP/2. It does not go with [`Mode::Tcp`].
    ///
    /// # Errors
    /// The listener or a thread cannot be used.
    ///
    /// # Panics
    /// Outside of a tokio runtime.
    pub fn start(
        listener: StdListener,
        settings: Settings,
        tls: Option<ServerTls>,
        threads: usize,
        seed: u64,
    ) -> io::Result<Self> {
        listener.set_nonblocking(true)?;
        let (listener, service) =
            (TcpListener::from_std(listener)?, Arc::new(Service::new(settings, tls, seed)));
        let address = listener.local_addr()?;
        let (stop, stopping) = watch::channel(false);
        let (ends, ended) = mpsc::channel(1);
        let mut workers = Vec::new();
        for number in 0..threads.max(1) {
            let (sender, accepted) = mpsc::unbounded_channel();
            let runtime = Builder::new_current_thread().enable_all().build()?;
            let serving = serve(Arc::clone(&service), accepted, stopping.clone());
            let ends = ends.clone();
            let work = move || {
                runtime.block_on(serving);
                drop(ends);
            };
            std::thread::Builder::new().name(format!("proxy-{number}")).spawn(work)?;
            workers.push(sender);
        }
        let accepting = tokio::spawn(accept(listener, workers, Arc::clone(&service)));
        let accepting = accepting.abort_handle();
        let mut background = JoinSet::new();
        if let Some(check) = service.settings.check.clone() {
            background.spawn(checks::run(Arc::clone(&service), check));
        }
        Ok(Self { service, address, accepting, stop, ended, background })
    }

    /// Serves the page `/metrics` for Prometheus, without TLS, until the proxy is dropped. Returns its address.
    ///
    /// # Errors
    /// The listener cannot be used.
    ///
    /// # Panics
    /// Outside of a tokio runtime.
    pub fn serve_metrics(&mut self, listener: StdListener) -> io::Result<SocketAddr> {
        listener.set_nonblocking(true)?;
        let (address, listener) = (listener.local_addr()?, TcpListener::from_std(listener)?);
        self.background.spawn(metrics_port::serve(listener, Arc::clone(&self.service)));
        Ok(address)
    }

    /// Where clients connect to.
    #[must_use]
    pub const fn address(&self) -> SocketAddr {
        self.address
    }

    /// Replaces the servers. Requests in progress are not disturbed.
    pub fn set_servers(&self, servers: &[Target]) {
        self.service.set_servers(servers);
    }

    /// Tells that a server fails other proxies: if it fails here, too, once is enough to leave it out. Returns whether there is such a
    /// server.
    pub fn suspect(&self, address: &str) -> bool {
        self.service.suspect(address)
    }

    /// How the servers do.
    #[must_use]
    pub fn servers(&self) -> Vec<ServerStatus> {
        self.service.status()
    }

    /// How many requests were refused because there were too many.
    #[must_use]
    pub fn refused(&self) -> u64 {
        self.service.refused()
    }

    /// Accepts no more clients, and waits until the requests in progress are answered, up to [`STOP_TIMEOUT`].
    pub async fn stop(mut self) {
        self.accepting.abort();
        self.stop.send_replace(true);
        // Whatever is left then ends with the process.
        let _ = timeout(STOP_TIMEOUT, self.ended.recv()).await;
    }
}

impl Drop for Proxy {
    fn drop(&mut self) {
        self.accepting.abort();
        self.stop.send_replace(true);
    }
}

/// Gives each connection to the thread that has the fewest.
async fn accept(
    listener: TcpListener,
    workers: Vec<mpsc::UnboundedSender<Accepted>>,
    service: Arc<Service>,
) {
    let Settings { connections_max, mode, .. } = service.settings;
    let is_encrypted = service.tls.is_some();
    let permits = connections_max.div_ceil(workers.len());
    let free: Vec<Arc<Semaphore>> =
        workers.iter().map(|_| Arc::new(Semaphore::new(permits))).collect();
    loop {
        let accepted = match listener.accept().await {
            Ok((stream, address)) => stream.into_std().map(|stream| (stream, address.ip())),
            Err(error) => Err(error),
        };
        let (mut stream, client) = match accepted {
            Ok(accepted) => accepted,
            Err(error) => {
                warn!("cannot accept clients: {error}");
                sleep(ACCEPT_RETRY_DELAY).await;
                continue;
            }
        };
        let place = (0..workers.len()).max_by_key(|place| free[*place].available_permits());
        let place = place.expect("there is a thread");
        // It fails only if the client is gone already.
        let _ = set_up(&stream);
        match Arc::clone(&free[place]).try_acquire_owned() {
            // It fails only when the thread ends.
            Ok(permit) => drop(workers[place].send((stream, client, permit))),
            Err(_) => {
                warn!(%client, "refused a client: {connections_max} are connected");
                if mode == Mode::Http && !is_encrypted {
                    // There is room for it in a new socket.
                    let _ = stream.write_all(TOO_MANY_CLIENTS);
                }
            }
        }
    }
}
