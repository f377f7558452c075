//! Runs a query, on the leader or on the executors, and sends its rows.

use datafusion::common::tree_node::TreeNodeRecursion;
use datafusion::logical_expr::LogicalPlan;
use datafusion::physical_plan::SendableRecordBatchStream;
use futures::TryStreamExt;
use tonic::Status;

use super::answer_writer::{AnswerWriter, Replies};
use super::postgres::recursion::is_work_table;
use super::session::Session;
use super::strategy;
use crate::error::Error;
use crate::scheduler::job::ProgressSender;
use crate::scheduler::results;
use crate::wire::{Progress, SqlReply, sql_reply};

pub(super) async fn run(
    session: &Session,
    plan: LogicalPlan,
    replies: &Replies,
) -> Result<(), Status> {
    if is_local(&plan) {
        super::off_engine_threads(answer_locally(session, plan, replies)).await
    } else {
        answer_from_executors(session, plan, replies).await
    }
}

/// Whether the leader answers a query itself: it is about the session, or has no more rows than its text.
fn is_local(plan: &LogicalPlan) -> bool {
    if matches!(plan, LogicalPlan::Explain(_)) {
        return true;
    }
    let (mut reads_session, mut reads_data, mut multiplies) = (false, false, false);
    let walked = plan.apply_with_subqueries(|node| {
        match node {
            LogicalPlan::TableScan(scan)
                if matches!(
                    scan.table_name.schema(),
                    Some("information_schema" | "pg_catalog")
                ) =>
            {
                reads_session = true
            }
            LogicalPlan::TableScan(scan) if is_work_table(scan) => {}
            LogicalPlan::TableScan(_) | LogicalPlan::Analyze(_) => reads_data = true,
            LogicalPlan::Join(_) | LogicalPlan::Unnest(_) => multiplies = true,
            _ => {}
        }
        Ok(TreeNodeRecursion::Continue)
    });
    walked.is_ok() && !reads_data && (reads_session || !multiplies)
}

async fn answer_locally(
    session: &Session,
    plan: LogicalPlan,
    replies: &Replies,
) -> Result<(), Status> {
    let mut state = session.context.state();
    if !matches!(plan, LogicalPlan::Explain(_)) {
        // With more partitions, operators would spawn tasks on the engine's threads.
        state.config_mut().options_mut().execution.target_partitions = 1;
    }
    let physical = state.create_physical_plan(&plan).await.map_err(Error::of_planning)?;
    let mut rows = datafusion::physical_plan::execute_stream(physical, state.task_ctx())
        .map_err(Error::from)?;
    let mut writer = AnswerWriter::begin(&rows.schema(), &session.zone()?, replies.clone()).await?;
    send_all(&mut rows, &mut writer).await?;
    writer.end().await
}

async fn answer_from_executors(
    session: &Session,
    plan: LogicalPlan,
    replies: &Replies,
) -> Result<(), Status> {
    let scope = &session.scope;
    let (_job, parts) = strategy::run(session, plan.clone(), replies).await?;
    let mut writer: Option<AnswerWriter> = None;
    for part in parts {
        let mut rows = results::fetch(&scope.leader_term, &scope.connections, part).await?;
        // The schema is sent first and must match the rows, so it is taken from them: planning may
        // have changed which columns are nullable.
        let writer = match &mut writer {
            Some(writer) => writer,
            None => writer.insert(
                AnswerWriter::begin(&rows.schema(), &session.zone()?, replies.clone()).await?,
            ),
        };
        send_all(&mut rows, writer).await?;
    }
    match writer {
        Some(writer) => writer.end().await,
        None => {
            let typed = super::off_engine_threads(async { session.with_final_types(plan) }).await?;
            AnswerWriter::begin(typed.schema().as_arrow(), &session.zone()?, replies.clone())
                .await?
                .end()
                .await
        }
    }
}

impl ProgressSender for Replies {
    async fn send_progress(&self, progress: Progress) -> bool {
        let reply = SqlReply { reply: Some(sql_reply::Reply::Progress(progress)) };
        self.send(Ok(reply)).await.is_ok()
    }
}

/// The engine's errors do not show whether the computation failed or the node that held the rows is gone, so retrying is left to
/// the client.
async fn send_all(
    rows: &mut SendableRecordBatchStream,
    writer: &mut AnswerWriter,
) -> Result<(), Status> {
    while let Some(batch) = rows.try_next().await.map_err(Error::from)? {
        writer.send(&batch).await?;
    }
    Ok(())
}
