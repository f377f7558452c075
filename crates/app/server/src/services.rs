//! The services of this release. A new kind of data is a line in [`SERVICES`].

use std::sync::Arc;
use synod_access::Live;
use synod_catalog::Service;
use synod_commit_server::Participant;
use synod_files_server::{FILES, Files};
use synod_files_service::RunningFiles;
use synod_frontend::Frontend;
use synod_kafka_rules::STREAMS;
use synod_kafka_rules::brokers::Address;
use synod_kafka_server::{Streams, StreamsOptions};
use synod_node::NodeHandle;
use synod_saga_rules::SAGAS;
use synod_saga_server::{Sagas, SagasOptions};
use synod_saga_service::RunningSagas;
use synod_service::RunningService;
use synod_streams_service::StreamsMonitor;
use synod_table_rules::TABLES;
use synod_table_server::Tables;
use synod_table_service::RunningTables;

/// A service, as nodes and commands know it.
#[derive(Clone, Copy, Debug)]
pub struct ServiceEntry {
    /// Its groups, and its part in backup, restore, recovery and the safety verdict.
    pub declaration: &'static Service,
    /// Creates its part of a node. It may add what its protocols need to the extensions of the frontend.
    pub start: fn(&NodeParts, &mut Frontend) -> StartedService,
}

/// A service on a node that runs.
pub struct StartedService {
    /// Its calls, pages, metrics, findings and tasks.
    pub running: Arc<dyn RunningService>,
    /// Its part in commits, if it has one.
    pub participant: Option<Arc<dyn Participant>>,
}

impl StartedService {
    /// A service that takes part in commits.
    pub fn participating(service: impl RunningService + Participant + 'static) -> Self {
        let service = Arc::new(service);
        Self { running: service.clone(), participant: Some(service) }
    }
}

/// What services need from the node and its flags, beyond the frontend.
pub struct NodeParts {
    pub(crate) node: NodeHandle,
    pub(crate) files: Files,
    pub(crate) tables: Tables,
    pub(crate) sagas: SagasOptions,
    pub(crate) streams: Live<StreamsOptions>,
    pub(crate) kafka_addresses: Vec<Address>,
}

impl NodeParts {
    /// The node below the services.
    #[must_use]
    pub fn node(&self) -> &NodeHandle {
        &self.node
    }
}

/// All services.
pub static SERVICES: &[ServiceEntry] = &[
    ServiceEntry { declaration: &FILES, start: start_files },
    ServiceEntry { declaration: &SAGAS, start: start_sagas },
    ServiceEntry { declaration: &STREAMS, start: start_streams },
    ServiceEntry { declaration: &TABLES, start: start_tables },
];

/// The declarations of these services.
#[must_use]
pub fn declarations(services: &[ServiceEntry]) -> Vec<&'static Service> {
    services.iter().map(|entry| entry.declaration).collect()
}

fn start_files(parts: &NodeParts, frontend: &mut Frontend) -> StartedService {
    frontend.extensions.insert(parts.files.clone());
    StartedService::participating(RunningFiles(parts.files.clone()))
}

fn start_sagas(parts: &NodeParts, frontend: &mut Frontend) -> StartedService {
    let sagas = Sagas::new(&frontend.access_control, parts.sagas.clone());
    StartedService { running: Arc::new(RunningSagas(sagas)), participant: None }
}

fn start_streams(parts: &NodeParts, frontend: &mut Frontend) -> StartedService {
    let streams = Streams::new(
        &frontend.access_control,
        parts.kafka_addresses.clone(),
        parts.streams.clone(),
    );
    StartedService::participating(StreamsMonitor::new(
        frontend,
        streams,
        parts.tables.clone(),
        Arc::new(parts.node.clone()),
    ))
}

fn start_tables(parts: &NodeParts, frontend: &mut Frontend) -> StartedService {
    frontend.extensions.insert(parts.tables.clone());
    StartedService::participating(RunningTables(parts.tables.clone()))
}

#[cfg(test)]
mod tests {
    use super::*;
    use std::collections::BTreeSet;

    #[test]
    fn names_are_unique_and_the_released_ones_keep_their_order() {
        let names: Vec<_> = SERVICES.iter().map(|entry| entry.declaration.name).collect();
        assert!(names.starts_with(&["files", "sagas", "streams"]));
        assert_eq!(BTreeSet::from_iter(&names).len(), names.len());
    }
}
