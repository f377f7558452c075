//! What a service adds to a running node. A `Service` of `synod-catalog` declares its data.

use crate::diagnosis::{Span, advice};
use crate::limits::EXAMINATION_GRACE;
use crate::quota::QuotaUse;
use crate::{Finding, Reported, ServiceBase, ServiceReport};
use futures::future::{BoxFuture, join_all};
use std::fmt;
use std::sync::Arc;
use std::time::Duration;
use synod_access::{Access, FindingKind};
use synod_frontend::http::Services;
use synod_frontend::{Frontend, MetricsText};
use tokio::time::timeout;
use tonic::service::Routes;

const SERVICES_UNEXAMINED: FindingKind = FindingKind::new("services-unexamined");

/// A service on one node. No method has a default, so a new service decides on each.
pub trait RunningService: Send + Sync {
    /// Adds its gRPC services to the cluster's client port.
    fn add_calls(&self, routes: Routes, base: &ServiceBase) -> Routes;

    /// Puts its HTTP API in front of `others`, on the same port.
    fn add_pages(&self, frontend: &Frontend, others: Services) -> Services;

    /// Writes its part of `/metrics`, without waiting for other nodes.
    fn write_metrics(&self, text: &mut MetricsText);

    /// Adds what this member knows to the report from which the findings of health and the safety verdict follow. That report
    /// already has the replicas of the service's groups.
    fn report<'a>(&'a self, report: &'a mut ServiceReport) -> BoxFuture<'a, ()>;

    /// Its findings of health that need the reports of several members. The asked member calls this, and must not wait.
    fn judge(&self, reports: &[Reported]) -> Vec<Finding>;

    /// What `synod doctor` should say about the service's data. Only the asked member calls this, when the period begins. It drops
    /// the future some seconds after the period, so a wait for a lost majority does no harm. A service that cannot read its data
    /// returns nothing: the outage is a finding of its own.
    ///
    /// A bug report keeps the text, the evidence and the remedy of a finding. They must have no address, and no name that a client chose.
    fn diagnose<'a>(&'a self, asked: Examination<'a>) -> BoxFuture<'a, Vec<Finding>>;

    /// Its objects that have a quota. Every member asks once a minute, and health warns by the result.
    fn quota_uses(&self) -> BoxFuture<'_, Vec<QuotaUse>>;

    /// Its background tasks. The node calls this once, and drops them when it stops.
    fn tasks(&self) -> Vec<BoxFuture<'static, ()>>;
}

/// What a diagnosis asks of a service.
#[derive(Clone, Copy)]
pub struct Examination<'a> {
    /// The node's own access. The caller is an administrator, and may see everything.
    pub node: &'a Access,
    /// For how long the members measure.
    pub period: Duration,
    /// How much of the time before the period the caller asks about.
    pub past_seconds: u32,
}

impl Examination<'_> {
    /// The time that the diagnosis is about.
    #[must_use]
    pub fn span(&self) -> Span {
        let now_ms = self.node.environment().clock.now_ms();
        Span { now_ms, past_seconds: self.past_seconds.into() }
    }
}

/// All services of a node. The client port and the monitor find them among the extensions of their frontend.
#[derive(Clone, Default)]
pub struct RunningServices(Arc<[Arc<dyn RunningService>]>);

impl fmt::Debug for RunningServices {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.debug_struct("RunningServices").finish_non_exhaustive()
    }
}

impl RunningServices {
    /// Adds the services to `frontend` and to its metrics. Returns their tasks.
    pub fn install(
        frontend: &mut Frontend,
        services: Vec<Arc<dyn RunningService>>,
    ) -> Vec<BoxFuture<'static, ()>> {
        let services = Self(services.into());
        frontend.extensions.insert(services.clone());
        let tasks = services.iter().flat_map(RunningService::tasks).collect();
        frontend
            .metrics
            .add_families(move |text| services.iter().for_each(|it| it.write_metrics(text)));
        tasks
    }

    /// Puts the HTTP APIs of the services of `frontend` in front of `others`.
    #[must_use]
    pub fn add_pages(frontend: &Frontend, others: Services) -> Services {
        Self::of(frontend).iter().fold(others, |others, it| it.add_pages(frontend, others))
    }

    /// The findings of the services that finish in time, and advice if one does not.
    pub async fn diagnose(&self, asked: Examination<'_>) -> Vec<Finding> {
        let limit = asked.period + EXAMINATION_GRACE;
        let all: Vec<_> = self.iter().map(|it| timeout(limit, it.diagnose(asked))).collect();
        let results = join_all(all).await;
        let missing = results.iter().any(Result::is_err).then(unexamined);
        results.into_iter().flatten().flatten().chain(missing).collect()
    }

    /// Adds the gRPC services of all of them.
    pub fn add_calls(&self, routes: Routes, base: &ServiceBase) -> Routes {
        self.iter().fold(routes, |routes, service| service.add_calls(routes, base))
    }

    /// What all of them know on this member.
    pub async fn report(&self) -> ServiceReport {
        let mut report = ServiceReport::default();
        for service in self.iter() {
            service.report(&mut report).await;
        }
        report
    }

    /// The objects with a quota, for each service; `None` for one that does not respond within `limit`.
    pub async fn quota_uses(&self, limit: Duration) -> Vec<Option<Vec<QuotaUse>>> {
        let all: Vec<_> = self.iter().map(|service| timeout(limit, service.quota_uses())).collect();
        join_all(all).await.into_iter().map(Result::ok).collect()
    }

    /// What all of them find in the members' reports.
    #[must_use]
    pub fn judge(&self, reports: &[Reported]) -> Vec<Finding> {
        self.iter().flat_map(|service| service.judge(reports)).collect()
    }

    /// The services that are installed in `frontend`; none on the port of a team.
    #[must_use]
    pub fn of(frontend: &Frontend) -> Self {
        frontend.extensions.get().cloned().unwrap_or_default()
    }

    fn iter(&self) -> impl Iterator<Item = &(dyn RunningService + 'static)> {
        self.0.iter().map(|service| &**service)
    }
}

/// Says that the findings of a service are missing.
fn unexamined() -> Finding {
    let text = "The asked member could not examine all topics, buckets, sagas and jobs in time.";
    let remedy = "Repair what the other findings name, or run doctor again with more --seconds.";
    let finding = Finding::new(SERVICES_UNEXAMINED, "", text.to_owned());
    advice(finding.remedy(remedy, &["cluster", "health"]))
}

/// Returns the number of partitions of a topic. A diagnosis finds it among the extensions of the frontend, to judge the accounts of requests.
#[derive(Clone)]
pub struct PartitionCounts(pub Arc<CountPartitions>);

type CountPartitions = dyn Fn(&str) -> Option<u64> + Send + Sync;

/// The server of a gRPC service, with the limits of the port. Responses are not limited: a list may be larger than any request.
#[macro_export]
macro_rules! limited {
    ($base:expr, $server:ident, $service:expr) => {
        $server::new($service)
            .max_decoding_message_size($base.limits().message_bytes_max())
            .max_encoding_message_size(usize::MAX)
    };
}
