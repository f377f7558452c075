//! Accepts the connections of Kafka's clients.

use crate::Streams;
use crate::connection::{self, Port};
use std::sync::Arc;
use synod_access::Failure;
use synod_frontend::{ClientPort, Opened, Protocol};

/// Kafka's protocol. The frontend must have the node's [`Streams`] among its extensions.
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
                let shared = Arc::new(Port { frontend, streams, counters });
                let accept = |port: ClientPort| {
                    let shared = Arc::clone(&shared);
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
