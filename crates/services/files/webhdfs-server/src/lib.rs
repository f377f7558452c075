//! WebHDFS, the HTTP protocol of Hadoop's file system, on top of `synod-files-server`.
//!
//! [`WebHdfs`] starts it on ports of its own. `service.rs` takes a request through these steps:
//!
//! | step | module |
//! |---|---|
//! | decode path, operation and parameters | `head`, `operation` |
//! | find the user | `authentication`, `token` |
//! | call `synod-files-server` | `read`, `write` |
//! | send the response, and count the request | `json`, `reply` |
//!
//! # Invariants
//! - A stream that breaks off changes nothing.
//! - `user.name` proves nothing, and no response or log line has a token, except for the redirect to its sender.
//! - `synod-files-server` decides on rights and paths. Only this crate has Hadoop's exceptions.
//!
//! # Tests
//! `webhdfs.rs` in the suite of `synod-s3-server` sends raw HTTP to both ports of a real node. `tests/hadoop/` and `tests/spark/`
//! run the real programs, and compare responses with those of HDFS.

mod authentication;
mod error;
mod head;
mod json;
mod limits;
mod operation;
mod read;
mod reply;
mod service;
mod token;
mod write;

use service::Service;
use synod_access::Failure;
use synod_files_server::Files;
use synod_frontend::{ClientPort, Opened, Protocol};

/// The protocol's name in metrics and in the audit log.
const PROTOCOL: &str = "webhdfs";

/// The protocol. It serves the [`Files`] among the extensions of its frontend.
#[derive(Debug, Default)]
pub struct WebHdfs;

impl Protocol for WebHdfs {
    fn open(&self, ports: Vec<ClientPort>) -> Opened {
        Box::new(move |frontend| {
            Box::pin(async move {
                let files = frontend.extensions.get::<Files>().cloned();
                let files = files.ok_or_else(|| {
                    Failure::Fatal("cannot serve WebHDFS without the service for files".into())
                })?;
                let (counters, closing) =
                    (frontend.metrics.add_protocol(PROTOCOL), frontend.closing.clone());
                let listings = frontend.memory.listings.clone();
                let services = Service::boxed(frontend, files.clone(), counters.clone());
                files
                    .run(synod_frontend::http::serve_transfers(
                        ports, &services, &listings, &counters, &closing,
                    ))
                    .await;
                Ok(())
            })
        })
    }
}

/// Whether the head of a request is valid, its token included. For fuzz targets.
#[must_use]
pub fn parses(parts: &http::request::Parts) -> bool {
    let parse = || {
        let head = head::Head::parse(parts).ok()?;
        head.text("delegation").map_or(Some(()), |it| token::Token::parse(it).map(drop))?;
        head.text("sources").map_or(Some(()), |_| head.sources().ok().map(drop))?;
        head.permission()
            .and(head.number("offset"))
            .and(head.flag("overwrite"))
            .and(head.destination())
            .ok()
    };
    parse().is_some()
}
