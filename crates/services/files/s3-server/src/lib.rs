//! The S3 protocol: signatures, the framing of bodies, XML, routes and error codes, on top of `synod-files-server`.
//!
//! [`S3`] starts it on ports of its own. `service.rs` takes a request through these steps:
//!
//! | step | module |
//! |---|---|
//! | decode host name, path and query | `hosts`, `head` |
//! | answer MinIO's health paths | `health` |
//! | select the operation, and refuse what it does not support | `route` |
//! | read the fields of a form, and check them against its policy | `form` |
//! | verify the signature, and find the user | `signature`, `authentication` |
//! | refuse a write that may mean another bucket | `ambiguity` |
//! | decode the body, and compare it with what the client declared | `payload`, `aws_chunked`, `declared` |
//! | call `synod-files-server` | `operations` |
//! | send the response, and count the request | `reply` |
//!
//! # Invariants
//! - What a request asks for is done or refused by name, never ignored.
//! - A body that differs from its declared length, hash, signatures or checksum changes nothing.
//! - After every response, the connection is either usable or closed.
//! - The memory of a request is bounded, whatever the size of its body.
//! - `synod-files-server` decides on rights and conditions. Only this crate has S3's error codes.
//!
//! # Tests
//! Parsers are tested beside their code, signatures with values that botocore computed. `tests/slow/` sends raw HTTP to a
//! real node, and `tests/files/` runs real clients.

mod ambiguity;
mod authentication;
mod aws_chunked;
mod body;
mod checksum;
mod conditions;
mod cors;
mod declared;
mod encoding;
mod encryption;
mod error;
mod events;
mod failures;
mod form;
mod head;
mod health;
mod hosts;
mod lifecycle;
mod limits;
mod metadata;
mod operations;
pub mod parsers;
mod payload;
mod properties;
mod range;
mod reply;
mod response;
mod route;
mod service;
mod signature;
mod storage_class;
mod time;
mod xml;

pub use hosts::{Domain, Hosts};

use service::Service;
use synod_access::{Failure, Live};
pub use synod_contract::files::REGION;
use synod_files_server::Files;
use synod_frontend::http::serve_transfers;
use synod_frontend::{ClientPort, Opened, Protocol};

/// The protocol's name in metrics and in the audit log.
const PROTOCOL: &str = "s3";

/// The S3 protocol. It serves the [`Files`] among the extensions of its frontend.
#[derive(Debug, Default)]
pub struct S3 {
    /// The host names that it knows.
    pub hosts: Live<Hosts>,
}

impl Protocol for S3 {
    fn open(&self, ports: Vec<ClientPort>) -> Opened {
        let hosts = self.hosts.clone();
        Box::new(move |frontend| {
            Box::pin(async move {
                let files = frontend.extensions.get::<Files>().cloned();
                let files = files.ok_or_else(|| {
                    Failure::Fatal("cannot serve S3 without the service for files".into())
                })?;
                let (counters, closing) =
                    (frontend.metrics.add_protocol(PROTOCOL), frontend.closing.clone());
                let listings = frontend.memory.listings.clone();
                let services = Service::boxed(frontend, files.clone(), hosts, counters.clone());
                files.run(serve_transfers(ports, &services, &listings, &counters, &closing)).await;
                Ok(())
            })
        })
    }
}
