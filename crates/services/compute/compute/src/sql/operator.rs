//! The physical operator that reads keys, messages or items, or writes the parts of a `COPY`, and its encoding.

use std::fmt;
use std::sync::Arc;

use datafusion::arrow::array::{ArrayRef, AsArray, RecordBatch, UInt64Array};
use datafusion::arrow::datatypes::UInt64Type;
use datafusion::common::tree_node::TreeNodeRecursion;
use datafusion::common::{internal_datafusion_err, internal_err};
use datafusion::datasource::memory::MemorySourceConfig;
use datafusion::error::{DataFusionError, Result};
use datafusion::execution::TaskContext;
use datafusion::physical_expr::{EquivalenceProperties, PhysicalExpr};
use datafusion::physical_plan::execution_plan::{Boundedness, EmissionType};
use datafusion::physical_plan::stream::RecordBatchStreamAdapter;
use datafusion::physical_plan::{
    DisplayAs, DisplayFormatType, ExecutionPlan, ExecutionPlanProperties, Partitioning,
    PlanProperties, SendableRecordBatchStream,
};
use futures::{StreamExt, TryStreamExt, stream};
use serde::{Deserialize, Serialize};

use super::copy::Sink;
use super::items::ItemScan;
use super::key_scan::KeyScan;
use super::topic_scan::TopicScan;
use crate::storage::Storage;

#[derive(Clone, Debug, Serialize, Deserialize)]
enum Work {
    Keys(KeyScan),
    Topic(TopicScan),
    Items(ItemScan),
    Copy(Sink),
}

/// Has one partition for each of its input.
#[derive(Debug)]
pub(super) struct Operator {
    work: Work,
    input: Arc<dyn ExecutionPlan>,
    properties: Arc<PlanProperties>,
}

impl Operator {
    pub(super) fn keys(scan: KeyScan) -> Result<Arc<dyn ExecutionPlan>> {
        Self::scan(1, Work::Keys(scan))
    }

    pub(super) fn topic(scan: TopicScan) -> Result<Arc<dyn ExecutionPlan>> {
        Self::scan(scan.tasks as u64, Work::Topic(scan))
    }

    pub(super) fn items(scan: ItemScan) -> Result<Arc<dyn ExecutionPlan>> {
        Self::scan(scan.tasks.into(), Work::Items(scan))
    }

    /// Ballista would run a leaf in every task. So the input has a batch with the number of each task, which starts its scan.
    fn scan(tasks: u64, work: Work) -> Result<Arc<dyn ExecutionPlan>> {
        let start = |task| {
            Ok(vec![RecordBatch::try_from_iter([(
                "task",
                Arc::new(UInt64Array::from(vec![task])) as ArrayRef,
            )])?])
        };
        let starts: Vec<_> = (0..tasks).map(start).collect::<Result<_>>()?;
        Ok(Self::above(
            MemorySourceConfig::try_new_exec(&starts, starts[0][0].schema(), None)?,
            work,
        ))
    }

    /// Writes each partition of `input`, and returns a row for each file.
    pub(super) fn copy(sink: Sink, input: Arc<dyn ExecutionPlan>) -> Arc<dyn ExecutionPlan> {
        Self::above(input, Work::Copy(sink))
    }

    fn above(input: Arc<dyn ExecutionPlan>, work: Work) -> Arc<dyn ExecutionPlan> {
        let (schema, emission) = match &work {
            Work::Keys(scan) => (scan.schema(), EmissionType::Incremental),
            Work::Topic(scan) => (scan.schema(), EmissionType::Incremental),
            Work::Items(scan) => (scan.schema(), EmissionType::Incremental),
            Work::Copy(_) => (Sink::schema(), EmissionType::Final),
        };
        let partitions =
            Partitioning::UnknownPartitioning(input.output_partitioning().partition_count());
        let properties = PlanProperties::new(
            EquivalenceProperties::new(schema),
            partitions,
            emission,
            Boundedness::Bounded,
        );
        Arc::new(Self { work, input, properties: Arc::new(properties) })
    }
}

/// `None` for other operators.
pub(crate) fn encode(node: &Arc<dyn ExecutionPlan>) -> Option<Result<Vec<u8>>> {
    let Operator { work, .. } = node.downcast_ref()?;
    Some(serde_json::to_vec(work).map_err(|error| internal_datafusion_err!("{error}")))
}

pub(crate) fn decode(
    bytes: &[u8],
    inputs: &[Arc<dyn ExecutionPlan>],
) -> Result<Arc<dyn ExecutionPlan>> {
    let work =
        serde_json::from_slice(bytes).map_err(|error| internal_datafusion_err!("{error}"))?;
    Ok(Operator::above(only(inputs)?, work))
}

fn only(inputs: &[Arc<dyn ExecutionPlan>]) -> Result<Arc<dyn ExecutionPlan>> {
    match inputs {
        [input] => Ok(input.clone()),
        _ => internal_err!("the operator has exactly one input"),
    }
}

impl DisplayAs for Operator {
    fn fmt_as(&self, _: DisplayFormatType, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match &self.work {
            Work::Keys(scan) => {
                write!(f, "KeysExec: prefix={:?}, revision={}", scan.prefix, scan.revision)
            }
            Work::Topic(TopicScan { name, parts, .. }) => {
                let offsets: i64 = parts.iter().map(|it| it.offsets.end - it.offsets.start).sum();
                write!(f, "TopicExec: topic={name}, partitions={}, offsets={offsets}", parts.len())
            }
            Work::Items(ItemScan { name, shards, key_ranges, .. }) => {
                write!(f, "ItemsExec: table={name}, shards={}", shards.len())?;
                key_ranges.iter().try_for_each(|ranges| write!(f, ", key_ranges={}", ranges.len()))
            }
            Work::Copy(_) => f.write_str(self.name()),
        }
    }
}

impl ExecutionPlan for Operator {
    fn name(&self) -> &'static str {
        match self.work {
            Work::Keys(_) => "KeysExec",
            Work::Topic(_) => "TopicExec",
            Work::Items(_) => "ItemsExec",
            Work::Copy(_) => "CopyExec",
        }
    }

    fn properties(&self) -> &Arc<PlanProperties> {
        &self.properties
    }

    fn children(&self) -> Vec<&Arc<dyn ExecutionPlan>> {
        vec![&self.input]
    }

    fn benefits_from_input_partitioning(&self) -> Vec<bool> {
        vec![false]
    }

    fn apply_expressions(
        &self,
        _: &mut dyn FnMut(&Arc<dyn PhysicalExpr>) -> Result<TreeNodeRecursion>,
    ) -> Result<TreeNodeRecursion> {
        Ok(TreeNodeRecursion::Continue)
    }

    fn with_new_children(
        self: Arc<Self>,
        children: Vec<Arc<dyn ExecutionPlan>>,
    ) -> Result<Arc<dyn ExecutionPlan>> {
        Ok(Self::above(only(&children)?, self.work.clone()))
    }

    fn execute(
        &self,
        partition: usize,
        context: Arc<TaskContext>,
    ) -> Result<SendableRecordBatchStream> {
        let storage = Storage::of(&context)?;
        let input = self.input.execute(partition, context.clone())?;
        let task =
            |start: RecordBatch| start.column(0).as_primitive::<UInt64Type>().value(0) as usize;
        let rows = match self.work.clone() {
            Work::Keys(scan) => input
                .map_ok(move |_| scan.clone().read(storage.clone()).map_err(DataFusionError::from))
                .try_flatten()
                .boxed(),
            Work::Topic(scan) => {
                let (scan, reader) = (
                    Arc::new(scan),
                    context.session_config().get_extension().expect("every session has it"),
                );
                input
                    .map_ok(move |start| {
                        scan.clone()
                            .read(Arc::clone(&reader), task(start))
                            .map_err(DataFusionError::from)
                    })
                    .try_flatten()
                    .boxed()
            }
            Work::Items(scan) => {
                let (scan, tables) = (
                    Arc::new(scan),
                    context.session_config().get_extension().expect("every session has it"),
                );
                input
                    .map_ok(move |start| {
                        scan.clone()
                            .read(Arc::clone(&tables), task(start))
                            .map_err(DataFusionError::from)
                    })
                    .try_flatten()
                    .boxed()
            }
            Work::Copy(sink) => stream::once(async move {
                sink.write(&storage, context.session_config().options(), input).await
            })
            .boxed(),
        };
        Ok(Box::pin(RecordBatchStreamAdapter::new(self.schema(), rows)))
    }
}
