//! Serves SQL with version 3.0 of PostgreSQL's protocol: queries, and changes of views.
//!
//! A connection keeps its settings, prepared statements and portals on its own node. It sends each query through the engine's
//! [`Gateway`] to the leader, which parses it, checks the user's rights and refuses other writes. `pgwire` encodes the messages.
//!
//! # Invariants
//! - On a port with TLS, only a request to cancel is accepted in plain text.
//! - An error in a statement leaves the connection usable.
//! - A query ends with its portal, and so with its connection.
//! - A parameter is always a value, never a part of its statement.
//!
//! # Tests
//! The modules that read clients' bytes have property tests. `tests/compute/test_postgres.py` has real clients, and compares
//! responses with those of a real PostgreSQL.

#![cfg(feature = "engine")]

mod answer;
mod cancel;
mod copy;
mod error;
mod limits;
mod login;
mod parameters;
mod session;
mod settings;
mod socket;
mod statement;
mod values;
mod words;

use std::sync::Arc;

use synod_access::Failure;
use synod_compute::gateway::Gateway;
use synod_frontend::{ClientPort, Opened, Protocol, until_one_ends};
use tokio::sync::Semaphore;

use self::session::Port;

/// PostgreSQL's protocol. The frontend must have a [`Gateway`] among its extensions.
#[derive(Clone, Copy, Debug)]
pub struct Postgres;

impl Protocol for Postgres {
    fn open(&self, ports: Vec<ClientPort>) -> Opened {
        Box::new(move |frontend| {
            Box::pin(async move {
                let gateway = frontend.extensions.get::<Gateway>().cloned();
                let gateway = gateway
                    .ok_or_else(|| Failure::Fatal("the node runs no compute engine".to_owned()))?;
                let (counters, closing) =
                    (frontend.metrics.add_protocol("postgres"), frontend.closing.clone());
                let answers = Arc::new(Semaphore::new(limits::OPEN_ANSWERS_MAX));
                let shared = Arc::new(Port {
                    frontend,
                    gateway,
                    counters,
                    answers,
                    cancels: cancel::Cancels::default(),
                });
                let accept = |mut port: ClientPort| {
                    let (shared, tls) =
                        (shared.clone(), port.take_tls().map(|it| it.for_protocol("postgresql")));
                    port.accept(
                        "postgres",
                        move |accepted| session::serve(shared.clone(), accepted, tls.clone()),
                        closing.clone().signal(),
                    )
                };
                until_one_ends(ports.into_iter().map(accept).collect(), closing).await;
                Ok(())
            })
        })
    }
}

#[cfg(test)]
fn seeded() -> proptest::test_runner::Config {
    use proptest::test_runner::{Config, RngSeed};
    Config {
        cases: 20_000,
        rng_seed: RngSeed::Fixed(1),
        failure_persistence: None,
        ..Config::default()
    }
}
