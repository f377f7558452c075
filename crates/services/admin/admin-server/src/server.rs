//! Serves the whole API of the client port: etcd's services and Synod's own.

use crate::access::Access;
use crate::backup::{Backup, scheduled};
use crate::backup_records::BackupRecords;
use crate::broadcasts::Broadcasts;
use crate::clock::Clock;
use crate::cluster::{Cluster, ProtocolPorts};
use crate::key_spaces::KeySpaces;
use crate::limits::TRANSACTION_PARTS_OF_FULL_SIZE;
use crate::locks::Locks;
use crate::monitoring::{Monitor, Monitoring};
use crate::replicas::Replicas;
use crate::service::{RunningServices, limited};
use crate::setup::Setup;
use crate::transactions::Transactions;
use crate::tree::Tree;
use crate::{files, sagas, streams, tables};
use futures::future::BoxFuture;
use synod_access::AccessControl;
use synod_api::synod::access::v1::access_server::AccessServer;
use synod_api::synod::backup::v1::backup_server::BackupServer;
use synod_api::synod::broadcast::v1::broadcasts_server::BroadcastsServer;
use synod_api::synod::clock::v1::clock_server::ClockServer;
use synod_api::synod::cluster::v1::cluster_server::ClusterServer;
use synod_api::synod::cluster::v1::replicas_server::ReplicasServer;
use synod_api::synod::keyspace::v1::key_spaces_server::KeySpacesServer;
use synod_api::synod::lock::v1::locks_server::LocksServer;
use synod_api::synod::monitoring::v1::backup_records_server::BackupRecordsServer;
use synod_api::synod::monitoring::v1::monitoring_server::MonitoringServer;
use synod_api::synod::setup::v1::setup_server::SetupServer;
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
    let routes = match extensions.get::<RunningServices>() {
        Some(services) => services.iter().fold(routes, |routes, it| it.add_calls(routes, base)),
        // The port of a team. These calls tell its clients where to go.
        None => {
            let routes = files::add_calls(routes, base, files.clone());
            let routes = tables::add_calls(scheduled::add_calls(routes, base, None), base, None);
            streams::add_calls(sagas::add_calls(routes, base, None), base, None)
        }
    };
    let transactions = Transactions {
        base: base.clone(),
        files: files.clone(),
        streams: extensions.get().cloned(),
        tables: extensions.get().cloned(),
    };
    let transaction_bytes_max = base.limits.message_bytes_max() * TRANSACTION_PARTS_OF_FULL_SIZE;
    routes
        .add_service(
            limited!(base, TransactionsServer, transactions)
                .max_decoding_message_size(transaction_bytes_max),
        )
        .add_service(limited!(base, AccessServer, Access(base.clone())))
        .add_service(limited!(base, BackupServer, Backup(base.clone(), files)))
        .add_service(limited!(base, BackupRecordsServer, BackupRecords(base.clone())))
        .add_service(limited!(base, BroadcastsServer, Broadcasts(base.clone())))
        .add_service(limited!(base, ClockServer, Clock(base.clone())))
        .add_service(limited!(base, ClusterServer, Cluster(base.clone(), ports)))
        .add_service(limited!(base, ReplicasServer, Replicas(base.clone())))
        .add_service(limited!(base, KeySpacesServer, KeySpaces(base.clone())))
        .add_service(limited!(base, LocksServer, Locks(locks.clone())))
        .add_service(limited!(base, MonitoringServer, Monitoring { base: base.clone(), monitor }))
        .add_service(limited!(base, SetupServer, Setup(base.clone(), extensions.get().cloned())))
        .add_service(limited!(base, TreeServer, Tree(base.clone())))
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
