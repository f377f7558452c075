//! Operators for the tests: a leaf, and one that fails a given number of times.

use std::any::Any;
use std::collections::BTreeMap;
use std::fmt;
use std::io;
use std::ops::Range;
use std::sync::atomic::{AtomicUsize, Ordering};
use std::sync::{Arc, LazyLock};

use ballista_core::serde::BallistaPhysicalExtensionCodec;
use datafusion::arrow::array::{Int64Array, RecordBatch};
use datafusion::arrow::datatypes::{DataType, Field, Schema, SchemaRef};
use datafusion::common::tree_node::TreeNodeRecursion;
use datafusion::datasource::memory::MemorySourceConfig;
use datafusion::error::{DataFusionError, Result};
use datafusion::execution::TaskContext;
use datafusion::physical_expr::expressions::Column;
use datafusion::physical_expr::{EquivalenceProperties, PhysicalExpr};
use datafusion::physical_plan::execution_plan::{Boundedness, EmissionType};
use datafusion::physical_plan::memory::MemoryStream;
use datafusion::physical_plan::repartition::RepartitionExec;
use datafusion::physical_plan::stream::RecordBatchStreamAdapter;
use datafusion::physical_plan::{
    DisplayAs, DisplayFormatType, ExecutionPlan, ExecutionPlanProperties, Partitioning,
    PlanProperties, SendableRecordBatchStream,
};
use datafusion_proto::physical_plan::{PhysicalExtensionCodec, PhysicalProtoConverterExtension};
use futures::TryStreamExt;
use parking_lot::Mutex;

use crate::barrier::Barrier;

pub(crate) fn schema() -> SchemaRef {
    Arc::new(Schema::new(vec![Field::new("number", DataType::Int64, false)]))
}

pub(crate) fn one_row(number: usize) -> RecordBatch {
    let column = Arc::new(Int64Array::from(vec![number as i64]));
    RecordBatch::try_new(schema(), vec![column]).unwrap()
}

fn properties(partitions: usize) -> Arc<PlanProperties> {
    Arc::new(PlanProperties::new(
        EquivalenceProperties::new(schema()),
        Partitioning::UnknownPartitioning(partitions),
        EmissionType::Incremental,
        Boundedness::Bounded,
    ))
}

/// A leaf of the tests' own with one row in each partition.
pub(crate) fn leaf(partitions: usize) -> Arc<dyn ExecutionPlan> {
    Arc::new(Operator {
        input: None,
        failing: Failing::never(),
        properties: properties(partitions),
    })
}

/// The tests' operator above a source that Ballista knows, with one row in each partition.
pub(crate) fn over_memory_source(partitions: usize, failing: Failing) -> Arc<dyn ExecutionPlan> {
    let splits: Vec<_> = (0..partitions).map(|number| vec![one_row(number)]).collect();
    let source = MemorySourceConfig::try_new_exec(&splits, schema(), None).unwrap();
    over(source, failing)
}

/// The tests' operator above any other.
pub(crate) fn over(input: Arc<dyn ExecutionPlan>, failing: Failing) -> Arc<dyn ExecutionPlan> {
    let partitions = input.output_partitioning().partition_count();
    Arc::new(Operator { input: Some(input), failing, properties: properties(partitions) })
}

/// Distributes rows anew over as many partitions: where one stage ends, and the next begins.
pub(crate) fn shuffled(input: Arc<dyn ExecutionPlan>) -> Arc<dyn ExecutionPlan> {
    let partitions = input.output_partitioning().partition_count();
    let number = Arc::new(Column::new("number", 0));
    let partitioning = Partitioning::Hash(vec![number], partitions);
    Arc::new(RepartitionExec::try_new(input, partitioning).unwrap())
}

/// What kind of error is injected.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum Kind {
    Execution,
    Io,
    ObjectStore,
    ResourcesExhausted,
}

/// Fails some runs of a plan's partitions, and counts all.
#[derive(Clone)]
pub(crate) struct Failing {
    /// Finds its way through the codec.
    id: usize,
    injected: Arc<InjectedFailures>,
}

struct InjectedFailures {
    /// Which runs fail, in the order in which they begin.
    failures: Range<usize>,
    kind: Kind,
    runs: AtomicUsize,
    barrier: Barrier,
}

static ALL: LazyLock<Mutex<BTreeMap<usize, Failing>>> = LazyLock::new(Mutex::default);

impl Failing {
    pub(crate) fn never() -> Self {
        Self::times(0, Kind::Io)
    }

    /// The first runs fail.
    pub(crate) fn times(failures: usize, kind: Kind) -> Self {
        Self::runs_of(0..failures, kind)
    }

    /// These runs fail.
    pub(crate) fn runs_of(failures: Range<usize>, kind: Kind) -> Self {
        Self::injected(failures, kind, Barrier::Open)
    }

    /// No run fails, but some are held.
    pub(crate) fn held_by(barrier: Barrier) -> Self {
        Self::injected(0..0, Kind::Io, barrier)
    }

    fn injected(failures: Range<usize>, kind: Kind, barrier: Barrier) -> Self {
        let injected =
            Arc::new(InjectedFailures { failures, kind, runs: AtomicUsize::new(0), barrier });
        let mut all = ALL.lock();
        let failing = Self { id: all.len(), injected };
        all.insert(failing.id, failing.clone());
        failing
    }

    /// How often a partition was run.
    pub(crate) fn runs(&self) -> usize {
        self.injected.runs.load(Ordering::SeqCst)
    }

    /// The run's number, if it does not fail.
    fn run(&self) -> Result<usize> {
        let run = self.injected.runs.fetch_add(1, Ordering::SeqCst);
        if !self.injected.failures.contains(&run) {
            return Ok(run);
        }
        let text = "injected".to_owned();
        Err(match self.injected.kind {
            Kind::Execution => DataFusionError::Execution(text),
            Kind::Io => DataFusionError::IoError(io::Error::other(text)),
            Kind::ObjectStore => {
                DataFusionError::ObjectStore(Box::new(object_store::Error::Generic {
                    store: "test",
                    source: text.into(),
                }))
            }
            Kind::ResourcesExhausted => DataFusionError::ResourcesExhausted(text),
        })
    }
}

/// One row a partition if there is no input, else the input's rows; fails as injected.
struct Operator {
    input: Option<Arc<dyn ExecutionPlan>>,
    failing: Failing,
    properties: Arc<PlanProperties>,
}

impl fmt::Debug for Operator {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "Operator")
    }
}

impl DisplayAs for Operator {
    fn fmt_as(&self, _: DisplayFormatType, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "Operator")
    }
}

impl ExecutionPlan for Operator {
    fn name(&self) -> &'static str {
        "Operator"
    }

    fn properties(&self) -> &Arc<PlanProperties> {
        &self.properties
    }

    fn children(&self) -> Vec<&Arc<dyn ExecutionPlan>> {
        self.input.iter().collect()
    }

    fn apply_expressions(
        &self,
        _: &mut dyn FnMut(&Arc<dyn PhysicalExpr>) -> Result<TreeNodeRecursion>,
    ) -> Result<TreeNodeRecursion> {
        Ok(TreeNodeRecursion::Continue)
    }

    fn with_new_children(
        self: Arc<Self>,
        mut children: Vec<Arc<dyn ExecutionPlan>>,
    ) -> Result<Arc<dyn ExecutionPlan>> {
        let input = children.pop();
        let partitions = match &input {
            Some(input) => input.output_partitioning().partition_count(),
            None => self.properties.partitioning.partition_count(),
        };
        let failing = self.failing.clone();
        Ok(Arc::new(Self { input, failing, properties: properties(partitions) }))
    }

    fn execute(
        &self,
        partition: usize,
        context: Arc<TaskContext>,
    ) -> Result<SendableRecordBatchStream> {
        let run = self.failing.run()?;
        let rows: SendableRecordBatchStream = match &self.input {
            Some(input) => input.execute(partition, context)?,
            None => {
                let rows = vec![one_row(partition)];
                Box::pin(MemoryStream::try_new(rows, schema(), None)?)
            }
        };
        let barrier = self.failing.injected.barrier.clone();
        let held = async move {
            barrier.pass(run).await?;
            Ok::<_, DataFusionError>(rows)
        };
        let held = futures::stream::once(held).try_flatten();
        Ok(Box::pin(RecordBatchStreamAdapter::new(schema(), held)))
    }
}

/// What the bytes of [`Operator`] begin with.
const MAGIC: &[u8] = b"\xfftest";

#[derive(Debug, Default)]
pub(crate) struct TestCodec(BallistaPhysicalExtensionCodec);

impl PhysicalExtensionCodec for TestCodec {
    fn try_decode(
        &self,
        bytes: &[u8],
        inputs: &[Arc<dyn ExecutionPlan>],
        context: &TaskContext,
        converter: &dyn PhysicalProtoConverterExtension,
    ) -> Result<Arc<dyn ExecutionPlan>> {
        let Some(own) = bytes.strip_prefix(MAGIC) else {
            return self.0.try_decode(bytes, inputs, context, converter);
        };
        let (id, partitions) = (usize::from(own[0]), usize::from(own[1]));
        let failing = ALL.lock()[&id].clone();
        let input = inputs.first().cloned();
        let partitions = input
            .as_ref()
            .map_or(partitions, |input| input.output_partitioning().partition_count());
        Ok(Arc::new(Operator { input, failing, properties: properties(partitions) }))
    }

    fn try_encode(
        &self,
        node: Arc<dyn ExecutionPlan>,
        bytes: &mut Vec<u8>,
        converter: &dyn PhysicalProtoConverterExtension,
    ) -> Result<()> {
        let any: &dyn Any = node.as_ref();
        let Some(own) = any.downcast_ref::<Operator>() else {
            return self.0.try_encode(node, bytes, converter);
        };
        bytes.extend_from_slice(MAGIC);
        bytes.push(u8::try_from(own.failing.id).unwrap());
        bytes.push(u8::try_from(own.properties.partitioning.partition_count()).unwrap());
        Ok(())
    }
}
