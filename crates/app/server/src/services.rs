//! The services of this release.

use synod_catalog::Service;

/// The declarations of all services. Backups for older releases need sagas before streams.
#[must_use]
pub fn declarations() -> Vec<&'static Service> {
    vec![&synod_files_server::FILES, &synod_saga_rules::SAGAS, &synod_kafka_rules::STREAMS]
}
