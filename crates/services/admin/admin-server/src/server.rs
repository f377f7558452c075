//! Serves the whole API of the client port: etcd's services and Synod's own.

use crate::access::Access;
use crate::backup::{Backup, FileBackup};
use crate::backup_records::BackupRecords;
use crate::broadcasts::Broadcasts;
use crate::clock::Clock;
use crate::cluster::{Cluster, ProtocolPorts};
use crate::files::Files;
use crate::key_spaces::KeySpaces;
use crate::limits::TRANSACTION_PARTS_OF_FULL_SIZE;
use crate::locks::Locks;
use crate::monitoring::{Monitor, Monitoring};
use crate::sagas::Sagas;
use crate::streams::Streams;
use crate::transactions::Transactions;
use crate::tree::Tree;
use futures::future::BoxFuture;
use synod_access::AccessControl;
use synod_api::synod::access::v1::access_server::AccessServer;
use synod_api::synod::backup::v1::backup_server::BackupServer;
use synod_api::synod::backup::v1::file_backup_server::FileBackupServer;
use synod_api::synod::broadcast::v1::broadcasts_server::BroadcastsServer;
use synod_api::synod::clock::v1::clock_server::ClockServer;
use synod_api::synod::cluster::v1::cluster_server::ClusterServer;
use synod_api::synod::files::v1::files_server::FilesServer;
use synod_api::synod::keyspace::v1::key_spaces_server::KeySpacesServer;
use synod_api::synod::lock::v1::locks_server::LocksServer;
use synod_api::synod::monitoring::v1::backup_records_server::BackupRecordsServer;
use synod_api::synod::monitoring::v1::monitoring_server::MonitoringServer;
use synod_api::synod::sagas::v1::sagas_server::SagasServer;
use synod_api::synod::streams::v1::streams_server::StreamsServer;
use synod_api::synod::transactions::v1::transactions_server::TransactionsServer;
use synod_api::synod::tree::v1::tree_server::TreeServer;
use synod_etcd_server::Limits;
use synod_etcd_server::extension::{LockPort, ServiceBase};
use synod_frontend::{ClientPort, Frontend, ShutdownSignal};
use tonic::codegen::http::Extensions;
use tonic::service::Routes;

fn add_services(
    routes: Routes,
    base: &ServiceBase,
    locks: &LockPort,
    extensions: &Extensions,
) -> Routes {
    let files: Option<synod_files_server::Files> = extensions.get().cloned();
    let ports: ProtocolPorts = extensions.get().cloned().unwrap_or_default();
    let monitor: Option<Monitor> = extensions.get().cloned();
    // Responses are not limited: a list may be larger than any request.
    macro_rules! service {
        ($server:ident, $service:expr) => {
            $server::new($service)
                .max_decoding_message_size(base.limits.message_bytes_max())
                .max_encoding_message_size(usize::MAX)
        };
    }
    let transactions = Transactions { base: base.clone(), files: files.clone() };
    let transaction_bytes_max = base.limits.message_bytes_max() * TRANSACTION_PARTS_OF_FULL_SIZE;
    routes
        .add_service(
            service!(TransactionsServer, transactions)
                .max_decoding_message_size(transaction_bytes_max),
        )
        .add_service(service!(AccessServer, Access(base.clone())))
        .add_service(service!(BackupServer, Backup(base.clone(), files.clone())))
        .add_service(service!(BackupRecordsServer, BackupRecords(base.clone())))
        .add_service(service!(BroadcastsServer, Broadcasts(base.clone())))
        .add_service(service!(ClockServer, Clock(base.clone())))
        .add_service(service!(ClusterServer, Cluster(base.clone(), ports)))
        .add_service(service!(FileBackupServer, FileBackup(base.clone(), files.clone())))
        .add_service(service!(FilesServer, Files { base: base.clone(), files }))
        .add_service(service!(KeySpacesServer, KeySpaces(base.clone())))
        .add_service(service!(LocksServer, Locks(locks.clone())))
        .add_service(service!(MonitoringServer, Monitoring { base: base.clone(), monitor }))
        .add_service(service!(SagasServer, Sagas(base.clone(), extensions.get().cloned())))
        .add_service(service!(StreamsServer, Streams(base.clone(), extensions.get().cloned())))
        .add_service(service!(TreeServer, Tree(base.clone())))
}

/// Serves the default key space until `shutdown` completes. See [`serve_with`].
pub async fn serve(
    port: impl Into<ClientPort>,
    access_control: impl Into<AccessControl>,
    limits: Limits,
    shutdown: impl Future<Output = ()> + Send,
) {
    let (port, access_control) = (port.into(), access_control.into());
    let server =
        |closing| serve_with(port, Frontend::new(access_control, closing), limits, |routes| routes);
    ShutdownSignal::run(shutdown, server).await;
}

/// Serves what [`synod_etcd_server::serve_with`] does, and Synod's own services. Those that `extend` adds are for administrators.
///
/// # Panics
/// Outside a tokio runtime.
pub fn serve_with(
    port: ClientPort,
    frontend: Frontend,
    limits: Limits,
    extend: impl FnOnce(Routes) -> Routes,
) -> BoxFuture<'static, ()> {
    let extensions = frontend.extensions.clone();
    let extend = Box::new(move |routes, base: &_, locks: &_| {
        extend(add_services(routes, base, locks, &extensions))
    });
    synod_etcd_server::serve_with(port, frontend, limits, extend)
}
