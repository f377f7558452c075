//! Measures one choice of settings on a new scratch cluster.

use super::flags::{ProtocolFlag, TuneFlags};
use super::progress::ProgressBar;
use super::settings::NodeSettings;
use crate::scratch::{ScratchCluster, ScratchDirectory};
use std::time::Instant;
use synod_bench::{Bench, BenchError, Endpoint, Protocol, Settings};
use synod_tune::{Choice, Sample};
use tokio::runtime::Builder;
use tokio::time::timeout_at;

/// What all trials share.
pub(super) struct Trials<'a> {
    pub(super) flags: &'a TuneFlags,
    pub(super) directory: &'a ScratchDirectory,
    pub(super) nodes: &'a NodeSettings,
    pub(super) load: Settings,
}

impl Trials<'_> {
    /// Returns `None` if the deadline comes first.
    pub(super) fn run(
        &self,
        choice: &Choice,
        deadline: Instant,
        bar: &mut ProgressBar,
    ) -> Option<Sample> {
        let (consensus, arguments) = self.nodes.of(choice);
        let scratch = &self.flags.scratch;
        let mut cluster =
            match ScratchCluster::start(self.directory, scratch, consensus, &arguments) {
                Ok(cluster) => cluster,
                Err(failed) => return Some(Sample::failed(failed.text)),
            };
        // A runtime for each trial, so that no task of the load generator outlives its cluster.
        let runtime = match Builder::new_current_thread().enable_all().build() {
            Ok(runtime) => runtime,
            Err(error) => return Some(Sample::failed(format!("cannot generate load: {error}"))),
        };
        let measure = async { timeout_at(deadline.into(), self.measure(&cluster, bar)).await };
        let measured = runtime.block_on(measure).ok()?;
        // The others may have served every request, but the figures lack this node's CPU time.
        if let Some((node, status)) = cluster.take_ended() {
            let log = cluster.end_of_log(node);
            return Some(Sample::failed(format!(
                "a node has ended ({status}). Its log ends:\n{log}"
            )));
        }
        Some(measured.unwrap_or_else(|error| Sample::failed(error.to_string())))
    }

    async fn measure(
        &self,
        cluster: &ScratchCluster,
        bar: &mut ProgressBar,
    ) -> Result<Sample, BenchError> {
        let (protocol, addresses) = match self.flags.protocol {
            ProtocolFlag::Etcd => (Protocol::Etcd, cluster.endpoints()),
            ProtocolFlag::Zookeeper => (Protocol::Zookeeper, cluster.zookeeper_addresses()),
        };
        let endpoint =
            |address| Endpoint { address, tls: None, login: None, protocol: protocol.clone() };
        let endpoints: Vec<Endpoint> = addresses.into_iter().map(endpoint).collect();
        let bench =
            Bench::connect(&endpoints, self.flags.connections.into(), &cluster.pids()).await?;
        bench.fill(&self.load.workload, &mut |_| bar.draw()).await?;
        let measurement = bench.run(&self.load, &mut |_| bar.draw()).await?;
        Ok(Sample::of(self.load.pace, &measurement))
    }
}
