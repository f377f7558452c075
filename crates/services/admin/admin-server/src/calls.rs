//! Puts the services of this crate on a client port.

use crate::access::Access;
use crate::broadcasts::Broadcasts;
use crate::clock::Clock;
use crate::cluster::{Cluster, ProtocolPorts};
use crate::key_spaces::KeySpaces;
use crate::locks::Locks;
use crate::monitoring::{Monitor, Monitoring};
use crate::replicas::Replicas;
use crate::settings::SettingCalls;
use crate::setup::Setup;
use crate::tree::Tree;
use synod_api::synod::access::v1::access_server::AccessServer;
use synod_api::synod::broadcast::v1::broadcasts_server::BroadcastsServer;
use synod_api::synod::clock::v1::clock_server::ClockServer;
use synod_api::synod::cluster::v1::cluster_server::ClusterServer;
use synod_api::synod::cluster::v1::replicas_server::ReplicasServer;
use synod_api::synod::cluster::v1::settings_server::SettingsServer;
use synod_api::synod::keyspace::v1::key_spaces_server::KeySpacesServer;
use synod_api::synod::lock::v1::locks_server::LocksServer;
use synod_api::synod::monitoring::v1::monitoring_server::MonitoringServer;
use synod_api::synod::setup::v1::setup_server::SetupServer;
use synod_api::synod::tree::v1::tree_server::TreeServer;
use synod_etcd_server::LockPort;
use synod_service::{ServiceBase, limited};
use tonic::codegen::http::Extensions;
use tonic::service::Routes;

/// Adds the services of this crate. They find the [`Monitor`], the [`ProtocolPorts`] and the built-in CAs among the `extensions`
/// of the port's frontend.
pub fn add_calls(
    routes: Routes,
    base: &ServiceBase,
    locks: &LockPort,
    extensions: &Extensions,
) -> Routes {
    let ports: ProtocolPorts = extensions.get().cloned().unwrap_or_default();
    let monitor: Option<Monitor> = extensions.get().cloned();
    let restarts = extensions.get().cloned().zip(monitor.clone());
    let settings = SettingCalls {
        base: base.clone(),
        rules: extensions.get().cloned(),
        monitor: monitor.clone(),
        setup: extensions.get().cloned(),
    };
    let setup = Setup { base: base.clone(), cluster: extensions.get().cloned() };
    routes
        .add_service(limited!(base, AccessServer, Access(base.clone())))
        .add_service(limited!(base, BroadcastsServer, Broadcasts(base.clone())))
        .add_service(limited!(base, ClockServer, Clock(base.clone())))
        .add_service(limited!(base, ClusterServer, Cluster(base.clone(), ports, restarts)))
        .add_service(limited!(base, SettingsServer, settings))
        .add_service(limited!(base, ReplicasServer, Replicas(base.clone())))
        .add_service(limited!(base, KeySpacesServer, KeySpaces(base.clone())))
        .add_service(limited!(base, LocksServer, Locks(locks.clone())))
        .add_service(limited!(base, MonitoringServer, Monitoring { base: base.clone(), monitor }))
        .add_service(limited!(base, SetupServer, setup))
        .add_service(limited!(base, TreeServer, Tree(base.clone())))
}
