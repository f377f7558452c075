//! Runs `COPY ... TO`: tasks write the files, and the leader publishes them.

mod answer;
mod encoder;
mod format;
mod sink;
mod target;

use std::collections::BTreeSet;
use std::sync::Arc;

use ballista_scheduler::scheduler_server::event::SubmitPlan;
use datafusion::arrow::array::RecordBatch;
use datafusion::arrow::datatypes::Schema;
use datafusion::physical_expr::expressions::Column;
use datafusion::physical_expr::{LexOrdering, PhysicalExpr, PhysicalSortExpr};
use datafusion::physical_plan::coalesce_partitions::CoalescePartitionsExec;
use datafusion::physical_plan::repartition::RepartitionExec;
use datafusion::physical_plan::sorts::sort::SortExec;
use datafusion::physical_plan::{ExecutionPlan, ExecutionPlanProperties, Partitioning};
use datafusion::sql::parser::{CopyToSource, CopyToStatement, Statement};
use datafusion::sql::sqlparser::ast::Statement as Standard;
use futures::TryStreamExt;
use tonic::Status;

pub use self::answer::{copied_rows, copy_answer, settle};
use self::sink::Part;
pub(super) use self::sink::Sink;
use self::target::Target;
use super::answer_writer::Replies;
use super::operator::Operator;
use super::script::parse;
use super::session::Session;
use crate::error::Error;
use crate::scheduler::job::SubmittedJob;
use crate::scheduler::results;
use crate::storage::{Begun, Output, OutputKind, PARTS_MAX, Storage};

/// Writes the output unless the job has, and returns one row with the number of its rows.
pub(super) async fn run(
    session: &mut Session,
    copy: CopyToStatement,
    job: &str,
    replies: &Replies,
) -> Result<RecordBatch, Status> {
    let (url, storage) = (&copy.target, session.scope.storage.clone());
    let target =
        Target::of(&copy, session.context.copied_config().options()).map_err(|it| it.about(url))?;
    // A job that is done needs its input no longer. Another one is planned first, so that a mistake creates no bucket.
    let planned = match Output::published(&storage, url, target.kind, job)
        .await
        .map_err(|it| it.about(url))?
    {
        Some(_) => None,
        None => Some(plan(session, copy.source, &target).await?),
    };
    let summary = match (Output::begin(&storage, url, target.kind, job).await?, planned) {
        (Begun::Done(summary), _) => summary,
        (Begun::New(_), None) => {
            return Err(Error::unavailable("the output was deleted just now").into());
        }
        (Begun::New(output), Some((input, sink))) => {
            let parts =
                write(session, input, Sink { staging_url: output.staging_url(), ..sink }, replies)
                    .await?;
            if parts.iter().any(|it| it.has_formula) {
                session.scope.notice(format!("{url}: a spreadsheet would run some of this text as a formula; OPTIONS (spreadsheet true) keeps it text"));
            }
            let summary = summarize(job, &parts);
            output.publish(name(parts, &target.format.extension()), &summary).await?
        }
    };
    Ok(answer::row(answer::rows_in(&summary)))
}

/// Returns the rows to write, and a sink without a staging directory.
async fn plan(
    session: &mut Session,
    source: CopyToSource,
    target: &Target,
) -> Result<(Arc<dyn ExecutionPlan>, Sink), Error> {
    let query = match source {
        CopyToSource::Query(query) => Statement::Statement(Box::new(Standard::Query(query))),
        CopyToSource::Relation(name) => {
            parse(&format!("SELECT * FROM {name}"))?.remove(0).statement
        }
    };
    let (logical, state) = (session.plan(query).await?, session.context.state());
    let input = state.create_physical_plan(&logical).await.map_err(Error::of_planning)?;
    let sink = target.sink(&input.schema())?;
    sink.check(&input.schema(), state.config_options()).await?;
    Ok((arrange(input, target.kind, &sink.partition_columns)?, sink))
}

/// Brings the rows of each file together, so that a task has one open file at a time.
fn arrange(
    input: Arc<dyn ExecutionPlan>,
    kind: OutputKind,
    columns: &[usize],
) -> Result<Arc<dyn ExecutionPlan>, Error> {
    let (schema, count) = (input.schema(), input.output_partitioning().partition_count());
    if kind == OutputKind::File && count > 1 {
        return Ok(Arc::new(CoalescePartitionsExec::new(input)));
    }
    let column =
        |at: &usize| Arc::new(Column::new(schema.field(*at).name(), *at)) as Arc<dyn PhysicalExpr>;
    let keys: Vec<_> = columns.iter().map(column).collect();
    let Some(mut order) = LexOrdering::new(keys.iter().cloned().map(PhysicalSortExpr::new_default))
    else {
        return Ok(input);
    };
    let input: Arc<dyn ExecutionPlan> = if count > 1 {
        Arc::new(RepartitionExec::try_new(input, Partitioning::Hash(keys, count))?)
    } else {
        order.extend(input.output_ordering().into_iter().flatten().cloned());
        input
    };
    Ok(Arc::new(SortExec::new(order, input).with_preserve_partitioning(true)))
}

async fn write(
    session: &Session,
    input: Arc<dyn ExecutionPlan>,
    sink: Sink,
    replies: &Replies,
) -> Result<Vec<Part>, Status> {
    let (scope, schema) = (&session.scope, input.schema());
    let plan = SubmitPlan::Physical(Operator::copy(sink.clone(), input));
    let mut job =
        SubmittedJob::submit(scope.leader_term.clone(), "sql", session.context.clone(), plan)
            .await?;
    let mut parts = Vec::new();
    for location in job.finish(replies).await? {
        let mut rows = results::fetch(&scope.leader_term, &scope.connections, location).await?;
        while let Some(batch) = rows.try_next().await.map_err(Error::from)? {
            parts.extend(Part::decode(&batch));
        }
    }
    if parts.len() > PARTS_MAX {
        return Err(sink::too_many_files().into());
    }
    if parts.is_empty() {
        parts.push(write_empty(session, &sink, &schema).await?);
    }
    Ok(parts)
}

/// Writes a file without rows, which tells readers the columns.
async fn write_empty(session: &Session, sink: &Sink, schema: &Schema) -> Result<Part, Error> {
    let storage = Storage::new(session.scope.access.as_node(), session.scope.files.clone());
    sink.open(&storage, session.context.copied_config().options(), schema, String::new())
        .await?
        .commit()
        .await
}

fn summarize(job: &str, parts: &[Part]) -> String {
    let (rows, bytes) =
        parts.iter().fold((0, 0), |(rows, bytes), it| (rows + it.rows, bytes + it.bytes));
    format!("job {job}\nparts {}\nrecords {rows}\nbytes {bytes}\n", parts.len())
}

/// The URL of each staged file, and its name in the output.
fn name(parts: Vec<Part>, extension: &str) -> Vec<(String, String)> {
    let mut taken = BTreeSet::new();
    let named = parts.into_iter().map(|Part { url, directory, .. }| {
        let number = taken.range((directory.clone(), 0)..(directory.clone(), usize::MAX)).count();
        let name = format!("{directory}part-{number:05}.{extension}");
        taken.insert((directory, number));
        (url, name)
    });
    named.collect()
}
