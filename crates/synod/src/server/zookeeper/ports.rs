//! Opens and serves the ports for ZooKeeper's clients.

use crate::server::plan::Plan;
use crate::server::port_tls::PortTls;
use crate::server::serve::{to_tokio, wait_until_closing};
use crate::server::url::Scheme;
use std::net::TcpListener;
use std::sync::Arc;
use synod_backend::{AccessControl, Context};
use synod_consensus::GroupId;
use synod_etcd::DescriptorLimit;
use synod_zookeeper::Options;
use synod_zookeeper_server::OpenPorts;
use tokio::sync::watch;

/// The ports of `--listen-zookeeper-urls`.
pub(in crate::server) struct ZookeeperPorts(OpenPorts);

impl ZookeeperPorts {
    /// Opens the ports, if there are any. They answer probes at once: the other nodes may be started only after that.
    pub(in crate::server) fn open(
        listeners: Vec<(TcpListener, Scheme)>,
        plan: &Plan,
        tls: &PortTls,
        descriptors: DescriptorLimit,
    ) -> Result<Option<Self>, String> {
        if listeners.is_empty() {
            return Ok(None);
        }
        let with_tls = |(listener, scheme)| Ok((to_tokio(listener)?, tls.of_clients(scheme)));
        // Two elections: the first may fail.
        let leaderless_max = plan.zookeeper.leaderless_max.max(plan.timing.leader_wait() * 2);
        let directory = std::path::absolute(&plan.data_directory);
        let ports = synod_zookeeper_server::ZookeeperPorts {
            listeners: listeners.into_iter().map(with_tls).collect::<Result<_, String>>()?,
            options: Options { leaderless_max, ..plan.zookeeper.clone() },
            data_directory: directory
                .as_ref()
                .unwrap_or(&plan.data_directory)
                .display()
                .to_string(),
            compacts: plan.auto_compaction.is_some(),
            admits: Arc::new(move |socket| descriptors.allows(socket)),
        };
        Ok(Some(Self(ports.open())))
    }

    /// Serves clients from now on, until `closing`.
    pub(in crate::server) fn serve(
        self,
        access_control: AccessControl,
        closing: watch::Receiver<bool>,
    ) -> impl Future<Output = Result<(), String>> {
        let context = Context::new(GroupId::DEFAULT);
        let served = self.0.serve(access_control, context, wait_until_closing(closing));
        async { served.await.map_err(|failure| failure.to_string()) }
    }
}
