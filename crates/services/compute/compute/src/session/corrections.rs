//! Rewrites the plans for which DataFusion 55 or Ballista 55 would return wrong rows without an error.
//!
//! Each module names the defect that it avoids. `tests/compute/test_answers.py` has queries that show them.

mod in_subquery;
mod nested_loop;
mod set_operation;
mod window;

use std::sync::Arc;

use datafusion::common::config::ConfigOptions;
use datafusion::common::tree_node::{Transformed, TransformedResult};
use datafusion::error::Result;
use datafusion::execution::SessionStateBuilder;
use datafusion::logical_expr::LogicalPlan;
use datafusion::optimizer::AnalyzerRule;

pub(crate) use window::register as register_window_functions;

/// Adds the corrections behind DataFusion's own rules.
pub(crate) fn add_rules(builder: SessionStateBuilder) -> SessionStateBuilder {
    builder
        .with_analyzer_rule(Arc::new(Corrections))
        .with_physical_optimizer_rule(Arc::new(nested_loop::OneProbeTask))
}

#[derive(Debug)]
struct Corrections;

impl AnalyzerRule for Corrections {
    fn analyze(&self, plan: LogicalPlan, _: &ConfigOptions) -> Result<LogicalPlan> {
        let correct = |node| match node {
            LogicalPlan::Filter(_) => in_subquery::correct(node),
            LogicalPlan::Window(_) => window::correct(node),
            LogicalPlan::Join(join) if set_operation::keeps_duplicates(&join) => {
                set_operation::correct(join).map(Transformed::yes)
            }
            _ => Ok(Transformed::no(node)),
        };
        plan.transform_up_with_subqueries(correct).data()
    }

    fn name(&self) -> &'static str {
        "corrections"
    }
}
