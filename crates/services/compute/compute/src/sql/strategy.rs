//! Chooses how the executors run a query.
//!
//! Hash joins take half the CPU time of sort-merge joins, but cannot spill to disk. Stages on all nodes take twice the CPU time
//! of one task, which only pays for large inputs. So a query first runs the cheapest way that suits it, and if that runs out
//! of memory, once more in the way that needs the least.

use std::sync::Arc;

use ballista_core::serde::protobuf::PartitionLocation;
use ballista_scheduler::scheduler_server::event::SubmitPlan;
use datafusion::common::ScalarValue;
use datafusion::common::tree_node::{TreeNode, TreeNodeRecursion};
use datafusion::datasource::source_as_provider;
use datafusion::execution::SessionState;
use datafusion::logical_expr::{Expr, LogicalPlan};
use datafusion::physical_plan::ExecutionPlan;
use datafusion::physical_planner::{DefaultPhysicalPlanner, PhysicalPlanner};
use datafusion::prelude::SessionContext;
use tonic::Status;

use super::answer_writer::Replies;
use super::limits::TEXT_COST_FACTOR;
use super::off_engine_threads;
use super::session::Session;
use super::single_task::SingleTaskExec;
use crate::config::EngineConfig;
use crate::error::Error;
use crate::executor::resources::is_out_of_memory;
use crate::limits::MESSAGE_BYTES_MAX;
use crate::scheduler::job::SubmittedJob;
use crate::tables::{self, InputSize};

const FALLBACK_NOTICE: &str = "the query has reached --compute-memory-bytes, and runs again in a slower way that spills to disk";

/// A job that has succeeded, and where its rows are. They are removed when the job is dropped.
pub(super) type Finished = (SubmittedJob, Vec<PartitionLocation>);

/// What decides how a query runs.
#[derive(Debug)]
struct Shape {
    has_joins: bool,
    /// The bytes of Parquet that cost as much as its input. `None` if its work does not follow from its input.
    cost_bytes: Option<u64>,
}

impl Shape {
    fn of(optimized: &LogicalPlan) -> Result<Self, Error> {
        let mut shape = Self { has_joins: false, cost_bytes: Some(0) };
        optimized.apply_with_subqueries(|node| {
            shape.has_joins |= matches!(node, LogicalPlan::Join(_));
            shape.cost_bytes =
                shape.cost_bytes.zip(cost_bytes(node)).map(|(sum, more)| sum.saturating_add(more));
            Ok(TreeNodeRecursion::Continue)
        })?;
        Ok(shape)
    }
}

fn cost_bytes(node: &LogicalPlan) -> Option<u64> {
    let is_scalar = |side: &LogicalPlan| side.max_rows().is_some_and(|rows| rows <= 1);
    match node {
        LogicalPlan::TableScan(scan) => {
            match tables::input_size(&*source_as_provider(&scan.source).ok()?)? {
                InputSize::Columnar(bytes) => Some(bytes),
                InputSize::Text(bytes) => Some(bytes.saturating_mul(TEXT_COST_FACTOR)),
            }
        }
        LogicalPlan::Join(join)
            if join.on.is_empty() && !is_scalar(&join.left) && !is_scalar(&join.right) =>
        {
            None
        }
        LogicalPlan::Analyze(_) => None,
        _ => Some(0),
    }
}

/// The optimizer computes a call such as `repeat('x', 100000000)`, and its value then travels to the executors with the plan.
fn check_constants(optimized: &LogicalPlan) -> Result<(), Error> {
    let mut bytes = 0;
    let mut count = |part: &Expr| {
        bytes += part.as_literal().map_or(0, content_bytes);
        Ok(TreeNodeRecursion::Continue)
    };
    optimized
        .apply_with_subqueries(|node| node.apply_expressions(|whole| whole.apply(&mut count)))?;
    if bytes > MESSAGE_BYTES_MAX {
        return Err(Error::invalid(format!(
            "the query's constants have more than {MESSAGE_BYTES_MAX} bytes, which is the limit: read large values from a file"
        )));
    }
    Ok(())
}

fn content_bytes(value: &ScalarValue) -> usize {
    match value.try_as_str() {
        Some(text) => text.map_or(0, str::len),
        None => value.size() - size_of_val(value),
    }
}

/// Runs a query to its end.
pub(super) async fn run(
    session: &Session,
    plan: LogicalPlan,
    replies: &Replies,
) -> Result<Finished, Status> {
    // The scheduler gets finished plans, because nothing could cancel its own planning.
    let submit = async |plan: Arc<dyn ExecutionPlan>, state: SessionState| {
        let (leader_term, context) =
            (session.scope.leader_term.clone(), SessionContext::new_with_state(state));
        let plan = SubmitPlan::Physical(plan);
        let mut job = SubmittedJob::submit(leader_term, "sql", context, plan).await?;
        let parts = job.finish(replies).await?;
        Ok::<_, Status>((job, parts))
    };
    let state = session.context.state();
    let optimized = off_engine_threads(async { optimize(&state, &plan) }).await?;
    if let Some((plan, state)) =
        off_engine_threads(cheapest(session, state.clone(), &optimized)).await?
    {
        match submit(plan, state).await {
            Err(status) if is_out_of_memory(&status) => session.scope.notice(FALLBACK_NOTICE),
            ended => return ended,
        }
    }
    let plan = off_engine_threads(in_stages(&state, &optimized)).await?;
    submit(plan, state).await
}

fn optimize(state: &SessionState, plan: &LogicalPlan) -> Result<LogicalPlan, Error> {
    let optimized = state.optimize(plan).map_err(Error::of_planning)?;
    check_constants(&optimized)?;
    Ok(optimized)
}

async fn in_stages(
    state: &SessionState,
    optimized: &LogicalPlan,
) -> Result<Arc<dyn ExecutionPlan>, Error> {
    state.query_planner().create_physical_plan(optimized, state).await.map_err(Error::of_planning)
}

/// `None` if nothing is cheaper than the way that needs the least memory.
async fn cheapest(
    session: &Session,
    mut state: SessionState,
    optimized: &LogicalPlan,
) -> Result<Option<(Arc<dyn ExecutionPlan>, SessionState)>, Error> {
    let Shape { has_joins, cost_bytes } = Shape::of(optimized)?;
    state.config_mut().options_mut().optimizer.prefer_hash_join = true;
    let engine = state.config().get_extension::<EngineConfig>().expect("every session has it");
    if cost_bytes.is_some_and(|bytes| bytes < engine.single_task_bytes_max)
        && !session.has_set_partitions()
    {
        let mut state = state.clone();
        state.config_mut().options_mut().execution.target_partitions = engine.task_threads;
        // The session's own planner gives up joins that only stages cannot run.
        let physical =
            DefaultPhysicalPlanner::default().create_physical_plan(optimized, &state).await;
        let physical = physical.map_err(Error::of_planning)?;
        let codec = session.scope.leader_term.sessions().codec();
        if let Some(task) = SingleTaskExec::of(physical, codec.physical_extension_codec()) {
            return Ok(Some((task, state)));
        }
    }
    if !has_joins {
        return Ok(None);
    }
    Ok(Some((in_stages(&state, optimized).await?, state)))
}
