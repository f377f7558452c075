//! Serialization of the MapReduce operator.
//!
//! A task gets the request itself, and checks it again. Scheduler and executors are of one release.

use std::sync::Arc;

use datafusion::common::internal_datafusion_err;
use datafusion::error::Result;
use datafusion::physical_plan::ExecutionPlan;
use prost::Message;

use super::job::Job;
use super::operator::TaskExec;
use super::work::{Places, ReduceInput, Shared, Work};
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
    #[prost(message, optional, tag = "4")]
    reduce_input: Option<ReduceInput>,
}

/// The work, its places, and the versions of files.
type Others = (Work, Places, Vec<Option<InputFile>>);

/// Encodes the MapReduce operator. Returns `None` for any other operator.
pub(crate) fn encode(node: &Arc<dyn ExecutionPlan>) -> Option<Result<Vec<u8>>> {
    let TaskExec { shared, work, .. } = node.downcast_ref()?;
    let Shared { job, places, versions, cuts } = &**shared;
    let others = serde_json::to_vec(&(work, places, versions)).expect("they are plain data");
    let mut request = job.request.clone();
    // Tasks have their splits, and need to know only whether any input is stored.
    request.inputs.sort_by_key(|input| !crate::storage::is_stored(input));
    request.inputs.truncate(1);
    let (cuts, reduce_input) = match work {
        Work::Sample(_) => (Vec::new(), None),
        Work::Map { .. } => (cuts.to_vec(), None),
        Work::Reduce { input, .. } => (Vec::new(), Some(ReduceInput::clone(input))),
    };
    Some(Ok(Encoded { request, others, cuts, reduce_input }.encode_to_vec()))
}

/// Decodes what [`encode`] has encoded.
pub(crate) fn decode(bytes: &[u8]) -> Result<Arc<dyn ExecutionPlan>> {
    let damaged = || internal_datafusion_err!("cannot decode a MapReduce operator");
    let Encoded { request, others, cuts, reduce_input } =
        Encoded::decode(bytes).map_err(|_| damaged())?;
    let (mut work, places, versions) =
        serde_json::from_slice::<Others>(&others).map_err(|_| damaged())?;
    if let Work::Reduce { input, .. } = &mut work {
        *input = Arc::new(reduce_input.ok_or_else(damaged)?);
    }
    let shared =
        Shared { job: Arc::new(Job::check(request)?), places, versions, cuts: cuts.into() };
    Ok(TaskExec::leaf(Arc::new(shared), work))
}
