//! Synod's own ScheduledBackups service.

use crate::{Error, ScheduledBackups};
use synod_api::synod::backup::v1::{self as pb, ScheduleStatus};
use synod_frontend::grpc::status;
use synod_service::ServiceBase;
use synod_service::errors::{failure, not_here};
use synod_service::limits::LIST_CATCH_UP_TIMEOUT;
use tokio::time::timeout;
use tonic::{Code, Request, Response, Status};

/// The service. The port of a team has no schedule.
pub(crate) struct ScheduleCalls(pub(crate) ServiceBase, pub(crate) Option<ScheduledBackups>);

impl ScheduleCalls {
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
    done.and_then(|()| backups.status()).map(Response::new).map_err(status_of)
}

fn status_of(error: Error) -> Status {
    match error {
        Error::Refused(text) => status(Code::FailedPrecondition, &format!("synod: {text}"), true),
        Error::Failed(cause) => failure(cause),
    }
}

#[tonic::async_trait]
impl pb::scheduled_backups_server::ScheduledBackups for ScheduleCalls {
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
        let (call, pb::ShowScheduleRequest { store }) = self.0.admit(request)?;
        call.require_known_root().await?;
        let backups = self.1.as_ref().ok_or_else(not_here)?;
        let mut stored_retention = None;
        if let Some(store) = store {
            call.require_root().await?;
            stored_retention = Some(
                backups.stored_retention(store, backups.cluster_id()).await.map_err(status_of)?,
            );
        }
        // Catches up with group 0 if it can. Without a majority, operators need this most.
        let caught_up = timeout(LIST_CATCH_UP_TIMEOUT, backups.meta.linearize()).await;
        let may_be_stale = !matches!(caught_up, Ok(Ok(())));
        let known = backups.status().map_err(status_of)?;
        Ok(Response::new(ScheduleStatus { stored_retention, may_be_stale, ..known }))
    }
}
