//! DynamoDB's API, on top of `synod-table-server`. `docs/reference/dynamodb.md` lists what it serves.
//!
//! | step | module |
//! |---|---|
//! | read the body, find the user, send the response | `service`, `authentication`, `cors` |
//! | parse the parameters of items, with their expressions | `parameters`, `legacy` |
//! | read and write items | `reads`, `writes`, `transactions`, `reply`, `contention` |
//! | define tables | `tables`, `settings`, `protection`, `description` |
//! | read the streams of tables | `streams` |
//! | describe the service | `account` |
//! | word errors | `error`, `texts` |
//!
//! # Invariants
//! - An operation or a parameter that is not supported is refused by name, before anything is written.
//! - Only this crate has DynamoDB's error codes.
//!
//! # Tests
//! `tests/slow/dynamodb.rs` of `synod-sim-nodes` sends transactions while leaders change and stall. `tests/tables/` at the root runs AWS's
//! SDKs and other programs against real nodes, and compares responses with those of two other servers.

mod account;
mod authentication;
mod contention;
mod cors;
mod description;
mod error;
mod legacy;
mod limits;
mod parameters;
mod protection;
mod reads;
mod reply;
mod service;
mod settings;
mod streams;
mod tables;
mod texts;
mod transactions;
mod writes;

pub use protection::{Backups, Protection};
use service::http_service;

use synod_access::Failure;
use synod_frontend::{ClientPort, Opened, Protocol};
use synod_items::Item;
use synod_table_rules::Action;

/// The protocol's name in signatures, in metrics and in the audit log.
const PROTOCOL: &str = "dynamodb";

/// The protocol. It serves the [`synod_table_server::Tables`] among the extensions of its frontend, with their
/// [`synod_table_server::TableStreams`] and [`Protection`].
#[derive(Debug, Default)]
pub struct DynamoDb;

impl Protocol for DynamoDb {
    fn open(&self, ports: Vec<ClientPort>) -> Opened {
        Box::new(move |frontend| {
            Box::pin(async move {
                let tables = frontend.extensions.get().cloned().ok_or_else(|| {
                    Failure::Fatal(
                        "cannot serve DynamoDB's API without the service for tables".into(),
                    )
                })?;
                let counters = frontend.metrics.add_protocol(PROTOCOL);
                let services = http_service(frontend.clone(), tables, counters.clone());
                synod_frontend::http::serve_transfers(
                    ports,
                    &services,
                    &frontend.memory.dynamodb_responses,
                    &counters,
                    &frontend.closing,
                )
                .await;
                Ok(())
            })
        })
    }
}

/// Parses the body of an `UpdateItem`, and applies it to its own key, if its condition holds. For fuzz targets.
#[must_use]
pub fn updated(body: &[u8]) -> Option<Item> {
    let (write, _) = parameters::parse::<parameters::Parameters>(body)
        .ok()?
        .into_write(writes::Kind::Update)
        .ok()?;
    let Action::Update(update) = write.change.action else {
        return None;
    };
    update
        .apply(&write.item)
        .ok()
        .filter(|_| write.change.condition.is_none_or(|it| it.holds(&write.item)))
}
