//! gRPC's health service. A member is serving while it knows a leader, reports no error, and is not stopping.
//!
//! A member that is cut off from the others loses its leader, and is then not serving. It still
//! answers serializable reads.

use super::pool;
use crate::dialect::Dialect;
use crate::frontend::Frontend;
use crate::limits::HEALTH_CHECK_INTERVAL;
use pb::health_check_response::ServingStatus;
use std::sync::Arc;
use synod_access::{Access, Failure, Refused};
use synod_api::grpc::health::v1 as pb;
use tokio::sync::mpsc;
use tokio::time::{MissedTickBehavior, interval};
use tokio_stream::wrappers::ReceiverStream;
use tonic::{Request, Response, Status};

/// The service.
#[derive(Clone)]
pub(super) struct HealthService {
    pub(super) frontend: Arc<Frontend>,
    pub(super) dialect: Dialect,
}

#[tonic::async_trait]
impl pb::health_server::Health for HealthService {
    async fn check(
        &self,
        request: Request<pb::HealthCheckRequest>,
    ) -> Result<Response<pb::HealthCheckResponse>, Status> {
        if !is_known(&request.into_inner().service) {
            return Err(Status::not_found("unknown service"));
        }
        Ok(Response::new(answer(now(&self.frontend.as_node()))))
    }

    type WatchStream = ReceiverStream<Result<pb::HealthCheckResponse, Status>>;

    async fn watch(
        &self,
        request: Request<pb::HealthCheckRequest>,
    ) -> Result<Response<Self::WatchStream>, Status> {
        // Capacity 1: a slow client gets the newest status, not every one in between.
        let (sender, receiver) = mpsc::channel(1);
        let known = is_known(&request.into_inner().service);
        tokio::spawn(send_changes(self.clone(), known, sender));
        Ok(Response::new(ReceiverStream::new(receiver)))
    }
}

/// Whether the server has a service of this name. The empty name stands for all of them.
fn is_known(service: &str) -> bool {
    service.is_empty() || pool().get_service_by_name(service).is_some()
}

fn now(node: &Access) -> ServingStatus {
    let serves = node.leadership().leader.is_some() && node.status().errors.is_empty();
    let availability = &node.environment().availability;
    let serves = serves && !availability.is_stopping() && !availability.is_unable();
    if serves { ServingStatus::Serving } else { ServingStatus::NotServing }
}

fn answer(status: ServingStatus) -> pb::HealthCheckResponse {
    pb::HealthCheckResponse { status: status.into() }
}

/// Sends the status, and every change of it, until the client is gone or the server stops.
async fn send_changes(
    HealthService { frontend, dialect }: HealthService,
    known: bool,
    sender: mpsc::Sender<Result<pb::HealthCheckResponse, Status>>,
) {
    let (node, mut closing) = (frontend.as_node(), frontend.closing.clone());
    let mut ticks = interval(HEALTH_CHECK_INTERVAL);
    ticks.set_missed_tick_behavior(MissedTickBehavior::Delay);
    let mut last_sent = None;
    loop {
        tokio::select! {
            _ = ticks.tick() => {}
            () = sender.closed() => return,
            () = closing.wait() => {
                let stopped = (dialect.status_of)(Failure::Refused(Refused::Stopped));
                // An error means that the client is gone.
                let _ = sender.send(Err(stopped)).await;
                return;
            }
        }
        let status = if known { now(&node) } else { ServingStatus::ServiceUnknown };
        if last_sent != Some(status) && sender.send(Ok(answer(status))).await.is_err() {
            return;
        }
        last_sent = Some(status);
    }
}
