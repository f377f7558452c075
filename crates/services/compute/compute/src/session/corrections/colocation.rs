//! After `WHERE a = b`, DataFusion takes rows that are partitioned by `a` for partitioned by `b`. That knowledge ends with the stage.
//! Ballista then repartitions the rows within the next stage, where each task has only some partitions, and a join fails.
//!
//! In such a plan, this repartitions the input of each operator that needs equal keys in one partition. That begins a new stage.

use std::sync::Arc;

use datafusion::common::config::ConfigOptions;
use datafusion::common::tree_node::{Transformed, TransformedResult, TreeNode};
use datafusion::error::Result;
use datafusion::physical_optimizer::PhysicalOptimizerRule;
use datafusion::physical_plan::repartition::RepartitionExec;
use datafusion::physical_plan::sorts::sort::SortExec;
use datafusion::physical_plan::union::{InterleaveExec, UnionExec};
use datafusion::physical_plan::{
    Distribution, ExecutionPlan, ExecutionPlanProperties, Partitioning,
    replace_children_if_necessary,
};

use super::constant_keys::SortByConstantKeys;

type Plan = Arc<dyn ExecutionPlan>;

/// Changes a plan only if Ballista repartitions within one of its stages. The plan's own repartitionings are their borders.
pub(super) fn ensure(plan: Plan, stages: &[Plan], options: &ConfigOptions) -> Result<Plan> {
    for stage in stages {
        if stage.exists(|node| Ok(repartitions_by_hash(node)))? {
            return SortByConstantKeys.optimize(with_all_inputs_partitioned(plan)?, options);
        }
    }
    Ok(plan)
}

fn with_all_inputs_partitioned(plan: Plan) -> Result<Plan> {
    let restored = plan.transform_up(|node| {
        // Its inputs may no longer be partitioned alike.
        if node.is::<InterleaveExec>() {
            return UnionExec::try_new(node.children().into_iter().cloned().collect())
                .map(Transformed::yes);
        }
        let counts =
            node.children().into_iter().map(|input| input.output_partitioning().partition_count());
        let count = counts.max().unwrap_or(1);
        let required = node.input_distribution_requirements().into_per_child();
        let mut inputs = Vec::new();
        for (input, distribution) in node.children().into_iter().zip(required) {
            inputs.push(partitioned(input.clone(), distribution, count)?);
        }
        replace_children_if_necessary(node, inputs).map(Transformed::yes)
    });
    restored.data()
}

fn partitioned(rows: Plan, required: Distribution, count: usize) -> Result<Plan> {
    let Distribution::KeyPartitioned(keys) = &required else { return Ok(rows) };
    if count == 1 {
        return Ok(rows);
    }
    let wanted = Partitioning::Hash(keys.clone(), count);
    if repartitions_by_hash(&rows) && *rows.output_partitioning() == wanted {
        return Ok(rows);
    }
    // A sort names the keys that the operator needs. Its known order may have others, which are equal only in this stage.
    if let Some(sort) = rows.downcast_ref::<SortExec>()
        && sort.fetch().is_none()
        && sort.preserve_partitioning()
    {
        let input = partitioned(sort.input().clone(), required, count)?;
        return replace_children_if_necessary(rows, vec![input]);
    }
    let order = rows.output_ordering().cloned();
    let shuffled = Arc::new(RepartitionExec::try_new(rows, wanted)?);
    Ok(match order {
        Some(order) => Arc::new(SortExec::new(order, shuffled).with_preserve_partitioning(true)),
        None => shuffled,
    })
}

fn repartitions_by_hash(node: &Plan) -> bool {
    node.is::<RepartitionExec>() && matches!(node.output_partitioning(), Partitioning::Hash(..))
}
