//! DataFusion moves a sort into the branches of a union, and drops it from one that has a single row. It can then fail to prove the
//! order of the union, and refuses its own plan. This sorts wherever an operator needs an order that is not proven.

use std::sync::Arc;

use datafusion::common::config::ConfigOptions;
use datafusion::common::tree_node::{Transformed, TransformedResult, TreeNode};
use datafusion::error::Result;
use datafusion::physical_optimizer::PhysicalOptimizerRule;
use datafusion::physical_plan::sorts::sort::SortExec;
use datafusion::physical_plan::{
    ExecutionPlan, ExecutionPlanProperties, replace_children_if_necessary,
};

type Plan = Arc<dyn ExecutionPlan>;

/// Must come before DataFusion's check of the plan.
#[derive(Debug)]
pub(super) struct SortWhereRequired;

impl PhysicalOptimizerRule for SortWhereRequired {
    fn optimize(&self, plan: Plan, _: &ConfigOptions) -> Result<Plan> {
        plan.transform_up(correct).data()
    }

    fn name(&self) -> &'static str {
        "sort_where_required"
    }

    fn schema_check(&self) -> bool {
        true
    }
}

fn correct(node: Plan) -> Result<Transformed<Plan>> {
    let mut inputs = Vec::new();
    for (input, required) in node.children().into_iter().zip(node.required_input_ordering()) {
        let mut input = input.clone();
        if let Some(order) = required.map(|required| required.into_single())
            && !input.equivalence_properties().ordering_satisfy_requirement(order.clone())?
        {
            input = Arc::new(SortExec::new(order.into(), input).with_preserve_partitioning(true));
        }
        inputs.push(input);
    }
    replace_children_if_necessary(node, inputs).map(Transformed::yes)
}
