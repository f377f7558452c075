//! Serves the etcd API on a socket until it is told to stop.

use crate::admission::AdmissionLayer;
use crate::auth::Auth;
use crate::backup::Backup;
use crate::broadcasts::Broadcasts;
use crate::cluster::Cluster;
use crate::cluster_version::ClusterVersion;
use crate::health_service::HealthService;
use crate::http::{HttpLayer, HttpOptions};
use crate::key_spaces::KeySpaces;
use crate::kv::Kv;
use crate::lease::Lease;
use crate::limits::{Limits, REQUEST_OVERHEAD_BYTES};
use crate::maintenance::Maintenance;
use crate::metrics::count::CountLayer;
use crate::oversize::RewordOversize;
use crate::proto::etcdserverpb::{
    auth_server::AuthServer, cluster_server::ClusterServer, kv_server::KvServer,
    lease_server::LeaseServer, maintenance_server::MaintenanceServer, watch_server::WatchServer,
};
use crate::proto::grpc::health::v1::health_server::HealthServer;
use crate::proto::synod::backup::v1::backup_server::BackupServer;
use crate::proto::synod::broadcast::v1::broadcasts_server::BroadcastsServer;
use crate::proto::synod::cluster::v1::cluster_server::ClusterServer as ClusterVersionServer;
use crate::proto::synod::keyspace::v1::key_spaces_server::KeySpacesServer;
use crate::proto::synod::lock::v1::locks_server::LocksServer;
use crate::proto::synod::tree::v1::tree_server::TreeServer;
use crate::proto::v3electionpb::election_server::ElectionServer;
use crate::proto::v3lockpb::lock_server::LockServer;
use crate::queue::{Election, Lock, LockPort, Locks};
use crate::service_base::{ServiceBase, ShutdownSignal};
use crate::socket::fast_path::FastPath;
use crate::socket::{self, ClientPort, Handlers};
use crate::tree::Tree;
use crate::watch::Watch;
use std::future::Future;
use std::pin::Pin;
use synod_backend::{AccessControl, Context};
use tokio::sync::watch;
use tonic::service::Routes;
use tower::Layer;

/// All services as routes.
fn routes(base: &ServiceBase) -> Routes {
    let message_bytes = message_bytes_max(&base.limits);
    let locks = LockPort::new(base.clone());
    // Responses are not limited: a range may be larger than any request.
    macro_rules! service {
        ($server:ident, $service:ident) => {
            service!($server, $service, base)
        };
        ($server:ident, $service:ident, $part:ident) => {
            $server::new($service($part.clone()))
                .max_decoding_message_size(message_bytes)
                .max_encoding_message_size(usize::MAX)
        };
    }
    Routes::new(service!(KvServer, Kv))
        .add_service(service!(WatchServer, Watch))
        .add_service(service!(LeaseServer, Lease))
        .add_service(service!(LockServer, Lock, locks))
        .add_service(service!(ElectionServer, Election, locks))
        .add_service(service!(LocksServer, Locks, locks))
        .add_service(AuthServer::new(Auth(base.clone())).max_decoding_message_size(message_bytes))
        .add_service(service!(ClusterServer, Cluster))
        .add_service(service!(ClusterVersionServer, ClusterVersion))
        .add_service(service!(MaintenanceServer, Maintenance))
        .add_service(service!(BackupServer, Backup))
        .add_service(service!(TreeServer, Tree))
        .add_service(service!(KeySpacesServer, KeySpaces))
        .add_service(service!(BroadcastsServer, Broadcasts))
        .add_service(service!(HealthServer, HealthService))
}

fn message_bytes_max(limits: &Limits) -> usize {
    limits.request_bytes_max + REQUEST_OVERHEAD_BYTES
}

/// Serves clients on `port`, each with its own rights, until `shutdown` completes. Then open streams are told
/// that the server stops, and open calls have [`DRAIN_TIMEOUT`](crate::limits::DRAIN_TIMEOUT) to end.
///
/// A bare listener's traffic is not encrypted: see [`ClientPort::new`].
pub async fn serve(
    port: impl Into<ClientPort>,
    access_control: impl Into<AccessControl>,
    limits: Limits,
    shutdown: impl Future<Output = ()> + Send,
) {
    serve_with(port, access_control, limits, HttpOptions::default(), |routes| routes, shutdown)
        .await;
}

/// Serves `/metrics`, `/health`, `/livez`, `/readyz` and `/version` on `port` until `shutdown`
/// completes. None of these pages shows or changes stored data.
pub async fn serve_pages(
    port: impl Into<ClientPort>,
    access_control: impl Into<AccessControl>,
    limits: Limits,
    options: HttpOptions,
    shutdown: impl Future<Output = ()> + Send,
) {
    let (closer, closing) = watch::channel(false);
    let (port, access_control) = (port.into(), access_control.into());
    let context = Context::new(port.group);
    let base = ServiceBase::new(access_control, context, limits, closing.clone().into());
    let pages = HttpLayer::pages_only(base, options);
    until(pages_on(port, &pages, closing.into()), shutdown, &closer).await;
}

/// Like [`serve`], with HTTP options, and with services of other protocols, which `extend` adds to
/// the same socket.
pub async fn serve_with(
    port: impl Into<ClientPort>,
    access_control: impl Into<AccessControl>,
    limits: Limits,
    options: HttpOptions,
    extend: impl FnOnce(Routes) -> Routes + Send,
    shutdown: impl Future<Output = ()> + Send,
) {
    let (closer, closing) = watch::channel(false);
    let (port, access_control) = (port.into(), access_control.into());
    let context = Context::new(port.group);
    let base = ServiceBase::new(access_control, context, limits, closing.into());
    let routes = extend(routes(&base));
    until(services_on(port, base, options, routes), shutdown, &closer).await;
}

/// A running server. It is boxed so that it is compiled in this crate: otherwise callers would
/// compile most of gRPC and HTTP once more.
type Server = Pin<Box<dyn Future<Output = ()> + Send>>;

fn pages_on(port: ClientPort, pages: &HttpLayer, closing: ShutdownSignal) -> Server {
    let services = pages.layer(RewordOversize.layer(Routes::default().prepare()));
    Box::pin(socket::serve(port, Handlers { fast_path: None, services }, closing))
}

fn services_on(
    port: ClientPort,
    base: ServiceBase,
    options: HttpOptions,
    routes: Routes,
) -> Server {
    let metrics = options.metrics.clone();
    let pages = HttpLayer::with_gateway(base.clone(), options);
    let services = CountLayer(metrics.clone()).layer(RewordOversize.layer(routes.prepare()));
    let services = AdmissionLayer(base.clone()).layer(services);
    let services = pages.layer(services);
    let (closing, message_bytes) = (base.closing.clone(), message_bytes_max(&base.limits));
    let fast_path = Some(FastPath::new(base, message_bytes, metrics));
    Box::pin(socket::serve(port, Handlers { fast_path, services }, closing))
}

/// Runs the server until it has ended, which takes some time after `shutdown`.
async fn until(
    serving: impl Future<Output = ()>,
    shutdown: impl Future<Output = ()>,
    closer: &watch::Sender<bool>,
) {
    let close = async {
        shutdown.await;
        closer.send_replace(true);
        std::future::pending::<()>().await;
    };
    tokio::select! {
        () = serving => {}
        () = close => unreachable!("it never completes"),
    }
}
