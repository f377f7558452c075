//! In a union, Ballista replaces the source of `SELECT 1` or of no rows for the tasks that do not read it. The replacement has
//! metrics and the original has none, so the scheduler rejects the report of a task, and the job never ends.
//!
//! This makes the replacement for all tasks.

use std::sync::Arc;

use datafusion::arrow::array::{RecordBatch, RecordBatchOptions, new_null_array};
use datafusion::arrow::datatypes::Schema;
use datafusion::common::config::ConfigOptions;
use datafusion::common::tree_node::{Transformed, TransformedResult, TreeNode};
use datafusion::datasource::memory::MemorySourceConfig;
use datafusion::error::Result;
use datafusion::physical_optimizer::PhysicalOptimizerRule;
use datafusion::physical_plan::ExecutionPlan;
use datafusion::physical_plan::empty::EmptyExec;
use datafusion::physical_plan::placeholder_row::PlaceholderRowExec;
use datafusion::physical_plan::union::UnionExec;

type Plan = Arc<dyn ExecutionPlan>;

#[derive(Debug)]
pub(super) struct ConstantRowsInMemory;

impl PhysicalOptimizerRule for ConstantRowsInMemory {
    fn optimize(&self, plan: Plan, _: &ConfigOptions) -> Result<Plan> {
        if !plan.exists(|node| Ok(node.is::<UnionExec>()))? {
            return Ok(plan);
        }
        plan.transform_up(in_memory).data()
    }

    fn name(&self) -> &'static str {
        "constant_rows_in_memory"
    }

    fn schema_check(&self) -> bool {
        true
    }
}

fn in_memory(node: Plan) -> Result<Transformed<Plan>> {
    let source = if node.is::<EmptyExec>() {
        MemorySourceConfig::try_new_exec(&[Vec::new()], node.schema(), None)?
    } else if node.is::<PlaceholderRowExec>() {
        let row = row_of_nulls(&node.schema())?;
        MemorySourceConfig::try_new_exec(&[vec![row.clone()]], row.schema(), None)?
    } else {
        return Ok(Transformed::no(node));
    };
    Ok(Transformed::yes(source))
}

/// Only constants are computed from this row, so nothing reads its columns.
fn row_of_nulls(schema: &Schema) -> Result<RecordBatch> {
    let fields = schema.fields().iter().map(|field| field.as_ref().clone().with_nullable(true));
    let schema = Arc::new(Schema::new(Vec::from_iter(fields)));
    let nulls = schema.fields().iter().map(|field| new_null_array(field.data_type(), 1)).collect();
    let one_row = RecordBatchOptions::new().with_row_count(Some(1));
    Ok(RecordBatch::try_new_with_options(schema, nulls, &one_row)?)
}
