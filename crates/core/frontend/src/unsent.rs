//! Makes the writes to a socket follow the pace at which its client reads. The timeouts of all protocols rely on that.

use crate::limits::UNSENT_BYTES_MAX;
use tokio::net::TcpStream;

/// Keeps the kernel from queueing more than [`UNSENT_BYTES_MAX`] that it cannot send yet.
pub(crate) fn limit_unsent(socket: &TcpStream) {
    // It fails only if the client is gone.
    #[cfg(target_os = "linux")]
    let _ = socket2::SockRef::from(socket).set_tcp_notsent_lowat(UNSENT_BYTES_MAX);
    #[cfg(not(target_os = "linux"))]
    let _ = (socket, UNSENT_BYTES_MAX);
}

#[cfg(all(test, target_os = "linux"))]
mod tests {
    use crate::ClientPort;
    use std::sync::Arc;
    use std::sync::atomic::{AtomicUsize, Ordering};
    use tokio::io::{AsyncReadExt, AsyncWriteExt};
    use tokio::net::{TcpListener, TcpSocket};

    #[tokio::test]
    async fn the_writes_of_a_port_stay_close_to_what_its_client_has_read() {
        let port = ClientPort::from(TcpListener::bind("127.0.0.1:0").await.unwrap());
        let (address, written) = (port.address().unwrap(), Arc::new(AtomicUsize::new(0)));
        let counted = Arc::clone(&written);
        let serve = move |mut accepted: crate::Accepted| {
            let counted = Arc::clone(&counted);
            async move {
                loop {
                    let bytes = accepted.stream.write(&[0; 16 << 10]).await?;
                    counted.fetch_add(bytes, Ordering::Relaxed);
                }
            }
        };
        tokio::spawn(port.accept("clients", serve, std::future::pending()));
        let client = TcpSocket::new_v4().unwrap();
        client.set_recv_buffer_size(64 << 10).unwrap();
        let (mut client, mut read) = (client.connect(address).await.unwrap(), 0);
        while read < 8 << 20 {
            read += client.read(&mut [0; 1024]).await.unwrap();
            assert!(written.load(Ordering::Relaxed) < read + (512 << 10), "after {read} bytes");
        }
    }
}
