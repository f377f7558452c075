//! DataFusion takes the keys of a `GROUP BY` or `DISTINCT` for unique also after `unnest`, an outer join or a second grouping. It
//! then drops keys of later groupings and sorts, whole joins, and `DISTINCT`. This hides these functional dependencies from it.

use std::cell::Cell;

use datafusion::common::tree_node::Transformed;
use datafusion::common::{DFSchemaRef, FunctionalDependencies};
use datafusion::error::Result;
use datafusion::logical_expr::planner::{
    PlannedRelation, RelationPlanner, RelationPlannerContext, RelationPlanning,
};
use datafusion::logical_expr::{Distinct, LogicalPlan};
use datafusion::sql::sqlparser::ast::TableFactor;

use crate::session::complexity::check_repetitions;

/// Checks the size of each table in `FROM` while a statement is planned, and hides its dependencies. Otherwise DataFusion adds all
/// columns that seem to depend on a `GROUP BY` to it.
#[derive(Debug)]
pub(crate) struct TablePlanner {
    pub(crate) keeps_unique_keys: bool,
}

thread_local! {
    /// Whether the next call of the planner comes from the planner itself, which asks for DataFusion's own plan of a table.
    static IS_DELEGATING: Cell<bool> = const { Cell::new(false) };
}

impl RelationPlanner for TablePlanner {
    fn plan_relation(
        &self,
        relation: TableFactor,
        context: &mut dyn RelationPlannerContext,
    ) -> Result<RelationPlanning> {
        if IS_DELEGATING.replace(false) {
            return Ok(RelationPlanning::Original(relation.into()));
        }
        IS_DELEGATING.set(true);
        let planned = context.plan(relation);
        IS_DELEGATING.set(false);
        let mut plan = planned?;
        check_repetitions(&plan)?;
        if !self.keeps_unique_keys && !plan.schema().functional_dependencies().is_empty() {
            plan = plan.transform_up_with_subqueries(forget)?.data;
        }
        Ok(RelationPlanning::Planned(PlannedRelation::new(plan, None).into()))
    }
}

/// Removes the dependencies from the schema of one node.
pub(super) fn forget(mut node: LogicalPlan) -> Result<Transformed<LogicalPlan>> {
    let schema = match &mut node {
        LogicalPlan::Aggregate(aggregate) => &mut aggregate.schema,
        LogicalPlan::Distinct(Distinct::On(distinct)) => &mut distinct.schema,
        LogicalPlan::EmptyRelation(empty) => &mut empty.schema,
        LogicalPlan::Join(join) => &mut join.schema,
        LogicalPlan::Projection(projection) => &mut projection.schema,
        LogicalPlan::SubqueryAlias(alias) => &mut alias.schema,
        LogicalPlan::Union(union) => &mut union.schema,
        LogicalPlan::Unnest(unnest) => &mut unnest.schema,
        LogicalPlan::Window(window) => &mut window.schema,
        _ => return Ok(Transformed::no(node)),
    };
    if schema.functional_dependencies().is_empty() {
        return Ok(Transformed::no(node));
    }
    let none = FunctionalDependencies::empty();
    *schema = DFSchemaRef::new(schema.as_ref().clone().with_functional_dependencies(none)?);
    Ok(Transformed::yes(node))
}
