//! Runs a whole plan as one task, on all threads of one node.
//!
//! Ballista cuts a plan into stages wherever rows change their partition, and writes each stage to disk. It does not look into
//! this operator, so the rows stay in memory.

use std::fmt;
use std::sync::Arc;

use bytes::Bytes;
use datafusion::arrow::datatypes::SchemaRef;
use datafusion::common::internal_datafusion_err;
use datafusion::common::tree_node::TreeNodeRecursion;
use datafusion::error::Result;
use datafusion::execution::TaskContext;
use datafusion::physical_expr::{EquivalenceProperties, PhysicalExpr};
use datafusion::physical_plan::execution_plan::{Boundedness, EmissionType};
use datafusion::physical_plan::{
    DisplayAs, DisplayFormatType, ExecutionPlan, Partitioning, PlanProperties,
    SendableRecordBatchStream, execute_stream,
};
use datafusion_proto::physical_plan::{AsExecutionPlan, PhysicalExtensionCodec};
use datafusion_proto::protobuf::PhysicalPlanNode;
use prost::Message;

use crate::tables::adapt_readers;

/// A leaf with one partition, so Ballista makes one task of it.
#[derive(Debug)]
pub(crate) struct SingleTaskExec {
    plan: Arc<dyn ExecutionPlan>,
    encoded: Bytes,
    properties: Arc<PlanProperties>,
}

impl SingleTaskExec {
    /// `None` if the plan cannot travel in one piece, because it is nested too deeply.
    pub(super) fn of(
        plan: Arc<dyn ExecutionPlan>,
        codec: &dyn PhysicalExtensionCodec,
    ) -> Option<Arc<dyn ExecutionPlan>> {
        let node = PhysicalPlanNode::try_from_physical_plan(plan.clone(), codec).ok()?;
        let encoded = Bytes::from(node.encode_to_vec());
        PhysicalPlanNode::decode(&encoded[..]).ok()?;
        Some(Self::leaf(plan, encoded))
    }

    pub(crate) fn encode(&self) -> Result<Vec<u8>> {
        Ok(self.encoded.to_vec())
    }

    pub(crate) fn decode(
        bytes: &[u8],
        context: &TaskContext,
        codec: &dyn PhysicalExtensionCodec,
    ) -> Result<Arc<dyn ExecutionPlan>> {
        let node =
            PhysicalPlanNode::decode(bytes).map_err(|error| internal_datafusion_err!("{error}"))?;
        let plan = node.try_into_physical_plan(context, codec)?;
        Ok(Self::leaf(adapt_readers(plan)?, Bytes::copy_from_slice(bytes)))
    }

    fn leaf(plan: Arc<dyn ExecutionPlan>, encoded: Bytes) -> Arc<dyn ExecutionPlan> {
        let schema: SchemaRef = plan.schema();
        let properties = PlanProperties::new(
            EquivalenceProperties::new(schema),
            Partitioning::UnknownPartitioning(1),
            EmissionType::Both,
            Boundedness::Bounded,
        );
        Arc::new(Self { plan, encoded, properties: Arc::new(properties) })
    }
}

impl DisplayAs for SingleTaskExec {
    fn fmt_as(&self, _: DisplayFormatType, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str(self.name())
    }
}

impl ExecutionPlan for SingleTaskExec {
    fn name(&self) -> &'static str {
        "SingleTaskExec"
    }

    fn properties(&self) -> &Arc<PlanProperties> {
        &self.properties
    }

    fn children(&self) -> Vec<&Arc<dyn ExecutionPlan>> {
        Vec::new()
    }

    fn apply_expressions(
        &self,
        _: &mut dyn FnMut(&Arc<dyn PhysicalExpr>) -> Result<TreeNodeRecursion>,
    ) -> Result<TreeNodeRecursion> {
        Ok(TreeNodeRecursion::Continue)
    }

    fn with_new_children(
        self: Arc<Self>,
        _: Vec<Arc<dyn ExecutionPlan>>,
    ) -> Result<Arc<dyn ExecutionPlan>> {
        Ok(self)
    }

    fn execute(&self, _: usize, context: Arc<TaskContext>) -> Result<SendableRecordBatchStream> {
        execute_stream(self.plan.clone(), context)
    }
}
