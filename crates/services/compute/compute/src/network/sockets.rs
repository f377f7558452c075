//! Unix sockets that redirect Ballista's own connections to [`Dialer`].
//!
//! Ballista connects to `http://host:port` to fetch shuffle data and to cancel tasks. Its host can
//! replace the endpoint, but not the connector. Executors are therefore registered with the number
//! of their store as host name, and [`Sockets::overrides`] replaces that with a Unix socket of this
//! process, one for each node. Each connection to a socket is forwarded over a byte stream to the
//! node. Other users cannot access the directory of the sockets.

use std::collections::BTreeMap;
use std::error::Error;
use std::fs::DirBuilder;
use std::io;
use std::os::unix::fs::DirBuilderExt;
use std::path::{Path, PathBuf};
use std::sync::Arc;

use ballista_core::extension::EndpointOverrideFn;
use parking_lot::Mutex;
use synod_consensus::StoreId;
use tokio::net::{UnixListener, UnixStream};
use tokio::runtime::Handle;
use tonic::transport::Endpoint;

use super::dial::Dialer;
use crate::limits;

/// The port with which executors are registered. Nothing listens on it.
pub(crate) const PORT: u32 = 1;

/// Returns the host name with which the executor of a store is registered.
pub(crate) fn host(store: StoreId) -> String {
    format!("{:016x}", store.0)
}

fn store_of(host: &str) -> Option<StoreId> {
    u64::from_str_radix(host, 16).ok().map(StoreId)
}

/// The sockets of this process.
pub(crate) struct Sockets {
    directory: PathBuf,
    dialer: Dialer,
    runtime: Handle,
    listening: Mutex<BTreeMap<StoreId, PathBuf>>,
}

impl Sockets {
    /// Creates the directory, which must not exist.
    pub(crate) fn new(
        directory: PathBuf,
        dialer: Dialer,
        runtime: Handle,
    ) -> io::Result<Arc<Self>> {
        let longest = directory.join(host(StoreId::NONE)).as_os_str().len();
        if longest > limits::SOCKET_PATH_BYTES_MAX {
            return Err(io::Error::new(
                io::ErrorKind::InvalidInput,
                format!(
                    "the path {} is too long for Unix sockets by {} bytes: choose a data \
                     directory with a shorter path",
                    directory.display(),
                    longest - limits::SOCKET_PATH_BYTES_MAX
                ),
            ));
        }
        DirBuilder::new().mode(0o700).create(&directory)?;
        Ok(Arc::new(Self { directory, dialer, runtime, listening: Mutex::default() }))
    }

    /// Returns the engine's runtime.
    pub(crate) fn runtime(&self) -> &Handle {
        &self.runtime
    }

    /// Returns the function that replaces Ballista's endpoints with sockets of this process.
    pub(crate) fn overrides(self: &Arc<Self>) -> EndpointOverrideFn {
        let sockets = self.clone();
        Arc::new(move |endpoint| sockets.replace(&endpoint))
    }

    fn replace(&self, endpoint: &Endpoint) -> Result<Endpoint, Box<dyn Error + Send + Sync>> {
        let host = endpoint.uri().host().unwrap_or_default();
        let store =
            store_of(host).ok_or_else(|| format!("{host:?} is not the number of a store"))?;
        let path = self.listen(store)?;
        let path = path.to_str().ok_or("the data directory's path is not UTF-8")?;
        let replaced = Endpoint::from_shared(format!("unix:{path}"))?;
        Ok(replaced
            .connect_timeout(limits::OPEN_TIMEOUT)
            .http2_keep_alive_interval(limits::KEEPALIVE_INTERVAL)
            .keep_alive_timeout(limits::KEEPALIVE_TIMEOUT)
            .keep_alive_while_idle(true))
    }

    /// Returns the socket that leads to a node, and creates it on first use.
    fn listen(&self, store: StoreId) -> io::Result<PathBuf> {
        let mut listening = self.listening.lock();
        if let Some(path) = listening.get(&store) {
            return Ok(path.clone());
        }
        let path = self.directory.join(host(store));
        let listener = self.bind(&path)?;
        self.runtime.spawn(forward_all(listener, store, self.dialer.clone()));
        listening.insert(store, path.clone());
        Ok(path)
    }

    fn bind(&self, path: &Path) -> io::Result<UnixListener> {
        // A Tokio listener belongs to the runtime in which it is created, but Ballista calls from
        // its own runtime.
        let _entered = self.runtime.enter();
        UnixListener::bind(path)
    }
}

async fn forward_all(listener: UnixListener, store: StoreId, dialer: Dialer) {
    while let Ok((near, _)) = listener.accept().await {
        tokio::spawn(forward(near, store, dialer.clone()));
    }
}

/// Forwards bytes in both directions until both have ended or one fails. Closes the connection at
/// once if the node cannot be reached.
async fn forward(mut near: UnixStream, store: StoreId, dialer: Dialer) {
    match dialer.open(store).await {
        Ok(mut far) => {
            let _either_end = tokio::io::copy_bidirectional(&mut near, &mut far).await;
        }
        Err(error) => tracing::debug!(%store, %error, "cannot open a stream to an engine"),
    }
}
