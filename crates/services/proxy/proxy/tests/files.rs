//! A process that cannot open more files. It is alone, because the limit is that of the whole process.

#![allow(clippy::unwrap_used, reason = "in a test an error is a failure")]

use rustix::process::{Resource, Rlimit, getrlimit, setrlimit};
use std::fs::File;
use std::net::TcpListener;
use synod_proxy::{Proxy, Settings, Target};
use tokio::io::{AsyncReadExt, AsyncWriteExt};
use tokio::net::TcpStream;

/// Few, so that the test has them open soon.
const FILES: u64 = 256;

#[tokio::test]
async fn a_lack_of_files_is_not_the_fault_of_servers() {
    setrlimit(Resource::Nofile, Rlimit { current: Some(FILES), ..getrlimit(Resource::Nofile) })
        .unwrap();
    let server = TcpListener::bind("127.0.0.1:0").unwrap();
    let address = server.local_addr().unwrap().to_string();
    let listener = TcpListener::bind("127.0.0.1:0").unwrap();
    let proxy = Proxy::start(listener, Settings::default(), None, 1, 1).unwrap();
    proxy.set_servers(&[Target { address, weight: 1 }]);

    let mut files = Vec::new();
    while let Ok(file) = File::open("/dev/null") {
        files.push(file);
    }
    // The client and the proxy have one each; there is none for the server.
    files.truncate(files.len() - 2);
    let mut client = TcpStream::connect(proxy.address()).await.unwrap();
    client.write_all(b"GET / HTTP/1.1\r\nhost: x\r\n\r\n").await.unwrap();
    let mut status = [0; 12];
    client.read_exact(&mut status).await.unwrap();
    assert_eq!(String::from_utf8_lossy(&status), "HTTP/1.1 502");
    assert_eq!(proxy.servers()[0].failures, 0);
}
