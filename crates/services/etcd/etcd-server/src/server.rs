//! Serves the etcd API on a port.

use crate::auth::Auth;
use crate::cluster::Cluster;
use crate::fast_path::KvCalls;
use crate::gateway::Gateway;
use crate::kv::Kv;
use crate::lease::Lease;
use crate::maintenance::Maintenance;
use crate::proto::etcdserverpb::auth_server::AuthServer;
use crate::proto::etcdserverpb::cluster_server::ClusterServer;
use crate::proto::etcdserverpb::kv_server::KvServer;
use crate::proto::etcdserverpb::lease_server::LeaseServer;
use crate::proto::etcdserverpb::maintenance_server::MaintenanceServer;
use crate::proto::etcdserverpb::watch_server::WatchServer;
use crate::proto::v3electionpb::election_server::ElectionServer;
use crate::proto::v3lockpb::lock_server::LockServer;
use crate::queue::{Election, Lock, LockPort};
use crate::version::{self, ETCD_VERSION};
use crate::wakeups::Wakeups;
use crate::watch::Watch;
use futures::future::BoxFuture;
use std::sync::Arc;
use synod_access::{AccessControl, Live};
use synod_frontend::grpc::{self, FastPath};
use synod_frontend::http::{self, Handlers, Services};
use synod_frontend::{ClientPort, Dialect, Frontend, Pages, ShutdownSignal, Site};
use synod_service::errors::failure;
use synod_service::{Limits, ServiceBase};
use tonic::body::Body;
use tonic::codegen::http::{Request, Response};
use tonic::service::Routes;
use tonic::{Code, Status};
use tower::{ServiceExt, service_fn};

const DIALECT: Dialect =
    Dialect { version: ETCD_VERSION, version_page: version::page, status_of: failure };

/// etcd's services as routes.
fn routes(base: &ServiceBase, locks: &LockPort, wakeups: Wakeups) -> Routes {
    let message_bytes = base.limits().message_bytes_max();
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
    let watch = WatchServer::new(Watch { base: base.clone(), wakeups });
    Routes::new(service!(KvServer, Kv))
        .add_service(
            watch.max_decoding_message_size(message_bytes).max_encoding_message_size(usize::MAX),
        )
        .add_service(service!(LeaseServer, Lease))
        .add_service(service!(LockServer, Lock, locks))
        .add_service(service!(ElectionServer, Election, locks))
        .add_service(AuthServer::new(Auth(base.clone())).max_decoding_message_size(message_bytes))
        .add_service(service!(ClusterServer, Cluster))
        .add_service(service!(MaintenanceServer, Maintenance))
}

/// Serves etcd's API alone for the default key space, until `shutdown` completes. See [`serve_with`].
///
/// A bare listener's traffic is not encrypted: see [`ClientPort::new`].
pub async fn serve(
    port: impl Into<ClientPort>,
    access_control: impl Into<AccessControl>,
    limits: Limits,
    shutdown: impl Future<Output = ()> + Send,
) {
    let (port, access_control) = (port.into(), access_control.into());
    let server = |closing| {
        serve_with(
            port,
            Frontend::new(access_control, closing),
            limits,
            Box::new(|routes, _, _| routes),
        )
    };
    ShutdownSignal::run(shutdown, server).await;
}

/// The pages of a member in etcd's words.
#[must_use]
pub fn pages(frontend: Frontend) -> Pages {
    Pages { frontend, dialect: DIALECT }
}

/// Adds the text that tonic leaves out of its response to an unknown service or method.
fn naming_unknown_methods(grpc: Services) -> Services {
    Services::new(service_fn(move |request: Request<Body>| {
        let (uri, grpc) = (request.uri().clone(), grpc.clone());
        async move {
            let response: Response<Body> = grpc.oneshot(request).await?;
            let status = Status::from_header_map(response.headers());
            if status.is_some_and(|status| {
                status.code() == Code::Unimplemented && status.message().is_empty()
            }) {
                return Ok(
                    Status::unimplemented(format!("unknown method {}", uri.path())).into_http()
                );
            }
            Ok(response)
        }
    }))
}

/// Adds services to the routes of a port.
type Extend<'a> = Box<dyn FnOnce(Routes, &ServiceBase, &LockPort) -> Routes + 'a>;

/// Serves clients on `port`, each with its own rights, until the frontend closes: etcd's services, those that `extend` adds,
/// the JSON gateway and the pages. Then open streams end with an error, and open calls have
/// [`DRAIN_TIMEOUT`](synod_frontend::limits::DRAIN_TIMEOUT) to end.
///
/// # Panics
/// Outside a tokio runtime.
#[must_use]
pub fn serve_with(
    port: ClientPort,
    frontend: Frontend,
    limits: impl Into<Live<Limits>>,
    extend: Extend<'_>,
) -> BoxFuture<'static, ()> {
    let base = ServiceBase::new(&frontend, limits);
    let (pages, message_bytes_max) = (pages(frontend.clone()), base.limits().message_bytes_max());
    let wakeups = Wakeups::new(base.as_node());
    let locks = LockPort::new(base.clone(), wakeups.clone());
    let routes = extend(routes(&base, &locks, wakeups), &base, &locks);
    let grpc = grpc::services(routes.clone(), &frontend, DIALECT, message_bytes_max);
    let mut services = pages.before(
        naming_unknown_methods(grpc.clone()),
        Gateway::new(message_bytes_max, frontend.memory.clone()).before(grpc),
    );
    if let Some(Site(before)) = frontend.extensions.get() {
        let calls = grpc::uncounted_services(routes, &frontend, DIALECT);
        services = before(frontend.clone(), calls, services);
    }
    let (closing, responses) = (frontend.closing.clone(), frontend.memory.etcd_responses.clone());
    let fast_path = FastPath { calls: Box::new(KvCalls(base)), frontend, message_bytes_max };
    http::serve(
        port,
        Handlers { fast_path: Some(Arc::new(fast_path)), services, responses },
        closing,
    )
}
