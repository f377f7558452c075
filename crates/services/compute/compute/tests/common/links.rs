//! Relays in front of the nodes' peer ports, whose connections a test can break.

use std::io;
use std::net::SocketAddr;
use std::sync::Arc;

use parking_lot::Mutex;
use tokio::net::{TcpListener, TcpStream};
use tokio::runtime::Runtime;
use tokio::task::JoinSet;

/// The connections between all nodes.
#[derive(Clone, Default)]
pub struct Links(Arc<Mutex<JoinSet<io::Result<()>>>>);

impl Links {
    /// Returns an address that leads to `target` for as long as `runtime` runs.
    pub fn relay_to(&self, target: SocketAddr, runtime: &Runtime) -> SocketAddr {
        let listener = runtime.block_on(TcpListener::bind("127.0.0.1:0")).unwrap();
        let address = listener.local_addr().unwrap();
        let links = self.clone();
        runtime.spawn(async move {
            while let Ok((near, _)) = listener.accept().await {
                links.0.lock().spawn(relay(near, target));
            }
        });
        address
    }

    /// Breaks every open connection, and returns their number. New ones can be opened.
    pub fn cut_all(&self) -> usize {
        let mut links = std::mem::take(&mut *self.0.lock());
        while links.try_join_next().is_some() {}
        links.len()
    }
}

async fn relay(mut near: TcpStream, target: SocketAddr) -> io::Result<()> {
    let mut far = TcpStream::connect(target).await?;
    near.set_nodelay(true)?;
    far.set_nodelay(true)?;
    tokio::io::copy_bidirectional(&mut near, &mut far).await.map(drop)
}
