//! Rewrites the plans for which DataFusion 55 or Ballista 55 would return wrong rows without an error.
//!
//! Each module names the defect that it avoids. `tests/compute/test_answers.py` has queries that show them, and `test_random.py`
//! looks for more.

mod aggregates;
mod broadcast_join;
mod calls;
mod colocation;
mod common_type;
mod concatenation;
mod constant_keys;
mod constant_rows;
mod decorrelation;
mod distinct_on;
mod expansions;
mod formulas;
mod fractions;
mod guards;
mod in_subquery;
mod join_keys;
mod join_order;
mod json;
mod known_properties;
mod merged_limit;
mod modifiers;
mod nested_loop;
mod nulls;
mod numbers;
mod numeric_origin;
mod optimizer;
mod order;
mod patterns;
mod plans;
mod pushdown;
mod range_frame;
mod required_order;
mod rewriter;
mod set_operation;
mod set_types;
mod similar_to;
mod sort_keys;
mod structs;
mod times;
mod typing_order;
mod unique_keys;
mod untyped;
mod values;
mod whole_rows;
mod window;

use std::sync::Arc;

use datafusion::common::config::ConfigOptions;
use datafusion::common::tree_node::{Transformed, TransformedResult, TreeNode};
use datafusion::error::Result;
use datafusion::execution::{FunctionRegistry, SessionState, SessionStateBuilder};
use datafusion::logical_expr::{Distinct, LogicalPlan};
use datafusion::optimizer::AnalyzerRule;
use datafusion::optimizer::analyzer::resolve_grouping_function::ResolveGroupingFunction;
use datafusion::optimizer::analyzer::type_coercion::TypeCoercion;

pub(crate) use self::common_type::common_type;
pub(crate) use self::numbers::NumberCast;
use self::plans::Names;
use self::rewriter::Rewriter;
pub(crate) use self::unique_keys::TablePlanner;
use super::json::{Planner as JsonPlanner, WithJson};
use crate::time::Zone;

/// Builds a session with the corrections.
pub(super) fn build(mut builder: SessionStateBuilder) -> Result<SessionState> {
    let physical = builder.physical_optimizers().get_or_insert_default();
    pushdown::confine(physical);
    physical.rules.insert(0, Arc::new(known_properties::ForgetProperties));
    let sorting = physical.rules.iter_mut().find(|rule| rule.name() == "EnsureRequirements");
    let sorting = sorting.expect("DataFusion adds the sorts that operators need");
    *sorting = Arc::new(known_properties::SortConstants(sorting.clone()));
    *sorting = Arc::new(join_order::SortAboveJoins(sorting.clone()));
    let check = physical.rules.iter().position(|rule| rule.name() == "SanityCheckPlan");
    let check = check.expect("DataFusion checks each plan");
    physical.rules.insert(check, Arc::new(required_order::SortWhereRequired));
    builder.expr_planners().get_or_insert_default().insert(0, Arc::new(whole_rows::Planner));
    builder.expr_planners().get_or_insert_default().insert(0, Arc::new(fractions::Planner));
    builder.expr_planners().get_or_insert_default().insert(0, Arc::new(concatenation::Planner));
    builder.expr_planners().get_or_insert_default().insert(0, Arc::new(JsonPlanner));
    let mut state = builder
        .with_optimizer_rules(optimizer::rules())
        .with_type_planner(Arc::new(WithJson(times::Planner)))
        .with_query_planner(Arc::new(broadcast_join::PlannerForStages))
        .with_analyzer_rules(vec![Arc::new(Corrections)])
        .with_physical_optimizer_rule(Arc::new(nested_loop::OneProbeTask))
        .with_physical_optimizer_rule(Arc::new(constant_keys::SortByConstantKeys))
        .with_physical_optimizer_rule(Arc::new(merged_limit::KeepMergedLimits))
        .with_physical_optimizer_rule(Arc::new(constant_rows::ConstantRowsInMemory))
        .with_physical_optimizer_rule(Arc::new(guards::GuardConditions))
        .build();
    state.register_expr_planner(Arc::new(times::Planner))?;
    state.register_udf(Arc::new(times::AtZone::new().into()))?;
    window::register(&mut state)?;
    structs::register(&mut state)?;
    super::functions::register(&mut state)?;
    Ok(state)
}

/// Gives every expression and column of a plan its final type.
pub(crate) fn with_final_types(plan: LogicalPlan, options: &ConfigOptions) -> Result<LogicalPlan> {
    let zone = Zone::of_session(options)?;
    let plan = ResolveGroupingFunction::new().analyze(plan, options)?;
    // Unlike `typed`, this sees each of nested unions.
    let plan = plan
        .transform_up_with_subqueries(|node| json::with_types(node).map(Transformed::yes))?
        .data;
    let plan = typing_order::type_nodes(plan, &|node| typed(node, &zone))?;
    TypeCoercion::new().analyze(plan, options)
}

/// Takes a node whose inputs have their final types.
fn typed(node: LogicalPlan, zone: &Zone) -> Result<LogicalPlan> {
    let node = json::with_types(node)?;
    let rewriter = Rewriter::of(&node, zone);
    let node = rewriter.keep_fractions(node)?;
    let node = rewriter.rewrite(node, |it, expression| {
        let expression = it.correct_number(expression)?;
        let expression = patterns::correct(it.correct_call(expression)?);
        let expression = it.widen_operands(similar_to::correct(expression)?)?;
        it.unify_operands(it.correct_time(expression)?)
    })?;
    let node = rewriter.keep_scales_in_texts(node)?;
    let node = rewriter.unify_inputs(rewriter.unify_branches(node)?)?;
    rewriter.exact_aggregates(node.recompute_schema()?)
}

/// Applies the corrections that replace operators. What they add gets its types and its corrections like the rest of the plan.
fn restructured(plan: LogicalPlan, options: &ConfigOptions) -> Result<LogicalPlan> {
    if let LogicalPlan::Analyze(_) = plan {
        return plan
            .map_children(|query| restructured(query, options).map(Transformed::yes))
            .data();
    }
    let mut names = Names::default();
    let plan = json::compare_by_value(plan, &mut names, options)?;
    let corrected = plan.transform_up_with_subqueries(|node| {
        let node = match node {
            LogicalPlan::Distinct(Distinct::On(distinct)) => {
                distinct_on::correct(distinct, &mut names)?
            }
            other => whole_rows::correct(other, &mut names)?,
        };
        order::inherit(node, &mut names).map(Transformed::yes)
    })?;
    let sorted = order::sorted_at_top(corrected.data, &mut names)?;
    decorrelation::decorrelate(sorted, &mut names, options)
}

#[derive(Debug)]
struct Corrections;

impl AnalyzerRule for Corrections {
    fn analyze(&self, plan: LogicalPlan, options: &ConfigOptions) -> Result<LogicalPlan> {
        let zone = Zone::of_session(options)?;
        let correct = |node| {
            // DataFusion has added casts of its own.
            let node = json::with_types(node)?;
            let rewriter = Rewriter::of(&node, &zone);
            let node = rewriter.correct_structs(node)?;
            match rewriter.rewrite(node, |it, expression| {
                it.correct_value(it.keep_nulls(it.keep_case(expression))?)
            })? {
                node @ LogicalPlan::Filter(_) => in_subquery::correct(node).data(),
                node @ LogicalPlan::Window(_) => {
                    rewriter.correct_aggregates(window::correct(node)?.data)
                }
                node @ LogicalPlan::Aggregate(_) => rewriter.correct_aggregates(node),
                LogicalPlan::Distinct(Distinct::All(input)) => rewriter.distinct_values(input),
                node @ LogicalPlan::TableScan(_) => rewriter.correct_scan(node),
                LogicalPlan::Join(join) if set_operation::keeps_duplicates(&join) => {
                    set_operation::correct(join, &zone)
                }
                node => node.recompute_schema(),
            }
        };
        // A sort key that moves into a select list can be invalid while a quoted literal below it still counts as text.
        let with_types_first = || restructured(with_final_types(plan.clone(), options)?, options);
        let changed = if set_types::has_correlated_literal(&plan)? {
            with_types_first()?
        } else {
            restructured(plan.clone(), options)
                .or_else(|error| with_types_first().map_err(|_| error))?
        };
        with_final_types(changed, options)?
            .transform_up_with_subqueries(|node| correct(node).map(Transformed::yes))?
            .data
            .transform_up_with_subqueries(|node| {
                Rewriter::of(&node, &zone).compute_sort_keys(node).map(Transformed::yes)
            })
            .data()
    }

    fn name(&self) -> &'static str {
        "corrections"
    }
}
