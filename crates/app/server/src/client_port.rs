//! Serves the whole API of a client port: etcd's services, Synod's own, and those of the node's services.

use futures::future::BoxFuture;
use synod_access::{AccessControl, Live};
use synod_apply::Applier;
use synod_etcd_server::LockPort;
use synod_files_server::Files;
use synod_frontend::{ClientPort, Frontend, ShutdownSignal};
use synod_service::{Limits, RunningServices, ServiceBase};
use tonic::codegen::http::Extensions;
use tonic::service::Routes;

/// Serves the default key space until `shutdown` completes. See [`serve_with`].
pub async fn serve(
    port: impl Into<ClientPort>,
    access_control: impl Into<AccessControl>,
    limits: Limits,
    shutdown: impl Future<Output = ()> + Send,
) {
    let port = port.into();
    let access_control = access_control.into();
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
    limits: impl Into<Live<Limits>>,
    extend: impl FnOnce(Routes) -> Routes,
) -> BoxFuture<'static, ()> {
    let extensions = frontend.extensions.clone();
    let extend = Box::new(move |routes, base: &_, locks: &_| {
        extend(add_calls(routes, base, locks, &extensions))
    });
    synod_etcd_server::serve_with(port, frontend, limits, extend)
}

fn add_calls(
    routes: Routes,
    base: &ServiceBase,
    locks: &LockPort,
    extensions: &Extensions,
) -> Routes {
    let routes = synod_admin_server::add_calls(routes, base, locks, extensions);
    let participants = extensions.get().cloned().unwrap_or_default();
    let id_lifetime = extensions.get().cloned().unwrap_or_default();
    let routes = synod_commit_server::add_calls(routes, base, participants, id_lifetime);
    let applier = Applier::new(base.access_control(), extensions);
    let routes = synod_apply::add_calls(routes, base, applier);
    match extensions.get::<RunningServices>() {
        Some(services) => services.add_calls(routes, base),
        None => add_calls_without_services(routes, base, extensions.get().cloned()),
    }
}

/// For the port of a team. It exports its key space, and the other calls tell its clients where to go.
fn add_calls_without_services(routes: Routes, base: &ServiceBase, files: Option<Files>) -> Routes {
    let routes = synod_backup_server::add_calls(routes, base, files.clone(), None);
    let routes = synod_files_service::add_calls(routes, base, files);
    let routes = synod_saga_service::add_calls(routes, base, None);
    let routes = synod_streams_service::add_calls(routes, base, None);
    synod_table_service::add_calls(routes, base, None)
}
