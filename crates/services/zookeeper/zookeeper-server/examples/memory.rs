//! Serves ZooKeeper's protocol from memory, at the address that is given.

#![allow(clippy::print_stdout, clippy::expect_used, reason = "an example for people")]

use synod_access::{AccessControl, Context, MemoryBackend};
use synod_consensus::GroupId;
use synod_zookeeper_server::Zookeeper;
use tokio::net::TcpListener;

#[tokio::main]
async fn main() {
    let address = std::env::args().nth(1).unwrap_or_else(|| "127.0.0.1:2181".to_owned());
    let listener = TcpListener::bind(&address).await.expect("the address is free");
    println!("serving on {address}");
    let ports = Zookeeper::default().open_ports(vec![listener.into()]);
    let access_control = AccessControl::from(MemoryBackend::start());
    let context = Context::new(GroupId::DEFAULT);
    let ended = ports
        .serve(access_control, context, synod_frontend::Metrics::default(), std::future::pending())
        .await;
    println!("{ended:?}");
}
