//! Synod's own Monitoring service: how the cluster is doing, by what the asked member collects from the others.
//!
//! `monitor.rs` collects and responds, `reports.rs` has the messages between members, `observation.rs` combines their states, and
//! `findings.rs` judges the result. `verdict.rs` says which members are complete and may go. `traffic.rs` merges the counts of requests.
//!
//! For a diagnosis (`monitor/doctor.rs`), each member measures itself for some seconds (`measure.rs`), and sends the messages of
//! `measurements.rs`. `findings/diagnosis.rs` judges them, and the members' accounts of requests, which `accounts.rs` adds up.
//!
//! Without being asked, each member tries the ports and links of the others (`probes.rs`), and one watches the cluster
//! (`monitor/watch.rs`): `tracker.rs` says which findings last, `sight.rs` whether one is known to have ended, `history.rs` keeps them,
//! and `notifications.rs` sends them.
//!
//! # Invariants
//! - No call needs a majority, and each waits for a member only for a bounded time. None writes.
//! - Concurrent callers share one collection, except that each diagnosis has its own period.
//! - Only the fields `client`, `key`, `object` and `command` of a finding name clients and their data, so that a bug report can leave them out.

mod accounts;
mod copies;
mod disk_use;
mod findings;
mod free_space;
mod history;
mod locks;
mod machine;
mod measure;
mod measurements;
mod metrics;
mod monitor;
mod notifications;
mod observation;
mod outside;
mod own_problems;
mod own_space;
mod pauses;
mod probes;
mod quotas;
mod readiness;
mod reports;
mod sight;
mod tracker;
mod traffic;
mod verdict;

pub use measure::NodeFacts;
pub use monitor::{Monitor, ReadChunkLayout};
pub use notifications::AlertOptions;
pub use outside::parse_outside_url;
pub use reports::FlagValue;

use crate::limits::{
    DIAGNOSIS_SECONDS, DIAGNOSIS_SECONDS_DEFAULT, HISTORY_SECONDS, SLOW_REQUESTS_MAX,
};
use synod_api::synod::monitoring::v1 as pb;
use synod_auth::Need;
use synod_frontend::accounting::KEPT_SECONDS;
use synod_service::errors::{Error, failure, not_here};
use synod_service::{Finding, ServiceBase, header};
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
        let (call, pb::HealthRequest { fresh }) = self.base.admit_diagnosis(request)?;
        call.access.require_login().await.map_err(failure)?;
        let health = self.monitor()?.health(fresh).await.map_err(failure)?;
        let is_root = call.access.allows(&Need::Root);
        let visible = health.findings.iter().filter(|it| is_root || !it.is_for_root);
        let (notes, findings) = visible.map(Finding::message).partition(|it| it.is_advice);
        let status = call.access.status();
        Ok(Response::new(pb::HealthResponse {
            header: Some(header::without_revision(&call)),
            findings,
            notes,
            members: health.observation.member_states(),
            groups: health.observation.group_states(),
            cluster_version: status.cluster_version,
            consensus: status.protocol.to_owned(),
            copies: Some(health.observation.copies_message()),
        }))
    }

    async fn traffic(
        &self,
        request: Request<pb::TrafficRequest>,
    ) -> Result<Response<pb::TrafficResponse>, Status> {
        let (call, pb::TrafficRequest {}) = self.base.admit_diagnosis(request)?;
        call.access.require_login().await.map_err(failure)?;
        let traffic = self.monitor()?.traffic().await.map_err(failure)?;
        let header = Some(header::without_revision(&call));
        Ok(Response::new(pb::TrafficResponse { header, ..(*traffic).clone() }))
    }

    async fn slow_requests(
        &self,
        request: Request<pb::SlowRequestsRequest>,
    ) -> Result<Response<pb::SlowRequestsResponse>, Status> {
        let (call, pb::SlowRequestsRequest { id }) = self.base.admit_diagnosis(request)?;
        call.require_known_root().await?;
        let all = self.monitor()?.slow_requests().await.map_err(failure)?;
        let wanted = all.requests.iter().filter(|request| id.is_empty() || request.id == id);
        Ok(Response::new(pb::SlowRequestsResponse {
            header: Some(header::without_revision(&call)),
            requests: wanted.take(SLOW_REQUESTS_MAX).cloned().collect(),
            silent: all.silent.clone(),
        }))
    }

    async fn top(
        &self,
        request: Request<pb::TopRequest>,
    ) -> Result<Response<pb::TopResponse>, Status> {
        let (call, pb::TopRequest { seconds }) = self.base.admit_diagnosis(request)?;
        call.access.require_login().await.map_err(failure)?;
        let seconds =
            if seconds == 0 { DIAGNOSIS_SECONDS_DEFAULT.into() } else { kept_seconds(seconds)? };
        let user = call.access.user().filter(|_| !call.access.allows(&Need::Root));
        let top = self.monitor()?.top(seconds, user).await.map_err(failure)?;
        let header = Some(header::without_revision(&call));
        Ok(Response::new(pb::TopResponse { header, ..top }))
    }

    async fn diagnose(
        &self,
        request: Request<pb::DiagnoseRequest>,
    ) -> Result<Response<pb::DiagnoseResponse>, Status> {
        let (call, pb::DiagnoseRequest { seconds, latest, past_seconds }) =
            self.base.admit_diagnosis(request)?;
        call.require_known_root().await?;
        let (monitor, seconds) = (self.monitor()?, diagnosis_seconds(seconds)?);
        let past_seconds = history_seconds(past_seconds)?;
        let diagnosis = if latest {
            monitor.latest_diagnosis(past_seconds)
        } else {
            tokio::select! {
                diagnosis = monitor.diagnose(seconds, past_seconds) => diagnosis.map_err(failure)?,
                () = call.closing.clone().signal() => return Err(Error::Stopped.into()),
            }
        };
        let header = Some(header::without_revision(&call));
        Ok(Response::new(pb::DiagnoseResponse { header, ..diagnosis }))
    }

    async fn describe(
        &self,
        request: Request<pb::DescribeRequest>,
    ) -> Result<Response<pb::DescribeResponse>, Status> {
        let (call, pb::DescribeRequest {}) = self.base.admit_diagnosis(request)?;
        call.require_known_root().await?;
        let described = self.monitor()?.describe().await.map_err(failure)?;
        let header = Some(header::without_revision(&call));
        Ok(Response::new(pb::DescribeResponse { header, ..described }))
    }

    async fn history(
        &self,
        request: Request<pb::HistoryRequest>,
    ) -> Result<Response<pb::HistoryResponse>, Status> {
        let (call, pb::HistoryRequest { seconds }) = self.base.admit_diagnosis(request)?;
        call.require_known_root().await?;
        let seconds = if seconds == 0 { HISTORY_SECONDS } else { history_seconds(seconds)? };
        let history = self.monitor()?.history(seconds).await.map_err(failure)?;
        let header = Some(header::without_revision(&call));
        Ok(Response::new(pb::HistoryResponse { header, ..history }))
    }
}

fn diagnosis_seconds(asked: u32) -> Result<u8, Status> {
    let seconds = if asked == 0 { Some(DIAGNOSIS_SECONDS_DEFAULT) } else { asked.try_into().ok() };
    seconds.filter(|it| DIAGNOSIS_SECONDS.contains(it)).ok_or_else(|| {
        let (least, most) = DIAGNOSIS_SECONDS.into_inner();
        Status::invalid_argument(format!("synod: a diagnosis takes {least} to {most} seconds"))
    })
}

fn history_seconds(asked: u32) -> Result<u32, Status> {
    if asked > HISTORY_SECONDS {
        let text = format!("synod: members keep their history for {HISTORY_SECONDS} seconds");
        return Err(Status::invalid_argument(text));
    }
    Ok(asked)
}

fn kept_seconds(asked: u32) -> Result<u16, Status> {
    u16::try_from(asked).ok().filter(|it| u64::from(*it) <= KEPT_SECONDS).ok_or_else(|| {
        Status::invalid_argument(format!(
            "synod: members keep their requests for {KEPT_SECONDS} seconds"
        ))
    })
}
