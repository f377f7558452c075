//! Connections whose bytes are passed on.

use crate::servers::{absent, exchange, proxy, target};
use synod_proxy::{Mode, Settings};
use tokio::io::{AsyncReadExt, AsyncWriteExt};
use tokio::net::{TcpListener, TcpStream};

fn settings() -> Settings {
    Settings { mode: Mode::Tcp, ..Settings::default() }
}

#[tokio::test]
async fn each_side_can_close_its_half() {
    let listener = TcpListener::bind("127.0.0.1:0").await.unwrap();
    let server = target(listener.local_addr().unwrap());
    tokio::spawn(async move {
        let (mut stream, _) = listener.accept().await.unwrap();
        let mut received = String::new();
        stream.read_to_string(&mut received).await.unwrap();
        stream.write_all(received.to_uppercase().as_bytes()).await.unwrap();
    });
    let proxy = proxy(settings(), &[absent(), server]);
    let mut stream = TcpStream::connect(proxy.address()).await.unwrap();
    stream.write_all(b"some text").await.unwrap();
    stream.shutdown().await.unwrap();
    let mut received = String::new();
    stream.read_to_string(&mut received).await.unwrap();
    assert_eq!(received, "SOME TEXT");
}

#[tokio::test]
async fn without_servers_a_connection_is_closed() {
    assert_eq!(exchange(&proxy(settings(), &[]), "").await, "");
    assert_eq!(exchange(&proxy(settings(), &[absent()]), "").await, "");
}

#[tokio::test]
async fn a_server_that_accepts_and_closes_at_once_has_failed() {
    let listener = TcpListener::bind("127.0.0.1:0").await.unwrap();
    let proxy = proxy(settings(), &[target(listener.local_addr().unwrap())]);
    tokio::spawn(async move { while listener.accept().await.is_ok() {} });
    for _ in 0..5 {
        assert_eq!(exchange(&proxy, "").await, "");
    }
    // On a busy machine, one may take longer than "at once".
    assert!(proxy.servers()[0].failures > 0);
}
