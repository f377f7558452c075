//! Synod's own ScheduledBackups service, and those backups as a service of a node.

use crate::files::not_here;
use crate::limits::LIST_CATCH_UP_TIMEOUT;
use crate::monitoring::ServiceReport;
use crate::service::{Examination, RunningService, limited};
use futures::future::BoxFuture;
use synod_api::synod::backup::v1::scheduled_backups_server::ScheduledBackupsServer;
use synod_api::synod::backup::v1::{self as pb, ScheduleStatus};
use synod_api::synod::monitoring::v1::Finding;
use synod_backup_server::{Error, ScheduledBackups};
use synod_etcd_server::errors::failure;
use synod_etcd_server::extension::ServiceBase;
use synod_frontend::grpc::status;
use synod_frontend::http::Services;
use synod_frontend::{Frontend, MetricsText};
use tokio::time::timeout;
use tonic::service::Routes;
use tonic::{Code, Request, Response, Status};

/// The service. The port of a team has no schedule.
struct Calls(ServiceBase, Option<ScheduledBackups>);

pub(crate) fn add_calls(
    routes: Routes,
    base: &ServiceBase,
    backups: Option<ScheduledBackups>,
) -> Routes {
    routes.add_service(limited!(base, ScheduledBackupsServer, Calls(base.clone(), backups)))
}

impl Calls {
    async fn admit<T>(&self, request: Request<T>) -> Result<(&ScheduledBackups, T), Status> {
        let (call, message) = self.0.admit(request)?;
        call.require_root().await?;
        Ok((self.1.as_ref().ok_or_else(not_here)?, message))
    }
}

fn respond(
    backups: &ScheduledBackups,
    done: Result<(), Error>,
) -> Result<Response<ScheduleStatus>, Status> {
    done.and_then(|()| backups.status()).map(Response::new).map_err(|error| match error {
        Error::Refused(text) => status(Code::FailedPrecondition, &format!("synod: {text}"), true),
        Error::Failed(cause) => failure(cause),
    })
}

#[tonic::async_trait]
impl pb::scheduled_backups_server::ScheduledBackups for Calls {
    async fn set(
        &self,
        request: Request<pb::SetScheduleRequest>,
    ) -> Result<Response<ScheduleStatus>, Status> {
        let (backups, pb::SetScheduleRequest { schedule, recovery_key }) =
            self.admit(request).await?;
        respond(backups, backups.set(schedule, &recovery_key).await)
    }

    async fn stop(
        &self,
        request: Request<pb::StopScheduleRequest>,
    ) -> Result<Response<ScheduleStatus>, Status> {
        let (backups, _) = self.admit(request).await?;
        respond(backups, backups.stop().await)
    }

    async fn run(
        &self,
        request: Request<pb::RunScheduleRequest>,
    ) -> Result<Response<ScheduleStatus>, Status> {
        let (backups, request) = self.admit(request).await?;
        respond(backups, backups.request_backup(request.takes_inventory).await)
    }

    async fn record_rehearsal(
        &self,
        request: Request<pb::Rehearsal>,
    ) -> Result<Response<ScheduleStatus>, Status> {
        let (backups, rehearsal) = self.admit(request).await?;
        respond(backups, backups.record_rehearsal(rehearsal).await)
    }

    async fn confirm_live(
        &self,
        request: Request<pb::ConfirmLiveRequest>,
    ) -> Result<Response<ScheduleStatus>, Status> {
        let (backups, _) = self.admit(request).await?;
        respond(backups, backups.confirm_live().await)
    }

    async fn show(
        &self,
        request: Request<pb::ShowScheduleRequest>,
    ) -> Result<Response<ScheduleStatus>, Status> {
        let (call, _) = self.0.admit(request)?;
        call.require_known_root().await?;
        // Catches up with group 0 if it can. Without a majority, operators need this most.
        let _ = timeout(LIST_CATCH_UP_TIMEOUT, call.access.confirm_rights()).await;
        respond(self.1.as_ref().ok_or_else(not_here)?, Ok(()))
    }
}

impl RunningService for ScheduledBackups {
    fn add_calls(&self, routes: Routes, base: &ServiceBase) -> Routes {
        add_calls(routes, base, Some(self.clone()))
    }

    fn add_pages(&self, _: &Frontend, others: Services) -> Services {
        others
    }

    fn write_metrics(&self, text: &mut MetricsText) {
        Self::write_metrics(self, text);
    }

    /// It raises its problems when they occur.
    fn report<'a>(&'a self, _: &'a mut ServiceReport) -> BoxFuture<'a, ()> {
        Box::pin(async {})
    }

    /// Health has all its findings.
    fn diagnose<'a>(&'a self, _: Examination<'a>) -> BoxFuture<'a, Vec<Finding>> {
        Box::pin(async { Vec::new() })
    }

    fn tasks(&self) -> Vec<BoxFuture<'static, ()>> {
        vec![Box::pin(self.clone().run())]
    }
}
