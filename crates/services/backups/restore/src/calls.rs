//! Requests to the running cluster.

use crate::Error;
use std::time::Duration;
use synod_api::etcdserverpb::StatusRequest;
use synod_api::etcdserverpb::maintenance_client::MaintenanceClient;
use synod_client::{Call, Client, Kind, UserChannel};
use tokio::time::{sleep, timeout};
use tonic::{Code, Response, Status};

/// How often a member in a long call is asked whether it still runs.
const PROBE_INTERVAL: Duration = Duration::from_secs(5);

/// How long it may take to answer that, also behind the data on a slow link.
const SILENCE_MAX: Duration = Duration::from_secs(30);

/// Sends a request to one member after the other, each at most once, until one answers.
pub(crate) async fn try_send<T, F>(
    cluster: &Client,
    kind: Kind,
    request: impl Fn(UserChannel) -> F,
) -> Result<T, Error>
where
    F: Future<Output = Result<Response<T>, Status>>,
{
    Ok(cluster.try_call(kind, |call: Call| request(call.user_channel())).await?)
}

/// Sends a request that the port of a key space does not know. Retries it through elections, as far as `kind` allows.
pub(crate) async fn send<T, F>(
    cluster: &Client,
    kind: Kind,
    request: impl Fn(UserChannel) -> F,
) -> Result<T, Error>
where
    F: Future<Output = Result<Response<T>, Status>>,
{
    match cluster.call(kind, |call: Call| request(call.user_channel())).await {
        Err(synod_client::Error::Refused(refusal)) if refusal.code == Code::Unimplemented => {
            Err(Error::Refused(
                "this port cannot restore this part: use the cluster's own port instead of a key space's"
                    .to_owned(),
            ))
        }
        result => Ok(result?),
    }
}

/// The id that the cluster's clients see.
pub(crate) async fn cluster_id(cluster: &Client) -> Result<u64, Error> {
    let status = |channel| async { MaintenanceClient::new(channel).status(StatusRequest {}).await };
    Ok(try_send(cluster, Kind::Read, status).await?.header.map_or(0, |header| header.cluster_id))
}

/// The channel to a member that answers and accepts the login, for a call without a time limit.
pub(crate) async fn working_channel(cluster: &Client) -> Result<UserChannel, Error> {
    let check = |channel: UserChannel| async move {
        let status = MaintenanceClient::new(channel.clone()).status(StatusRequest {}).await?;
        Ok(status.map(|_| channel))
    };
    try_send(cluster, Kind::Read, check).await
}

/// Waits for a call without a time limit, as long as its member answers on the same connection.
pub(crate) async fn while_answering<T>(
    channel: UserChannel,
    call: impl Future<Output = Result<T, Status>>,
) -> Result<T, Status> {
    let mut member = MaintenanceClient::new(channel);
    let silence = async {
        loop {
            sleep(PROBE_INTERVAL).await;
            if timeout(SILENCE_MAX, member.status(StatusRequest {})).await.is_err() {
                return;
            }
        }
    };
    tokio::select! {
        response = call => response,
        () = silence => Err(Status::deadline_exceeded("the member no longer answers")),
    }
}
