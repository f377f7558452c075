//! Adds the file's URL to the errors of DataFusion's readers, which name none, and turns their panics into errors.
//!
//! A reader works through a chain of objects, each of which creates the next. All of them are wrapped.

use std::panic::{AssertUnwindSafe, catch_unwind};
use std::sync::Arc;
use std::{fmt, thread};

use datafusion::arrow::array::RecordBatch;
use datafusion::arrow::error::ArrowError;
use datafusion::common::tree_node::{Transformed, TransformedResult, TreeNode, TreeNodeRecursion};
use datafusion::datasource::listing::PartitionedFile;
use datafusion::datasource::physical_plan::{FileOpener, FileScanConfig, FileSource};
use datafusion::datasource::source::DataSourceExec;
use datafusion::error::{DataFusionError, Result};
use datafusion::physical_expr::PhysicalExpr;
use datafusion::physical_expr::projection::ProjectionExprs;
use datafusion::physical_plan::metrics::ExecutionPlanMetricsSet;
use datafusion::physical_plan::{DisplayFormatType, ExecutionPlan};
use datafusion_datasource::TableSchema;
use datafusion_datasource::morsel::{Morsel, MorselPlan, MorselPlanner, Morselizer};
use futures::stream::BoxStream;
use futures::{FutureExt, StreamExt};
use object_store::ObjectStore;

use super::footer::with_corrected_footers;
use super::spelling::AnyCase;
use crate::error::Error;
use crate::storage::InputFile;

/// Wraps the file readers in the plan of a task. An encoded plan cannot carry the wrappers.
pub(crate) fn adapt_readers(plan: Arc<dyn ExecutionPlan>) -> Result<Arc<dyn ExecutionPlan>> {
    let wrapped = plan.transform_up(|node| {
        let Some(scan) = node.downcast_ref::<DataSourceExec>() else {
            return Ok(Transformed::no(node));
        };
        let Some(mut config) = scan.data_source().downcast_ref::<FileScanConfig>().cloned() else {
            return Ok(Transformed::no(node));
        };
        config.file_source = Arc::new(NamingSource(with_corrected_footers(config.file_source)));
        config.expr_adapter_factory = Some(Arc::new(AnyCase));
        Ok(Transformed::yes(Arc::new(scan.clone().with_data_source(Arc::new(config)))))
    });
    wrapped.data()
}

/// Converts the result of a reader that may have panicked.
pub(super) fn outcome<T>(url: &str, caught: thread::Result<Result<T>>) -> Result<T, Error> {
    let cause = match caught {
        Ok(Ok(value)) => return Ok(value),
        Ok(Err(error @ DataFusionError::ResourcesExhausted(_))) => return Err(error.into()),
        Ok(Err(error)) => match expression_error(&error) {
            Some(cause) => return Err(Error::failed(format!("{cause}, for a row of {url}"))),
            None => error.strip_backtrace(),
        },
        Err(_) => "the decoder met data that is not valid".to_owned(),
    };
    // The errors of the storage name the file already.
    Err(Error::within(&cause).unwrap_or_else(|| {
        let cause = cause.split_whitespace().collect::<Vec<_>>().join(" ");
        Error::invalid(format!(
            "{url}: the file is damaged, of another format, or has a value that the query cannot \
             convert ({cause})"
        ))
    }))
}

/// The reader also evaluates expressions of the query, which can fail on an intact file.
fn expression_error(error: &DataFusionError) -> Option<&dyn fmt::Display> {
    use ArrowError::{ArithmeticOverflow, CastError, ComputeError, DivideByZero};
    match error.find_root() {
        DataFusionError::ArrowError(cause, _)
            if matches!(
                **cause,
                ArithmeticOverflow(_) | CastError(_) | ComputeError(_) | DivideByZero
            ) =>
        {
            Some(cause)
        }
        DataFusionError::Execution(cause) => Some(cause),
        _ => None,
    }
}

struct NamingSource(Arc<dyn FileSource>);

impl FileSource for NamingSource {
    fn create_file_opener(
        &self,
        store: Arc<dyn ObjectStore>,
        config: &FileScanConfig,
        partition: usize,
    ) -> Result<Arc<dyn FileOpener>> {
        self.0.create_file_opener(store, config, partition)
    }

    fn create_morselizer(
        &self,
        store: Arc<dyn ObjectStore>,
        config: &FileScanConfig,
        partition: usize,
    ) -> Result<Box<dyn Morselizer>> {
        Ok(Box::new(NamingMorselizer(self.0.create_morselizer(store, config, partition)?)))
    }

    fn table_schema(&self) -> &TableSchema {
        self.0.table_schema()
    }

    fn with_batch_size(&self, rows: usize) -> Arc<dyn FileSource> {
        Arc::new(Self(self.0.with_batch_size(rows)))
    }

    fn filter(&self) -> Option<Arc<dyn PhysicalExpr>> {
        self.0.filter()
    }

    fn projection(&self) -> Option<&ProjectionExprs> {
        self.0.projection()
    }

    fn metrics(&self) -> &ExecutionPlanMetricsSet {
        self.0.metrics()
    }

    fn file_type(&self) -> &str {
        self.0.file_type()
    }

    fn fmt_extra(&self, format: DisplayFormatType, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        self.0.fmt_extra(format, f)
    }

    fn reorder_files(&self, files: Vec<PartitionedFile>) -> Vec<PartitionedFile> {
        self.0.reorder_files(files)
    }

    fn apply_expressions(
        &self,
        visit: &mut dyn FnMut(&Arc<dyn PhysicalExpr>) -> Result<TreeNodeRecursion>,
    ) -> Result<TreeNodeRecursion> {
        self.0.apply_expressions(visit)
    }
}

#[derive(Debug)]
struct NamingMorselizer(Box<dyn Morselizer>);

impl Morselizer for NamingMorselizer {
    fn plan_file(&self, file: PartitionedFile) -> Result<Box<dyn MorselPlanner>> {
        let url = InputFile::at(file.path()).map_or_else(|| file.path().to_string(), |it| it.url);
        let inner = outcome(&url, Ok(self.0.plan_file(file)))?;
        Ok(Box::new(Named { url: url.into(), inner }))
    }
}

#[derive(Debug)]
struct Named<T> {
    url: Arc<str>,
    inner: T,
}

impl MorselPlanner for Named<Box<dyn MorselPlanner>> {
    fn plan(self: Box<Self>) -> Result<Option<MorselPlan>> {
        let Self { url, inner } = *self;
        let planned = outcome(&url, catch_unwind(AssertUnwindSafe(|| inner.plan())))?;
        let Some(mut plan) = planned else { return Ok(None) };
        let morsels = plan.take_morsels().into_iter();
        let morsels = morsels.map(|inner| Box::new(Named { url: url.clone(), inner }) as _);
        let planners = plan.take_ready_planners().into_iter();
        let planners = planners.map(|inner| Box::new(Self { url: url.clone(), inner }) as _);
        let mut named =
            MorselPlan::new().with_morsels(morsels.collect()).with_planners(planners.collect());
        if let Some(pending) = plan.take_pending_planner() {
            named.set_pending_planner(async move {
                let inner = outcome(&url, AssertUnwindSafe(pending).catch_unwind().await)?;
                Ok(Box::new(Self { url, inner }) as _)
            });
        }
        Ok(Some(named))
    }
}

impl Morsel for Named<Box<dyn Morsel>> {
    fn into_stream(self: Box<Self>) -> BoxStream<'static, Result<RecordBatch>> {
        let Self { url, inner } = *self;
        let batches = AssertUnwindSafe(inner.into_stream()).catch_unwind();
        batches.map(move |caught| Ok(outcome(&url, caught)?)).boxed()
    }
}
