//! Runs `COPY ... TO`: tasks write the files, and the leader publishes them.

mod answer;
mod encoder;
mod format;
mod overwrite;
mod sink;
mod target;

use std::collections::BTreeSet;
use std::sync::Arc;

use ballista_scheduler::scheduler_server::event::SubmitPlan;
use datafusion::arrow::array::RecordBatch;
use datafusion::arrow::datatypes::{DataType, FieldRef, TimeUnit};
use datafusion::logical_expr::{Expr, LogicalPlan, Projection, cast};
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
use self::format::Kind;
use self::sink::Part;
pub(super) use self::sink::Sink;
use self::target::Target;
use super::answer_writer::Replies;
use super::operator::Operator;
use super::script::parse;
use super::session::Session;
use crate::error::Error;
use crate::numeric::type_in_parquet;
use crate::scheduler::job::SubmittedJob;
use crate::scheduler::results;
use crate::storage::{Begun, Output, OutputKind, Overwrite, PARTS_MAX, Storage};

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
    if target.overwrite.is_some() && session.transaction.is_some() {
        let text = "overwrite is not supported between BEGIN and COMMIT, because ROLLBACK would not undo it: COMMIT first";
        return Err(Error::invalid(text).into());
    }
    // A job that is done needs its input no longer. Another one is planned first, so that a mistake creates no bucket.
    let planned = match Output::published(&storage, url, target.kind, job)
        .await
        .map_err(|it| it.about(url))?
    {
        Some(_) => None,
        None => Some(plan(session, copy.source, url, &target).await?),
    };
    let begun = match target.overwrite {
        None => Output::begin(&storage, url, target.kind, job).await?,
        Some(_) => Output::begin_replacing(&storage, url, target.kind, job).await?,
    };
    let summary = match (begun, planned) {
        (Begun::Done(summary), _) => summary,
        (Begun::New(_), None) => {
            return Err(Error::unavailable("the output was deleted just now").into());
        }
        (Begun::New(output), Some(Planned { input, sink, overwrite })) => {
            let sink = Sink { staging_url: output.staging_url(), ..sink };
            let run = Run { session, url, job, replies, input, sink };
            match overwrite {
                None => run.create(*output).await?,
                Some(overwrite) => run.replace(*output, &overwrite).await?,
            }
        }
    };
    Ok(answer::row(answer::rows_in(&summary)))
}

/// A `COPY` that has passed the checks of its text.
struct Planned {
    input: Arc<dyn ExecutionPlan>,
    /// Without a staging directory.
    sink: Sink,
    overwrite: Option<Overwrite>,
}

async fn plan(
    session: &mut Session,
    source: CopyToSource,
    url: &str,
    target: &Target,
) -> Result<Planned, Error> {
    let query = match source {
        CopyToSource::Query(query) => Statement::Statement(Box::new(Standard::Query(query))),
        CopyToSource::Relation(name) => {
            parse(&format!("SELECT * FROM {name}"))?.remove(0).statement
        }
    };
    let mut logical = session.plan(query).await?;
    if target.format.kind() == Kind::Parquet {
        logical = with_parquet_types(session, logical)?;
    }
    let state = session.context.state();
    let input = state.create_physical_plan(&logical).await.map_err(Error::of_planning)?;
    let sink = target.sink(&input.schema())?;
    sink.check(&input.schema(), state.config_options()).await?;
    let overwrite = overwrite::of(url, target, &sink, &input.schema())?;
    Ok(Planned { input: arrange(input, target.kind, &sink.partition_columns)?, sink, overwrite })
}

/// Turns intervals, which Parquet's writer refuses, into durations, and gives each `NUMERIC` a scale.
fn with_parquet_types(session: &Session, plan: LogicalPlan) -> Result<LogicalPlan, Error> {
    let typed = session.with_final_types(plan.clone())?;
    let other_type = |field: &FieldRef| match field.data_type() {
        DataType::Interval(_) => Some(DataType::Duration(TimeUnit::Microsecond)),
        found => Some(type_in_parquet(found)).filter(|stored| stored != found),
    };
    let other_types = Vec::from_iter(typed.schema().fields().iter().map(other_type));
    if other_types.iter().all(Option::is_none) {
        return Ok(plan);
    }
    let columns = plan.schema().columns().into_iter().zip(other_types);
    let columns = columns.map(|(column, other_type)| match other_type {
        Some(stored) => cast(column.clone().into(), stored).alias(column.name),
        None => Expr::Column(column),
    });
    let projection = Projection::try_new(columns.collect(), Arc::new(plan));
    projection.map(LogicalPlan::Projection).map_err(Error::of_planning)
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

/// One run of a job whose output has begun.
struct Run<'a> {
    session: &'a Session,
    url: &'a str,
    job: &'a str,
    replies: &'a Replies,
    input: Arc<dyn ExecutionPlan>,
    sink: Sink,
}

impl Run<'_> {
    /// Writes an output that does not exist, and returns its summary.
    async fn create(&self, output: Output) -> Result<String, Status> {
        let mut parts = self.write().await?;
        if parts.is_empty() {
            parts.push(self.write_empty(String::new()).await?);
        }
        let summary = summarize(self.job, &parts);
        let suffix = format!(".{}", self.sink.format.extension());
        Ok(output.publish(name(parts, &suffix), &summary).await?)
    }

    /// Writes an output that may exist, and returns its summary.
    async fn replace(&self, output: Output, overwrite: &Overwrite) -> Result<String, Status> {
        let keeps_files = output.check_replaceable(overwrite).await?;
        let mut parts = self.write().await?;
        let partitions: Vec<_> = parts.iter().map(|part| part.directory.clone()).collect();
        if parts.is_empty() && keeps_files {
            let notice =
                format!("{}: the query has no rows, so no partition is replaced", self.url);
            self.session.scope.notice(notice);
        } else if parts.is_empty() {
            // Later jobs add partitions, beside which a file outside of any would not fit.
            let directory = sink::directory_of_nulls(&overwrite.layout.partitioned_by);
            parts.push(self.write_empty(directory).await?);
        }
        let summary = summarize(self.job, &parts);
        let suffix = format!("-{}.{}", output.run_id(), self.sink.format.extension());
        Ok(output.replace(overwrite, &partitions, name(parts, &suffix), &summary).await?)
    }

    /// Has the tasks stage their files. Without rows, there are none.
    async fn write(&self) -> Result<Vec<Part>, Status> {
        let Session { scope, context, .. } = self.session;
        let plan = SubmitPlan::Physical(Operator::copy(self.sink.clone(), self.input.clone()));
        let mut job =
            SubmittedJob::submit(scope.leader_term.clone(), "sql", context.clone(), plan).await?;
        let mut parts = Vec::new();
        for location in job.finish(self.replies).await? {
            let mut rows = results::fetch(&scope.leader_term, &scope.connections, location).await?;
            while let Some(batch) = rows.try_next().await.map_err(Error::from)? {
                parts.extend(Part::decode(&batch));
            }
        }
        if parts.len() > PARTS_MAX {
            return Err(sink::too_many_files().into());
        }
        if parts.iter().any(|part| part.has_formula) {
            scope.notice(format!("{}: a spreadsheet would run some of this text as a formula; OPTIONS (spreadsheet true) keeps it text", self.url));
        }
        Ok(parts)
    }

    /// Writes a file without rows, which tells readers the columns.
    async fn write_empty(&self, directory: String) -> Result<Part, Error> {
        let Session { scope, context, .. } = self.session;
        let storage = Storage::new(scope.access.as_node(), scope.files.clone());
        let (config, schema) = (context.copied_config(), self.input.schema());
        self.sink.open(&storage, config.options(), &schema, directory).await?.commit().await
    }
}

fn summarize(job: &str, parts: &[Part]) -> String {
    let (rows, bytes) =
        parts.iter().fold((0, 0), |(rows, bytes), it| (rows + it.rows, bytes + it.bytes));
    format!("job {job}\nparts {}\nrecords {rows}\nbytes {bytes}\n", parts.len())
}

/// The URL of each staged file, and its name in the output.
fn name(parts: Vec<Part>, suffix: &str) -> Vec<(String, String)> {
    let mut taken = BTreeSet::new();
    let named = parts.into_iter().map(|Part { url, directory, .. }| {
        let number = taken.range((directory.clone(), 0)..(directory.clone(), usize::MAX)).count();
        let name = format!("{directory}part-{number:05}{suffix}");
        taken.insert((directory, number));
        (url, name)
    });
    named.collect()
}
