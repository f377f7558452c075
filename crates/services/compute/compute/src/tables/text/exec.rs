//! The operator that reads CSV and JSON.
//!
//! Its input has a row for each split: the split itself, then the values of the columns that are constant in its file. That
//! input is in memory, because Ballista can divide such a source among tasks.

use std::fmt;
use std::sync::Arc;

use datafusion::arrow::array::{
    ArrayRef, AsArray, RecordBatch, RecordBatchOptions, StringArray, UInt64Array,
};
use datafusion::arrow::compute::take;
use datafusion::arrow::datatypes::{DataType, Field, Schema, SchemaRef};
use datafusion::common::Statistics;
use datafusion::common::stats::Precision;
use datafusion::common::tree_node::TreeNodeRecursion;
use datafusion::datasource::memory::MemorySourceConfig;
use datafusion::error::{DataFusionError, Result};
use datafusion::execution::TaskContext;
use datafusion::physical_expr::{EquivalenceProperties, PhysicalExpr};
use datafusion::physical_plan::execution_plan::{Boundedness, EmissionType};
use datafusion::physical_plan::stream::RecordBatchStreamAdapter;
use datafusion::physical_plan::{
    DisplayAs, DisplayFormatType, ExecutionPlan, ExecutionPlanProperties, Partitioning,
    PlanProperties, SendableRecordBatchStream, StatisticsArgs,
};
use datafusion_proto::protobuf;
use futures::{Stream, StreamExt, TryStreamExt, stream};
use prost::Message;
use serde::{Deserialize, Serialize};

use super::read::{Reading, Rows, Split, Wanted, read};
use crate::storage::Storage;
use crate::tables::table::Scan;

/// The size that the optimizer assumes for a value of variable length.
const VALUE_BYTES: usize = 24;

/// Converts splits into their rows.
#[derive(Debug)]
pub(crate) struct TextScanExec {
    parameters: Arc<Parameters>,
    input: Arc<dyn ExecutionPlan>,
    properties: Arc<PlanProperties>,
}

#[derive(Debug, Serialize, Deserialize)]
struct Parameters {
    reading: Reading,
    /// For each output column, its index in the input if it is constant.
    constants: Vec<Option<usize>>,
    /// An estimate for all partitions.
    rows: u64,
    /// For EXPLAIN.
    summary: String,
}

/// `splits` has the index of each split's file.
pub(super) fn plan(
    scan: &Scan<'_>,
    reading: Reading,
    splits: Vec<(usize, Split)>,
) -> Result<Arc<dyn ExecutionPlan>> {
    let in_files = scan.schema.fields().len() - scan.constants.num_columns();
    let (files, first) = (scan.selected.len(), &scan.files[scan.selected[0]].url);
    let parameters = Parameters {
        reading,
        constants: scan.projection.iter().map(|it| Some(it.checked_sub(in_files)? + 1)).collect(),
        rows: splits.iter().map(|(_, split)| split.rows).sum(),
        summary: format!("files={files}, splits={}, first={first}", splits.len()),
    };
    let input = source(scan, &splits)?;
    let schema = Arc::new(scan.schema.project(&scan.projection)?);
    Ok(Arc::new(TextScanExec::new(Arc::new(parameters), schema, input)))
}

/// Returns partitions of consecutive splits, with about the same number of bytes.
fn source(scan: &Scan<'_>, splits: &[(usize, Split)]) -> Result<Arc<dyn ExecutionPlan>> {
    let mut fields = vec![Field::new("split", DataType::Utf8, false)];
    for (index, values) in scan.constants.columns().iter().enumerate() {
        fields.push(Field::new(format!("constant_{index}"), values.data_type().clone(), true));
    }
    let schema = Arc::new(Schema::new(fields));
    let count = scan.session.config().target_partitions().max(1);
    let share = splits.iter().map(|(_, split)| split.bytes()).sum::<u64>() / count as u64 + 1;
    let (mut groups, mut before) = (vec![Vec::new(); count], 0);
    for entry in splits {
        groups[((before + entry.1.bytes() / 2) / share) as usize].push(entry);
        before += entry.1.bytes();
    }
    let batch = |group: &Vec<&(usize, Split)>| -> Result<Vec<RecordBatch>> {
        let texts = group.iter().map(|(_, split)| serde_json::to_string(split).map(Some));
        let texts: StringArray = texts.collect::<Result<_, _>>().map_err(internal)?;
        let files = UInt64Array::from_iter_values(group.iter().map(|(file, _)| *file as u64));
        let mut columns: Vec<ArrayRef> = vec![Arc::new(texts)];
        for values in scan.constants.columns() {
            columns.push(take(values, &files, None)?);
        }
        Ok(vec![RecordBatch::try_new(schema.clone(), columns)?])
    };
    let partitions: Vec<_> =
        groups.iter().filter(|group| !group.is_empty()).map(batch).collect::<Result<_>>()?;
    Ok(MemorySourceConfig::try_new_exec(&partitions, schema, None)?)
}

fn internal(cause: impl fmt::Display) -> DataFusionError {
    DataFusionError::Internal(format!("TextScanExec: {cause}"))
}

fn only_input(inputs: &[Arc<dyn ExecutionPlan>]) -> Result<Arc<dyn ExecutionPlan>> {
    match inputs {
        [input] => Ok(input.clone()),
        _ => Err(internal("it has exactly one input")),
    }
}

impl TextScanExec {
    fn new(parameters: Arc<Parameters>, schema: SchemaRef, input: Arc<dyn ExecutionPlan>) -> Self {
        let properties = PlanProperties::new(
            EquivalenceProperties::new(schema),
            Partitioning::UnknownPartitioning(input.output_partitioning().partition_count()),
            EmissionType::Incremental,
            Boundedness::Bounded,
        );
        Self { parameters, input, properties: Arc::new(properties) }
    }

    /// Serializes the operator without its input.
    pub(crate) fn encode(&self) -> Result<Vec<u8>> {
        let schema = protobuf::Schema::try_from(self.schema().as_ref())?;
        let mut bytes = schema.encode_length_delimited_to_vec();
        serde_json::to_writer(&mut bytes, self.parameters.as_ref()).map_err(internal)?;
        Ok(bytes)
    }

    pub(crate) fn decode(
        mut bytes: &[u8],
        inputs: &[Arc<dyn ExecutionPlan>],
    ) -> Result<Arc<dyn ExecutionPlan>> {
        let schema = protobuf::Schema::decode_length_delimited(&mut bytes).map_err(internal)?;
        let schema = Arc::new(Schema::try_from(&schema)?);
        let parameters = Arc::new(serde_json::from_slice(bytes).map_err(internal)?);
        Ok(Arc::new(Self::new(parameters, schema, only_input(inputs)?)))
    }
}

impl DisplayAs for TextScanExec {
    fn fmt_as(&self, _: DisplayFormatType, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "TextScanExec: {}", self.parameters.summary)
    }
}

impl ExecutionPlan for TextScanExec {
    fn name(&self) -> &'static str {
        "TextScanExec"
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
        Ok(Arc::new(Self::new(self.parameters.clone(), self.schema(), only_input(&children)?)))
    }

    /// Lets a join build its hash table from the smaller side.
    fn statistics_from_inputs(
        &self,
        _: &[Arc<Statistics>],
        arguments: &StatisticsArgs,
    ) -> Result<Arc<Statistics>> {
        let (schema, partitions) = (self.schema(), self.properties.partitioning.partition_count());
        let share = arguments.partition().map_or(1, |_| partitions.max(1));
        let rows = self.parameters.rows as usize / share;
        let widths = schema.fields().iter().map(|it| it.data_type().primitive_width());
        let row_bytes: usize = widths.map(|width| width.unwrap_or(VALUE_BYTES)).sum();
        let statistics = Statistics::new_unknown(&schema)
            .with_num_rows(Precision::Inexact(rows))
            .with_total_byte_size(Precision::Inexact(rows.saturating_mul(row_bytes)));
        Ok(Arc::new(statistics))
    }

    fn execute(
        &self,
        partition: usize,
        context: Arc<TaskContext>,
    ) -> Result<SendableRecordBatchStream> {
        let (schema, parameters) = (self.schema(), self.parameters.clone());
        let fields = schema.fields().iter().zip(&parameters.constants);
        let fields = fields.filter(|(_, constant)| constant.is_none()).map(|it| it.0.clone());
        let batch_rows = context.session_config().batch_size();
        let wanted = Wanted::new(fields.collect(), parameters.reading.clone(), batch_rows)?;
        let run =
            Run { storage: Storage::of(&context)?, wanted: wanted.into(), schema, parameters };
        let rows_of = |batch: RecordBatch| {
            stream::iter(0..batch.num_rows())
                .map(move |row| Ok::<_, DataFusionError>(batch.slice(row, 1)))
        };
        let splits = self.input.execute(partition, context)?.map_ok(rows_of).try_flatten();
        let batches = splits.map(move |row| run.clone().read(row?)).try_flatten();
        Ok(Box::pin(RecordBatchStreamAdapter::new(self.schema(), batches)))
    }
}

#[derive(Clone)]
struct Run {
    storage: Storage,
    wanted: Arc<Wanted>,
    schema: SchemaRef,
    parameters: Arc<Parameters>,
}

impl Run {
    /// Reads the split in one row of the input.
    fn read(self, input: RecordBatch) -> Result<impl Stream<Item = Result<RecordBatch>>> {
        let split = input.column(0).as_string::<i32>().value(0);
        let split = serde_json::from_str(split).map_err(internal)?;
        let batches = read(self.storage.clone(), split, self.wanted.clone());
        Ok(batches.map(move |rows| self.with_constants(rows?, &input)))
    }

    fn with_constants(&self, rows: Rows, input: &RecordBatch) -> Result<RecordBatch> {
        let mut from_file = rows.columns.into_iter();
        let column = |constant: &Option<usize>| match constant {
            Some(at) => Ok(take(input.column(*at), &UInt64Array::from_value(0, rows.count), None)?),
            None => from_file.next().ok_or_else(|| internal("a column was not read")),
        };
        let columns = self.parameters.constants.iter().map(column).collect::<Result<_>>()?;
        let count = RecordBatchOptions::new().with_row_count(Some(rows.count));
        Ok(RecordBatch::try_new_with_options(self.schema.clone(), columns, &count)?)
    }
}
