//! Fetches the rows of a finished job from the executors that hold them.

use std::sync::Arc;

use ballista_core::extension::BallistaConfigGrpcEndpoint;
use ballista_core::serde::protobuf::PartitionLocation;
use datafusion::physical_plan::SendableRecordBatchStream;
use tonic::Status;

use super::leader_term::LeaderTerm;
use crate::network::pool::Connections;

/// Opens one partition of an answer.
///
/// # Errors
///
/// `Unavailable` if the executor that holds it cannot be reached; the job must then be run again.
pub(crate) async fn fetch(
    leader_term: &LeaderTerm,
    connections: &Connections,
    location: PartitionLocation,
) -> Result<SendableRecordBatchStream, Status> {
    let layout = location.layout();
    let missing =
        || Status::internal("the scheduler did not return the location of a part of the answer");
    let executor = location.executor_meta.ok_or_else(missing)?;
    let partition = location.partition_id.ok_or_else(missing)?;
    let endpoint = Arc::new(BallistaConfigGrpcEndpoint::new(leader_term.sessions().overrides()));
    let lost = |error: ballista_core::error::BallistaError| {
        Status::unavailable(format!(
            "a part of the answer was lost with the node that held it: {error}"
        ))
    };
    let mut client = connections
        .client(&executor.host, executor.port as u16, Some(endpoint))
        .await
        .map_err(lost)?;
    let part = partition.into();
    client.fetch_partition(&executor.id, &part, location.file_id, layout, true).await.map_err(lost)
}
