//! Synod's own Monitoring service: how the cluster is doing, by what the asked member collects from the others.
//!
//! `monitor.rs` collects and responds, `reports.rs` has the messages between members, `observation.rs` combines their states, and
//! `findings.rs` judges the result. `traffic.rs` merges the counts of requests.
//!
//! # Invariants
//! - No call needs a majority, and none waits longer than [`REPORT_TIMEOUT`](crate::limits::REPORT_TIMEOUT) for a member.
//! - Reports are collected only on request. Concurrent callers share one collection.

mod findings;
mod machine;
mod metrics;
mod monitor;
mod observation;
mod recent;
mod reports;
mod traffic;

pub use monitor::Monitor;

use crate::files::errors::not_here;
use crate::limits::SLOW_REQUESTS_MAX;
use synod_api::synod::monitoring::v1 as pb;
use synod_auth::Need;
use synod_etcd::errors::failure;
use synod_etcd::extension::{ServiceBase, header};
use tonic::{Request, Response, Status};

/// The service.
pub(crate) struct Monitoring {
    pub(crate) base: ServiceBase,
    /// `None` on the port of a team.
    pub(crate) monitor: Option<Monitor>,
}

impl Monitoring {
    fn monitor(&self) -> Result<&Monitor, Status> {
        self.monitor.as_ref().ok_or_else(not_here)
    }
}

#[tonic::async_trait]
impl pb::monitoring_server::Monitoring for Monitoring {
    async fn health(
        &self,
        request: Request<pb::HealthRequest>,
    ) -> Result<Response<pb::HealthResponse>, Status> {
        let (call, pb::HealthRequest {}) = self.base.admit(request)?;
        call.access.require_login().await.map_err(failure)?;
        let health = self.monitor()?.health().await.map_err(failure)?;
        let is_root = call.access.allows(&Need::Root);
        let findings = health.findings.iter().filter(|it| is_root || !it.is_for_root());
        let status = call.access.status();
        Ok(Response::new(pb::HealthResponse {
            header: Some(header::without_revision(&call)),
            findings: findings.map(findings::Finding::message).collect(),
            members: health.observation.member_states(),
            groups: health.observation.group_states(),
            cluster_version: status.cluster_version,
            consensus: status.protocol.to_owned(),
        }))
    }

    async fn traffic(
        &self,
        request: Request<pb::TrafficRequest>,
    ) -> Result<Response<pb::TrafficResponse>, Status> {
        let (call, pb::TrafficRequest {}) = self.base.admit(request)?;
        call.access.require_login().await.map_err(failure)?;
        let traffic = self.monitor()?.traffic().await.map_err(failure)?;
        let header = Some(header::without_revision(&call));
        Ok(Response::new(pb::TrafficResponse { header, ..(*traffic).clone() }))
    }

    async fn slow_requests(
        &self,
        request: Request<pb::SlowRequestsRequest>,
    ) -> Result<Response<pb::SlowRequestsResponse>, Status> {
        let (call, pb::SlowRequestsRequest { id }) = self.base.admit(request)?;
        call.require_known_root().await?;
        let all = self.monitor()?.slow_requests().await.map_err(failure)?;
        let wanted = all.requests.iter().filter(|request| id.is_empty() || request.id == id);
        Ok(Response::new(pb::SlowRequestsResponse {
            header: Some(header::without_revision(&call)),
            requests: wanted.take(SLOW_REQUESTS_MAX).cloned().collect(),
            silent: all.silent.clone(),
        }))
    }
}
