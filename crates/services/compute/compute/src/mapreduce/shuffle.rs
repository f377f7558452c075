//! Reads the input of a task in bounded memory.
//!
//! Ballista holds what one map task has for one reducer in memory as a whole while it fetches it.
//! The map task of a compressed file can have gigabytes, so such pieces are streamed here instead.

use std::sync::Arc;

use ballista_core::execution_plans::ShuffleReaderExec;
use ballista_core::extension::SessionConfigExt;
use ballista_core::serde::scheduler::PartitionLocation;
use datafusion::error::{DataFusionError, Result};
use datafusion::execution::TaskContext;
use datafusion::physical_plan::{ExecutionPlan, SendableRecordBatchStream};
use futures::stream::{self, BoxStream};
use futures::{StreamExt, TryStreamExt};
use tokio::runtime::Handle;

use super::limits::BUFFERED_PIECE_BYTES_MAX;
use super::rows::Row;
use crate::error::Error;
use crate::network::pool::Connections;

/// Rows with their salts.
pub(super) type Rows = BoxStream<'static, Result<(u64, Row)>>;

pub(super) fn read(
    input: &Arc<dyn ExecutionPlan>,
    partition: usize,
    context: &Arc<TaskContext>,
) -> Result<Rows> {
    let (small, large) = match input.downcast_ref::<ShuffleReaderExec>().cloned() {
        None => (input.execute(partition, context.clone())?, Vec::new()),
        Some(mut reader) => {
            let large = reader.partition[partition].extract_if(.., |it| is_large(it)).collect();
            (reader.execute(partition, context.clone())?, large)
        }
    };
    let engine = context.session_config().get_extension::<Handle>().expect("every session has it");
    let connections = Arc::new(Connections::new(Handle::clone(&engine)));
    let context = context.clone();
    let large = stream::iter(large).then(move |it| fetch(it, context.clone(), connections.clone()));
    let batches = small.chain(large.try_flatten().map_err(lost));
    let rows = batches.map(|batch| Row::decode(&batch?));
    Ok(rows.map_ok(|rows| stream::iter(rows).map(Ok)).try_flatten().boxed())
}

fn is_large(piece: &PartitionLocation) -> bool {
    piece.partition_stats.num_bytes().is_some_and(|bytes| bytes > BUFFERED_PIECE_BYTES_MAX)
}

async fn fetch(
    piece: PartitionLocation,
    context: Arc<TaskContext>,
    connections: Arc<Connections>,
) -> Result<SendableRecordBatchStream> {
    let executor = &piece.executor_meta;
    let endpoint = context.session_config().ballista_override_create_grpc_client_endpoint();
    let fetched = async {
        let mut client = connections.client(&executor.host, executor.port, endpoint).await?;
        let (file, layout) = (piece.file_id, piece.layout());
        client.fetch_partition(&executor.id, &piece.partition_id, file, layout, false).await
    };
    fetched.await.map_err(|error| DataFusionError::External(error.into()))
}

/// The job is restarted, as after any loss.
fn lost(cause: DataFusionError) -> DataFusionError {
    Error::unavailable(format!("map output was lost with the node that held it: {cause}")).into()
}
