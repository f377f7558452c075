//! DataFusion moves a filter down a physical plan by the names of its columns, so above a join it can take `b.id` for `a.id`. This
//! confines that rule to the operators above one scan. The logical plan has already moved conditions through the joins.

use std::collections::HashSet;
use std::sync::Arc;

use datafusion::common::config::ConfigOptions;
use datafusion::common::tree_node::{Transformed, TransformedResult, TreeNode, TreeNodeRecursion};
use datafusion::error::Result;
use datafusion::physical_optimizer::PhysicalOptimizerRule;
use datafusion::physical_optimizer::optimizer::PhysicalOptimizer;
use datafusion::physical_plan::ExecutionPlan;

pub(super) fn confine(optimizer: &mut PhysicalOptimizer) {
    for rule in optimizer.rules.iter_mut().filter(|it| it.name().starts_with("FilterPushdown")) {
        *rule = Arc::new(BelowJoins(rule.clone()));
    }
}

#[derive(Debug)]
struct BelowJoins(Arc<dyn PhysicalOptimizerRule + Send + Sync>);

impl PhysicalOptimizerRule for BelowJoins {
    fn optimize(
        &self,
        plan: Arc<dyn ExecutionPlan>,
        options: &ConfigOptions,
    ) -> Result<Arc<dyn ExecutionPlan>> {
        let optimized = plan.transform_down(|node| {
            if node.exists(|it| Ok(is_ambiguous(&**it)))? {
                return Ok(Transformed::no(node));
            }
            Ok(Transformed::new(self.0.optimize(node, options)?, true, TreeNodeRecursion::Jump))
        });
        optimized.data()
    }

    fn name(&self) -> &str {
        self.0.name()
    }

    fn schema_check(&self) -> bool {
        true
    }
}

fn is_ambiguous(node: &dyn ExecutionPlan) -> bool {
    let (schema, mut names) = (node.schema(), HashSet::new());
    node.children().len() > 1 || !schema.fields().iter().all(|it| names.insert(it.name()))
}
