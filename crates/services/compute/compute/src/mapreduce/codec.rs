//! Serialization of the MapReduce operator, without its input.
//!
//! A task gets the request itself, and checks it again. Scheduler and executors are of one release.

use std::sync::Arc;

use datafusion::common::internal_datafusion_err;
use datafusion::error::Result;
use datafusion::execution::TaskContext;
use datafusion::physical_plan::ExecutionPlan;
use prost::Message;

use super::job::Job;
use super::operator::{Stage, TaskExec, only_input};
use super::task::Shared;
use crate::storage::InputFile;
use crate::wire::MapReduceRequest;

#[derive(Message)]
struct Encoded {
    #[prost(message, required, tag = "1")]
    request: MapReduceRequest,
    /// [`Others`], as JSON.
    #[prost(bytes = "vec", tag = "2")]
    others: Vec<u8>,
    #[prost(bytes = "vec", repeated, tag = "3")]
    cuts: Vec<Vec<u8>>,
}

/// The stage, the staging directory, and the versions of files.
type Others = (Stage, String, Vec<Option<InputFile>>);

/// Encodes the MapReduce operator. Returns `None` for any other operator.
pub(crate) fn encode(node: &Arc<dyn ExecutionPlan>) -> Option<Result<Vec<u8>>> {
    let TaskExec { stage, shared, .. } = node.downcast_ref()?;
    let Shared { job, staging, versions, cuts } = &**shared;
    let others = serde_json::to_vec(&(stage, staging, versions)).expect("they are plain data");
    let mut request = job.request.clone();
    // Tasks have their splits, and need to know only whether any input is stored.
    request.inputs.sort_by_key(|input| !crate::storage::is_stored(input));
    request.inputs.truncate(1);
    let cuts = if *stage == Stage::Map { cuts.to_vec() } else { Vec::new() };
    Some(Ok(Encoded { request, others, cuts }.encode_to_vec()))
}

/// Decodes what [`encode`] has encoded, and gives it `inputs`.
pub(crate) fn decode(
    bytes: &[u8],
    inputs: &[Arc<dyn ExecutionPlan>],
    _context: &TaskContext,
) -> Result<Arc<dyn ExecutionPlan>> {
    let damaged = || internal_datafusion_err!("cannot decode a MapReduce operator");
    let Encoded { request, others, cuts } = Encoded::decode(bytes).map_err(|_| damaged())?;
    let (stage, staging, versions) =
        serde_json::from_slice::<Others>(&others).map_err(|_| damaged())?;
    let shared =
        Shared { job: Arc::new(Job::check(request)?), staging, versions, cuts: cuts.into() };
    Ok(TaskExec::above(only_input(inputs)?, stage, Arc::new(shared)))
}
