//! A client protocol on ports of its own, as the binary starts it.

use crate::client::Client;
use crate::client_port::ClientPort;
use crate::frontend::Frontend;
use crate::shutdown::ShutdownSignal;
use futures::future::{BoxFuture, FutureExt, join_all, select_all};
use std::fmt::Debug;
use std::io;
use std::sync::Arc;
use synod_access::Failure;

/// A protocol with the settings of its operator.
pub trait Protocol: Debug + Send + Sync {
    /// Takes at least one port, before the node starts. Clients wait in the backlog of a port until it accepts them.
    fn open(&self, ports: Vec<ClientPort>) -> Opened;
}

/// Serves the ports once the node has started, until the frontend closes. An error stops the node.
pub type Opened = Box<dyn FnOnce(Frontend) -> BoxFuture<'static, Result<(), Failure>> + Send>;

/// A protocol that needs nothing but its connections.
#[derive(Clone, Copy, Debug)]
pub struct PerConnection {
    /// Its name in metrics, in the audit log and in the log.
    pub name: &'static str,
    /// Serves one client to its end. An error concerns only that client.
    pub serve: fn(Client) -> BoxFuture<'static, io::Result<()>>,
}

impl Protocol for PerConnection {
    fn open(&self, ports: Vec<ClientPort>) -> Opened {
        let Self { name, serve } = *self;
        Box::new(move |frontend| {
            let counters = frontend.metrics.add_protocol(name);
            let accept = |port: ClientPort| {
                let (frontend, counters) = (frontend.clone(), Arc::clone(&counters));
                let closing = frontend.closing.clone().signal();
                port.accept(name, move |it| serve(Client::new(it, &frontend, &counters)), closing)
            };
            let accepting = ports.into_iter().map(accept).collect();
            Box::pin(until_one_ends(accepting, frontend.closing).map(Ok))
        })
    }
}

/// Runs the ports of a protocol. One that ends by itself ends the protocol, and with it the node.
#[must_use]
pub fn until_one_ends(
    ports: Vec<BoxFuture<'static, ()>>,
    closing: ShutdownSignal,
) -> BoxFuture<'static, ()> {
    Box::pin(async move {
        let ((), _, others) = select_all(ports).await;
        if closing.is_given() {
            join_all(others).await;
        }
    })
}
