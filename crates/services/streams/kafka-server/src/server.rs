//! Accepts the connections of Kafka's clients.

use crate::Streams;
use crate::connection::{self, Port};
use std::collections::BTreeMap;
use std::net::SocketAddr;
use std::sync::Arc;
use synod_access::Failure;
use synod_frontend::{ClientPort, Opened, Protocol};
use synod_kafka_rules::brokers::Listener;

/// The [`Listener::position`] of each listening socket, by its address. That of any other socket is 0.
#[derive(Clone, Debug, Default)]
pub struct ListenerPositions(pub BTreeMap<SocketAddr, usize>);

impl ListenerPositions {
    fn listener_of(&self, port: &ClientPort) -> Listener {
        let position = port.address().ok().and_then(|address| self.0.get(&address).copied());
        Listener { is_encrypted: port.is_encrypted(), position: position.unwrap_or(0) }
    }
}

/// Kafka's protocol. The frontend must have the node's [`Streams`] among its extensions, and may have [`ListenerPositions`].
#[derive(Clone, Copy, Debug)]
pub struct Kafka;

impl Protocol for Kafka {
    fn open(&self, ports: Vec<ClientPort>) -> Opened {
        Box::new(move |frontend| {
            Box::pin(async move {
                let streams = frontend.extensions.get::<Streams>().cloned();
                let streams =
                    streams.ok_or_else(|| Failure::Fatal("the node runs no streams".to_owned()))?;
                let (counters, closing) =
                    (frontend.metrics.add_protocol("kafka"), frontend.closing.clone());
                let positions: ListenerPositions =
                    frontend.extensions.get().cloned().unwrap_or_default();
                let accept = |port: ClientPort| {
                    let shared = Arc::new(Port {
                        listener: positions.listener_of(&port),
                        frontend: frontend.clone(),
                        streams: streams.clone(),
                        counters: Arc::clone(&counters),
                    });
                    let serve = move |accepted| connection::serve(Arc::clone(&shared), accepted);
                    port.without_http2().accept("kafka", serve, closing.clone().signal())
                };
                synod_frontend::until_one_ends(ports.into_iter().map(accept).collect(), closing)
                    .await;
                Ok(())
            })
        })
    }
}
